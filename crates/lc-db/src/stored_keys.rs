//! Translates the keys of a client's command to their [stored form](lc_policy::stored_key), so that no command reaches an
//! internal key.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::wire::Reader;
use lc_crdt::Kind;
use lc_policy::{KeyClass, stored_key};

use crate::arguments::Args;
use crate::commands::key_positions;
use crate::permissions::keys::has_only_first;
use crate::{Command, Engine, Error, Reply, View};

/// The arguments with stored keys; `None` if they are the same, as for nearly all commands.
#[inline]
pub(crate) fn translated(command: &Command, args: Args<'_>) -> Option<Vec<Bytes>> {
    let candidates = if has_only_first(command) { &args[..args.len().min(1)] } else { args };
    // Unlike `contains`, a loop without an early exit is vectorised.
    let has_zero = |arg: &&[u8]| arg.iter().fold(false, |found, &byte| found | (byte == 0));
    if candidates.iter().any(has_zero) { translate(command, args) } else { None }
}

fn translate(command: &Command, args: Args<'_>) -> Option<Vec<Bytes>> {
    let mut words: Option<Vec<Bytes>> = None;
    // The command itself reports a wrong number of keys.
    for at in key_positions(command, args).unwrap_or_default() {
        if let Cow::Owned(key) = stored_key(args[at]) {
            words.get_or_insert_with(|| args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect())[at] = key.into();
        }
    }
    words
}

/// The translated keys that contain `\0id\0` and under which this node has a client's record. Releases below level 14
/// stored such keys as they are.
pub(crate) fn unescaped_keys(
    engine: &mut dyn Engine,
    args: Args<'_>,
    stored: &[Bytes],
) -> Result<BTreeSet<Bytes>, Error> {
    let mut keys = BTreeSet::new();
    for (&arg, word) in args.iter().zip(stored) {
        if arg.len() != word.len() && has_unescaped_record(engine, arg)? {
            keys.insert(Bytes::copy_from_slice(arg));
        }
    }
    Ok(keys)
}

fn has_unescaped_record(engine: &mut dyn Engine, key: &[u8]) -> Result<bool, Error> {
    if KeyClass::of(key) != KeyClass::RequestId {
        return Ok(false);
    }
    match engine.read(&[key], &mut |view| is_record_of_client(view, key).map(Reply::Bool)) {
        Err(Error::Later) => Err(Error::Later),
        // The command itself reports any other error.
        found => Ok(matches!(found, Ok(Reply::Bool(true)))),
    }
}

/// The other records under such keys are stored replies: strings that expire, and that begin with an encoded reply.
fn is_record_of_client(view: &View<'_>, key: &[u8]) -> Result<bool, Error> {
    let Some(head) = view.head(key)? else { return Ok(false) };
    if head.kind() != Some(Kind::String) || head.expires_ms().is_none() {
        return Ok(true);
    }
    Ok(view.string(key)?.is_some_and(|value| Reply::decode(&mut Reader::new(value)).is_err()))
}

#[cfg(test)]
mod tests {
    use lc_core::Level;

    use crate::Reply;
    use crate::testing::Replica;

    const KEYS: [&[u8]; 5] = [b"t:a\0id\0r", b"\0locks\0", b"t:a\0global\0", b"t:\0erased\0stranded\0", b"\0id\0id\0"];

    #[test]
    fn a_key_that_looks_internal_is_written_listed_and_named_like_any_other() {
        for key in KEYS {
            for database in ["0", "3"] {
                let (mut paris, named) = (Replica::new(1), || Reply::bulk(key));
                paris.run(&format!("SELECT {database}"));
                assert_eq!(paris.reply(&[b"RPUSH", key, b"x", b"y"]), Reply::Int(2));
                assert_eq!(paris.reply(&[b"KEYS", key]), Reply::Array(vec![named()]));
                assert_eq!((paris.reply(&[b"RANDOMKEY"]), paris.run("DBSIZE")), (named(), "1".to_owned()));
                assert_eq!(paris.reply(&[b"BLPOP", key, b"0"]), Reply::Array(vec![named(), Reply::bulk("x")]));
                let script = b"return {KEYS[1], redis.call('LLEN', ARGV[1])}";
                assert_eq!(paris.reply(&[b"EVAL", script, b"1", key, key]), Reply::Array(vec![named(), Reply::Int(1)]));
                assert_eq!((paris.run("FLUSHDB"), paris.reply(&[b"EXISTS", key])), ("OK".to_owned(), Reply::Int(0)));
            }
        }
    }

    #[test]
    fn no_command_reads_or_replaces_a_stored_reply() {
        let mut paris = Replica::new(1);
        paris.run("RPUSH names r");
        assert_eq!(paris.run("WITH ID r INCR n"), "1");
        assert_eq!(paris.run(r#"GET "n\x00id\x00r""#), "nil");
        assert_eq!(paris.run(r#"EVAL "return redis.call('GET', ARGV[1])" 0 "n\x00id\x00r""#), "nil");
        assert_eq!(paris.run(r#"SORT names BY nosort GET "n\x00id\x00*""#), "[nil]");
        assert_eq!(paris.run(r#"SET "n\x00id\x00r" forged"#), "OK");
        assert_eq!(paris.run("WITH ID r INCR n"), "1");
    }

    #[test]
    fn a_key_that_an_earlier_release_has_stored_is_still_found() {
        for level in [Level::CONSENSUS, Level::LIFECYCLE] {
            let mut paris = Replica::new(1).at_level(level);
            paris.run(r#"WITH RAWKEYS SET "a\x00id\x00b" old"#);
            assert_eq!(paris.run(r#"GET "a\x00id\x00b""#), "old");
            assert_eq!(paris.run(r#"SET "a\x00id\x00b" new EX 100"#), "OK");
            assert_eq!(paris.run(r#"GETDEL "a\x00id\x00b""#), "new");
            assert_eq!(paris.run(r#"WITH RAWKEYS EXISTS "a\x00id\x00b""#), "0");
        }
    }

    #[test]
    fn a_key_that_an_earlier_release_has_stored_is_listed_after_a_rename() {
        let mut paris = Replica::new(1);
        paris.run(r#"WITH RAWKEYS SET "a\x00id\x00b" old"#);
        assert_eq!(paris.run("KEYS *"), "[]");
        paris.run(r#"RENAME "a\x00id\x00b" spare"#);
        paris.run(r#"RENAME spare "a\x00id\x00b""#);
        assert_eq!(paris.run("DBSIZE"), "1");
        assert_eq!(paris.run(r#"GET "a\x00id\x00b""#), "old");
    }

    #[test]
    fn such_a_key_is_refused_while_a_node_would_look_for_it_under_another_name() {
        let refusal = Replica::new(1).at_level(Level::CONSENSUS).run(r#"SET "a\x00id\x00b" 1"#);
        assert!(refusal.contains("format level 14"), "{refusal}");
    }
}
