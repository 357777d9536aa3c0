// Searches the built manual as its search box does, and checks which page comes first. Usage: node search.mjs BOOK_DIRECTORY

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { runInNewContext } from "node:vm";

const FIRST_PAGE = {
  failover: "operate/failover.html",
  primary: "concepts/home-regions.html",
  "replication lag": "operate/monitoring.html",
  consistency: "concepts/consistency.html",
  retry: "concepts/retries.html",
  timeout: "concepts/retries.html",
  backup: "operate/backup.html",
  TLS: "operate/tls.html",
};

const book = process.argv[2];
const browser = { search: {} };
browser.window = browser;
for (const prefix of ["elasticlunr", "searchindex"]) {
  const file = readdirSync(book).find((name) => name.startsWith(prefix) && name.endsWith(".js"));
  runInNewContext(readFileSync(join(book, file), "utf8"), browser);
}
const { index, search_options: options, doc_urls: urls } = browser.search;
const loaded = browser.elasticlunr.Index.load(index);

for (const [term, page] of Object.entries(FIRST_PAGE)) {
  const found = loaded.search(term, options).map((result) => urls[result.ref]);
  if (found[0]?.split("#")[0] !== page) {
    console.log(`a search for "${term}" should find ${page} first, but finds ${found.slice(0, 3).join(", ")}`);
    process.exitCode = 1;
  }
}
