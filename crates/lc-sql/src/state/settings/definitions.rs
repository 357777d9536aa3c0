//! The known settings, and the values that each accepts.

use std::sync::LazyLock;
use std::time::Duration;

use Kind::{
    Bool, Charset, Choice, DateStyle, Fixed, Integer, Memory, Millis, Only, Path, Real, SearchConfig, Text, TimeZone,
};
use lc_sql_types::{Encoding, Error, Result, SqlState, Zone, bail, error, parse_bool, truncate_name};

pub(super) struct Definition {
    pub name: &'static str,
    pub kind: Kind,
    pub default: &'static str,
    /// The unit of a number whose kind has none.
    pub unit: Option<&'static str>,
    pub description: &'static str,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    Bool,
    /// The name of an encoding.
    Charset,
    Choice(&'static [&'static str]),
    DateStyle,
    Fixed,
    Integer(i32, i32),
    Memory,
    Millis,
    /// Only the default is supported, also in these spellings.
    Only(&'static [&'static str]),
    Path,
    /// A number that is not negative. The costs of JIT compilation can be -1 too.
    Real,
    /// The name of a configuration of text search.
    SearchConfig,
    Text,
    TimeZone,
}

const ISOLATION: Kind = Choice(&["read committed", "read uncommitted", "repeatable read", "serializable"]);
const LEVELS: &[&str] = &["debug5", "debug4", "debug3", "debug2", "debug1", "log", "notice", "warning", "error"];
const NO_EFFECT: &str = "Accepted for compatibility; it has no effect.";
const TIME_UNITS: [(&str, u64); 5] = [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1000), ("ms", 1)];
const MEMORY_UNITS: [(&str, u64); 3] = [("GB", 1 << 20), ("MB", 1 << 10), ("kB", 1)];

macro_rules! definitions {
    ($($name:literal $kind:expr, $default:literal, $description:expr;)+) => {
        const DEFINITIONS: &[Definition] =
            &[$(Definition { name: $name, kind: $kind, default: $default, unit: None, description: $description }),+];
    };
}

definitions! {
    "application_name" Text, "", "The client's name in pg_stat_activity.";
    "block_size" Fixed, "8192", "The unit of pg_class.relpages.";
    "bytea_output" Choice(&["hex", "escape"]), "hex", "The text form of bytea.";
    "check_function_bodies" Bool, "on", "Whether CREATE FUNCTION checks the body.";
    "client_encoding" Charset, "UTF8", "The encoding of messages.";
    "client_min_messages" Choice(LEVELS), "notice", "The least severe messages that the client receives.";
    "constraint_exclusion" Choice(&["partition", "on", "off"]), "partition", NO_EFFECT;
    "cpu_index_tuple_cost" Real, "0.005", NO_EFFECT;
    "cpu_operator_cost" Real, "0.0025", NO_EFFECT;
    "cpu_tuple_cost" Real, "0.01", NO_EFFECT;
    "cursor_tuple_fraction" Real, "0.1", NO_EFFECT;
    "DateStyle" DateStyle, "ISO, MDY", "The order of day and month in ambiguous input.";
    "deadlock_timeout" Millis, "1s", NO_EFFECT;
    "default_statistics_target" Integer(1, 10_000), "100", NO_EFFECT;
    "default_table_access_method" Only(&[]), "heap", NO_EFFECT;
    "default_tablespace" Only(&["pg_default"]), "", NO_EFFECT;
    "default_text_search_config" SearchConfig, "pg_catalog.english", "The configuration of text search, if none is named.";
    "default_toast_compression" Choice(&["pglz", "lz4"]), "pglz", NO_EFFECT;
    "default_transaction_deferrable" Bool, "off", "Whether new transactions are deferrable.";
    "default_transaction_isolation" ISOLATION, "read committed", "The isolation level of new transactions.";
    "default_transaction_read_only" Bool, "off", "Whether new transactions refuse writes.";
    "default_with_oids" Only(&["false"]), "off", "Rows have no oids.";
    "effective_cache_size" Memory, "4GB", NO_EFFECT;
    "effective_io_concurrency" Integer(0, 1000), "1", NO_EFFECT;
    "enable_async_append" Bool, "on", NO_EFFECT;
    "enable_bitmapscan" Bool, "on", NO_EFFECT;
    "enable_gathermerge" Bool, "on", NO_EFFECT;
    "enable_hashagg" Bool, "on", NO_EFFECT;
    "enable_hashjoin" Bool, "on", NO_EFFECT;
    "enable_incremental_sort" Bool, "on", NO_EFFECT;
    "enable_indexonlyscan" Bool, "on", NO_EFFECT;
    "enable_indexscan" Bool, "on", NO_EFFECT;
    "enable_material" Bool, "on", NO_EFFECT;
    "enable_memoize" Bool, "on", NO_EFFECT;
    "enable_mergejoin" Bool, "on", NO_EFFECT;
    "enable_nestloop" Bool, "on", NO_EFFECT;
    "enable_parallel_append" Bool, "on", NO_EFFECT;
    "enable_parallel_hash" Bool, "on", NO_EFFECT;
    "enable_partition_pruning" Bool, "on", NO_EFFECT;
    "enable_partitionwise_aggregate" Bool, "off", NO_EFFECT;
    "enable_partitionwise_join" Bool, "off", NO_EFFECT;
    "enable_seqscan" Bool, "on", NO_EFFECT;
    "enable_sort" Bool, "on", NO_EFFECT;
    "enable_tidscan" Bool, "on", NO_EFFECT;
    "escape_string_warning" Bool, "on", NO_EFFECT;
    "extra_float_digits" Integer(-15, 3), "1", "Above 0, floats are printed exactly.";
    "from_collapse_limit" Integer(1, i32::MAX), "8", NO_EFFECT;
    "geqo" Bool, "on", NO_EFFECT;
    "hash_mem_multiplier" Real, "2", NO_EFFECT;
    "idle_in_transaction_session_timeout" Millis, "0", "Closes a connection that is idle in a transaction.";
    "idle_session_timeout" Millis, "0", "Closes a connection that is idle outside a transaction.";
    "in_hot_standby" Fixed, "off", "Whether the node is in a remote region, which takes no writes.";
    "integer_datetimes" Fixed, "on", "Binary times are integers.";
    "IntervalStyle" Choice(&["postgres", "iso_8601"]), "postgres", "The text form of intervals.";
    "is_superuser" Fixed, "off", "Whether the user administers the cluster.";
    "jit" Bool, "off", NO_EFFECT;
    "jit_above_cost" Real, "100000", NO_EFFECT;
    "join_collapse_limit" Integer(1, i32::MAX), "8", NO_EFFECT;
    "lc_collate" Fixed, "C", "The locale by which the database sorts text.";
    "lc_ctype" Fixed, "C", "The locale of character classes.";
    "lc_messages" Only(&["POSIX", "en_US.UTF-8"]), "C", "Messages are in English.";
    "lc_monetary" Only(&["POSIX", "C.UTF-8"]), "C", "Formats do not depend on a locale.";
    "lc_numeric" Only(&["POSIX", "C.UTF-8"]), "C", "Formats do not depend on a locale.";
    "lc_time" Only(&["POSIX", "C.UTF-8"]), "C", "Formats do not depend on a locale.";
    "lightcone.copy_restricted" Bool, "off", "Lets statements copy restricted rows into a wider placement.";
    "lightcone.gateway_region" Fixed, "", "The region to which the client has connected.";
    "lightcone.read" Choice(&["strong", "session"]), "strong", "With session, the client's node serves reads.";
    "lightcone.stay" Bool, "off", "Refuses the statements that need a primary in another region.";
    "lock_timeout" Millis, "0", "The longest wait for one lock.";
    "maintenance_work_mem" Memory, "64MB", NO_EFFECT;
    "max_connections" Fixed, "0", "The most client sessions on this node.";
    "max_identifier_length" Fixed, "63", "Longer names are truncated.";
    "max_index_keys" Fixed, "32", "The most columns of an index.";
    "max_parallel_maintenance_workers" Integer(0, 1024), "0", NO_EFFECT;
    "max_parallel_workers" Integer(0, 1024), "0", NO_EFFECT;
    "max_parallel_workers_per_gather" Integer(0, 1024), "0", NO_EFFECT;
    "max_prepared_transactions" Fixed, "0", "PREPARE TRANSACTION is not supported.";
    "parallel_setup_cost" Real, "1000", NO_EFFECT;
    "parallel_tuple_cost" Real, "0.1", NO_EFFECT;
    "password_encryption" Only(&[]), "scram-sha-256", "How passwords are stored.";
    "plan_cache_mode" Choice(&["auto", "force_generic_plan", "force_custom_plan"]), "auto", NO_EFFECT;
    "plpgsql.check_asserts" Bool, "on", "Whether ASSERT is checked.";
    "random_page_cost" Real, "4", NO_EFFECT;
    "role" Text, "none", "The role whose privileges the session has.";
    "row_security" Bool, "on", "With off, a query fails instead of leaving out the rows that policies hide.";
    "search_path" Path, "\"$user\", public", "The schemas in which unqualified names are looked up.";
    "seq_page_cost" Real, "1", NO_EFFECT;
    "server_encoding" Fixed, "UTF8", "The encoding of stored text.";
    "server_version" Fixed, "15.0", "The version of PostgreSQL whose behaviour is implemented.";
    "server_version_num" Fixed, "150000", "server_version as a number.";
    "session_authorization" Only(&[]), "", "The session's user.";
    "session_replication_role" Choice(&["origin", "replica", "local"]), "origin", "With replica, triggers and foreign keys are off.";
    "standard_conforming_strings" Only(&["true", "1"]), "on", "A backslash in a string is no escape.";
    "statement_timeout" Millis, "0", "The longest time for one statement.";
    "synchronize_seqscans" Bool, "on", NO_EFFECT;
    "synchronous_commit" Choice(&["on", "off", "local", "remote_write"]), "on", NO_EFFECT;
    "tcp_keepalives_count" Integer(0, i32::MAX), "0", NO_EFFECT;
    "tcp_keepalives_idle" Integer(0, i32::MAX), "0", NO_EFFECT;
    "tcp_keepalives_interval" Integer(0, i32::MAX), "0", NO_EFFECT;
    "temp_buffers" Memory, "8MB", NO_EFFECT;
    "TimeZone" TimeZone, "UTC", "The zone in which times are read and printed.";
    "transaction_deferrable" Bool, "off", "Whether a serializable reader is safe from 40001.";
    "transaction_isolation" ISOLATION, "read committed", "The isolation level of this transaction.";
    "transaction_read_only" Bool, "off", "Whether this transaction refuses writes.";
    "transaction_timeout" Only(&[]), "0", "Transactions have no time limit.";
    "work_mem" Memory, "4MB", NO_EFFECT;
    "xmloption" Choice(&["content", "document"]), "content", NO_EFFECT;
}

static UNUSED: LazyLock<Vec<Definition>> = LazyLock::new(|| {
    let (mut kind, mut all) = (Fixed, Vec::new());
    for word in include_str!("unused.txt").lines().skip(1).flat_map(str::split_whitespace) {
        match word.split_once('=') {
            Some((name, value)) => {
                let (default, unit) = value.split_once(':').map_or((value, None), |(it, unit)| (it, Some(unit)));
                all.push(Definition { name, kind, default, unit, description: NO_EFFECT });
            }
            None => {
                kind = match word {
                    "only" => Only(&[]),
                    "bool" => Bool,
                    "integer" => Integer(-1, i32::MAX),
                    "real" => Real,
                    "text" => Text,
                    _ => Fixed,
                }
            }
        }
    }
    all
});

impl Definition {
    pub fn all() -> impl Iterator<Item = &'static Definition> {
        DEFINITIONS.iter().chain(&*UNUSED)
    }

    pub fn find(name: &str) -> Option<&'static Definition> {
        Definition::all().find(|it| it.name.eq_ignore_ascii_case(name))
    }

    /// Checks a value, and returns it as `SHOW` prints it.
    pub fn normalize(&self, value: &str) -> Result<String> {
        let is = |other: &&&str| other.eq_ignore_ascii_case(value);
        let normal = match self.kind {
            Bool => parse_bool(value).map(|on| if on { "on" } else { "off" }.to_owned()),
            Charset => match Encoding::named(value) {
                Err(error) if error.state == SqlState::INVALID_PARAMETER_VALUE => None,
                named => Some(named?.name().to_owned()),
            },
            Choice(_)
                if self.name == "IntervalStyle" && ["postgres_verbose", "sql_standard"].iter().any(|it| is(&it)) =>
            {
                return Err(Error::unsupported(format_args!("IntervalStyle = \"{value}\"")));
            }
            Choice(choices) => choices.iter().find(is).map(ToString::to_string),
            DateStyle => date_style(value)?,
            Fixed => bail!(CANT_CHANGE_RUNTIME_PARAM, "parameter \"{}\" cannot be changed", self.name),
            Integer(min, max) => value.parse().ok().filter(|it| (min..=max).contains(it)).map(|it: i32| it.to_string()),
            Memory => with_unit(value, &MEMORY_UNITS),
            Millis => with_unit(value, &TIME_UNITS),
            Only(others) if is(&&self.default) || others.iter().any(|it| is(&it)) => Some(self.default.to_owned()),
            Only(_) => return Err(Error::unsupported(format_args!("{} = \"{value}\"", self.name))),
            Path => Some(value.to_owned()),
            Real => {
                let least = if self.name.starts_with("jit_") { -1.0 } else { 0.0 };
                value.parse().ok().filter(|it: &f64| it.is_finite() && *it >= least).map(|it| it.to_string())
            }
            SearchConfig => {
                let name = value.strip_prefix("pg_catalog.").unwrap_or(value);
                let found = lc_sql_types::SearchConfig::ALL.iter().find(|it| it.name.eq_ignore_ascii_case(name));
                found.map(|it| format!("pg_catalog.{}", it.name))
            }
            Text => Some(truncate_name(value).to_owned()),
            TimeZone => Zone::parse(value).map(|zone| zone.name().to_owned()),
        };
        normal.ok_or_else(|| {
            error!(INVALID_PARAMETER_VALUE, "invalid value for parameter \"{}\": \"{value}\"", self.name)
        })
    }

    /// `vartype`, `unit` and `setting` in `pg_settings`.
    pub fn describe(&self, value: &str) -> (&'static str, Option<&'static str>, String) {
        let number = |units| amount(value, units).unwrap_or(0).to_string();
        match self.kind {
            Millis => ("integer", Some("ms"), number(&TIME_UNITS[..])),
            Memory => ("integer", Some("kB"), number(&MEMORY_UNITS[..])),
            Real => ("real", None, value.to_owned()),
            Choice(_) => ("enum", None, value.to_owned()),
            _ if matches!(self.default, "on" | "off") => ("bool", None, value.to_owned()),
            _ if self.default.parse::<i32>().is_ok() => ("integer", self.unit, value.to_owned()),
            _ => ("string", None, value.to_owned()),
        }
    }
}

/// `None` for 0, which turns a timeout off.
pub(super) fn timeout(value: &str) -> Option<Duration> {
    amount(value, &TIME_UNITS).filter(|ms| *ms > 0).map(Duration::from_millis)
}

fn amount(value: &str, units: &[(&str, u64)]) -> Option<u64> {
    let (number, unit) = value.split_at(value.find(char::is_alphabetic).unwrap_or(value.len()));
    let factor = if unit.is_empty() { 1 } else { units.iter().find(|it| it.0 == unit.trim())?.1 };
    let amount = (number.trim().parse::<f64>().ok()? * factor as f64).round();
    (0.0..=f64::from(i32::MAX)).contains(&amount).then_some(amount as u64)
}

fn with_unit(value: &str, units: &[(&str, u64)]) -> Option<String> {
    let amount = amount(value, units)?;
    let (unit, factor) = units.iter().find(|it| amount.is_multiple_of(it.1))?;
    Some(if amount == 0 { "0".to_owned() } else { format!("{}{unit}", amount / factor) })
}

fn date_style(value: &str) -> Result<Option<String>> {
    let mut order = "MDY";
    for word in value.to_ascii_lowercase().split(',').map(str::trim) {
        match word {
            "iso" | "mdy" | "us" => {}
            "dmy" | "euro" | "european" => order = "DMY",
            "ymd" => order = "YMD",
            "sql" | "postgres" | "german" => return Err(Error::unsupported(format_args!("DateStyle {word}"))),
            _ => return Ok(None),
        }
    }
    Ok(Some(format!("ISO, {order}")))
}

/// The names in a `search_path`.
pub(crate) fn names_in(path: &str) -> Vec<String> {
    let mut is_quoted = false;
    let parts = path.split(|letter| {
        is_quoted ^= letter == '"';
        letter == ',' && !is_quoted
    });
    let name = |part: &str| match part.strip_prefix('"').and_then(|it| it.strip_suffix('"')) {
        Some(quoted) => quoted.replace("\"\"", "\""),
        None => part.to_ascii_lowercase(),
    };
    parts.map(|part| name(part.trim())).filter(|name| !name.is_empty()).collect()
}
