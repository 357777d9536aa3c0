//! `SELECT`: selects the database.

use crate::arguments::database;
use crate::{Arity, Command, Group, KeySpec, Reply, Run};

pub(crate) static COMMAND: Command = Command {
    name: "select",
    arity: Arity::Exactly(1),
    group: Group::Connection,
    keys: KeySpec::NONE,
    syntax: "index",
    summary: "Selects a database, 0 to 15. Database n contains the keys of the table `dbn` without that prefix, so it \
        can have its own dials.",
    concurrent: "",
    run: Run::Session(|session, _, args| {
        session.select(database(args[0])?);
        Ok(Reply::OK)
    }),
};

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn there_are_sixteen_databases() {
        let mut paris = Replica::new(1);
        assert_eq!((paris.run("SELECT 15"), paris.run("SELECT 0")), ("OK".into(), "OK".into()));
        assert_eq!(paris.run("SELECT 16"), "ERR DB index is out of range");
        assert_eq!(paris.run("SELECT x"), "ERR value is not an integer or out of range");
    }
}
