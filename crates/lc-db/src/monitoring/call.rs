//! A client's command as monitoring sees it, and the part of it that other clients may be shown.

use std::fmt::Write;

use bytes::Bytes;
use lc_policy::{Placement, Table, Tables};

use crate::arguments::{Args, is};
use crate::commands::consistency::with::command_of;
use crate::commands::{find, subcommands_of};
use crate::permissions::{categories, keys};
use crate::{Command, Error, Group, Principal, Session, databases};

/// A known command with its arguments. For `WITH`, it is the command behind the options.
pub struct Call<'a> {
    command: &'static Command,
    /// The command of the first word, which may be `WITH`.
    pub(crate) outer: &'static Command,
    /// The name as the client wrote it, and the arguments.
    words: Args<'a>,
    database: u8,
}

/// The words of a command, shortened and without secrets, and the keys that determine who may see them.
#[derive(Clone, Debug)]
pub struct Excerpt {
    pub(crate) words: Vec<Bytes>,
    /// `None`: the words may concern any key or channel.
    keys: Option<Vec<Bytes>>,
}

impl<'a> Call<'a> {
    /// The next command of a session; `None` if it is unknown.
    #[inline]
    pub fn parse(mut words: Args<'a>, session: &Session) -> Option<Call<'a>> {
        let outer = find(words.first()?)?;
        let mut command = outer;
        while command.name == "with"
            && let Ok(inner) = command_of(&words[1..])
        {
            (command, words) = (find(inner.first()?)?, inner);
        }
        Some(Call { command, outer, words, database: session.next_database() })
    }

    /// The command.
    pub fn command(&self) -> &'static Command {
        self.command
    }

    /// Its arguments.
    pub fn args(&self) -> Args<'a> {
        &self.words[1..]
    }

    /// The names of the command and of its subcommand, which is empty if it has none.
    #[inline]
    pub fn name(&self) -> (&'static str, &'static str) {
        let subcommands = if self.command.keys.first == 1 { None } else { subcommands_of(self.command) };
        let given = subcommands.zip(self.words.get(1));
        (self.command.name, given.and_then(|(all, given)| all.names().find(|name| is(given, name))).unwrap_or_default())
    }

    /// Whether the command may change records.
    pub fn may_write(&self) -> bool {
        self.command.run.writes() || self.command.name == "exec"
    }

    /// Whether `MONITOR` leaves the command out, as in Redis.
    pub fn is_administrative(&self) -> bool {
        categories::contains("admin", self.command, self.name().1.as_bytes())
    }

    /// Whether this error means that a command was refused before it began.
    pub fn is_rejected_by(error: &Error) -> bool {
        matches!(error, Error::Arity(_) | Error::NoAuth | Error::NoPerm(_))
    }

    /// The names of the tables with a restricted placement whose keys the command names.
    pub fn restricted_tables(&self, tables: &Tables) -> Vec<String> {
        let mut names: Vec<String> = Vec::new();
        let mut add = |key: &[u8]| {
            let table = tables.of_key(key);
            if is_restricted(table) && !names.contains(&table.name) {
                names.push(table.name.clone());
            }
        };
        if !tables.restricted().is_empty() {
            self.each_key(&mut add);
            if self.database > 0 {
                add(databases::prefix(self.database));
            }
        }
        names
    }

    /// The command for the slow log, within the limits that Redis has.
    pub fn for_slow_log(&self, tables: &Tables) -> Excerpt {
        self.excerpt(tables, 32, 128)
    }

    /// The command for `MONITOR`. Its line stays below 1.1 MB.
    pub fn for_monitor(&self, tables: &Tables) -> Excerpt {
        self.excerpt(tables, 256, 1024)
    }

    /// The line that `MONITOR` shows.
    pub fn monitor_line(&self, excerpt: &Excerpt, now_ms: u64, address: &str) -> String {
        let mut line = format!("{}.{:03}000 [{} {address}]", now_ms / 1000, now_ms % 1000, self.database);
        for word in &excerpt.words {
            line.push_str(" \"");
            for &byte in word.iter() {
                // Writing to a String cannot fail.
                let _ = match byte {
                    b'\'' => write!(line, "'"),
                    byte => write!(line, "{}", byte.escape_ascii()),
                };
            }
            line.push('"');
        }
        line
    }

    fn each_key(&self, visit: &mut dyn FnMut(&[u8])) {
        if self.command.arity.allows(self.args().len()) {
            keys::each(self.command, self.args(), self.database, &mut |_, key| visit(key));
        }
    }

    fn excerpt(&self, tables: &Tables, words_max: usize, bytes_max: usize) -> Excerpt {
        let public = &self.words[..self.public_words(tables).min(self.words.len())];
        let kept = if public.len() > words_max { words_max - 1 } else { public.len() };
        let shortened = |word: &&[u8]| match word.split_at_checked(bytes_max) {
            Some((start, rest)) if !rest.is_empty() => {
                Bytes::from([start, format!("... ({} more bytes)", rest.len()).as_bytes()].concat())
            }
            _ => Bytes::copy_from_slice(word),
        };
        let mut words: Vec<Bytes> = public[..kept].iter().map(shortened).collect();
        if kept < public.len() {
            words.push(format!("... ({} more arguments)", self.words.len() - kept).into());
        } else if kept < self.words.len() {
            words.push(Bytes::from_static(b"(redacted)"));
        }
        let (mut keys, mut bytes) = (Vec::new(), 0);
        self.each_key(&mut |key| {
            bytes += key.len() + size_of::<Bytes>();
            keys.extend((bytes <= KEY_BYTES_MAX).then(|| Bytes::copy_from_slice(key)));
        });
        // The arguments of a script may be data of keys that it does not name.
        let is_complete = !keys.is_empty() && bytes <= KEY_BYTES_MAX && self.command.group != Group::Scripts;
        Excerpt { words, keys: is_complete.then_some(keys) }
    }

    /// The number of words before the first that may be a password, a token or data of a restricted table.
    fn public_words(&self, tables: &Tables) -> usize {
        // Patterns and channels name tables too.
        let names_restricted = |arg: &&[u8]| {
            let of_event = arg.strip_prefix(b"__key").and_then(|rest| rest.splitn(2, |byte| *byte == b':').nth(1));
            is_restricted(tables.of_key(of_event.unwrap_or(arg)))
        };
        let has_restricted = !tables.restricted().is_empty()
            && (self.args().iter().any(names_restricted) || !self.restricted_tables(tables).is_empty());
        match self.name() {
            _ if has_restricted => 1,
            ("auth", _) => 1,
            ("hello" | "acl" | "session", _) => 2,
            ("config", "set") => 3,
            _ => usize::MAX,
        }
    }
}

impl Excerpt {
    /// Whether a user may see the words in the reply to `command`.
    pub fn is_visible_to(&self, principal: &Principal, command: &Command, args: Args<'_>) -> bool {
        principal.may_observe(command, args, self.keys.as_deref())
    }

    pub(super) fn bytes(&self) -> usize {
        self.words.iter().chain(self.keys.iter().flatten()).map(|word| word.len() + size_of::<Bytes>()).sum()
    }
}

fn is_restricted(table: &Table) -> bool {
    table.policy.placement != Placement::Everywhere || table.target.is_some()
}

/// A command whose keys take more memory is shown only to users who may read all keys.
const KEY_BYTES_MAX: usize = 8192;
