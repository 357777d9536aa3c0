//! The results of concurrent commands, row by row: every row is executed, and printed into docs/reference/truth-tables.md.
//!
//! `UPDATE=1 cargo xtask test lc-db --test it truth_tables::` rewrites the page; without it the page must be up to date.

mod rows;

use lc_crdt::Entry;
use lc_db::testing::{Replica, merging};

use rows::{RULES, Row, TABLES, Table};

/// The region whose clock is ahead when both write at once.
#[derive(Clone, Copy)]
enum Ahead {
    A,
    B,
}

#[test]
fn the_tables_in_the_docs_are_what_the_commands_do() {
    assert!(TABLES.iter().map(|table| table.rows.len()).sum::<usize>() >= 40, "a table has lost its rows");
    let page = format!("{INTRODUCTION}{}", TABLES.iter().map(print).collect::<String>());
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/truth-tables.md");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, &page).expect("write the page");
    }
    let written = std::fs::read_to_string(path).unwrap_or_default();
    assert!(written == page, "docs/reference/truth-tables.md is out of date: run this test with UPDATE=1");
}

fn print(table: &Table) -> String {
    let mut text = format!("\n## {}\n\n{}\n\n", table.name, table.about);
    text.push_str("| before | in region A | in region B | then every region shows |\n| --- | --- | --- | --- |\n");
    for row in table.rows {
        let (a, b) = (outcome(row, Ahead::A), outcome(row, Ahead::B));
        let shown = if a == b { a } else { format!("A's clock ahead: {a}<br>B's clock ahead: {b}") };
        text.push_str(&format!("| {} | {} | {} | {shown} |\n", code(row.before), code(row.a), code(row.b)));
    }
    text
}

fn code(lines: &[&str]) -> String {
    match lines {
        [] => "nothing".to_owned(),
        ["MULTI", queued @ .., "EXEC"] => format!("`MULTI` {} `EXEC`", code(queued)),
        _ => lines.iter().map(|line| format!("`{line}`")).collect::<Vec<_>>().join(" "),
    }
}

/// Executes a row in regions A and B, and delivers the entries in either order to two more regions, which only receive.
/// All four must hold the same bytes and show the same values.
fn outcome(row: &Row, ahead: Ahead) -> String {
    let tables = merging(RULES);
    let [mut a, mut b, mut hears_a_first, mut hears_b_first] =
        [1, 2, 3, 4].map(|id| Replica::new(id).under(tables.clone()));
    run(&mut a, row.before);
    for other in [&mut b, &mut hears_a_first, &mut hears_b_first] {
        other.pull(&a);
    }
    let (a_ms, b_ms) = match ahead {
        Ahead::A => (60, 40),
        Ahead::B => (40, 60),
    };
    a.now_ms += a_ms;
    b.now_ms += b_ms;
    let (of_a, of_b) = (run(&mut a, row.a), run(&mut b, row.b));
    receive(&mut a, &[&of_b]);
    receive(&mut b, &[&of_a]);
    receive(&mut hears_a_first, &[&of_a, &of_b]);
    receive(&mut hears_b_first, &[&of_b, &of_a]);
    let mut shown = Vec::new();
    let digest = a.rows.digest();
    for replica in [&mut a, &mut b, &mut hears_a_first, &mut hears_b_first] {
        replica.now_ms = 1_000_000 + 60;
        shown.push(show(replica, row.show));
        assert_eq!(replica.rows.digest(), digest, "{} || {}", row.a.join(", "), row.b.join(", "));
    }
    assert!(shown.iter().all(|other| *other == shown[0]), "{} || {}: {shown:?}", row.a.join(", "), row.b.join(", "));
    shown.swap_remove(0)
}

/// Runs lines, none of which may be refused, and returns their entries.
fn run(replica: &mut Replica, lines: &[&str]) -> Vec<Entry> {
    let before = replica.journal.len();
    for line in lines {
        let reply = replica.run(line);
        assert!(!reply.starts_with("ERR") && !reply.starts_with("WRONGTYPE"), "{line}: {reply}");
    }
    replica.journal[before..].to_vec()
}

fn receive(replica: &mut Replica, batches: &[&[Entry]]) {
    batches.iter().flat_map(|batch| batch.iter()).for_each(|entry| replica.receive(entry));
}

fn show(replica: &mut Replica, reads: &[&str]) -> String {
    // Replies escape characters that a terminal could not show; on a page, quotes need no escaping.
    let read = |line: &&str| format!("`{line}` → `{}`", replica.run(line).replace("\\\"", "\""));
    reads.iter().map(read).collect::<Vec<_>>().join(", ")
}

const INTRODUCTION: &str = "\
# Truth tables: results of concurrent commands

In an active-active table, every region executes writes.
Two writes are *concurrent* when neither region had received the other's write. Each row
below starts all regions in the same state and runs commands concurrently in region A and region B. It then replicates
both sets of writes everywhere and shows what a client in any region reads. The order of arrival never affects the
result: A, B, a region that receives A's writes first and a region that receives B's writes first always agree.

Where the result depends on the clocks, the row shows it with A's clock ahead and with B's clock ahead. Timestamps are
compared by hybrid logical clock, then by replica number. Clocks order only concurrent writes.

One rule applies to all tables: **a write replaces the values that it saw, and nothing else.** An overwritten or removed
value disappears in every region. A value that the write had not seen survives.

The part of a key before its first `:` names its table. The last sections show tables whose `merge` dial is not `typed`.
All earlier sections use `typed`, which also applies to every key outside a declared table.

Publishing and blocking change no records, so they have no rows. A published message reaches each region at most once,
in its publisher's order: see [scripts and messages](../guides/scripts.md#pubsub-messages). A blocking command such as `BLPOP`
behaves like its non-blocking form at the moment when it is served: see
[queues and streams](../guides/queues.md#blocking-commands).

This page is generated by `crates/lc-db/tests/it/truth_tables`, which executes every row.
`UPDATE=1 cargo xtask test lc-db --test it truth_tables::` regenerates it.
";
