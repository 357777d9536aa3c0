//! Passwords are stored as SHA-256 hashes, as in Redis, so that `#hash` rules can be copied from it.

use sha2::{Digest, Sha256};

use crate::Error;

/// Bytes as lowercase hexadecimal digits.
pub fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect()
}

pub(crate) fn hash(password: &[u8]) -> String {
    hex(&Sha256::digest(password))
}

pub(crate) fn is_hash(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// Compares two hashes in constant time.
pub(crate) fn is_same(one: &str, other: &str) -> bool {
    one.bytes().zip(other.bytes()).fold(one.len() ^ other.len(), |sum, (a, b)| sum | usize::from(a ^ b)) == 0
}

/// Prepares a client's rules for replication: replaces passwords by their hashes, and joins the words of each selector.
///
/// # Errors
/// A rule is not UTF-8, or a selector is not closed.
pub fn hash_passwords(words: &[impl AsRef<[u8]>]) -> Result<Vec<String>, Error> {
    let (mut rules, mut is_open) = (Vec::<String>::new(), false);
    for word in words {
        let word = match word.as_ref() {
            [b'>', password @ ..] if !is_open => format!("#{}", hash(password)),
            [b'<', password @ ..] if !is_open => format!("!{}", hash(password)),
            word => String::from_utf8(word.to_vec()).map_err(|_| Error::rule("?", "a rule must be UTF-8"))?,
        };
        let stays_open = (is_open || word.starts_with('(')) && !word.ends_with(')');
        match rules.last_mut().filter(|_| is_open) {
            Some(selector) => selector.extend([" ", word.as_str()]),
            None => rules.push(word),
        }
        is_open = stays_open;
    }
    for rule in &rules {
        // Keys from a client could be those of another password than the hash.
        if crate::scram::split_rule(rule).is_some() {
            return Err(Error::rule(rule, "a password hash must be 64 lowercase hexadecimal digits"));
        }
        // Refused here, so that a misplaced password never reaches the catalogue's log.
        if let Some(word) = rule.split(['(', ' ']).skip(1).find(|word| word.starts_with(['>', '<'])) {
            return Err(Error::rule(word, "a password must be a rule of its own, outside of any selector"));
        }
    }
    match rules.last().filter(|_| is_open) {
        Some(selector) => Err(Error::rule(selector, "Unmatched parenthesis in acl selector")),
        None => Ok(rules.into_iter().filter_map(without_alldbs).collect()),
    }
}

/// Valkey lists `alldbs` for every user that may select any database, as all users may here. The rule is not
/// replicated, because nodes of earlier releases would refuse it.
fn without_alldbs(rule: String) -> Option<String> {
    let is_kept = |word: &str| !word.eq_ignore_ascii_case("alldbs");
    match rule.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
        Some(inner) => {
            Some(format!("({})", inner.split(' ').filter(|word| is_kept(word)).collect::<Vec<_>>().join(" ")))
        }
        None => is_kept(&rule).then_some(rule),
    }
}

#[cfg(test)]
mod tests {
    use super::hash_passwords;

    #[test]
    fn passwords_become_hashes_and_selectors_become_one_rule() {
        let hash = "#ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(
            hash_passwords(&["on", ">abc", "(+get", "~a*)", "(+set)"]).unwrap(),
            ["on", hash, "(+get ~a*)", "(+set)"]
        );
    }

    #[test]
    fn an_error_never_repeats_a_password() {
        for words in [&["on >secret"][..], &["(+get >secret)"], &["(+get", ">secret"], &["(>secret)"]] {
            let error = hash_passwords(words).unwrap_err().to_string();
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
