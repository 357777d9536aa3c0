//! The database and the permissions with which a script runs.
//!
//! A script may run on another node, and only then are its commands known. So both travel with it, as the first
//! argument of `db:eval` or `db:fcall`: the database's number, and for a restricted or audited user further lines with its
//! name and with each selector as `OWNER=RULES`.

use bytes::Bytes;

use super::Principal;
use crate::arguments::{Args, database};
use crate::commands::scripts::eval;
use crate::databases::{self, Named};
use crate::{Command, Error};

/// Where a script runs, and for whom.
#[derive(Default)]
pub(crate) struct ScriptScope {
    pub database: u8,
    /// `None`: the script may call anything.
    principal: Option<Principal>,
}

impl ScriptScope {
    pub(crate) fn parse(argument: &[u8]) -> Result<ScriptScope, Error> {
        let database = ScriptScope::database_in(argument)?;
        let text = std::str::from_utf8(argument).map_err(|_| Error::Syntax)?;
        let Some((_, user)) = text.split_once('\n') else { return Ok(ScriptScope { database, principal: None }) };
        let principal = Principal::from_text(user).ok_or(Error::Syntax)?;
        Ok(ScriptScope { database, principal: Some(principal) })
    }

    /// The user for whom the script runs, if the scope names one.
    pub(crate) fn user(&self) -> Option<&str> {
        self.principal.as_ref().map(|principal| &*principal.name)
    }

    /// Splits the arguments of a command that runs a script into a text that stands for the keys which the script may use,
    /// and the arguments of `EVAL`.
    pub(crate) fn limits_of<'a>(command: &Command, args: Args<'a>) -> (Vec<u8>, Args<'a>) {
        let Some((argument, rest)) = args.split_first().filter(|_| command.name.starts_with("db:")) else {
            return (b"0".to_vec(), args);
        };
        match ScriptScope::parse(argument) {
            Ok(scope) if scope.principal.as_ref().is_none_or(Principal::is_unrestricted) => {
                (scope.database.to_string().into_bytes(), rest)
            }
            _ => (argument.to_vec(), rest),
        }
    }

    /// Like [`Principal::confine`] for a user who may call anything, so that the audit log can name that user.
    pub(crate) fn attribute(
        user: &str,
        command: &'static Command,
        args: Args<'_>,
        database: u8,
    ) -> Result<Named, Error> {
        with_scope(command, args, database, &format!("{user}\nuser=+@all ~* &*"))
    }

    pub(crate) fn database_in(argument: &[u8]) -> Result<u8, Error> {
        database(argument.split(|byte| *byte == b'\n').next().unwrap_or_default())
    }

    /// Checks a command that the script calls.
    pub(crate) fn check(&self, command: &Command, args: Args<'_>, selected: u8) -> Result<(), Error> {
        self.principal.as_ref().map_or(Ok(()), |principal| principal.check_nested(command, args, selected))
    }
}

impl Principal {
    /// Translates `EVAL`, `FCALL` or one of their variants into the internal command that carries these permissions.
    pub(crate) fn confine(&self, command: &'static Command, args: Args<'_>, database: u8) -> Result<Named, Error> {
        with_scope(command, args, database, &self.to_text())
    }
}

/// `user` has the lines of the scope that follow the database.
fn with_scope(command: &'static Command, args: Args<'_>, mut database: u8, user: &str) -> Result<Named, Error> {
    let mut named = match database {
        _ if command.name.starts_with("db:") => {
            database = ScriptScope::database_in(args[0])?;
            databases::named(command, args, 0)?
        }
        0 => {
            let (command, text) = eval::within_database(command, args)?;
            let rest = args[1..].iter().map(|arg| Bytes::copy_from_slice(arg));
            Named { command, args: [Bytes::new(), text].into_iter().chain(rest).collect() }
        }
        _ => databases::named(command, args, database)?,
    };
    named.args[0] = format!("{database}\n{user}").into();
    Ok(named)
}
