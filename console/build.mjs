// Builds the console into one folder: the page, its script and its style, each gzipped, and the licences of what they contain.
//
//   node build.mjs FOLDER             writes the files
//   node build.mjs --compare FOLDER   writes nothing; fails if the files there are not what the sources become
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync, gzipSync } from "node:zlib";
import { build } from "esbuild";
import { licences } from "./licences.mjs";

/** @typedef {{ name: string, bytes: Buffer }} File  a file before compression */

const HERE = dirname(fileURLToPath(import.meta.url));

/** @returns {Promise<File[]>} */
async function files() {
  const bundled = await build({
    absWorkingDir: HERE,
    entryPoints: { console: "src/main.tsx" },
    outdir: "built",
    write: false,
    bundle: true,
    minify: true,
    metafile: true,
    legalComments: "none",
    format: "esm",
    target: ["chrome111", "firefox115", "safari16.4"],
    jsx: "automatic",
    jsxImportSource: "preact",
    logLevel: "warning",
  });
  return [
    { name: "index.html", bytes: readFileSync(join(HERE, "src/index.html")) },
    ...bundled.outputFiles.map(({ path, contents }) => ({ name: basename(path), bytes: Buffer.from(contents) })),
    { name: "licences.txt", bytes: Buffer.from(licences(HERE, Object.keys(bundled.metafile.inputs))) },
  ];
}

/**
 * Whether the folder has this file. Compressed bytes are not compared: they depend on the release of zlib that Node.js has.
 * @param {string} folder
 * @param {File} file
 */
function isCommitted(folder, { name, bytes }) {
  try {
    return gunzipSync(readFileSync(join(folder, `${name}.gz`))).equals(bytes);
  } catch {
    return false;
  }
}

/**
 * @param {string} folder
 * @param {File[]} built
 */
function write(folder, built) {
  mkdirSync(folder, { recursive: true });
  let sum = 0;
  for (const { name, bytes } of built) {
    // Node.js writes no time of day into the header, so that the same sources give the same bytes.
    const packed = gzipSync(bytes, { level: 9 });
    writeFileSync(join(folder, `${name}.gz`), packed);
    sum += packed.length;
    console.log(`${name.padEnd(14)}${String(bytes.length).padStart(8)} bytes, ${packed.length} compressed`);
  }
  console.log(`all together  ${sum} bytes compressed`);
}

const [first, second] = process.argv.slice(2);
const folder = first === "--compare" ? second : first;
if (folder === undefined) {
  console.error("name the folder: node build.mjs [--compare] FOLDER");
  process.exit(2);
}
const built = await files();
if (first === "--compare") {
  const stale = built.filter((file) => !isCommitted(folder, file)).map((file) => file.name);
  if (stale.length > 0) {
    console.error(`out of date: ${stale.join(", ")}. \`cargo xtask console\` rebuilds them`);
    process.exit(1);
  }
  console.log(`${built.length} built files are what the sources become`);
} else {
  write(folder, built);
}
