// A headless Chromium, and what went wrong in it.
import { accessSync, constants } from "node:fs";
import { delimiter, join } from "node:path";
import { chromium } from "playwright-core";

/** @typedef {import("playwright-core").Page} Page */

/** Starts the browser that is on PATH. It must ask nobody but the server, so whatever it does by itself is switched off. */
export async function browser() {
  const asRoot = process.getuid?.() === 0;
  return chromium.launch({
    executablePath: onPath("chromium"),
    chromiumSandbox: !asRoot,
    args: [
      "--disable-gpu",
      "--disable-quic",
      "--no-first-run",
      "--disable-background-networking",
      "--disable-component-update",
      "--disable-sync",
    ],
  });
}

/** @param {string} program */
function onPath(program) {
  const found = (process.env.PATH ?? "").split(delimiter).find((folder) => {
    try {
      accessSync(join(folder, program), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
  if (found === undefined) throw new Error(`there is no ${program} on PATH`);
  return join(found, program);
}

/** Every request of a page and every error in it. */
export class Watch {
  /** @param {Page} page */
  constructor(page) {
    /** @type {string[]} */
    this.errors = [];
    /** @type {Set<string>} */
    this.hosts = new Set();
    /** @type {Promise<number>[]} */
    this.sizes = [];
    page.on("pageerror", (error) => this.errors.push(error.message));
    page.on("console", (message) => {
      // The page shows an error of the HTTP API, and the browser logs it here as well.
      if (message.type() === "error" && !/Failed to load resource/.test(message.text()))
        this.errors.push(message.text());
    });
    page.on("request", (request) => {
      const { protocol, host } = new URL(request.url());
      if (protocol !== "data:") this.hosts.add(host);
    });
    page.on("requestfinished", (request) => {
      this.sizes.push(
        request.sizes().then(
          ({ responseBodySize }) => responseBodySize,
          () => 0,
        ),
      );
    });
  }

  /** The bytes of all answers so far, as they came over the wire. */
  async bytes() {
    return (await Promise.all(this.sizes)).reduce((sum, size) => sum + size, 0);
  }
}
