import { hold } from "./checks.mjs";
import { comes } from "./world.mjs";

/**
 * The row of a table that contains a text.
 * @param {import("playwright-core").Page} page
 * @param {string} table
 * @param {string} text
 */
export function rowOf(page, table, text) {
  return page.getByRole("table", { name: table, exact: true }).getByRole("row").filter({ hasText: text });
}

/**
 * Claims that an element's text comes to match a pattern.
 * @param {import("playwright-core").Locator} element
 * @param {RegExp} pattern
 * @param {string} claim
 */
export async function shows(element, pattern, claim) {
  const text = async () => (await element.allInnerTexts()).join(" ").replace(/\s+/g, " ").trim();
  hold(await comes(async () => pattern.test(await text())), `${claim}: ${await text()}`);
}
