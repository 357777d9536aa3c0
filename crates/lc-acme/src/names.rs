//! The names of a certificate, and the names at which their challenges are published.

use std::collections::BTreeSet;

/// The names that a gateway's certificate needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Names {
    service: String,
    all: Vec<String>,
}

impl Names {
    /// The service's DNS name and further ones, all in lower case. Names that a wildcard covers are left out, because
    /// authorities refuse them.
    pub fn new(service: &str, others: impl IntoIterator<Item = String>) -> Names {
        let given: BTreeSet<String> = others.into_iter().chain([service.to_owned()]).collect();
        let is_covered = |name: &str| {
            name.split_once('.').is_some_and(|(first, parent)| first != "*" && given.contains(&format!("*.{parent}")))
        };
        let all = given.iter().filter(|name| !is_covered(name)).cloned().collect();
        Names { service: service.to_owned(), all }
    }

    /// The same names, and one that only this gateway has. Authorities issue few certificates for the same set of names:
    /// Let's Encrypt five in a week. It is two labels below the service's name, so that no wildcard covers it.
    pub fn with_own(&self, gateway: u32) -> Names {
        let own = Some(format!("{gateway:08x}.{OWN_LABEL}.{}", self.service)).filter(|name| name.len() <= 253);
        Names::new(&self.service, self.all.iter().cloned().chain(own))
    }

    /// The names, sorted.
    pub fn all(&self) -> &[String] {
        &self.all
    }

    /// The domain whose `_acme-challenge` record gets the challenge for `name`. The cluster publishes only at and below
    /// the service's name, so the record of any other name must be a CNAME for the service's record.
    pub fn challenge_domain<'a>(&'a self, name: &'a str) -> &'a str {
        let domain = name.strip_prefix("*.").unwrap_or(name);
        let is_below = domain.strip_suffix(self.service.as_str()).is_some_and(|labels| labels.ends_with('.'));
        if is_below { domain } else { &self.service }
    }
}

/// Checks a host name or a wildcard, and returns it in lower case.
///
/// # Errors
/// The text is neither. An IP address is no host name.
pub fn certificate_name(text: &str) -> Result<String, &'static str> {
    let is_label = |label: &str| {
        let has_only_letters = label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        has_only_letters && (1..=63).contains(&label.len()) && !label.starts_with('-') && !label.ends_with('-')
    };
    let host = text.strip_prefix("*.").unwrap_or(text);
    let has_domain = host.rsplit_once('.').is_some_and(|(_, last)| !last.bytes().all(|byte| byte.is_ascii_digit()));
    match has_domain && text.len() <= 253 && host.split('.').all(is_label) {
        true => Ok(text.to_ascii_lowercase()),
        false => Err("must be a host name with its domain, such as www.example.org or *.example.org"),
    }
}

const OWN_LABEL: &str = "gateway";

#[cfg(test)]
mod tests {
    use super::{Names, certificate_name};

    #[test]
    fn a_wildcard_replaces_only_the_names_that_it_covers() {
        let others = ["eu.shop.test", "*.shop.test", "a.eu.shop.test", "shop.test"].map(str::to_owned);
        assert_eq!(Names::new("shop.test", others).all(), ["*.shop.test", "a.eu.shop.test", "shop.test"]);
    }

    #[test]
    fn each_gateway_has_another_set_of_names() {
        let own = Names::new("shop.test", ["*.shop.test".to_owned()]).with_own(42);
        assert_eq!(own.all(), ["*.shop.test", "0000002a.gateway.shop.test", "shop.test"]);
        assert_eq!(own.challenge_domain(&own.all()[1]), own.all()[1]);
    }

    #[test]
    fn challenges_of_foreign_names_are_published_at_the_service() {
        let names = Names::new("shop.test", []);
        for name in ["shop.test", "*.shop.test", "www.example.org", "myshop.test", "*.example.org"] {
            assert_eq!(names.challenge_domain(name), "shop.test", "{name}");
        }
        assert_eq!(names.challenge_domain("*.eu.shop.test"), "eu.shop.test");
    }

    #[test]
    fn a_name_is_a_host_name_or_a_wildcard() {
        assert_eq!(certificate_name("*.Shop.test").as_deref(), Ok("*.shop.test"));
        for text in ["", "shop", "*.test", "a.*.test", "a..test", "a.test.", "-a.test", "a b.test", "192.0.2.1"] {
            assert!(certificate_name(text).is_err(), "{text}");
        }
    }
}
