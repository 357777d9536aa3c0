//! Replaces the passwords in a change by the forms that are stored, before the change is replicated.

use super::{Directory, UserChange};
use crate::password::{self, hash};
use crate::{Error, ScramKeys, User};

/// The form in which a cluster's format level stores a new password.
#[derive(Clone, Copy)]
pub enum Hashing<'a> {
    /// Only its salted keys.
    Salted {
        /// A random secret of the cluster, for [`ScramKeys::salt`].
        secret: &'a [u8],
    },
    /// Its unsalted SHA-256 hash, and a verifier for SQL clients.
    WithVerifier,
    /// Only that hash.
    Unsalted,
}

impl UserChange {
    /// Replaces each rule `>PASSWORD` and `<PASSWORD` of a user. Takes a few milliseconds for each.
    ///
    /// # Errors
    /// The change has too many passwords for one user.
    pub fn hash_passwords(&mut self, directory: &Directory, hashing: Hashing<'_>) -> Result<(), Error> {
        let lists = match self {
            UserChange::SetUser { name, rules } => vec![(&*name, rules)],
            UserChange::Edit(edits) => edits.iter_mut().map(|edit| (&edit.name, &mut edit.rules)).collect(),
            _ => Vec::new(),
        };
        for (name, rules) in lists {
            if rules.iter().filter(|rule| password::in_rule(rule).is_some()).count() > PASSWORDS_MAX {
                return Err(Error::Change(format!("a command can name at most {PASSWORDS_MAX} passwords")));
            }
            let mut user = directory.user(name).cloned().unwrap_or_default();
            for rule in std::mem::take(rules) {
                let hashed = match password::in_rule(&rule) {
                    Some(password) if rule.starts_with('>') => addition(name, &user, &password, hashing),
                    Some(password) => removal(&user, &password),
                    None => vec![rule],
                };
                // An invalid rule is refused when the whole change is applied.
                hashed.iter().for_each(|rule| _ = user.apply(rule));
                rules.extend(hashed);
            }
        }
        Ok(())
    }
}

/// Setting a password again replaces its unsalted hash.
fn addition(name: &str, user: &User, password: &[u8], hashing: Hashing<'_>) -> Vec<String> {
    let unsalted = hash(password);
    let secret = match hashing {
        Hashing::Salted { secret } => secret,
        Hashing::Unsalted => return vec![format!("#{unsalted}")],
        Hashing::WithVerifier => {
            let keys = ScramKeys::derive(ScramKeys::salt_of_name(name), password);
            return vec![format!("#{unsalted}:{}", keys.verifier())];
        }
    };
    let mut others = user.clone();
    let had_unsalted = others.passwords.remove(&unsalted);
    let salt = others.salt(name).unwrap_or_else(|| ScramKeys::salt(secret, name));
    let added = format!("#{}", String::from(ScramKeys::derive(salt, password)));
    had_unsalted.then(|| format!("!{unsalted}")).into_iter().chain([added]).collect()
}

/// The rule for a password that the user does not have is refused later.
fn removal(user: &User, password: &[u8]) -> Vec<String> {
    let mut stored: Vec<String> =
        ScramKeys::matching(&user.salted_passwords(), password).into_iter().map(String::from).collect();
    if stored.is_empty() || user.has_unsalted_password(password) {
        stored.push(hash(password));
    }
    stored.into_iter().map(|text| format!("!{text}")).collect()
}

/// Limits the time of one command.
const PASSWORDS_MAX: usize = 32;

#[cfg(test)]
mod tests {
    use super::{Directory, Hashing, UserChange, hash};
    use crate::parse_rules;

    const SALTED: Hashing<'static> = Hashing::Salted { secret: b"one cluster" };

    fn set(directory: &Directory, name: &str, rules: &str, hashing: Hashing<'_>) -> Directory {
        let rules = parse_rules(&rules.split(' ').collect::<Vec<_>>()).unwrap();
        let mut change = UserChange::SetUser { name: name.to_owned(), rules };
        change.hash_passwords(directory, hashing).unwrap();
        assert!(change.rules().iter().all(|rule| !rule.starts_with(['>', '<'])));
        directory.apply(&change, true).unwrap()
    }

    #[test]
    fn one_password_is_stored_differently_for_each_user_and_cluster() {
        let stored = |name: &str, hashing: Hashing<'_>| {
            let user = set(&Directory::default(), name, ">same", hashing).user(name).unwrap().clone();
            assert!(user.has_password(b"same") && !user.has_password(b"other"));
            assert!(!serde_json::to_string(&user).unwrap().contains(&hash(b"same")));
            user.passwords
        };
        assert_ne!(stored("ann", SALTED), stored("bob", SALTED));
        assert_ne!(stored("ann", SALTED), stored("ann", Hashing::Salted { secret: b"another cluster" }));
    }

    #[test]
    fn a_password_is_found_again_after_the_secret_has_changed() {
        let rotated = Hashing::Salted { secret: b"rotated" };
        let one = set(&Directory::default(), "ann", ">a", SALTED);
        assert_eq!(set(&one, "ann", ">a", rotated), one);
        let two = set(&one, "ann", ">b >c <a", rotated);
        let ann = two.user("ann").unwrap();
        assert_eq!([b"a", b"b", b"c"].map(|it| ann.has_password(it)), [false, true, true]);
    }

    #[test]
    fn an_unsalted_password_works_beside_salted_ones_until_it_is_set_again() {
        let old = set(&Directory::default(), "ann", ">old", Hashing::WithVerifier);
        let both = set(&old, "ann", ">new", SALTED);
        let ann = both.user("ann").unwrap();
        assert!(ann.has_password(b"old") && ann.has_password(b"new"));
        assert!(matches!(ann.scram_keys("ann").unwrap()[..], [one, other] if one.salt == other.salt));
        assert!(!set(&both, "ann", "<old", SALTED).user("ann").unwrap().has_password(b"old"));
        let renewed = set(&old, "ann", ">old", SALTED);
        assert_eq!(renewed, set(&Directory::default(), "ann", ">old", SALTED));
    }
}
