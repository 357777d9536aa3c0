//! Moves the users and roles of a backup into a new cluster.

use super::{DEFAULT_USER, Directory, bytes_of};
use crate::Rules;

impl Directory {
    /// Splits the directory into parts of about `bytes_max` as JSON. The default user is in the first part, so that a
    /// cluster which has only some parts has its restrictions.
    pub fn parts(&self, bytes_max: usize) -> Vec<Directory> {
        let (default, others): (Vec<_>, Vec<_>) = self.users.clone().into_iter().partition(|it| it.0 == DEFAULT_USER);
        let of_user = |user| Directory { users: [user].into(), ..Directory::default() };
        let roles = self.roles.clone().into_iter().map(|role| Directory { roles: [role].into(), ..Self::default() });
        let (mut parts, mut bytes) = (Vec::<Directory>::new(), bytes_max);
        for mut one in default.into_iter().map(of_user).chain(roles).chain(others.into_iter().map(of_user)) {
            if bytes >= bytes_max {
                parts.push(Directory::default());
                bytes = 0;
            }
            bytes += bytes_of(&one);
            let part = parts.last_mut().expect("one was just added if there was none");
            part.users.append(&mut one.users);
            part.roles.append(&mut one.roles);
        }
        parts
    }

    /// Adds the users and roles of `other` whose names are free. Nothing is added if that would exceed the limits.
    pub fn add_missing(&mut self, other: &Directory) {
        let mut after = other.clone();
        after.users.extend(self.users.clone());
        after.roles.extend(self.roles.clone());
        if !after.is_too_large() {
            *self = after;
        }
    }

    /// Changes the rule `region:OLD` to `region:NEW` everywhere.
    pub fn rename_region(&mut self, old: &str, new: &str) {
        let all = self.users.values_mut().map(|user| &mut user.rules).chain(self.roles.values_mut());
        for selector in all.flat_map(|Rules { root, selectors, .. }| std::iter::once(root).chain(selectors)) {
            if selector.places.remove(&format!("region:{old}")) {
                selector.places.insert(format!("region:{new}"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Directory, UserChange};

    fn with_user(directory: &Directory, name: &str, rules: &str) -> Directory {
        let rules = rules.split(' ').map(str::to_owned).collect();
        directory.apply(&UserChange::SetUser { name: name.to_owned(), rules }, true).unwrap()
    }

    #[test]
    fn the_parts_add_up_to_the_whole_and_the_first_restricts_the_default_user() {
        let names = (0..100).map(|number| format!("app{number}"));
        let whole = names.fold(Directory::default(), |directory, name| with_user(&directory, &name, "on +get ~a:*"));
        let whole = with_user(&whole, "default", "off");
        let (parts, mut joined) = (whole.parts(500), Directory::default());
        assert!(parts.len() > 10 && parts[0].user("default").is_some_and(|user| !user.on));
        parts.iter().for_each(|part| joined.add_missing(part));
        assert_eq!(joined, whole);
    }

    #[test]
    fn a_region_is_renamed_in_every_selector() {
        let mut directory = with_user(&Directory::default(), "ann", "region:a (region:a) (region:b)");
        directory.rename_region("a", "c");
        assert_eq!(directory, with_user(&Directory::default(), "ann", "region:c (region:c) (region:b)"));
    }
}
