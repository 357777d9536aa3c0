import { hold } from "./checks.mjs";
import { comes } from "./world.mjs";

/**
 * Keys are found by their full name, collections of any size are paged, and editing changes no other byte.
 * @param {import("playwright-core").Page} page
 * @param {import("./world.mjs").World} world
 */
export async function everyRecordIsShown(page, world) {
  const run = (/** @type {unknown[]} */ ...words) => world.ask("us-east", "POST", "/v1/commands", { words });
  const open = (/** @type {string} */ key) => page.goto(`${world.endpoint("us-east")}/#/data/shelf/${key}`);
  const elements = page.getByRole("table", { name: "Elements" });
  await world.ask("us-east", "POST", "/v1/tables", { name: "shelf" });
  await run("RPUSH", "shelf:list", ...Array.from({ length: 10_050 }, (_, at) => at));
  await run("XADD", "shelf:chat", "1-1", "text", "hello");
  await run("MSET", "shelf:lines", "a\r\nb", "shelf:json", '{"id":12345678901234567890,"tags":["a"]}');
  await run("SET", `shelf:${"k".repeat(500)}`, "long");

  await page.goto(`${world.endpoint("us-east")}/#/data`);
  await page.getByLabel("Find a key").fill("shelf:list");
  await page.getByRole("link", { name: "shelf:list" }).click();
  await page.getByText("list, 10,050 elements").waitFor();
  await page.getByRole("button", { name: "Next" }).click();
  await elements.getByText("199", { exact: true }).waitFor();
  hold((await elements.getByRole("row").count()) === 101, "a key of another table is found, and its list is paged");

  await open("chat");
  await elements.getByText("hello").waitFor();
  hold(/1-1/.test((await elements.textContent()) ?? ""), "a stream is shown");

  await open("json");
  const formatted = await page.locator(".value .view").textContent();
  hold(formatted?.includes('{\n  "id": 12345678901234567890,\n') === true, "JSON is indented, and keeps its digits");

  await open("lines");
  const value = page.getByLabel("Value", { exact: true });
  await value.press("Control+End");
  await value.pressSequentially("c");
  await page.getByRole("button", { name: "Save" }).click();
  const kept = async () => (await world.read("us-east", "shelf", "lines")) === "a\r\nbc";
  hold(await comes(kept), "editing keeps a carriage return");

  await open("k".repeat(500));
  await page.getByRole("heading", { name: "k".repeat(500) }).waitFor();
  const fits = await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth);
  hold(fits, "a key of 500 letters does not widen the page");

  await page.getByRole("link", { name: "Tables", exact: true }).click();
  const records = page.getByRole("row").filter({ hasText: "shelf" }).locator('[data-title="Records"]');
  hold(await comes(async () => (await records.textContent()) === "5"), "a table's records are counted");
}
