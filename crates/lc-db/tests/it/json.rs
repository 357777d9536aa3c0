//! JSON documents in one region. redis-py's tests cover the shapes of the replies.

mod merging;

use lc_core::Level;
use lc_db::Reply;
use lc_db::testing::{Replica, settle, show};
use proptest::collection::vec;
use proptest::prelude::proptest;
use proptest::sample::select;

/// Unlike `Replica::run`, this leaves quotes and backslashes alone.
fn run(replica: &mut Replica, line: &str) -> String {
    match replica.reply(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>()) {
        Reply::Bulk(text) => String::from_utf8(text.into()).unwrap(),
        reply => show(&reply),
    }
}

fn with(document: &str) -> Replica {
    let mut replica = Replica::new(1);
    assert_eq!(run(&mut replica, &format!("JSON.SET d $ {document}")), "OK");
    replica
}

/// Runs lines of the form `command -> reply`.
fn check(replica: &mut Replica, script: &str) {
    for (line, expected) in script.lines().map(|line| line.trim().split_once(" -> ").unwrap()) {
        assert_eq!(run(replica, line), expected, "{line}");
    }
}

#[test]
fn members_keep_their_order_and_numbers_their_digits() {
    let mut paris = with(r#"{"z":1.50,"a":[1E3,-0,123456789012345678901234567890],"m":0,"":"\u00e9\/\n","m":{}}"#);
    check(
        &mut paris,
        r#"JSON.GET d -> {"z":1.50,"a":[1E3,-0,123456789012345678901234567890],"m":{},"":"é/\n"}
        JSON.SET d $.b 1 -> OK
        JSON.SET d $.a [[]] -> OK
        JSON.MERGE d $ {"":null,"m":{"y":{"x":null},"x":2}} -> OK
        JSON.GET d -> {"z":1.50,"a":[[]],"m":{"y":{},"x":2},"b":1}
        JSON.GET d INDENT > NEWLINE / SPACE _ a b -> {/>"a":_[/>>[]/>],/>"b":_1/}
        JSON.GET d b $.c -> {"b":[1],"$.c":[]}"#,
    );
}

#[test]
fn sums_are_exact_and_never_wrap() {
    check(
        &mut with("[0.1,5.0,9223372036854775807,1e300]"),
        "JSON.NUMINCRBY d [0] 0.2 -> 0.3
        JSON.NUMINCRBY d $[1,1,2,3] 2 -> [7.0,7.0,9223372036854775809,1e300]
        JSON.NUMINCRBY d [2] -9223372036854775807 -> 2
        JSON.NUMPOWBY d [2] 10 -> 1024
        JSON.NUMMULTBY d $[*] 1e300 -> ERR result is not a finite number
        JSON.GET d -> [0.3,7.0,1024,1e300]",
    );
}

#[test]
fn paths_follow_the_standard_and_the_dialect_of_redis() {
    check(
        &mut with(
            r#"{"a-b":{"2":1},"$x":2,"p":"^B","l":[0,1,2,3],"u":[{"n":"Ann","id":9007199254740993},{"n":"Bob"}]}"#,
        ),
        r#"JSON.GET d $.a-b.2 -> [1]
        JSON.GET d $x -> 2
        JSON.GET d ['a-b']["2"] -> 1
        JSON.GET d $.l[1:3,-1,9,::-2,-9:1,2:0:-1,::0] -> [1,2,3,3,1,0,2,1]
        JSON.GET d $.l[?(@>0.5&&3!=@||@==$.l[0])] -> [0,1,2]
        JSON.GET d $.u[?@.id==9007199254740992].n -> []
        JSON.GET d $.u[?@.id==9007199254740993].n -> ["Ann"]
        JSON.GET d $.u[?!@.id].n -> ["Bob"]
        JSON.GET d $.u[?@.n!='=~'&&@.n=~"(?i)^a\\w"].n -> ["Ann"]
        JSON.GET d $..[?@.n=~$.p].n -> ["Bob"]"#,
    );
}

#[test]
fn bad_input_changes_nothing_even_in_a_transaction() {
    let nested = |levels: usize| "[".repeat(levels) + &"]".repeat(levels);
    let mut paris = with(r#"{"a":[1,2],"b":[]}"#);
    assert_eq!(run(&mut paris, &format!("JSON.SET deep $ {}", nested(128))), "OK");
    assert_eq!(run(&mut paris, "JSON.GET deep"), nested(128));
    let texts = ["", "{", "[1,]", "[,1]", "{a:1}", r#"{"a":1,}"#, "01", "1e999", "NaN", "1,2", r#""\ud800""#, "tru"];
    let mut cases = Vec::from(texts.map(|text| (format!("JSON.SET d $.a {text}"), "invalid JSON")));
    cases.extend(["$.", "$[", "$...a", "$[?@=1]", "$['a]"].map(|it| (format!("JSON.DEL d {it}"), "invalid JSON path")));
    cases.extend([
        (format!("JSON.SET d $ {}", nested(129)), "128 levels"),
        (format!("JSON.SET d $.a {}", nested(128)), "128 levels"),
        (format!("JSON.SET d $.a {{\"{}\":1}}", "n".repeat(40_000)), "TOOLARGE"),
        (format!("JSON.DEL d {}", "a".repeat(5000)), "TOOLARGE"),
        (format!("JSON.DEL deep ${}", format!("[{}0]", "0,".repeat(200)).repeat(4)), "too many values"),
        ("JSON.ARRINSERT d $.* 1 0".to_owned(), "out of bounds"),
        ("JSON.MSET d $.a 1 other $.a 1".to_owned(), "at the root"),
        ("JSON.MSET d $.a [0] d $.a[0] 1 d $.a[1] 1".to_owned(), "out of range"),
        ("HSET d f v".to_owned(), "WRONGTYPE"),
    ]);
    for (line, error) in cases {
        let [_, _, reply] = ["MULTI", &line, "EXEC"].map(|line| run(&mut paris, line));
        assert!(reply.contains(error) && paris.journal.len() == 2, "{line:.50}: {reply}");
    }
    assert!(Replica::new(1).at_level(Level::CONSENSUS).run("JSON.SET d $ 1").starts_with("NOTYET"));
}

#[test]
fn the_value_limit_applies_to_the_whole_document() {
    let mut paris = with("[]");
    paris.bounds.value_bytes_max = 101;
    let append = "JSON.ARRAPPEND d . 123456789";
    (1..=10).for_each(|length| assert_eq!(run(&mut paris, append), length.to_string()));
    for _ in 0..3 {
        assert!(run(&mut paris, append).starts_with("TOOLARGE"));
        check(&mut paris, &format!("JSON.ARRPOP d -> 123456789\n{append} -> 10"));
    }
    assert!(run(&mut paris, &format!("JSON.SET d $ {}", "1".repeat(102))).starts_with("TOOLARGE"));
}

#[test]
fn a_change_costs_the_same_in_a_large_document() {
    let [small, large] = [20, 20_000].map(|length| {
        let mut paris = with(&format!(r#"{{"users":[{}]}}"#, vec![r#"{"name":"Ann","n":1}"#; length].join(",")));
        let (visited, mut bytes) = (paris.rows.visited(), Vec::new());
        check(&mut paris, &format!(r#"JSON.SET d $.users[{}].name "Annie" -> OK"#, length / 2));
        check(&mut paris, &format!("JSON.NUMINCRBY d users[-1].n 1 -> 2\nJSON.ARRAPPEND d users 0 -> {}", length + 1));
        paris.journal[1..].iter().for_each(|entry| entry.encode(&mut bytes));
        (paris.rows.visited() - visited, bytes.len())
    });
    assert_eq!(small, large);
}

#[test]
fn documents_are_copied_and_restored_in_one_entry_or_several() {
    for entry_bytes in [1 << 20, 500] {
        let text = format!(r#"{{"z":[{}],"a":1.0}}"#, ["[7]"; 40].join(","));
        let (mut paris, mut tokyo) = (with("{}"), Replica::new(2));
        (paris.bounds.copy_entry_bytes, paris.now_ms) = (entry_bytes, 1 << 40);
        if entry_bytes == 500 {
            assert!(run(&mut paris, &format!("JSON.SET d $ {text}")).starts_with("TOOLARGE"));
            check(&mut paris, "JSON.GET d -> {}\nDEL d -> 1");
        }
        check(&mut paris, &format!("JSON.SET d $ {text} -> OK\nEXPIRE d 100 -> 1"));
        assert_eq!(paris.journal.len() > 4, entry_bytes == 500);
        let Reply::Bulk(payload) = paris.reply(&[b"DUMP", b"d"]) else { panic!("no payload") };
        assert_eq!(paris.reply(&[b"RESTORE", b"restored", b"100000", &payload]), Reply::OK);
        check(&mut paris, "COPY d copy -> 1\nRENAME d renamed -> OK\nEXISTS d -> 0");
        settle(&mut [&mut paris, &mut tokyo]);
        for key in ["restored", "copy", "renamed"] {
            check(&mut paris, &format!("JSON.GET {key} -> {text}\nTYPE {key} -> ReJSON-RL"));
            check(&mut paris, &format!("JSON.SET {key} $ 1 -> OK\nTTL {key} -> 100"));
        }
    }
}

const PATH_TOKENS: [&str; 28] = [
    "$", "@", ".", "..", "[", "[?", "]", "(", ")", "*", ",", ":", "a", "é", "0", "-1", "1e999", "'", "\"", "\\", "\\u",
    "==", "=~", "<", "!", "&&", "||", "\t",
];

proptest! {
    #[test]
    fn an_array_behaves_as_a_vector(steps in vec((0..8, 0..100_usize), 1..30)) {
        let mut model: Vec<[usize; 1]> = (0..20).map(|value| [value]).collect();
        let text = |model: &[[usize; 1]]| format!("{model:?}").replace(' ', "");
        let mut paris = with(&text(&model));
        for (new, (choice, at)) in (100..).zip(steps) {
            let (at, last) = (at % model.len(), model.len() - 1);
            let (line, removed, inserted) = match choice {
                0 if last > 0 => (format!("JSON.ARRPOP d $ {at}"), at..at + 1, vec![]),
                1 => (format!("JSON.ARRTRIM d $ {} -1", at / 4), 0..at / 4, vec![]),
                2 => (format!("JSON.ARRTRIM d $ 0 {}", last - at / 4), last + 1 - at / 4..last + 1, vec![]),
                3 | 4 => (format!("JSON.ARRINSERT d $ {at} [{new}] [0]"), at..at, vec![[new], [0]]),
                5 => (format!("JSON.SET d $[{at}] [{new}]"), at..at + 1, vec![[new]]),
                _ => (format!("JSON.ARRAPPEND d $ [{new}]"), last + 1..last + 1, vec![[new]]),
            };
            model.splice(removed, inserted);
            run(&mut paris, &line);
            let indexes = format!("{:?}", Vec::from_iter(0..=model.len())).replace(' ', "");
            check(&mut paris, &format!("JSON.GET d -> {0}\nJSON.GET d ${indexes} -> {0}", text(&model)));
            check(&mut paris, &format!("JSON.ARRLEN d -> {}", model.len()));
            assert!(paris.rows.len() <= 2 * model.len() + 4, "removed elements leave no rows");
        }
    }

    #[test]
    fn any_path_gets_an_answer(paths in vec(vec(select(&PATH_TOKENS[..]), 0..10), 50)) {
        let mut paris = with(r#"{"a":[0,"a",{"a":null}]}"#);
        for (path, (start, end)) in paths.iter().zip([("$.", ""), ("$[", "]"), ("$..[?", "]")].iter().cycle()) {
            let reply = run(&mut paris, &format!("JSON.GET d {start}{}{end}", path.concat()));
            assert!(reply.starts_with('[') || reply.starts_with("ERR invalid JSON path"), "{reply}");
        }
    }
}
