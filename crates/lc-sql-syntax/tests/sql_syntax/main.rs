//! The parser's limits, and round trips through the printer. tests/sql compares the meaning with PostgreSQL.

mod extensions;

use lc_sql_syntax::ast::{Name, Statement};
use lc_sql_syntax::{DEPTH_MAX, parse, parse_expr, parse_name, parse_query, parse_script, visit};
use lc_sql_types::{Error, SqlState};

fn recorded() -> Vec<String> {
    let json = include_str!("../../../../tests/sql/client_statements.json");
    serde_json::from_str::<Vec<(String, String)>>(json).unwrap().into_iter().map(|(_, text)| text).collect()
}

fn cases() -> impl Iterator<Item = &'static str> {
    include_str!("../../../../tests/sql/cases/syntax.sql").split(";\n")
}

/// Returns the number of queries.
fn round_trip(text: &str) -> usize {
    let mut count = 0;
    for statement in parse(text).unwrap_or_default() {
        if let Statement::Query(query) = statement {
            let printed = query.to_string();
            assert!(parse_query(&printed) == Ok(*query), "{text}\nwas printed as\n{printed}");
            count += 1;
        }
    }
    count
}

#[test]
fn the_statements_of_real_clients_parse() {
    for text in recorded() {
        assert_eq!(parse(&text).err(), None, "{text}");
    }
}

#[test]
fn a_printed_query_parses_to_the_same_tree() {
    assert!(recorded().iter().map(|text| round_trip(text)).sum::<usize>() > 100);
    assert!(cases().map(round_trip).sum::<usize>() > 25);
}

#[test]
fn a_damaged_statement_is_refused_or_survives_a_round_trip() {
    let recorded = recorded();
    for text in
        recorded.iter().map(String::as_str).filter(|text| text.len() < 100).chain(cases().map(|text| text.trim()))
    {
        for (at, character) in text.char_indices() {
            round_trip(&text[..at]);
            round_trip(&format!("{}{}", &text[..at], &text[at + character.len_utf8()..]));
        }
    }
}

#[test]
fn every_way_to_grow_a_tree_is_limited_and_the_highest_tree_can_be_stored() {
    let shapes = [
        ["SELECT ", "(", "1", ")"],
        ["SELECT ", "", "1", " + 1"],
        ["SELECT ", "", "1", "::int"],
        ["SELECT ", "", "a", "[1].b"],
        ["SELECT ", "", "a", " NOT IN (SELECT)"],
        ["SELECT ", "NOT ", "a", ""],
        ["SELECT ", "f(", "1", ")"],
        ["SELECT ARRAY", "[", "1", "]"],
        ["SELECT ", "(SELECT ", "1", ")"],
        ["", "", "SELECT", " UNION SELECT"],
        ["", "WITH a AS (", "SELECT", ") SELECT"],
        ["SELECT FROM ", "", "t", " CROSS JOIN t"],
        ["SELECT FROM ", "", "t", ", t"],
        ["SELECT FROM ", "t JOIN ", "t", " ON true"],
        ["SELECT GROUP BY ", "GROUPING SETS (", "a", ")"],
    ];
    let check = move || {
        for [start, before, core, after] in shapes {
            let text = |levels| format!("{start}{}{core}{}", before.repeat(levels), after.repeat(levels));
            assert_eq!(parse(&text(2 * DEPTH_MAX)).unwrap_err().state, SqlState::STATEMENT_TOO_COMPLEX, "{}", text(2));
            let levels = Vec::from_iter(1..2 * DEPTH_MAX).partition_point(|&levels| parse(&text(levels)).is_ok());
            assert!((DEPTH_MAX / 3..=DEPTH_MAX).contains(&levels), "{levels} levels of {}", text(2));
            assert_eq!(round_trip(&text(levels)), 1);
        }
    };
    #[allow(clippy::disallowed_methods, reason = "the test needs the stack of a session")]
    std::thread::Builder::new().stack_size(64 << 20).spawn(check).unwrap().join().unwrap();
}

#[test]
fn chains_inside_chains_add_up() {
    let text = format!("SELECT {}1{}", "(".repeat(20), format!("{})", "+1".repeat(100)).repeat(20));
    assert_eq!(parse(&text).unwrap_err().state, SqlState::STATEMENT_TOO_COMPLEX);
}

#[test]
fn wide_statements_are_limited_only_by_their_size() {
    assert_eq!(round_trip(&format!("SELECT a{}", " OR a = 1 AND b".repeat(10_000))), 1);
    assert_eq!(
        parse(&format!("SELECT 1{}", ",1".repeat(1_250_000))).unwrap_err().state,
        SqlState::PROGRAM_LIMIT_EXCEEDED
    );
    let cubes = "SELECT GROUP BY CUBE (a, b, c, d, e, f, g, h, i, j, k, l);";
    assert!(parse(cubes).is_ok());
    assert_eq!(parse(&cubes.repeat(1000)).unwrap_err().state, SqlState::STATEMENT_TOO_COMPLEX);
}

#[test]
fn a_script_reports_the_text_of_each_statement_and_truncated_names() {
    let text = format!("; SELECT 'é;' ;; /* c */ TABLE {} -- end", "t".repeat(64));
    let script = parse_script(&text, &mut |_| Ok(())).unwrap();
    let texts = Vec::from_iter(script.statements.into_iter().map(|(_, bytes)| &text[bytes]));
    assert_eq!(texts, ["SELECT 'é;'", &format!("TABLE {}", "t".repeat(64))]);
    assert_eq!(script.truncated, [("t".repeat(64), "t".repeat(63))]);
}

#[test]
fn positions_count_characters() {
    let expr = parse_expr(" 'éé' || b").unwrap();
    assert_eq!((expr.start().0, expr.pos.0), (2, 7));
}

#[test]
fn a_name_in_a_string_may_be_a_keyword() {
    assert_eq!(parse_name(r#" "A.""b" . Order "#), Ok(Name::new(Some("A.\"b"), "order")));
    assert_eq!(parse_name("a b").unwrap_err().state, SqlState::INVALID_NAME);
}

#[test]
fn a_cte_hides_a_table_only_in_its_scope() {
    let text = "SELECT (WITH t AS (TABLE @), u AS (TABLE t) SELECT FROM t, s.@),
        (WITH RECURSIVE t AS (TABLE t) TABLE t), (TABLE @)";
    let mut query = parse_query(&text.replace('@', "t")).unwrap();
    visit::relations(&mut query, |table| table.name.name = "renamed".to_owned());
    assert_eq!(Ok(query), parse_query(&text.replace('@', "renamed")));
}

#[test]
fn each_way_to_take_much_memory_asks_for_it() {
    let cube = "SELECT GROUP BY CUBE (a, b, c, d, e, f, g, h, i, j, k, l)".to_owned();
    for text in [cube, "SELECT;".repeat(500), format!("SELECT '{}'", "x".repeat(200_000))] {
        let mut left = 300_000_usize;
        let parsed = parse_script(&text, &mut |bytes| {
            left = left.checked_sub(bytes).ok_or_else(|| Error::new(SqlState::OUT_OF_MEMORY, ""))?;
            Ok(())
        });
        assert_eq!(parsed.err().map(|error| error.state), Some(SqlState::OUT_OF_MEMORY));
    }
}
