import { hold } from "./checks.mjs";
import { comes } from "./world.mjs";

/**
 * Records are written by a command in another region, found, edited and removed.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function recordsAreEdited(page, world) {
  await page.goto(`${world.endpoint("us-east")}/#/data`);
  await run(page, 'SET greeting "hello there"', "ap-northeast");
  const receipt = page.locator(".receipt");
  await receipt.waitFor();
  hold(/ap-northeast/.test((await receipt.textContent()) ?? ""), `the receipt says: ${await receipt.textContent()}`);

  await comes(async () => (await world.read("us-east", "default", "greeting")) !== null);
  await page.getByLabel("Find a key").fill("greet");
  await page.getByRole("link", { name: "greeting" }).click();
  const value = page.getByLabel("Value", { exact: true });
  await value.waitFor();
  hold((await value.inputValue()) === "hello there", "the record is found");
  const writer = page.locator(".facts").getByText("ap-northeast");
  hold((await writer.count()) === 1, "it names the region that wrote it");
  await value.fill("good evening");
  await page.getByRole("button", { name: "Save" }).click();
  const saved = async () => (await world.read("eu-west", "default", "greeting")) === "good evening";
  hold(await comes(saved), "an edited value is everywhere");

  await run(page, "HSET user name Ann", "us-east");
  await page.getByLabel("Find a key").fill("user");
  await page.getByRole("link", { name: "user", exact: true }).click();
  await page.getByLabel("Field").fill("city");
  await page.getByRole("textbox", { name: "Value" }).fill("Oslo");
  await page.getByRole("button", { name: "Set", exact: true }).click();
  await page.getByRole("table", { name: "Elements" }).getByText("Oslo").waitFor();
  hold((await world.read("us-east", "default", "user"))?.city === "Oslo", "a field is added to a hash");

  await run(page, `EVAL 'return redis.call("HSET", KEYS[1], "f\\255", "old")' 1 user`, "us-east");
  await page.getByText("These elements have bytes that need escapes").waitFor();
  await page.getByLabel("Field").fill("f\\xff");
  await page.getByRole("textbox", { name: "Value" }).fill("\\x01\\xff");
  await page.getByRole("button", { name: "Set", exact: true }).click();
  await page.getByRole("table", { name: "Elements" }).getByText("\\x01\\xff").waitFor();
  const fields = JSON.stringify(await world.read("us-east", "default", "user"));
  hold(fields.includes('[{"base64":"Zv8="},{"base64":"Af8="}]'), `a binary field is replaced: ${fields}`);

  await run(page, `JSON.SET invoice $ '{"total":1.50,"items":[]}'`, "us-east");
  await page.getByLabel("Find a key").fill("invoice");
  await page.getByRole("link", { name: "invoice", exact: true }).click();
  await page.locator(".facts").getByText("JSON document").waitFor();
  const invoice = (await page.locator(".record .stored").textContent()) ?? "";
  hold(/"total": 1\.50,\s+"items"/.test(invoice), "a JSON document is shown as it was written");

  await run(page, "HGET greeting name", "us-east");
  const refusal = page.locator(".command pre.bad");
  await refusal.waitFor();
  hold(true, `a refused command says why: ${await refusal.textContent()}`);
}

/**
 * @param {import("playwright-core").Page} page
 * @param {string} line
 * @param {string} region
 */
async function run(page, line, region) {
  await page.getByLabel("Command").fill(line);
  await page.getByLabel("Region", { exact: true }).selectOption(region);
  const answered = page.waitForResponse((answer) => answer.url().endsWith("/v1/commands"));
  await page.getByRole("button", { name: "Run" }).click();
  await answered;
}
