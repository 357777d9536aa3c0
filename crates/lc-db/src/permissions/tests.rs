use std::collections::BTreeSet;

use lc_acl::{Directory, UserChange, parse_rules};

use super::{ALWAYS_ALLOWED, Principal, check_command_rules, keys};
use crate::testing::{Replica, show, words};
use crate::{COMMANDS, Conditional, find};

fn rules(text: &str) -> Vec<String> {
    parse_rules(&text.split(' ').collect::<Vec<_>>()).unwrap()
}

/// The user ann on a node in oslo, which is in the EEA.
fn ann(text: &str) -> Principal {
    let role = UserChange::SetRole { name: "support".to_owned(), rules: rules("+@read ~crm:* within:us") };
    let user = UserChange::SetUser { name: "ann".to_owned(), rules: rules(&format!("on {text}")) };
    let directory = Directory::default().apply(&role, true).unwrap().apply(&user, true).unwrap();
    Principal::new(&directory, "ann", "oslo", &BTreeSet::from(["eea".to_owned()]))
}

fn verdict(principal: &Principal, line: &str, database: u8) -> String {
    let words = words(line);
    let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
    let outcome = principal.check(find(words[0]).unwrap(), &words[1..], database);
    outcome.map_or_else(|error| error.to_string(), |()| "OK".to_owned())
}

#[test]
fn a_user_without_rules_can_run_nothing_but_the_connections_own_commands() {
    let nobody = ann("~* &*");
    for command in COMMANDS.iter().chain(crate::databases::INTERNAL) {
        let is_allowed = nobody.check(command, &[b"1".as_slice(); 6], 0).is_ok();
        assert_eq!(is_allowed, ALWAYS_ALLOWED.contains(&command.name), "{}", command.name);
    }
}

#[test]
fn an_edge_reaches_the_same_verdicts_as_the_node() {
    let lines = ["GET a:1", "GET crm:1", "SET a:1 v", "SET w:1 v", "GET w:1", "MGET a:1 other", "GET other"];
    for rules in ["+@all -set ~a:* %W~w:* (+get ~other)", "role:support", "+@all ~* &*", "+@all ~* &* off"] {
        let original = ann(rules);
        let copy = Principal::from_text(&original.to_text()).unwrap();
        for line in lines {
            assert_eq!(verdict(&copy, line, 0) == "OK", verdict(&original, line, 0) == "OK", "{rules}: {line}");
        }
    }
}

#[test]
fn only_an_explicit_rule_lets_a_limited_user_act_as_an_edge() {
    for rules in ["+acl|edge", "+@all ~a:* +acl|edge", "+@all ~* &*"] {
        assert!(ann(rules).check_edge().is_ok(), "{rules}");
    }
    for rules in ["+@all ~a:*", "+acl ~*", "+acl|edge -acl", "+acl|edge region:rome", "+@all ~* &* region:oslo"] {
        assert!(ann(rules).check_edge().is_err(), "{rules}");
    }
}

#[test]
fn the_shortcut_is_taken_only_by_commands_with_a_single_key() {
    for command in COMMANDS.iter().filter(|command| keys::has_only_first(command)) {
        assert!(!command.syntax.contains("numkeys") && !command.syntax.contains("destination"), "{}", command.name);
        assert!(!command.arity.allows(0) && keys::needed_of_all(command, &[b"1".as_slice()], false).is_none());
    }
}

#[test]
fn every_key_and_channel_must_be_allowed_by_one_selector() {
    let ann = ann("+@all -del ~a:* %R~r:* %W~w:* ~db1:x &news.* (+get ~other)");
    for line in ["SET a:1 v", "SET w:1 v", "COPY r:1 w:1", "ZUNIONSTORE w:1 2 r:1 a:1", "GET other", "PUBLISH news.1 m"]
    {
        assert_eq!(verdict(&ann, line, 0), "OK", "{line}");
    }
    let refused = "SET r:1 v,SET w:1 v GET,INCR w:1,COPY w:1 a:1,COPY a:1 a:1 DB 2,MOVE a:1 2,MGET a:1 other,DEL a:1,\
        RENAME r:1 a:1,ZUNIONSTORE w:1 1 b,SORT a:1 GET b*,SORT a:1 STORE b,FLUSHALL,RANDOMKEY,XREAD STREAMS b 0,WATCH b,\
        EVAL s 1 r:1,PSUBSCRIBE *,SUBSCRIBE news.1 b,CLIENT TRACKING ON BCAST,db:flush a:";
    for line in refused.split(',') {
        assert!(verdict(&ann, line, 0).starts_with("User ann has no permissions to "), "{line}");
    }
    assert_eq!([verdict(&ann, "GET x", 1) == "OK", verdict(&ann, "GET a:1", 1) == "OK"], [true, false]);
}

#[test]
fn a_command_needs_only_the_access_that_its_arguments_and_its_reply_call_for() {
    let ann = ann("+@all %R~r %W~w");
    for line in ["BITFIELD r GET u8 0", "EXISTS r w", "STRLEN w", "TYPE w", "HLEN w", "OBJECT ENCODING w", "WATCH w"] {
        assert_eq!(verdict(&ann, line, 0), "OK", "{line}");
    }
    for line in
        ["BITFIELD r GET u8 0 SET u8 0 1", "BITFIELD r INCRBY u8 0 1", "BITFIELD w GET u8 0", "EXISTS x", "TTL w"]
    {
        assert!(verdict(&ann, line, 0).starts_with("User ann has no permissions to "), "{line}");
    }
}

#[test]
fn a_refusal_names_the_rule_and_no_argument() {
    for (text, line, end) in [
        ("+@all -@write ~*", "SET secret secret", "user ann has the rule -@write"),
        ("+get ~a:*", "GET secret", "user ann allows only ~a:*"),
        ("role:support", "GET crm:secret", "role support is limited to within:us, and this node is in oslo"),
        ("+@all ~* region:rome", "GET secret", "is limited to region:rome, and this node is in oslo"),
        ("+@all -config|set", "CONFIG SET secret secret", "user ann has the rule -config|set"),
    ] {
        let refusal = verdict(&ann(text), line, 0);
        assert!(refusal.ends_with(end) && !refusal.contains("secret"), "{refusal}");
    }
    assert_eq!(verdict(&ann("+get ~* region:rome within:eea"), "GET a", 0), "OK");
}

#[test]
fn a_script_is_confined_wherever_it_runs() {
    let run = |script: &str| {
        let args = [script.as_bytes(), b"0"];
        let named = ann("+@all -del ~a:*").confine(find(b"eval").unwrap(), &args, 0).unwrap();
        let args = named.args.iter().map(AsRef::as_ref);
        show(&Replica::new(1).reply(&std::iter::once(named.command.name.as_bytes()).chain(args).collect::<Vec<_>>()))
    };
    assert_eq!(run("return redis.call('incr', 'a:1')"), "1");
    for call in ["('get', 'b')", "('del', 'a:1')", "('keys', '*')", "('select', 1) redis.call('get', 'a:1')"] {
        assert!(run(&format!("redis.call{call}")).starts_with("NOPERM "), "{call}");
    }
}

#[test]
fn both_lists_of_a_conditional_transaction_are_checked() {
    let check = |line: &str| {
        let otherwise = vec![words(line).into_iter().map(Into::into).collect()];
        let words = Conditional { otherwise, ..Conditional::default() }.words().unwrap();
        let args: Vec<&[u8]> = words[1..].iter().map(AsRef::as_ref).collect();
        ann("+@all -del ~a:*").check(find(&words[0]).unwrap(), &args, 0).is_ok()
    };
    assert_eq!(["SET a:1 v", "SET b v", "DEL a:1"].map(check), [true, false, false]);
}

#[test]
fn rules_name_known_commands() {
    assert!(check_command_rules(&rules("+GET -debug +@geo +config|get (+@read) -role:a -client|pause")).is_ok());
    for text in ["+gett", "-@nothing", "+get|a", "(+config|a)", "+db:flush"] {
        assert!(check_command_rules(&rules(text)).is_err(), "{text}");
    }
}
