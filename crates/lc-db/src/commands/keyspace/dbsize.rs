//! `DBSIZE`: the number of keys.

use crate::arguments::Args;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static COMMAND: Command = Command {
    name: "dbsize",
    arity: Arity::Exactly(0),
    group: Group::Keys,
    keys: KeySpec::NONE,
    syntax: "",
    summary: "Returns the number of keys in the selected database, including the hidden keys that store request ids. An expired key leaves the count a moment after its expiry, even while its rows are still stored.",
    concurrent: "",
    run: Run::Session(|_, host, _| {
        let count =
            host.key_count().ok_or_else(|| Error::Unavailable("the keys are being counted; retry".to_owned()))?;
        Ok(Reply::Int(count as i64))
    }),
};

/// The same command where the node's own count is not enough, because the reply depends on a view of the records.
pub(crate) static AS_READ: Command = Command { run: Run::Read(count), ..COMMAND };

/// [`AS_READ`] for `DBSIZE`, and any other command as it is.
pub(crate) fn as_read(command: &Command) -> &Command {
    if command.name == COMMAND.name { &AS_READ } else { command }
}

pub(crate) fn count(view: &View<'_>, _args: Args<'_>) -> Result<Reply, Error> {
    view.key_count(0).map(|count| Reply::Int(count as i64))
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn keys_count_whatever_they_hold() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("DBSIZE"), "0");
        paris.run("MSET a 1 b 2");
        paris.run("SADD s x y z");
        assert_eq!(paris.run("DBSIZE"), "3");
        paris.run("DEL a");
        assert_eq!(paris.run("DBSIZE"), "2");
    }
}
