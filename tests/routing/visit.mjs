// Adds an item to the cart of django_site.py in Chromium, and prints the outcome as JSON.
// Arguments: the URL, the IP address of its host, the file that keeps the cookies between visits, and the item.
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { createRequire } from "node:module";

const [url, address, cookies, item] = process.argv.slice(2);
const { chromium } = createRequire(`${process.env.LIGHTCONE_PLAYWRIGHT}/`)("playwright-core");
const browser = await chromium.launch({
  executablePath: execFileSync("sh", ["-c", "command -v chromium"]).toString().trim(),
  chromiumSandbox: process.getuid() !== 0,
  args: [
    `--host-resolver-rules=MAP ${new URL(url).hostname} ${address}, MAP * ~NOTFOUND`,
    "--no-proxy-server",
    "--disable-gpu",
    "--disable-quic",
    "--disable-background-networking",
    "--disable-component-update",
  ],
});
try {
  const context = await browser.newContext(existsSync(cookies) ? { storageState: cookies } : {});
  const page = await context.newPage();
  await page.goto(url);
  await page.fill("[name=item]", item);
  const added = `${url}?added`;
  const [response] = await Promise.all([page.waitForResponse(added), page.waitForURL(added), page.click("button")]);
  const protocol = await page.evaluate(() => performance.getEntriesByType("navigation")[0].nextHopProtocol);
  const [region, cart] = [await response.headerValue("lightcone-region"), await page.textContent("#cart")];
  await context.storageState({ path: cookies });
  console.log(JSON.stringify({ protocol, region, cart }));
} finally {
  await browser.close();
}
