//! A session's settings. A rollback undoes `SET`, and the end of the transaction undoes `SET LOCAL`.

mod definitions;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use definitions::names_in;
use definitions::{Definition, Kind, timeout};
use lc_sql_syntax::ast::{Set, SetValue};
use lc_sql_txn::{Format, Isolation, Transaction};
use lc_sql_types::{Collation, Encoding, Error, Result, Style, Zone, bail, error, quote_ident};
use serde::{Deserialize, Serialize};

use super::{COPY_RESTRICTED, DatabaseLocale};

/// Applications may invent settings, so their total size needs a limit.
const BYTES_MAX: usize = 256 << 10;

/// The settings whose changes the client is told of.
const REPORTED: [&str; 13] = [
    "application_name",
    "client_encoding",
    "DateStyle",
    "default_transaction_read_only",
    "in_hot_standby",
    "integer_datetimes",
    "IntervalStyle",
    "is_superuser",
    "server_encoding",
    "server_version",
    "session_authorization",
    "standard_conforming_strings",
    "TimeZone",
];

/// Begins the names that hold the channels of `LISTEN`. No statement can set them.
const CHANNEL: &str = "lightcone.listening.";

type Values = Arc<BTreeMap<String, String>>;

/// The values that differ from the built-in defaults. Each layer is complete.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Layers {
    /// After `RESET`.
    initial: Values,
    /// After a rollback.
    committed: Values,
    /// After a commit.
    session: Values,
    current: Values,
    /// As the client knows them.
    reported: Option<Values>,
}

/// The layers, and the current values in the form that statements use.
pub(crate) struct Settings {
    layers: Layers,
    pub search_path: Arc<[String]>,
    pub time_zone: Zone,
    pub style: Style,
    /// From `SET ROLE`.
    pub role: Option<String>,
    /// That of the database.
    pub collation: Collation,
    pub isolation: Isolation,
    pub is_read_only: bool,
    pub reads_locally: bool,
    pub stays: bool,
    /// `lightcone.copy_restricted`.
    pub copies_restricted: bool,
    /// `session_replication_role` is `replica`.
    pub is_replica: bool,
    /// Whether a `LISTEN` is committed.
    pub is_listening: bool,
    pub statement_timeout: Option<Duration>,
    pub lock_timeout: Option<Duration>,
}

/// A row of `pg_settings`.
pub(crate) struct SettingInfo {
    pub name: &'static str,
    pub value: String,
    pub unit: Option<&'static str>,
    pub kind: &'static str,
    pub description: &'static str,
    pub default: String,
    pub is_fixed: bool,
}

fn channels(values: &Values) -> impl Iterator<Item = (&str, &str)> {
    let from = values.range::<str, _>((std::ops::Bound::Included(CHANNEL), std::ops::Bound::Unbounded));
    from.map_while(|(name, value)| Some((name.strip_prefix(CHANNEL)?, &**value)))
}

impl Layers {
    pub fn get(&self, name: &str) -> Option<&str> {
        let Some(definition) = Definition::find(name) else {
            return self.current.get(&name.to_ascii_lowercase()).map(String::as_str);
        };
        let name = definition.name;
        let inherited = || is_transaction_mode(name).then(|| self.committed.get(&format!("default_{name}")))?;
        Some(self.current.get(name).or_else(inherited).map_or(definition.default, String::as_str))
    }
}

impl From<Layers> for Settings {
    fn from(layers: Layers) -> Settings {
        let get = |name| layers.get(name).unwrap_or_default();
        let is_listening = channels(&layers.committed).next().is_some();
        let role = Some(get("role")).filter(|role| !role.eq_ignore_ascii_case("none"));
        let expand =
            |name: String| if name == "$user" { role.unwrap_or(get("session_authorization")).to_owned() } else { name };
        Settings {
            role: role.map(str::to_owned),
            search_path: names_in(get("search_path")).into_iter().map(expand).collect(),
            time_zone: Zone::parse(get("TimeZone")).unwrap_or_else(Zone::utc),
            style: Style {
                extra_float_digits: get("extra_float_digits").parse().unwrap_or(1),
                day_first: get("DateStyle").ends_with("DMY"),
                year_first: get("DateStyle").ends_with("YMD"),
                iso_intervals: get("IntervalStyle") == "iso_8601",
                escape_bytea: get("bytea_output") == "escape",
                encoding: Encoding::named(get("client_encoding")).unwrap_or_default(),
            },
            collation: DatabaseLocale::of(&layers.initial).collation().unwrap_or_default(),
            isolation: match get("transaction_isolation") {
                "serializable" => Isolation::Serializable,
                "repeatable read" => Isolation::RepeatableRead,
                _ => Isolation::ReadCommitted,
            },
            is_read_only: get("transaction_read_only") == "on",
            reads_locally: get("lightcone.read") == "session",
            stays: get("lightcone.stay") == "on",
            copies_restricted: get(COPY_RESTRICTED) == "on",
            is_listening,
            is_replica: get("session_replication_role") == "replica",
            statement_timeout: timeout(get("statement_timeout")),
            lock_timeout: timeout(get("lock_timeout")),
            layers,
        }
    }
}

impl Settings {
    pub(crate) fn new(
        user: &str,
        region: &str,
        is_superuser: bool,
        mut defaults: BTreeMap<String, String>,
        given: Vec<(String, String)>,
    ) -> Result<Settings> {
        let mut values = DatabaseLocale::take(&mut defaults);
        for (name, value) in defaults.into_iter().chain(given) {
            assign(&mut values, &name, Some(&value))?;
        }
        values.insert("session_authorization".to_owned(), user.to_owned());
        values.insert("lightcone.gateway_region".to_owned(), region.to_owned());
        values.insert("is_superuser".to_owned(), if is_superuser { "on" } else { "off" }.to_owned());
        let current = Arc::new(values);
        let (initial, committed, session) = (current.clone(), current.clone(), current.clone());
        Ok(Layers { initial, committed, session, current, reported: None }.into())
    }

    pub fn get(&self, name: &str) -> Result<&str> {
        self.layers.get(name).ok_or_else(|| unknown(name))
    }

    /// Whether a `SET` without `LOCAL` has changed a setting since the session had the layers `before`.
    pub(crate) fn was_set_since(&self, before: &Layers, name: &str) -> bool {
        let value = |layers: &'_ Layers| layers.session.get(name).filter(|value| !value.is_empty()).cloned();
        value(&self.layers) != value(before)
    }

    /// Whether `plpgsql.extra_errors` names a check.
    #[inline]
    pub(crate) fn has_extra_error(&self, check: &str) -> bool {
        let named = self.layers.current.get("plpgsql.extra_errors");
        named.is_some_and(|all| names_in(all).iter().any(|name| name == check || name == "all"))
    }

    /// Whether `lightcone.copy_restricted` is on after `RESET`, which an admin has allowed.
    pub(crate) fn began_with_copies(&self) -> bool {
        self.layers.initial.get(COPY_RESTRICTED).is_some_and(|value| value == "on")
    }

    pub(crate) fn timeout(&self, name: &str) -> Option<Duration> {
        timeout(self.layers.get(name)?)
    }

    pub fn all(&self) -> Vec<SettingInfo> {
        let info = |it: &Definition| {
            let (kind, unit, value) = it.describe(self.get(it.name).unwrap_or_default());
            let (default, is_fixed) = (it.describe(it.default).2, it.kind == Kind::Fixed);
            SettingInfo { name: it.name, value, unit, kind, description: it.description, default, is_fixed }
        };
        let mut all = Vec::from_iter(Definition::all().map(info));
        all.sort_by_cached_key(|it| it.name.to_ascii_lowercase());
        all
    }

    /// The settings after `SET`, or after `RESET` if there is no value.
    pub fn with(&self, name: &str, value: Option<&str>, is_local: bool) -> Result<Settings> {
        let (mut layers, name) = (self.layers.clone(), spelling(name));
        if Definition::find(&name).is_none() {
            // As in PostgreSQL, an invented setting is empty, not unknown, once it has been undone.
            for values in [&mut layers.initial, &mut layers.committed, &mut layers.session] {
                Arc::make_mut(values).entry(name.clone()).or_default();
            }
        }
        // A style without an order of day and month keeps the order. Drivers set `ISO` on every new connection.
        let keeps_order = name == "DateStyle" && value.is_some_and(|style| style.trim().eq_ignore_ascii_case("iso"));
        let value = if keeps_order { Some(self.get(&name)?) } else { value };
        let count = if is_local || is_transaction_mode(&name) { 1 } else { 2 };
        for values in [&mut layers.current, &mut layers.session].into_iter().take(count).map(Arc::make_mut) {
            assign(values, &name, value)?;
            if let (None, Some(initial)) = (value, layers.initial.get(&name)) {
                values.insert(name.clone(), initial.clone());
            }
        }
        Ok(layers.into())
    }

    /// The committed channels, each with the value from [`Settings::set_channel`].
    pub fn channels(&self) -> impl Iterator<Item = (&str, &str)> {
        channels(&self.layers.committed)
    }

    /// Adds a channel unless it is there. Without a value, removes it, or without a name all of them.
    pub(crate) fn set_channel(&mut self, name: Option<&String>, value: Option<String>) -> Result<()> {
        let (mut layers, key) = (self.layers.clone(), name.map(|name| format!("{CHANNEL}{name}")));
        if value.is_some()
            && channels(&layers.current).map(|it| CHANNEL.len() + it.0.len() + it.1.len()).sum::<usize>() > BYTES_MAX
        {
            bail!(PROGRAM_LIMIT_EXCEEDED, "the session listens on too many channels");
        }
        for values in [&mut layers.current, &mut layers.session].map(Arc::make_mut) {
            match (&key, &value) {
                (Some(key), Some(value)) => _ = values.entry(key.clone()).or_insert_with(|| value.clone()),
                (Some(key), None) => _ = values.remove(key),
                (None, _) => values.retain(|name, _| !name.starts_with(CHANNEL)),
            }
        }
        self.restore(layers);
        Ok(())
    }

    /// Changes a setting of a new session as if it were the server's default.
    pub(crate) fn preset(&mut self, name: &str, value: &str) {
        let mut layers = self.layers.clone();
        Arc::make_mut(&mut layers.initial).insert(name.to_owned(), value.to_owned());
        let initial = || layers.initial.clone();
        (layers.committed, layers.session, layers.current) = (initial(), initial(), initial());
        self.restore(layers);
    }

    pub(crate) fn reset_all(&mut self) {
        let (mut session, mut current) = (self.layers.initial.clone(), self.layers.initial.clone());
        for (new, old) in [(&mut session, &self.layers.session), (&mut current, &self.layers.current)] {
            for (name, value) in old.iter().filter(|it| it.0 == "role" || it.0.starts_with(CHANNEL)) {
                Arc::make_mut(new).insert(name.clone(), value.clone());
            }
        }
        for (name, value) in self.layers.current.iter().filter(|it| is_transaction_mode(it.0)) {
            Arc::make_mut(&mut current).insert(name.clone(), value.clone());
        }
        self.restore(Layers { session, current, ..self.layers.clone() });
    }

    pub(crate) fn end_transaction(&mut self, is_committed: bool) {
        let Layers { committed, session, current, .. } = &self.layers;
        if !Arc::ptr_eq(committed, current) || !Arc::ptr_eq(committed, session) {
            let current = if is_committed { session } else { committed }.clone();
            self.restore(Layers {
                committed: current.clone(),
                session: current.clone(),
                current,
                ..self.layers.clone()
            });
        }
    }

    pub(crate) fn layers(&self) -> &Layers {
        &self.layers
    }

    /// Returns to the layers of a savepoint.
    pub(crate) fn restore(&mut self, layers: Layers) {
        *self = Layers { reported: self.layers.reported.take(), ..layers }.into();
    }

    /// Unlike other settings, `READ ONLY` ends with the savepoint in which it was set, even if that is released.
    pub(crate) fn restore_access_mode(&mut self, savepoint: &Layers) {
        const NAME: &str = "transaction_read_only";
        if let Some(earlier) = savepoint.get(NAME).filter(|earlier| Some(*earlier) != self.layers.get(NAME)) {
            let mut layers = self.layers.clone();
            Arc::make_mut(&mut layers.current).insert(NAME.to_owned(), earlier.to_owned());
            self.restore(layers);
        }
    }

    /// The values that the client does not know yet.
    pub(crate) fn take_changes(&mut self) -> Vec<(&'static str, String)> {
        let (known, current) = (self.layers.reported.replace(self.layers.current.clone()), &self.layers.current);
        if known.as_ref() == Some(current) {
            return Vec::new();
        }
        let changed =
            REPORTED.into_iter().filter(|name| known.as_ref().is_none_or(|it| it.get(*name) != current.get(*name)));
        changed.map(|name| (name, self.get(name).unwrap_or_default().to_owned())).collect()
    }
}

/// Checks a setting, and stores or removes its value.
pub(crate) fn assign(values: &mut BTreeMap<String, String>, name: &str, value: Option<&str>) -> Result<()> {
    let name = spelling(name);
    let normal = match Definition::find(&name) {
        Some(definition) => definition.normalize(value.unwrap_or(definition.default))?,
        None if name.contains('.') && !name.starts_with("lightcone.") => value.unwrap_or_default().to_owned(),
        None => return Err(unknown(&name)),
    };
    values.remove(&name);
    if values.iter().chain([(&name, &normal)]).map(|it| it.0.len() + it.1.len() + 64).sum::<usize>() > BYTES_MAX {
        bail!(PROGRAM_LIMIT_EXCEEDED, "the settings would exceed the limit of {} KiB", BYTES_MAX >> 10);
    }
    values.extend(value.map(|_| (name, normal)));
    Ok(())
}

/// Refuses a value that a node of release 76bd8ea would ignore if it took the session over.
pub(crate) fn require_format(txn: &Transaction, name: &str, value: Option<&str>) -> Result<()> {
    let converts = || value.is_some_and(|value| Encoding::named(value).is_ok_and(Encoding::needs_conversion));
    if name.eq_ignore_ascii_case("client_encoding") && converts() {
        txn.require_format(Format::Level15, "a client encoding other than UTF8")?;
    } else if name.eq_ignore_ascii_case("role") && value.is_some_and(|role| !role.eq_ignore_ascii_case("none")) {
        txn.require_format(Format::Level15, "SET ROLE")?;
    } else if value.is_some_and(|value| matches!(&*value.to_ascii_lowercase(), "replica" | "ymd" | "iso, ymd"))
        && !name.contains('.')
    {
        txn.require_format(Format::Level15, "this value")?;
    }
    Ok(())
}

/// Checks a setting for the definition of a function, and returns its name and value.
pub(crate) fn function_setting(session: &super::State, set: &Set) -> Result<(String, Option<String>)> {
    let (name, value, mut checked) = (spelling(&set.name), value_of(set)?, BTreeMap::new());
    match &*name {
        COPY_RESTRICTED => session.require_copy_right()?,
        "role" | "client_encoding" => {
            return Err(Error::unsupported(format_args!("{name} as the setting of a function")));
        }
        "session_replication_role" => session.require_replica_right()?,
        _ if is_transaction_mode(&name) => {
            return Err(Error::unsupported(format_args!("{name} as the setting of a function")));
        }
        _ => {}
    }
    assign(&mut checked, &name, value.as_deref())?;
    Ok((name, checked.into_values().next()))
}

/// The value in a `SET` statement, or `None` for `DEFAULT`.
pub(crate) fn value_of(set: &Set) -> Result<Option<String>> {
    let kind = Definition::find(&set.name).map(|it| it.kind);
    if set.values.len() > 1 && !matches!(kind, Some(Kind::Path | Kind::DateStyle)) {
        bail!(INVALID_PARAMETER_VALUE, "SET {} takes only one argument", set.name);
    }
    let text = |value: &SetValue| match value {
        SetValue::Text(name) if kind == Some(Kind::Path) => Ok(quote_ident(name).into_owned()),
        SetValue::Text(text) | SetValue::Number(text) => Ok(text.clone()),
        SetValue::Interval(text) => {
            hours_of(text).ok_or_else(|| Error::unsupported("a time zone interval other than HH:MM"))
        }
    };
    let values = set.values.iter().map(text).collect::<Result<Vec<_>>>()?;
    Ok((!values.is_empty()).then(|| values.join(", ")))
}

fn hours_of(interval: &str) -> Option<String> {
    let (hours, minutes) = interval.split_once(':')?;
    let (hours, minutes) = (hours.parse::<f64>().ok()?, minutes.parse::<f64>().ok()?);
    Some((hours + minutes.copysign(hours) / 60.0).to_string())
}

/// The name as `SHOW` prints it.
pub(crate) fn spelling(name: &str) -> String {
    Definition::find(name).map_or_else(|| name.to_ascii_lowercase(), |it| it.name.to_owned())
}

fn is_transaction_mode(name: &str) -> bool {
    name.starts_with("transaction_") && !name.contains('.')
}

fn unknown(name: &str) -> Error {
    error!(UNDEFINED_OBJECT, "unrecognized configuration parameter \"{name}\"")
}
