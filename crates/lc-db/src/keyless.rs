//! Commands that use keys without naming them: listings, flushes, and scripts that declare no key.
//!
//! Routing, acknowledgements and placement all go by keys. So such a command gets *stand-ins*: one key for each primary of
//! the tables that it may use. A stand-in need not exist, and no permission applies to it.

use bytes::Bytes;
use lc_core::Level;
use lc_policy::{DEFAULT_TABLE, FUNCTIONS_KEY, Primary, Read, Table, Tables, Writers, sql_database};

use crate::arguments::{Args, is};
use crate::channel_scope::literal_prefix;
use crate::coordination::{Isolation, fail_over_separately};
use crate::databases::number_of;
use crate::forwarded_write::awaits_regions;
use crate::{Command, Error, Group, View, commands, primary_of};

/// The keys that a listing or a flush covers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Scope<'a> {
    /// The keys that begin with this text. Without a `:` in it, only those of database 0.
    Prefix(&'a [u8]),
    AllDatabases,
}

/// How a command uses keys that it does not name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Keyless<'a> {
    /// It lists or counts them.
    Listing(Scope<'a>),
    Flush(Scope<'a>),
    /// A script or a function that declares no key.
    Script,
    /// It reads the function libraries.
    Libraries,
}

impl<'a> Keyless<'a> {
    /// `None` if the command uses only the keys that it names. Its keys must have the prefix of their database.
    pub(crate) fn of(command: &Command, args: Args<'a>) -> Option<Keyless<'a>> {
        if !matches!(command.group, Group::Keys | Group::Scripts) {
            return None;
        }
        let listing = |pattern| Some(Keyless::Listing(Scope::Prefix(literal_prefix(pattern))));
        match command.name {
            "dbsize" | "randomkey" => listing(b""),
            "keys" | "db:size" | "db:randomkey" => listing(args.first()?),
            "scan" => {
                // The last MATCH counts.
                let option = args.get(1..)?.as_chunks::<2>().0.iter().rfind(|option| is(option[0], "match"));
                listing(option.map_or(b"".as_slice(), |option| option[1]))
            }
            "db:flush" => Some(Keyless::Flush(Scope::Prefix(args.first()?))),
            "flushall" => Some(Keyless::Flush(Scope::AllDatabases)),
            "function" => {
                let reads = ["list", "dump", "stats"].iter().any(|name| args.first().is_some_and(|sub| is(sub, name)));
                reads.then_some(Keyless::Libraries)
            }
            "script" => None,
            _ => (command.group == Group::Scripts && commands::keys_of(command, args).is_empty())
                .then_some(Keyless::Script),
        }
    }

    /// The stand-ins by which a client's node in `region` routes the command. A listing needs none of its own, see
    /// [`Scope::strong_shares`].
    ///
    /// # Errors
    /// It is a flush that no single write can execute.
    pub(crate) fn stand_ins(self, tables: &Tables, region: &str) -> Result<Vec<Bytes>, Error> {
        let has_home = |table: &Table| table.policy.writers != Writers::Any && table.is_held_in(region);
        Ok(match self {
            Keyless::Listing(_) => Vec::new(),
            Keyless::Flush(scope) => scope.flushed_shares(tables, region)?,
            // With several shards, such a script may use no key.
            Keyless::Script if tables.shard().is_some_and(|shard| !shard.slots.is_all()) => Vec::new(),
            Keyless::Script => {
                let default = Some(&**tables.of_key(b"")).filter(|table| has_home(table));
                shares_of(tables, default.into_iter()).into_iter().take(1).collect()
            }
            Keyless::Libraries => {
                let table = tables.of_key(FUNCTIONS_KEY);
                let is_strong = has_home(table) && table.policy.read == Read::Strong;
                is_strong.then(|| Bytes::from_static(FUNCTIONS_KEY)).into_iter().collect()
            }
        })
    }
}

impl Scope<'_> {
    /// The key tables that may have keys in this scope.
    pub(crate) fn tables(self, tables: &Tables) -> impl Iterator<Item = &Table> {
        let includes = move |table: &&Table| {
            let Scope::Prefix(prefix) = self else { return true };
            let own = format!("{}:", table.name).into_bytes();
            let (is_default, names_table) = (table.name == DEFAULT_TABLE, prefix.contains(&b':'));
            let may_be_tagged = prefix.first().is_none_or(|first| *first == b'{');
            table.name == tables.of_key(prefix).name
                || may_be_tagged && (is_default || table.policy.hash_tags)
                || !is_default && own.starts_with(prefix) && (names_table || number_of(&own) == 0)
        };
        tables.iter().map(AsRef::as_ref).filter(|table| sql_database(&table.name).is_none()).filter(includes)
    }

    /// A key for each primary whose latest writes a listing in `region` must show. `read` replaces the tables' dial.
    pub(crate) fn strong_shares(self, tables: &Tables, region: &str, read: Option<Read>) -> Vec<Bytes> {
        shares_of(tables, self.tables(tables).filter(|table| is_strong(table, read) && table.is_held_in(region)))
    }

    /// A key for each primary of a flush that is a single write in `region`.
    ///
    /// # Errors
    /// That write would miss keys, or a failover could keep only a part of it.
    pub(crate) fn flushed_shares(self, tables: &Tables, region: &str) -> Result<Vec<Bytes>, Error> {
        for table in self.tables(tables) {
            if !table.is_held_in(region) {
                return Err(Error::elsewhere(table, region));
            }
            if let Some(awaited) = tables.homes().waiting.get(&table.name) {
                return Err(awaits_regions(&table.name, awaited));
            }
        }
        let shares = shares_of(tables, self.tables(tables).filter(|table| table.policy.writers != Writers::Any));
        let keys: Vec<&[u8]> = shares.iter().map(AsRef::as_ref).collect();
        if primary_of(tables, &keys).is_err() || fail_over_separately(tables, &keys) {
            return Err(Error::CrossHome(FLUSHED_APART.to_owned()));
        }
        Ok(shares)
    }
}

/// Whether any command needs stand-ins, and every node can read them.
pub(crate) fn has_stand_ins(tables: &Tables) -> bool {
    tables.has_primaries() && tables.level() >= Level::SAFE_DEFAULTS
}

/// Whether one op may delete all keys. It names no table, so no failover could discard it. It also deletes SQL rows and
/// stranded writes. So while tables have homes, it is for a single server that has neither.
pub(crate) fn may_clear(tables: &Tables) -> bool {
    let homes = tables.homes();
    let is_alone = || homes.is_single_node && tables.remotes().is_empty() && tables.shard().is_none();
    let is_settled = || homes.discards.is_empty() && homes.waiting.is_empty() && tables.preparing().is_none();
    let has_sql = || tables.iter().any(|table| sql_database(&table.name).is_some());
    !tables.has_primaries() || has_stand_ins(tables) && is_alone() && is_settled() && !has_sql()
}

/// Refuses a script's listing or flush if it covers a table that the script was not `routed` for.
pub(crate) fn check_scope_in_script(
    view: &View<'_>,
    command: &Command,
    args: Args<'_>,
    routed: &[&[u8]],
) -> Result<(), Error> {
    let Some(tables) = view.tables().filter(|tables| has_stand_ins(tables)) else { return Ok(()) };
    let missed = match Keyless::of(command, args) {
        Some(Keyless::Flush(scope)) if !may_clear(tables) => {
            let shares = shares_of(tables, scope.tables(tables).filter(|table| table.policy.writers != Writers::Any));
            shares.into_iter().find(|key| view.table_beyond(&[key], routed).is_some())
        }
        Some(Keyless::Listing(scope)) if view.isolation() != Isolation::Weak => {
            // A script on tables with weaker reads takes this node's copy.
            let strong = routed.iter().find(|key| is_strong(tables.of_key(key), None));
            let Some(Ok(Primary::Node(_, region))) = strong.map(|key| tables.primary(key)) else { return Ok(()) };
            let is_routed = |key: &Bytes| routed.iter().any(|other| tables.primary(other) == tables.primary(key));
            scope.strong_shares(tables, region, None).into_iter().find(|key| !is_routed(key))
        }
        _ => None,
    };
    missed.map_or(Ok(()), |key| {
        Err(Error::CrossHome(format!(
            "the script lists, counts or flushes table {}, whose primary or dials differ from those of its keys; send \
             that command outside the script, or declare one of that table's keys in KEYS",
            tables.of_key(&key).name
        )))
    })
}

fn is_strong(table: &Table, read: Option<Read>) -> bool {
    table.policy.writers != Writers::Any && read.unwrap_or(table.policy.read) == Read::Strong
}

fn shares_of<'a>(tables: &Tables, some: impl Iterator<Item = &'a Table>) -> Vec<Bytes> {
    some.flat_map(|table| tables.share_keys(table)).map(Bytes::from).collect()
}

pub(crate) const FLUSHED_APART: &str = "the flushed tables differ in primary, placement or ack, so the flush takes \
    several writes; nothing was deleted, send it outside of a transaction or script";

#[cfg(test)]
mod tests;
