//! `MULTI`, `EXEC`, `DISCARD`, `WATCH`, `UNWATCH`: several commands in one entry, which other regions see as a whole or
//! not at all.

use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run};

pub(crate) static MULTI: Command = Command {
    name: "multi",
    arity: Arity::Exactly(0),
    group: Group::Transactions,
    keys: KeySpec::NONE,
    syntax: "",
    summary: "Starts queueing commands for EXEC.",
    concurrent: "",
    run: Run::Transaction(|session, _, _| session.begin()),
};

pub(crate) static EXEC: Command = Command {
    name: "exec",
    summary: "Executes the commands queued since MULTI, as one atomic entry.",
    concurrent: "Each change merges by its own rule; every region applies the transaction atomically.",
    run: Run::Transaction(|session, engine, _| session.exec_once(engine)),
    ..MULTI
};

pub(crate) static DISCARD: Command = Command {
    name: "discard",
    summary: "Discards the queued commands and unwatches all keys.",
    run: Run::Transaction(|session, engine, _| {
        if !session.in_transaction() {
            return Err(Error::caller("DISCARD without MULTI"));
        }
        session.discard(engine);
        Ok(Reply::OK)
    }),
    ..MULTI
};

pub(crate) static WATCH: Command = Command {
    name: "watch",
    arity: Arity::AtLeast(1),
    group: Group::Transactions,
    keys: KeySpec::ALL,
    syntax: "key [key ...]",
    summary: "Makes the next EXEC fail if a watched key expires or is changed, by a local client or by a write from another region.",
    concurrent: "",
    run: Run::Transaction(|session, engine, args| session.watch(engine, args)),
};

pub(crate) static UNWATCH: Command = Command {
    name: "unwatch",
    summary: "Unwatches all keys.",
    run: Run::Transaction(|session, engine, _| {
        session.unwatch(engine);
        Ok(Reply::OK)
    }),
    ..MULTI
};

#[cfg(test)]
mod tests {
    use crate::commands::COMMANDS;
    use crate::testing::Replica;
    use crate::{Error, Reply, Run};

    #[test]
    fn a_transaction_is_one_entry() {
        let mut paris = Replica::new(1);
        paris.run("MULTI");
        assert_eq!(paris.run("SET a 1"), "QUEUED");
        assert_eq!(paris.run("INCR a"), "QUEUED");
        assert_eq!(paris.run("EXEC"), "[OK 2]");
        assert_eq!(paris.journal.len(), 1);
        let mut tokyo = Replica::new(2);
        tokyo.pull(&paris);
        assert_eq!(tokyo.run("GET a"), "2");
        assert_eq!(paris.rows.digest(), tokyo.rows.digest());
    }

    #[test]
    fn an_exec_that_must_come_again_finds_all_that_was_queued_and_watched() {
        let mut paris = Replica::new(1);
        paris.run("SET a 1");
        for line in ["WATCH a", "MULTI", "INCR a", "INCR a"] {
            paris.run(line);
        }
        paris.crowded = 2;
        for _ in 0..2 {
            assert_eq!(paris.reply(&[b"EXEC"]), Reply::Error(Error::Later));
        }
        assert_eq!(paris.run("EXEC"), "[2 3]");
        assert_eq!(paris.run("EXEC"), "ERR EXEC without MULTI");
    }

    #[test]
    fn a_queue_of_commands_without_arguments_ends_too() {
        let mut paris = Replica::new(1);
        paris.run("MULTI");
        let queued = (0..1_000_000).take_while(|_| paris.reply(&[b"PING"]) == Reply::Word("QUEUED")).count();
        assert!((200_000..300_000).contains(&queued), "{queued}");
        assert!(paris.run("EXEC").starts_with("EXECABORT"));
    }

    #[test]
    fn only_so_many_keys_are_watched() {
        let mut paris = Replica::new(1);
        for number in 0..4096 {
            assert_eq!(paris.run(&format!("WATCH key{number}")), "OK");
        }
        assert_eq!(paris.run("WATCH another"), "ERR at most 4096 keys can be watched");
        assert_eq!(paris.run("WATCH key7"), "OK");
        paris.run("UNWATCH");
        assert_eq!(paris.run("WATCH another"), "OK");
    }

    #[test]
    fn a_refused_command_spoils_the_transaction() {
        let mut paris = Replica::new(1);
        paris.run("MULTI");
        assert_eq!(paris.run("INCR"), "ERR wrong number of arguments for 'incr' command");
        assert_eq!(paris.run("EXEC"), "EXECABORT Transaction discarded because of previous errors.");
        assert_eq!(paris.run("EXEC"), "ERR EXEC without MULTI");
    }

    #[test]
    fn a_wrong_subcommand_is_refused_at_once() {
        let mut paris = Replica::new(1);
        for (line, refusal) in [
            ("CONFIG FOO", "ERR unknown subcommand 'FOO'. Try CONFIG HELP."),
            ("CLIENT SETNAME", "ERR wrong number of arguments for 'client|setname' command"),
            ("OBJECT ENCODING", "ERR wrong number of arguments for 'object|encoding' command"),
            ("COMMAND COUNT 1", "ERR wrong number of arguments for 'command|count' command"),
            (
                "MODULE LOAD x",
                "ERR command 'MODULE LOAD' is not supported: the data types of modules have no merge rules",
            ),
        ] {
            paris.run("MULTI");
            paris.run("SET a 1");
            assert_eq!(paris.run(line), refusal);
            assert_eq!(paris.run("EXEC"), "EXECABORT Transaction discarded because of previous errors.");
        }
        paris.run("MULTI");
        assert_eq!(paris.run("COMMAND"), "QUEUED");
        paris.run("DISCARD");
        assert_eq!(paris.run("EXISTS a"), "0");
    }

    #[test]
    fn every_command_with_subcommands_has_them_looked_at_before_it_is_queued() {
        let queued = |run| !matches!(run, Run::Transaction(_));
        for command in COMMANDS.iter().filter(|command| command.syntax.contains("| HELP") && queued(command.run)) {
            let mut paris = Replica::new(1);
            paris.run("MULTI");
            assert!(paris.run(&format!("{} FOO", command.name)).contains("unknown subcommand"), "{}", command.name);
        }
    }

    #[test]
    fn dbsize_counts_what_the_commands_before_it_have_left() {
        let mut paris = Replica::new(1);
        paris.run("MSET a 1 b 2");
        for line in ["MULTI", "DBSIZE", "DEL a b", "DBSIZE", "SET c 3", "DBSIZE", "SET d 4"] {
            paris.run(line);
        }
        assert_eq!(paris.run("EXEC"), "[2 2 0 OK 1 OK]");
    }

    #[test]
    fn a_watched_key_that_ends_stops_exec() {
        let mut paris = Replica::new(1);
        paris.run("SET a 1 PX 50");
        paris.run("WATCH a");
        paris.now_ms += 50;
        paris.run("MULTI");
        paris.run("PING");
        assert_eq!(paris.run("EXEC"), "nil");
    }

    #[test]
    fn an_exec_with_arguments_ends_the_transaction() {
        let mut paris = Replica::new(1);
        paris.run("MULTI");
        paris.run("SET a 1");
        assert_eq!(paris.run("EXEC now"), "EXECABORT Transaction discarded because of previous errors.");
        assert_eq!((paris.run("EXEC"), paris.run("EXISTS a")), ("ERR EXEC without MULTI".into(), "0".into()));
    }

    #[test]
    fn a_second_multi_or_a_late_watch_is_refused_and_spoils_nothing() {
        let mut paris = Replica::new(1);
        paris.run("MULTI");
        paris.run("SET a 1");
        assert_eq!(paris.run("MULTI"), "ERR MULTI calls can not be nested");
        assert_eq!(paris.run("WATCH a"), "ERR WATCH inside MULTI is not allowed");
        assert_eq!(paris.run("EXEC"), "[OK]");
    }

    #[test]
    fn unwatch_inside_multi_comes_too_late_to_help() {
        let mut paris = Replica::new(1);
        paris.run("WATCH a");
        paris.run("SET a 1");
        paris.run("MULTI");
        assert_eq!(paris.run("UNWATCH"), "QUEUED");
        assert_eq!(paris.run("EXEC"), "nil");
        paris.run("MULTI");
        paris.run("UNWATCH");
        assert_eq!(paris.run("EXEC"), "[OK]");
    }

    #[test]
    fn a_watched_key_that_changes_stops_exec() {
        let mut paris = Replica::new(1);
        paris.run("WATCH a");
        paris.run("SET a 1");
        paris.run("MULTI");
        paris.run("SET a 2");
        assert_eq!(paris.run("EXEC"), "nil");
        assert_eq!(paris.run("GET a"), "1");
    }

    #[test]
    fn a_transaction_whose_lease_runs_out_at_the_last_moment_is_prepared_once_more() {
        for (without_lease, reply) in [(1, "[1]"), (2, "NOHOME no lease")] {
            let mut paris = Replica::new(1);
            paris.run("MULTI");
            paris.run("INCR n");
            paris.without_lease = without_lease;
            assert_eq!((paris.run("EXEC"), paris.run("EXEC")), (reply.into(), "ERR EXEC without MULTI".into()));
        }
    }
}
