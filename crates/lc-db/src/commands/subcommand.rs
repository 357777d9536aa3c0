//! Subcommands of `CLIENT`, `CLUSTER`, `CONFIG`, `COMMAND` and `OBJECT`.

use crate::arguments::{Args, is, shown};
use crate::{Arity, Error, Reply};

/// The subcommands of one command. They are checked before the command runs, or before `MULTI` queues it.
pub(crate) struct Subcommands {
    /// The command that they belong to, in capitals.
    pub(super) of: &'static str,
    /// The offered subcommands: names in lower case, and the number of arguments of each.
    pub(super) offered: &'static [(&'static str, Arity)],
    /// Redis' subcommands that are not offered, with the reason.
    pub(crate) left_out: &'static [(&'static [&'static str], &'static str)],
}

impl Subcommands {
    /// The names of the offered subcommands.
    pub(crate) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.offered.iter().map(|(name, _)| *name)
    }

    /// Whether a subcommand of this lower-case name is offered, or known to be left out.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.names().any(|known| known == name) || self.left_out.iter().any(|(names, _)| names.contains(&name))
    }

    /// Finds the subcommand in the first argument, and checks the number of its arguments.
    pub(crate) fn find<'a>(&self, args: Args<'a>) -> Result<Subcommand<'a>, Error> {
        let sub = Subcommand::new(self.of, args);
        match self.offered.iter().find(|(name, _)| is(sub.name, name)) {
            Some((_, arity)) if arity.allows(sub.args.len()) => Ok(sub),
            // Redis' arities have no upper limit, so it reports surplus optional arguments differently.
            Some((_, Arity::Between(_, most))) if sub.args.len() > *most => Err(sub.wrong_arguments()),
            Some(_) => Err(sub.wrong_count()),
            None => Err(match self.left_out.iter().find(|(names, _)| names.iter().any(|name| is(sub.name, name))) {
                Some((_, why)) => sub.not_offered(why),
                None => sub.unknown(),
            }),
        }
    }
}

/// A subcommand as the client called it.
pub(crate) struct Subcommand<'a> {
    /// The command that it belongs to, in capitals.
    pub(super) of: &'static str,
    /// The name, as the client wrote it.
    pub(super) name: &'a [u8],
    /// The arguments after the name.
    pub(super) args: Args<'a>,
}

impl<'a> Subcommand<'a> {
    /// Splits the arguments of `of`. Its arity guarantees at least one.
    pub(super) fn new(of: &'static str, args: Args<'a>) -> Subcommand<'a> {
        let (name, args) = args.split_first().map_or((b"".as_slice(), args), |(name, args)| (*name, args));
        Subcommand { of, name, args }
    }

    /// The name in lower case.
    pub(super) fn lower(&self) -> String {
        shown(self.name).to_ascii_lowercase()
    }

    /// The arguments, if their number is `COUNT`.
    pub(super) fn exactly<const COUNT: usize>(&self) -> Result<[&'a [u8]; COUNT], Error> {
        self.args.try_into().map_err(|_| self.wrong_count())
    }

    /// The error for too few or too many arguments.
    pub(super) fn wrong_count(&self) -> Error {
        Error::Arity(format!("{}|{}", self.of.to_ascii_lowercase(), self.lower()).into())
    }

    /// The error for arguments that the subcommand does not have.
    pub(super) fn wrong_arguments(&self) -> Error {
        let (name, of) = (shown(self.name), self.of);
        Error::caller(format!("unknown subcommand or wrong number of arguments for '{name}'. Try {of} HELP."))
    }

    /// The error for a subcommand that neither Redis nor this command has.
    pub(super) fn unknown(&self) -> Error {
        Error::NotOffered(format!("unknown subcommand '{}'. Try {} HELP.", shown(self.name), self.of))
    }

    /// The error for a subcommand of Redis that is not offered, with the reason.
    fn not_offered(&self, why: &str) -> Error {
        Error::NotOffered(format!(
            "command '{} {}' is not supported: {why}",
            self.of,
            shown(self.name).to_ascii_uppercase()
        ))
    }
}

/// The reply to `HELP`: lines of text.
pub(super) fn help(lines: &[&'static str]) -> Reply {
    Reply::Array(lines.iter().map(|line| Reply::Word(line)).collect())
}
