//! The privileges that SQL's `GRANT` gives, and their rule: `grant:DATABASE:PRIVILEGES:OBJECTS`.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{BitAnd, BitOr, Sub};

use serde::{Deserialize, Serialize};

use crate::Error;

/// A set of privileges. Its text has PostgreSQL's letters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Privileges(u16);

/// By bit.
const LETTERS: &str = "arwdDxtUcOCT";

#[allow(missing_docs, reason = "named as in SQL")]
impl Privileges {
    pub const NONE: Privileges = Privileges(0);
    pub const INSERT: Privileges = Privileges(1);
    pub const SELECT: Privileges = Privileges(1 << 1);
    pub const UPDATE: Privileges = Privileges(1 << 2);
    pub const DELETE: Privileges = Privileges(1 << 3);
    pub const TRUNCATE: Privileges = Privileges(1 << 4);
    pub const REFERENCES: Privileges = Privileges(1 << 5);
    pub const TRIGGER: Privileges = Privileges(1 << 6);
    pub const USAGE: Privileges = Privileges(1 << 7);
    pub const CONNECT: Privileges = Privileges(1 << 8);
    /// Of a database: DDL, and every privilege on its objects.
    pub const OWNER: Privileges = Privileges(1 << 9);
    /// Of a database or a schema. Like the next, it needs format level 15.
    pub const CREATE: Privileges = Privileges(1 << 10);
    pub const TEMPORARY: Privileges = Privileges(1 << 11);
    /// Those that a table can have.
    pub const OF_TABLE: Privileges = Privileges((1 << 7) - 1);
    pub const ALL: Privileges = Privileges((1 << LETTERS.len()) - 1);

    /// Whether the sets have a privilege in common.
    pub fn intersects(self, other: Privileges) -> bool {
        self.0 & other.0 != 0
    }

    fn parse(text: &str) -> Option<Privileges> {
        text.chars().try_fold(0, |bits, letter| Some(bits | 1 << LETTERS.find(letter)?)).map(Privileges)
    }
}

impl BitOr for Privileges {
    type Output = Privileges;

    fn bitor(self, other: Privileges) -> Privileges {
        Privileges(self.0 | other.0)
    }
}

impl BitAnd for Privileges {
    type Output = Privileges;

    fn bitand(self, other: Privileges) -> Privileges {
        Privileges(self.0 & other.0)
    }
}

impl Sub for Privileges {
    type Output = Privileges;

    fn sub(self, other: Privileges) -> Privileges {
        Privileges(self.0 & !other.0)
    }
}

impl fmt::Display for Privileges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        LETTERS.char_indices().filter(|(bit, _)| self.0 >> bit & 1 == 1).try_for_each(|(_, it)| write!(f, "{it}"))
    }
}

/// A database, a schema or a relation.
#[derive(Clone, Copy, Debug)]
pub struct Securable<'a> {
    /// Its id in [`Grants`]. It survives a renaming, and a new object of the same name has another.
    pub id: u64,
    /// For a relation, the id of its schema.
    pub schema: Option<u64>,
    /// For a relation, its qualified name, to which key patterns apply.
    pub name: &'a str,
}

impl Securable<'_> {
    /// The database itself.
    pub const DATABASE: Securable<'static> = Securable { id: 1, schema: None, name: "" };
    /// The id of the initial schema `public`, which every user of the database may use.
    pub const PUBLIC: u64 = 0;
}

/// The privileges of one user or role, by [database](Grants::database) and object.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(try_from = "Vec<String>", into = "Vec<String>")]
pub struct Grants(BTreeMap<String, BTreeMap<u64, Privileges>>);

impl Grants {
    /// In place of a database, the cluster. `CREATE` on it is the role option `CREATEDB`.
    pub const CLUSTER: &str = "*";

    /// A database's name in a rule. With the oid, a new database of the same name inherits nothing.
    pub fn database(name: &str, oid: u32) -> String {
        format!("{name}/{oid}")
    }

    /// Whether a grant is the key by which SQL objects name their owner.
    pub fn is_owner_key(database: &str, id: u64) -> bool {
        database == Grants::CLUSTER && id != Securable::DATABASE.id
    }

    /// Whether nothing is granted.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each database, object and its privileges.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u64, Privileges)> {
        self.0.iter().flat_map(|(database, objects)| objects.iter().map(|(id, it)| (database.as_str(), *id, *it)))
    }

    /// The privileges on one object.
    pub fn on(&self, database: &str, id: u64) -> Privileges {
        self.0.get(database).and_then(|objects| objects.get(&id)).copied().unwrap_or_default()
    }

    /// Adds privileges on one object.
    pub fn add(&mut self, database: &str, id: u64, privileges: Privileges) {
        self.set(database, id, self.on(database, id) | privileges);
    }

    /// Leaves out the keys of owners, because another transaction may have used one already.
    pub(crate) fn without(&self, other: &Grants) -> Grants {
        let mut rest = Grants::default();
        self.iter()
            .filter(|it| !Grants::is_owner_key(it.0, it.1))
            .for_each(|(database, id, held)| rest.add(database, id, held - other.on(database, id)));
        rest
    }

    /// The rules that grant exactly these privileges, or else revoke them.
    pub fn rules(&self, grants: bool) -> Vec<String> {
        let (verb, mut groups) = (if grants { "grant" } else { "revoke" }, BTreeMap::<_, Vec<_>>::new());
        self.iter().for_each(|(database, id, it)| groups.entry((database, it)).or_default().push(format!("{id:x}")));
        groups.iter().map(|((database, it), ids)| format!("{verb}:{database}:{it}:{}", ids.join(","))).collect()
    }

    /// Whether a rule only grants or revokes privileges in SQL.
    pub fn is_rule(rule: &str) -> bool {
        matches!(rule.split_once(':'), Some(("grant" | "revoke", _)))
    }

    /// Whether a rule names a privilege that release 76bd8ea refuses.
    pub(crate) fn is_recent_rule(rule: &str) -> bool {
        Grants::is_rule(rule) && rule.split(':').nth(2).is_some_and(|letters| letters.contains(['C', 'T']))
    }

    pub(crate) fn apply(&mut self, rule: &str) -> Result<(), Error> {
        let invalid = || Error::rule(rule, "Syntax error; use GRANT and REVOKE in SQL");
        let [verb @ ("grant" | "revoke"), database, letters, ids] = rule.split(':').collect::<Vec<_>>()[..] else {
            return Err(invalid());
        };
        let is_plain = database.bytes().all(|byte| byte.is_ascii_graphic());
        let named = Privileges::parse(letters).filter(|_| is_plain).ok_or_else(invalid)?;
        for id in ids.split(',') {
            let id = u64::from_str_radix(id, 16).map_err(|_| invalid())?;
            let before = self.on(database, id);
            self.set(database, id, if verb == "grant" { before | named } else { before - named });
        }
        Ok(())
    }

    fn set(&mut self, database: &str, id: u64, privileges: Privileges) {
        let objects = self.0.entry(database.to_owned()).or_default();
        match privileges {
            Privileges::NONE => objects.remove(&id),
            _ => objects.insert(id, privileges),
        };
        if objects.is_empty() {
            self.0.remove(database);
        }
    }
}

impl TryFrom<Vec<String>> for Grants {
    type Error = Error;

    fn try_from(rules: Vec<String>) -> Result<Grants, Error> {
        let mut grants = Grants::default();
        rules.iter().try_for_each(|rule| grants.apply(rule)).map(|()| grants)
    }
}

impl From<Grants> for Vec<String> {
    fn from(grants: Grants) -> Vec<String> {
        grants.rules(true)
    }
}
