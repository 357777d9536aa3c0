//! Passwords in a client's rules, and the unsalted SHA-256 hashes of Redis' `#HASH` rules and of format levels below 16.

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

/// The password of a rule from [`parse_rules`] that adds or removes one.
pub(crate) fn in_rule(rule: &str) -> Option<Vec<u8>> {
    let digits = rule.strip_prefix(['>', '<'])?;
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok()).collect()
}

/// Turns a client's words into rules: joins the words of each selector, and writes passwords in hexadecimal, because
/// they need not be UTF-8. Such rules must pass [`crate::UserChange::hash_passwords`] before they leave the node.
///
/// # Errors
/// A rule is not UTF-8, or a selector is not closed.
pub fn parse_rules(words: &[impl AsRef<[u8]>]) -> Result<Vec<String>, Error> {
    let (mut rules, mut is_open) = (Vec::<String>::new(), false);
    for word in words {
        let word = match word.as_ref() {
            [sign @ (b'>' | b'<'), password @ ..] if !is_open => format!("{}{}", char::from(*sign), hex(password)),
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
    use super::{in_rule, parse_rules};

    #[test]
    fn passwords_keep_their_bytes_and_selectors_become_one_rule() {
        let rules = parse_rules(&[&b"on"[..], b">a \xff", b"(+get", b"~a*)", b"(+set)"]).unwrap();
        assert_eq!(rules, ["on", ">6120ff", "(+get ~a*)", "(+set)"]);
        assert_eq!(in_rule(&rules[1]).unwrap(), b"a \xff");
    }

    #[test]
    fn an_error_never_repeats_a_password() {
        for words in [&["on >secret"][..], &["(+get >secret)"], &["(+get", ">secret"], &["(>secret)"]] {
            let error = parse_rules(words).unwrap_err().to_string();
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
