//! A selector: commands, keys and channels that are allowed together, and the places where they are.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Error;

/// One set of permissions. A command is allowed if a single selector allows it and all its keys and channels.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Selector {
    /// Whether each of `get`, `config|set` or `@read` is allowed. The last rule that matches a command counts.
    pub commands: Vec<(bool, String)>,
    /// The keys.
    pub keys: Vec<KeyPattern>,
    /// Whether the patterns see the keys of databases 1 to 15 without their prefix.
    pub in_every_database: bool,
    /// Patterns of channels.
    pub channels: Vec<String>,
    /// Rules such as `region:eu-west` and `within:eu`. The client's node must meet one of them; empty: any node.
    pub places: BTreeSet<String>,
    /// Whether records that stay in another jurisdiction may be fetched, where their table allows that. `None`:
    /// only if the selector allows everything else.
    pub transit: Option<bool>,
    /// Rights in the admin API.
    pub rights: BTreeSet<Right>,
}

/// A pattern of keys, and the kinds of access that it allows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyPattern {
    /// The pattern, in the syntax of `KEYS`.
    pub pattern: String,
    /// Whether values may be read.
    pub read: bool,
    /// Whether values may be changed.
    pub write: bool,
}

/// A right in the admin API.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Right {
    /// Every route, including users, backups and certificates.
    Admin,
    /// Routes that show neither keys nor values, and change nothing.
    Monitor,
    /// Reading and verifying the audit log.
    Audit,
    /// Erasing keys.
    Erase,
    /// The routes that a gateway needs: the route map, its reports, and the challenges for its certificate.
    Gateway,
}

impl Right {
    /// The name in a rule.
    pub fn name(self) -> &'static str {
        match self {
            Right::Admin => "admin",
            Right::Monitor => "monitor",
            Right::Audit => "audit",
            Right::Erase => "erase",
            Right::Gateway => "gateway",
        }
    }

    fn parse(name: &str) -> Result<Right, &'static str> {
        let all = [Right::Admin, Right::Monitor, Right::Audit, Right::Erase, Right::Gateway];
        all.into_iter().find(|it| it.name() == name).ok_or("the rights are admin, monitor, audit, erase and gateway")
    }
}

impl Selector {
    /// Parses rules that are separated by spaces.
    pub fn parse(text: &str) -> Result<Selector, Error> {
        let mut selector = Selector::default();
        text.split(' ').filter(|rule| !rule.is_empty()).try_for_each(|rule| selector.apply(rule))?;
        Ok(selector)
    }

    /// The place rules as text if a node with this region and these jurisdictions meets none of them.
    pub fn unmet_places(&self, region: &str, jurisdictions: &BTreeSet<String>) -> Option<String> {
        let is_met = |place: &String| match place.strip_prefix("within:") {
            Some(name) => jurisdictions.contains(name),
            None => place.strip_prefix("region:") == Some(region),
        };
        let places = || self.places.iter().map(String::as_str).collect::<Vec<_>>().join(" ");
        (!self.places.is_empty() && !self.places.iter().any(is_met)).then(places)
    }

    /// Whether this selector has all commands, keys and channels of `earlier`, as far as the rules' text shows.
    pub fn extends(&self, earlier: &Selector) -> bool {
        let has_key = |old: &KeyPattern| {
            let mut wider = self.keys.iter().filter(|new| new.pattern == "*" || new.pattern == old.pattern);
            wider.any(|new| (new.read || !old.read) && (new.write || !old.write))
        };
        let has_channel = |old: &String| self.channels.iter().any(|new| new == "*" || new == old);
        let added = self.commands.strip_prefix(earlier.commands.as_slice());
        (self.has_all_commands() || added.is_some_and(|added| added.iter().all(|(allows, _)| *allows)))
            && self.in_every_database == earlier.in_every_database
            && earlier.keys.iter().all(has_key)
            && earlier.channels.iter().all(has_channel)
    }

    /// Whether every command is allowed.
    pub fn has_all_commands(&self) -> bool {
        self.commands.first().is_some_and(|(_, name)| name == "@all") && self.commands.iter().all(|(allows, _)| *allows)
    }

    pub(crate) fn apply(&mut self, rule: &str) -> Result<(), Error> {
        self.try_apply(rule).map_err(|why| Error::rule(rule, why))
    }

    fn try_apply(&mut self, rule: &str) -> Result<(), &'static str> {
        if rule.chars().any(|c| c.is_whitespace() || c.is_control()) {
            return Err(SYNTAX);
        }
        let lower = rule.to_ascii_lowercase();
        match (lower.as_str(), lower.split_once(':')) {
            ("allkeys", _) => self.add_keys("RW", "*")?,
            ("resetkeys", _) => self.keys.clear(),
            ("everydb" | "noeverydb", _) => self.in_every_database = lower == "everydb",
            ("allchannels" | "&*", _) => self.channels = vec!["*".to_owned()],
            ("resetchannels", _) => self.channels.clear(),
            ("allcommands" | "+@all", _) => self.commands = vec![(true, "@all".to_owned())],
            ("nocommands" | "-@all", _) => self.commands.clear(),
            ("anywhere", _) => self.places.clear(),
            ("transit" | "notransit", _) => self.transit = Some(lower == "transit"),
            (_, Some(("region" | "within", name))) if !name.is_empty() => _ = self.places.insert(lower.clone()),
            (_, Some(("right", name))) => _ = self.rights.insert(Right::parse(name)?),
            (_, Some(("-right", name))) => _ = self.rights.remove(&Right::parse(name)?),
            _ => match rule.split_at_checked(1).ok_or(SYNTAX)? {
                ("~", pattern) => self.add_keys("RW", pattern)?,
                ("%", rest) => rest.split_once('~').ok_or(SYNTAX).and_then(|(kinds, it)| self.add_keys(kinds, it))?,
                ("&", _) if self.channels == ["*"] => return Err("all channels are allowed; start with resetchannels"),
                ("&", pattern) if self.channels.iter().any(|known| known == pattern) => {}
                ("&", pattern) => self.channels.push(pattern.to_owned()),
                (sign @ ("+" | "-"), name) if !name.is_empty() => {
                    self.commands.retain(|(_, known)| *known != lower[1..]);
                    self.commands.push((sign == "+", lower[1..].to_owned()));
                }
                _ => return Err(SYNTAX),
            },
        }
        Ok(())
    }

    fn add_keys(&mut self, kinds: &str, pattern: &str) -> Result<(), &'static str> {
        if kinds.is_empty() || !kinds.chars().all(|kind| "RWrw".contains(kind)) {
            return Err(SYNTAX);
        }
        let (read, write) = (kinds.contains(['R', 'r']), kinds.contains(['W', 'w']));
        let is_all = |known: &KeyPattern| known.pattern == "*" && known.read && known.write;
        // Otherwise the rule would look like a restriction, and have no effect.
        if pattern != "*" && self.keys.iter().any(is_all) {
            return Err("all keys are allowed; start with resetkeys");
        }
        match self.keys.iter_mut().find(|known| known.pattern == pattern) {
            Some(known) => (known.read, known.write) = (known.read || read, known.write || write),
            None => self.keys.push(KeyPattern { pattern: pattern.to_owned(), read, write }),
        }
        if self.keys.iter().any(is_all) {
            self.keys.retain(is_all);
        }
        Ok(())
    }

    /// The rules for keys.
    pub fn key_rules(&self) -> Vec<String> {
        let kinds = |it: &KeyPattern| match (it.read, it.write) {
            (true, true) => "",
            (true, false) => "%R",
            (false, _) => "%W",
        };
        let patterns = self.keys.iter().map(|it| format!("{}~{}", kinds(it), it.pattern));
        patterns.chain(self.in_every_database.then(|| "everydb".to_owned())).collect()
    }

    /// The rules for channels.
    pub fn channel_rules(&self) -> Vec<String> {
        self.channels.iter().map(|pattern| format!("&{pattern}")).collect()
    }

    /// The rules for commands.
    pub fn command_rules(&self) -> Vec<String> {
        self.commands.iter().map(|(allows, name)| format!("{}{name}", if *allows { '+' } else { '-' })).collect()
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rules = [self.key_rules(), self.channel_rules(), self.command_rules()].concat();
        rules.extend(self.places.iter().cloned());
        rules.extend(self.transit.map(|allows| if allows { "transit" } else { "notransit" }.to_owned()));
        rules.extend(self.rights.iter().map(|right| format!("right:{}", right.name())));
        f.write_str(&rules.join(" "))
    }
}

impl TryFrom<String> for Selector {
    type Error = Error;

    fn try_from(text: String) -> Result<Selector, Error> {
        Selector::parse(&text)
    }
}

impl From<Selector> for String {
    fn from(selector: Selector) -> String {
        selector.to_string()
    }
}

const SYNTAX: &str = "Syntax error";

#[cfg(test)]
mod tests {
    use super::Selector;

    fn parsed(text: &str) -> Selector {
        Selector::parse(text).expect(text)
    }

    #[test]
    fn rules_have_one_text_which_parses_to_the_same_selector() {
        for (rules, text) in [
            ("+GET %R~a:* %W~a:* %r~B &news within:EU", "~a:* %R~B &news +get within:eu"),
            ("+get -get +@read", "-get +@read"),
            ("~a %R~* %W~* +set allcommands -keys", "~* +@all -keys"),
            ("right:audit right:erase -right:audit region:a anywhere", "right:erase"),
            ("~region:a &right:b", "~region:a &right:b"),
        ] {
            assert_eq!((parsed(rules).to_string().as_str(), parsed(text)), (text, parsed(rules)));
        }
    }

    #[test]
    fn invalid_rules_are_refused() {
        for rules in ["get", "+", "%~a", "%X~a", "%Ra", "~* ~a", "&* &a", "right:root", "within:", "é", "~a\tb"] {
            assert!(Selector::parse(rules).is_err(), "{rules}");
        }
    }

    #[test]
    fn only_additions_extend_a_selector() {
        let earlier = parsed("+@read ~a &b");
        assert!(parsed("+@read +set ~a ~c &*").extends(&earlier) && parsed("+@all ~* &b").extends(&earlier));
        for rules in ["+@read -get ~a &b", "+@read %R~a &b", "+@read ~a", "+@all -get ~* &*"] {
            assert!(!parsed(rules).extends(&earlier), "{rules}");
        }
    }
}
