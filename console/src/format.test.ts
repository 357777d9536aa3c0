import assert from "node:assert/strict";
import { test } from "node:test";
import { spoken } from "./data/receipt.ts";
import { words } from "./data/words.ts";
import { bytes, count, duration, listed, money, rate, sentence } from "./format.ts";
import { ledgerText, segment, withinTable } from "./value.ts";

test("an unknown number is never shown as 0", () => {
  assert.deepEqual([count(null), duration(null), bytes(null), money(null), rate(null)], Array(5).fill("unknown"));
});

test("numbers have the unit that fits them", () => {
  assert.deepEqual([4.25, 81.2, 1540, 12_000, 300_000, 7_200_000].map(duration), [
    "4.3 ms",
    "81 ms",
    "1.5 s",
    "12 s",
    "5 min",
    "2 h",
  ]);
  assert.deepEqual([999, 1500, 12_000_000, 2e9].map(bytes), ["999 B", "1.5 kB", "12 MB", "2.0 GB"]);
  assert.deepEqual([0, 0.0012, 1234.5].map(money), ["$0.00", "$0.0012", "$1,234.50"]);
  assert.equal(listed(["a", "b", "c"]), "a, b and c");
});

test("a command is split as shells do it", () => {
  assert.deepEqual(words(`SET note "two \\"words\\"" 'x y'  EX 5`), ["SET", "note", 'two "words"', "x y", "EX", "5"]);
  assert.deepEqual(words('SET empty ""'), ["SET", "empty", ""]);
});

test("a receipt says where, how safe, how old and how long", () => {
  const local = {
    level: "",
    read: "local",
    regions: ["rome"],
    staleness_ms: 120,
    waited_ms: 0,
    wan_bytes: 0,
    fallback: null,
  };
  const reply = null;
  assert.equal(
    spoken({ region: "rome", reply, receipt: local }),
    "Read in rome · at most 120 ms old · waited for no other region.",
  );
  const held = {
    ...local,
    level: "regions(2), held by 2",
    read: "",
    regions: ["oslo", "rome"],
    waited_ms: 81,
    wan_bytes: 90,
  };
  assert.equal(
    spoken({ region: "rome", reply, receipt: { ...held, "decided-by": "oslo" } }),
    "Executed in oslo · on disk in 2 regions before OK · oslo and rome took part · waited 81 ms for other regions · 90 B between regions.",
  );
});

test("names of records become paths, whatever bytes they have", () => {
  assert.equal(segment("a/b c"), "a%2Fb%20c");
  assert.equal(segment({ base64: "/wA=" }), "%ff%00");
  assert.deepEqual([withinTable("orders:7", "orders"), withinTable("a:7", "default")], ["7", "a:7"]);
});

test("a sentence does not change the name with which it begins", () => {
  const texts = ["us-east, for all regions", "oslo's node", "ack=local: too weak", "read-only users"];
  const shown = texts.map((text) => sentence(text, ["us-east", "oslo"]));
  assert.deepEqual(shown, [...texts.slice(0, 3), "Read-only users"]);
});

test("a score of the conflict ledger is shown as a number", () => {
  const two = "\0\0\0\0\0\0\0@";
  assert.deepEqual([ledgerText({ base64: "AAAAAAAA8D8=" }, "zset"), ledgerText(two, "zset")], ["1", "2"]);
  assert.equal(ledgerText(two, "string"), two);
});
