//! `XGROUP`: consumer groups of a stream.

use bytes::Bytes;
use lc_crdt::Kind;

use crate::arguments::{Args, int, is};
use crate::commands::subcommand::{Subcommand, Subcommands, help};
use crate::streams::{GroupNames, Id};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static COMMAND: Command = Command {
    name: "xgroup",
    arity: Arity::AtLeast(1),
    group: Group::Streams,
    keys: KeySpec { first: 2, last: 2, step: 1 },
    syntax: "CREATE key group id|$ [MKSTREAM] [ENTRIESREAD entries-read] | SETID key group id|$ [ENTRIESREAD entries-read] | DESTROY key group | CREATECONSUMER key group consumer | DELCONSUMER key group consumer | HELP",
    summary: "Creates, changes and removes the consumer groups of a stream.",
    concurrent: "A group that two regions create concurrently becomes one group.",
    run: Run::Write(run),
};

pub(crate) static SUBCOMMANDS: Subcommands = Subcommands {
    of: "XGROUP",
    offered: &[
        ("create", Arity::AtLeast(3)),
        ("setid", Arity::AtLeast(3)),
        ("destroy", Arity::Exactly(2)),
        ("createconsumer", Arity::Exactly(3)),
        ("delconsumer", Arity::Exactly(3)),
        ("help", Arity::Exactly(0)),
    ],
    left_out: &[],
};

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let sub = SUBCOMMANDS.find(args)?;
    let name = sub.lower();
    if name == "help" {
        return Ok(help(HELP));
    }
    let (makes_stream, read) = if matches!(name.as_str(), "create" | "setid") { options(&sub)? } else { (false, None) };
    let (key, group) = (sub.args[0], sub.args[1]);
    let names = GroupNames::of(group);
    let is_stream = txn.view().head_of_kind(key, Kind::Stream)?.is_some();
    let is_there = is_stream && txn.view().of_group(key, &names.group())?.is_some();
    match name.as_str() {
        "create" if !is_stream && !makes_stream => Err(Error::caller(NO_STREAM)),
        "create" => create(txn, sub.args, &names, is_there, read),
        _ if !is_stream => Err(Error::caller(NO_STREAM)),
        "destroy" if !is_there => Ok(Reply::Int(0)),
        _ if !is_there => Err(no_group(key, group)),
        "setid" => {
            let id = match sub.args[2] {
                end @ (b"-" | b"+") => Id::parse_begin(end)?,
                id => begin(txn, key, id)?,
            };
            begin_behind(txn, key, &names, id, read)?;
            // Entries count as given out from this id on.
            txn.remove_of_group(key, names.span(1, 3))?;
            Ok(Reply::OK)
        }
        "destroy" => {
            // A stream without entries stays, and its last id is all that is left of it.
            txn.set_last_id(key, txn.view().last_id(key)?)?;
            txn.remove_of_group(key, names.span(0, 5))?;
            Ok(Reply::Int(1))
        }
        "createconsumer" => {
            let is_known = txn.view().of_group(key, &names.consumer(sub.args[2]))?.is_some();
            if !is_known {
                txn.see_consumer(key, &names, sub.args[2])?;
            }
            Ok(Reply::flag(!is_known))
        }
        "delconsumer" => remove_consumer(txn, key, &names, sub.args[2]),
        _ => Err(sub.unknown()),
    }
}

fn create(
    txn: &mut Txn<'_>,
    args: Args<'_>,
    names: &GroupNames,
    is_there: bool,
    read: Option<i64>,
) -> Result<Reply, Error> {
    let id = begin(txn, args[0], args[2])?;
    if is_there {
        return Err(Error::Raised("BUSYGROUP Consumer Group name already exists".to_owned()));
    }
    txn.check_elements(args[0], Kind::Group, [(args[1], b"".as_slice())])?;
    begin_behind(txn, args[0], names, id, read)?;
    Ok(Reply::OK)
}

/// Lets a group begin behind an id. Entries that it has read are counted by looking, so of a count that the client gives only the difference is kept.
fn begin_behind(txn: &mut Txn<'_>, key: &[u8], names: &GroupNames, id: Id, read: Option<i64>) -> Result<(), Error> {
    txn.put_of_group(key, &names.group(), &id.bytes())?;
    let Some(read) = read else { return txn.remove_element(key, Kind::Group, &names.entries_read()).map(drop) };
    let beyond = read - txn.view().entries_around(key, names, id)?.0;
    txn.put_of_group(key, &names.entries_read(), beyond.to_string().as_bytes()).map(drop)
}

/// Reads the options of a group: whether its stream is made if there is none, and how many entries it has read.
fn options(sub: &Subcommand<'_>) -> Result<(bool, Option<i64>), Error> {
    let (mut options, mut makes_stream, mut read) = (&sub.args[3..], false, -1);
    while let Some((word, rest)) = options.split_first() {
        options = match rest {
            _ if is(word, "mkstream") => {
                makes_stream = true;
                rest
            }
            [count, rest @ ..] if is(word, "entriesread") => {
                read = int(count)?;
                if read < -1 {
                    return Err(Error::caller("value for ENTRIESREAD must be positive or -1"));
                }
                rest
            }
            _ => return Err(sub.wrong_arguments()),
        };
    }
    Ok((makes_stream, (read >= 0).then_some(read)))
}

fn begin(txn: &Txn<'_>, key: &[u8], id: &[u8]) -> Result<Id, Error> {
    if id == b"$" { txn.view().last_id(key) } else { Id::parse(id, 0) }
}

fn remove_consumer(txn: &mut Txn<'_>, key: &[u8], names: &GroupNames, consumer: &[u8]) -> Result<Reply, Error> {
    let mut own: Vec<Bytes> = Vec::new();
    txn.view().each_pending_of(key, (names, consumer), (Id::default(), Id::MAX), &mut |id, _| {
        own.push(names.pending(id).into());
        true
    })?;
    let count = own.len();
    if txn.view().of_group(key, &names.consumer(consumer))?.is_some() {
        own.push(names.consumer(consumer).into());
    }
    txn.remove_elements(key, Kind::Group, &own)?;
    Ok(Reply::count(count))
}

pub(crate) fn no_group(key: &[u8], group: &[u8]) -> Error {
    Error::Raised(format!(
        "NOGROUP No such consumer group '{}' for key name '{}'",
        String::from_utf8_lossy(group),
        String::from_utf8_lossy(key)
    ))
}

const NO_STREAM: &str = "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.";

const HELP: &[&str] = &[
    "XGROUP subcommand ...:",
    "CREATE key group id|$ [MKSTREAM] -- creates a group that starts after an id, or after the last entry",
    "SETID key group id|$ -- sets the group's last delivered id",
    "DESTROY key group -- removes a group",
    "CREATECONSUMER key group consumer, DELCONSUMER key group consumer -- adds or removes a consumer",
    "HELP -- this text",
];

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn groups_come_and_go() {
        let mut paris = Replica::new(1);
        for (line, right) in [
            (
                "XGROUP CREATE log g 0",
                "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.",
            ),
            ("XADD log 1-0 f a", "1-0"),
            ("XGROUP CREATE log g $", "OK"),
            ("XGROUP CREATE log g 0", "BUSYGROUP Consumer Group name already exists"),
            ("XGROUP SETID log other 0", "NOGROUP No such consumer group 'other' for key name 'log'"),
            ("XREADGROUP GROUP g me STREAMS log >", "nil"),
            ("XGROUP SETID log g 0", "OK"),
            ("XREADGROUP GROUP g me STREAMS log >", "[[log [[1-0 [f a]]]]]"),
            ("XGROUP CREATECONSUMER log g you", "1"),
            ("XGROUP CREATECONSUMER log g you", "0"),
            ("XGROUP DELCONSUMER log g me", "1"),
            ("XPENDING log g", "[0 nil nil nil]"),
            ("XGROUP DESTROY log g", "1"),
            ("XGROUP DESTROY log g", "0"),
            ("XDEL log 1-0", "1"),
            ("EXISTS log", "1"),
            ("XGROUP CREATE empty g $ MKSTREAM", "OK"),
            ("XGROUP SETID empty g -", "OK"),
            ("XGROUP DESTROY empty g", "1"),
            ("TYPE empty", "stream"),
        ] {
            assert_eq!(paris.run(line), right, "{line}");
        }
    }

    #[test]
    fn a_group_made_in_two_regions_is_one() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        for replica in [&mut paris, &mut tokyo] {
            assert_eq!(replica.run("XGROUP CREATE log g 0 MKSTREAM"), "OK");
        }
        settle(&mut [&mut paris, &mut tokyo]);
        assert!(tokyo.run("XGROUP CREATE log g 0").starts_with("BUSYGROUP"));
    }
}
