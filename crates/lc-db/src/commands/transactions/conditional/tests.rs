use bytes::Bytes;

use super::{Comparison, Conditional, Test};
use crate::testing::Replica;
use crate::{Reply, Session};

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

/// `place` is a key, or a key and a field.
fn comparison(place: &str, test: Test, operand: &str) -> Comparison {
    let (key, field) = place.split_once(' ').map_or((place, None), |(key, field)| (key, Some(bytes(field))));
    Comparison { key: bytes(key), field, test, operand: bytes(operand) }
}

fn conditional(compare: Vec<Comparison>, then: &[&str], otherwise: &[&str]) -> Conditional {
    let list = |lines: &[&str]| lines.iter().map(|line| line.split_whitespace().map(bytes).collect()).collect();
    Conditional { compare, then: list(then), otherwise: list(otherwise) }
}

fn execute(replica: &mut Replica, words: &[Bytes]) -> Result<(bool, Vec<Reply>), String> {
    match Session::new(1).execute(&words.iter().map(AsRef::as_ref).collect::<Vec<_>>(), replica) {
        Reply::Array(parts) => match parts.as_slice() {
            [Reply::Int(holds), Reply::Array(replies)] => Ok((*holds == 1, replies.clone())),
            other => panic!("{other:?}"),
        },
        Reply::Error(error) => Err(error.line()),
        other => panic!("{other:?}"),
    }
}

fn run(replica: &mut Replica, transaction: &Conditional) -> Result<(bool, Vec<Reply>), String> {
    execute(replica, &transaction.words().map_err(|error| error.line())?)
}

#[test]
fn one_list_runs_as_one_entry() {
    let mut paris = Replica::new(1);
    paris.run("SET ann 50");
    let transfer =
        conditional(vec![comparison("ann", Test::AtLeast, "30")], &["DECRBY ann 30", "INCRBY bob 30"], &["GET ann"]);
    assert_eq!(run(&mut paris, &transfer), Ok((true, vec![Reply::Int(20), Reply::Int(30)])));
    assert_eq!(run(&mut paris, &transfer), Ok((false, vec![Reply::bulk("20")])));
    assert_eq!(paris.journal.len(), 2);
    assert_eq!(transfer.words().expect("valid")[2..], [bytes("ann"), bytes("bob")]);
}

#[test]
fn each_test_holds_when_it_should() {
    let mut paris = Replica::new(1);
    paris.run("MSET n 10 big 9007199254740993");
    paris.run("SET word x");
    paris.run("HSET h f 2.5");
    let context = paris.run("CONTEXT word");
    for (place, test, operand, expected) in [
        ("h", Test::Exists, "", true),
        ("h g", Test::Exists, "", false),
        ("h f", Test::Missing, "", false),
        ("none", Test::Missing, "", true),
        ("word", Test::Equals, "x", true),
        ("none", Test::Equals, "", false),
        ("none", Test::NotEquals, "", true),
        ("word", Test::NotEquals, "x", false),
        ("n", Test::LessThan, "9", false),
        ("n", Test::LessThan, "10", false),
        ("n", Test::AtMost, "10.0", true),
        ("none", Test::LessThan, "1", true),
        ("h f", Test::AtLeast, "2.5", true),
        ("h f", Test::GreaterThan, "2.5", false),
        ("big", Test::GreaterThan, "9007199254740992", true),
        ("word", Test::Context, &context, true),
        ("n", Test::Context, &context, false),
        ("none", Test::Context, "-", true),
    ] {
        let outcome = run(&mut paris, &conditional(vec![comparison(place, test, operand)], &[], &[]));
        assert_eq!(outcome, Ok((expected, Vec::new())), "{place} {test:?} {operand}");
    }
}

#[test]
fn an_error_undoes_every_command() {
    let mut paris = Replica::new(1);
    paris.run("SET word x");
    let failed = run(&mut paris, &conditional(Vec::new(), &["SET a 1", "INCR word"], &[]));
    assert_eq!(
        failed.expect_err("no number"),
        "ERR then[1]: value is not an integer or out of range; nothing was written"
    );
    let failed = run(&mut paris, &conditional(Vec::new(), &["SET a 1", "SADD word 1"], &[]));
    assert!(failed.expect_err("a string").starts_with("WRONGTYPE"));
    let failed = run(&mut paris, &conditional(vec![comparison("word", Test::AtMost, "1")], &[], &["SET a 1"]));
    assert!(failed.expect_err("no number").contains("compare[0]: the stored value is not a number"));
    assert_eq!((paris.run("EXISTS a"), paris.journal.len()), ("0".to_owned(), 1));
}

#[test]
fn an_invalid_command_is_refused_even_in_the_list_that_would_not_run() {
    for line in
        ["", "GET", "NOPE a", "FLUSHALL", "KEYS *", "BLPOP a 0", "EVAL x 1 a", "MULTI", "db:if x a", "SORT a BY w*"]
    {
        let refused = conditional(Vec::new(), &["SET a 1"], &[line]).words().expect_err(line);
        assert!(refused.to_string().starts_with("else[0]: "), "{refused}");
    }
    assert!(Conditional::default().words().is_err());
    assert!(conditional(vec![comparison("a", Test::AtLeast, "many")], &[], &[]).words().is_err());
    assert!(conditional(Vec::new(), &["GET a"; Conditional::ITEMS_MAX + 1], &[]).words().is_err());
}

#[test]
fn undeclared_keys_and_damaged_bytes_are_refused() {
    let mut paris = Replica::new(1);
    let words = conditional(vec![comparison("h f", Test::Missing, "")], &["SET b 1"], &[]).words().expect("valid");
    assert!(execute(&mut paris, &words[..3]).expect_err("b is missing").contains("declared keys"));
    for length in 0..words[1].len() {
        let cut = [&[words[0].clone(), words[1].slice(..length)], &words[2..]].concat();
        assert_eq!(execute(&mut paris, &cut), Err("ERR syntax error".to_owned()));
    }
    assert!(paris.journal.is_empty());
}
