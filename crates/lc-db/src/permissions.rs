//! The permission check. Every command of a restricted user passes [`Principal::check`]: in `Session::dispatch`, before
//! it is forwarded ahead of its turn, and when a script calls it. Other operations pass [`Principal::check_operation`].

pub(crate) mod categories;
mod change_feed;
mod edges;
pub(crate) mod keys;
mod observing;
mod policy;
mod script_scope;
mod sql;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use lc_acl::{Directory, Grants, Right, Rules, Selector};
use smallvec::SmallVec;

use crate::arguments::{Args, is};
use crate::commands::transactions::conditional::Conditional;
use crate::{COMMANDS, Command, Error, Operation, Reply, commands, databases, glob};
use keys::Need;

pub use categories::check_command_rules;
pub use policy::{AccessPolicy, Audited};
pub(crate) use script_scope::ScriptScope;
pub use sql::SqlRights;

/// A user's permissions on one node.
#[derive(Default)]
pub struct Principal {
    name: Arc<str>,
    /// The selectors of the user and its roles that apply on this node.
    grants: Vec<Grant>,
    /// The other selectors, each with the reason.
    elsewhere: Vec<(Grant, String)>,
    /// The SQL privileges of the user and of its roles that apply on this node.
    sql_grants: Grants,
    /// Those of `PUBLIC`.
    public_grants: Grants,
    /// Why the user can do nothing on this node.
    barred: Option<String>,
    /// Whether one grant allows every command, key and channel.
    is_unrestricted: bool,
    /// Whether that holds in every region.
    is_superuser: bool,
    /// For commands with one key, by address: the grants and patterns that allow them. Built at the first use.
    shortcuts: OnceLock<Shortcuts>,
}

type Shortcuts = hashbrown::HashMap<usize, SmallVec<(u32, u32), 2>, foldhash::fast::FixedState>;

struct Grant {
    selector: Selector,
    /// `user ann` or `role support`.
    owner: String,
}

/// Why one grant does not allow a command, from the least to the most specific.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Denial {
    NoRule,
    Rule(String),
    AllKeys(Need),
    Key(Need, Vec<u8>),
    Channel(Vec<u8>),
}

impl Principal {
    /// The permissions of a user on a node with this region and these jurisdictions.
    pub fn new(directory: &Directory, name: &str, region: &str, jurisdictions: &BTreeSet<String>) -> Principal {
        let Some(user) = directory.user(name) else { return Principal::barred(name, "was deleted") };
        let limit = |selector: &Selector| {
            let places = selector.unmet_places(region, jurisdictions)?;
            Some(format!("is limited to {places}, and this node is in {region}"))
        };
        if let Some(why) = limit(&user.rules.root).or_else(|| (!user.on).then(|| "is disabled".to_owned())) {
            return Principal::barred(name, &why);
        }
        let mut principal = Principal { name: name.into(), ..Principal::default() };
        let role = |role: &String| Some((format!("role {role}"), directory.roles().get(role)?));
        let owners = [(format!("user {name}"), &user.rules)].into_iter().chain(user.roles.iter().filter_map(role));
        for (owner, rules) in owners {
            if limit(&rules.root).is_none() {
                rules.grants.iter().for_each(|(database, id, it)| principal.sql_grants.add(database, id, it));
            }
            for selector in Rules::all(rules) {
                let grant = Grant { selector: selector.clone(), owner: owner.clone() };
                let is_anywhere = [&user.rules.root, &rules.root, selector].iter().all(|it| it.places.is_empty());
                principal.is_superuser |= is_anywhere && grant.allows_everything();
                match limit(&rules.root).or_else(|| limit(selector)) {
                    Some(why) => principal.elsewhere.push((grant, why)),
                    None => principal.grants.push(grant),
                }
            }
        }
        principal.public_grants =
            directory.roles().get(lc_acl::PUBLIC_ROLE).map(|it| it.grants.clone()).unwrap_or_default();
        principal.is_unrestricted = principal.grants.iter().any(Grant::allows_everything);
        principal
    }

    pub(crate) fn barred(name: &str, why: &str) -> Principal {
        Principal { name: name.into(), barred: Some(format!("User {name} {why}")), ..Principal::default() }
    }

    /// Fails if the user can do nothing on this node.
    pub fn check_enabled(&self) -> Result<(), Error> {
        self.barred.clone().map_or(Ok(()), |why| Err(Error::NoPerm(why)))
    }

    /// Whether the user has this right, or `admin`, on this node.
    pub fn has_right(&self, right: Right) -> bool {
        self.grants.iter().flat_map(|grant| &grant.selector.rights).any(|it| [right, Right::Admin].contains(it))
    }

    /// Whether the user may have lost a permission that it had as `earlier`.
    pub fn is_narrower_than(&self, earlier: &Principal) -> bool {
        let is_kept = |old: &Grant| self.grants.iter().any(|new| new.selector.extends(&old.selector));
        !earlier.grants.iter().all(is_kept)
    }

    pub(crate) fn is_unrestricted(&self) -> bool {
        self.is_unrestricted
    }

    /// Whether the user has every command, key and channel, in every region.
    pub fn is_superuser(&self) -> bool {
        self.is_superuser
    }

    pub(crate) fn check_transit(&self) -> Result<(), Error> {
        let why = match self.grants.iter().find(|grant| grant.selector.transit == Some(false)) {
            Some(grant) => format!("{} has the rule notransit", grant.owner),
            None if self.is_unrestricted || self.grants.iter().any(|it| it.selector.transit.is_some()) => return Ok(()),
            None => "it lacks the rule transit".to_owned(),
        };
        Err(Error::NoPerm(format!("User {} has no permissions to fetch data from another region: {why}", self.name)))
    }

    /// Checks a command whose arity is right. The error names the rule, and never a key, a channel or a value.
    pub(crate) fn check(&self, command: &Command, args: Args<'_>, database: u8) -> Result<(), Error> {
        if self.is_unrestricted {
            return Ok(());
        }
        let allows = |&(grant, key): &(u32, u32)| {
            let grant = &self.grants[grant as usize];
            glob::matches(grant.selector.keys[key as usize].pattern.as_bytes(), grant.matched_part(args[0]))
        };
        let shortcut = self.shortcuts.get_or_init(|| self.find_shortcuts()).get(&address(command));
        if database == 0 && shortcut.is_some_and(|patterns| patterns.iter().any(allows)) {
            return Ok(());
        }
        self.check_rules(command, args, database, true)
    }

    /// Like [`Principal::check`], for a command in a transaction or a script, where key listings are not filtered.
    pub(crate) fn check_nested(&self, command: &Command, args: Args<'_>, database: u8) -> Result<(), Error> {
        if self.is_unrestricted { Ok(()) } else { self.check_rules(command, args, database, false) }
    }

    /// Checks an operation that is no Redis command. It needs its keys, `+@read`, and `+@write` if it writes.
    pub(crate) fn check_operation(&self, Operation { name, keys }: Operation<'_>, need: Need) -> Result<(), Error> {
        self.check_enabled()?;
        let allows = |grant: &Grant| {
            let has = |category| grant.has_category(category);
            has("@read") && (has("@write") || !need.writes()) && keys.iter().all(|key| grant.allows_key(key, need))
        };
        let why = || format!("User {} has no permissions to {} the keys of '{name}'", self.name, need.verb());
        if self.grants.iter().any(allows) { Ok(()) } else { Err(Error::NoPerm(why())) }
    }

    fn check_rules(&self, command: &Command, args: Args<'_>, database: u8, can_filter: bool) -> Result<(), Error> {
        if ALWAYS_ALLOWED.contains(&command.name) {
            return Ok(());
        }
        if command.name == "db:if" {
            return Conditional::each_command(args, &mut |command, args| self.check_nested(command, args, database));
        }
        let mut closest: Option<(Denial, &Grant)> = None;
        for grant in &self.grants {
            let Err(denial) = grant.check(command, args, database, can_filter) else { return Ok(()) };
            if closest.as_ref().is_none_or(|(known, _)| denial > *known) {
                closest = Some((denial, grant));
            }
        }
        self.check_enabled()?;
        let name = categories::full_name(command, args);
        let applies_elsewhere =
            |(grant, _): &&(Grant, String)| grant.check(command, args, database, can_filter).is_ok();
        let why = match (self.elsewhere.iter().find(applies_elsewhere), closest) {
            (Some((grant, why)), _) => format!("run the '{name}' command here: the rule of {} {why}", grant.owner),
            (None, Some((denial, grant))) => grant.explain(&denial, &name),
            (None, None) => format!("run the '{name}' command"),
        };
        Err(Error::NoPerm(format!("User {} has no permissions to {why}", self.name)))
    }

    /// The `reason` and the `object` of a refused command in `ACL LOG`.
    pub(crate) fn refused_part(&self, command: &Command, args: Args<'_>, database: u8) -> (&'static str, Vec<u8>) {
        match self.grants.iter().filter_map(|grant| grant.check(command, args, database, true).err()).max() {
            Some(Denial::Key(_, key)) => ("key", key),
            Some(Denial::Channel(channel)) => ("channel", channel),
            _ => ("command", categories::full_name(command, args).into_bytes()),
        }
    }

    fn find_shortcuts(&self) -> Shortcuts {
        let shortcut = |command: &&Command| {
            let mut patterns = SmallVec::new();
            for (at, grant) in self.grants.iter().enumerate().filter(|(_, it)| it.check_name(command, &[]).is_ok()) {
                let keys = grant.selector.keys.iter().enumerate();
                let enough = keys.filter(|(_, key)| keys::most_needed(command).is_met_by(key));
                patterns.extend(enough.map(|(key, _)| (at as u32, key as u32)));
            }
            (address(command), patterns)
        };
        COMMANDS.iter().filter(|command| keys::has_only_first(command)).map(shortcut).collect()
    }

    /// Removes the keys that the user may not read from the reply to `KEYS` or `SCAN`.
    pub(crate) fn filter_listing(&self, command: &Command, database: u8, reply: &mut Reply) {
        let keys = match (command.name, reply) {
            ("keys", Reply::Array(keys)) => keys,
            ("scan", Reply::Array(page)) => match page.last_mut() {
                Some(Reply::Array(keys)) => keys,
                _ => return,
            },
            _ => return,
        };
        let grants: Vec<&Grant> = self.grants.iter().filter(|grant| grant.check_name(command, &[]).is_ok()).collect();
        keys.retain(|key| {
            let Reply::Bulk(key) = key else { return false };
            let key = [databases::prefix(database), key.as_ref()].concat();
            grants.iter().any(|grant| grant.allows_key(&key, Need::Read))
        });
    }
}

impl Grant {
    fn has_category(&self, category: &str) -> bool {
        self.selector.commands.iter().rfind(|(_, it)| it == "@all" || it == category).is_some_and(|it| it.0)
    }

    fn allows_dangerous_writes(&self) -> bool {
        let rules = self.selector.commands.iter();
        rules.rev().find(|(_, it)| matches!(it.as_str(), "@all" | "@write" | "@dangerous")).is_some_and(|it| it.0)
    }

    fn allows_everything(&self) -> bool {
        self.selector.has_all_commands() && self.allows_all_keys(Need::Both) && self.selector.channels == ["*"]
    }

    fn allows_all_keys(&self, need: Need) -> bool {
        self.selector.keys.iter().any(|key| key.pattern == "*" && need.is_met_by(key))
    }

    fn allows_key(&self, key: &[u8], need: Need) -> bool {
        let key = lc_policy::client_key(key);
        let key = self.matched_part(&key);
        self.selector.keys.iter().any(|it| need.is_met_by(it) && glob::matches(it.pattern.as_bytes(), key))
    }

    /// The part of a key that patterns see.
    fn matched_part<'a>(&self, key: &'a [u8]) -> &'a [u8] {
        if self.selector.in_every_database { &key[databases::prefix(databases::number_of(key)).len()..] } else { key }
    }

    fn check_name(&self, command: &Command, args: Args<'_>) -> Result<(), Denial> {
        // Internal commands take prefixes and other users' rules as arguments.
        if command.name.contains(':') {
            return Err(Denial::NoRule);
        }
        let sub = args.first().filter(|_| commands::subcommands_of(command).is_some()).copied().unwrap_or_default();
        let matches = |allows: bool, name: &str| match (name.strip_prefix('@'), name.split_once('|')) {
            (Some(category), _) if allows => categories::contains(category, command, sub),
            (Some(category), _) => categories::forbids(category, command, sub),
            (None, Some((name, wanted))) => name == command.name && is(sub, wanted),
            (None, None) => name == command.name,
        };
        match self.selector.commands.iter().rfind(|(allows, name)| matches(*allows, name)) {
            Some((true, _)) => Ok(()),
            Some((false, name)) => Err(Denial::Rule(name.clone())),
            None => Err(Denial::NoRule),
        }
    }

    fn check(&self, command: &Command, args: Args<'_>, database: u8, can_filter: bool) -> Result<(), Denial> {
        self.check_name(command, args)?;
        if let Some(need) = keys::needed_of_all(command, args, can_filter).filter(|need| !self.allows_all_keys(*need)) {
            return Err(Denial::AllKeys(need));
        }
        let mut missing = None;
        keys::each(command, args, database, &mut |at, key| {
            let need = keys::needed(command, args, at);
            if missing.is_none() && !self.allows_key(key, need) {
                missing = Some(Denial::Key(need, key.to_vec()));
            }
        });
        missing.map_or(Ok(()), Err)?;
        let channels = match command.name {
            "publish" | "spublish" => &args[..1],
            "subscribe" | "ssubscribe" | "psubscribe" => args,
            _ => &[],
        };
        // As in Redis, a subscription's pattern must be one of the user's patterns literally.
        let allows = |pattern: &String, channel: &[u8]| match command.name {
            "psubscribe" => pattern == "*" || pattern.as_bytes() == channel,
            _ => glob::matches(pattern.as_bytes(), channel),
        };
        let is_allowed = |channel: &&[u8]| self.selector.channels.iter().any(|pattern| allows(pattern, channel));
        channels.iter().find(|it| !is_allowed(it)).map_or(Ok(()), |it| Err(Denial::Channel(it.to_vec())))
    }

    #[cold]
    fn explain(&self, denial: &Denial, name: &str) -> String {
        let only = |rules: Vec<String>| match rules.is_empty() {
            true => format!("{} allows none", self.owner),
            false => format!("{} allows only {}", self.owner, rules.join(" ")),
        };
        let keys = only(self.selector.key_rules());
        match denial {
            Denial::NoRule => format!("run the '{name}' command: no rule allows it"),
            Denial::Rule(rule) => format!("run the '{name}' command: {} has the rule -{rule}", self.owner),
            Denial::AllKeys(need) => format!("{} all keys, as this '{name}' command may: {keys}", need.verb()),
            Denial::Key(need, _) => format!("{} a key of the '{name}' command: {keys}", need.verb()),
            Denial::Channel(_) => {
                format!("access a channel of the '{name}' command: {}", only(self.selector.channel_rules()))
            }
        }
    }
}

fn address(command: &Command) -> usize {
    std::ptr::from_ref(command).addr()
}

/// These concern only the connection. The command behind `WITH` is checked by itself.
const ALWAYS_ALLOWED: [&str; 7] = ["auth", "hello", "quit", "reset", "with", "session", "receipt"];
