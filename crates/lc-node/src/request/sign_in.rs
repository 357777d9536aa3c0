//! The one check of passwords, for the Redis, SQL and HTTP listeners, and the delays and counts of failed attempts.
//!
//! A user has the passwords in the catalogue. The default user also has the *node password*, from `resp.password_file`.
//! Every node publishes the salted keys of its node password, and a node without one demands those of the others.

pub(crate) mod publication;

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use lc_acl::{DEFAULT_USER, Directory, PasswordCache, Salt, ScramKeys};
use lc_catalogue::NodePassword;
use lc_db::{Credential, Throttle, UNKNOWN_USER};
use lc_env::{Clock, RealClock};
use parking_lot::{Mutex, RwLock};

use crate::{Config, run_blocking};

/// A listener for clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Protocol {
    /// `AUTH` and `HELLO`.
    Redis,
    /// PostgreSQL's protocol.
    Sql,
    /// Tokens and users' passwords.
    Http,
}

impl Protocol {
    /// The name in metrics and in the log.
    pub fn name(self) -> &'static str {
        match self {
            Protocol::Redis => "redis",
            Protocol::Sql => "sql",
            Protocol::Http => "http",
        }
    }
}

/// A client's attempt to sign in.
#[derive(Clone, Copy)]
pub struct Attempt<'a> {
    /// The listener.
    pub protocol: Protocol,
    /// The client's address, if it is known.
    pub address: Option<IpAddr>,
    /// The name that the client gave; empty for a token.
    pub user: &'a str,
}

/// A node's passwords and its failed sign-ins.
pub struct SignIns {
    own: Option<Credential>,
    /// A client certificate is a credential, so such a node does not demand the passwords of other nodes.
    requires_certificate: bool,
    /// The own password as it was last used, and its keys for each salt.
    own_keys: Mutex<(String, Vec<ScramKeys>)>,
    published: RwLock<Vec<NodePassword>>,
    has_password: AtomicBool,
    cache: PasswordCache,
    throttle: Mutex<Throttle>,
    failures: AtomicU64,
    clock: RealClock,
}

impl SignIns {
    pub(crate) fn new(config: &Config) -> SignIns {
        SignIns {
            own: config.password.clone(),
            requires_certificate: config.requires_client_certificate,
            own_keys: Mutex::default(),
            published: RwLock::default(),
            has_password: AtomicBool::new(config.password.is_some()),
            cache: PasswordCache::default(),
            throttle: Mutex::default(),
            failures: AtomicU64::new(0),
            clock: RealClock::new(),
        }
    }

    /// Adopts the node passwords in the catalogue. Returns whether this node has had no password until now.
    pub(crate) fn follow(&self, published: Vec<NodePassword>) -> bool {
        let has_password = self.own.is_some() || !self.requires_certificate && !published.is_empty();
        *self.published.write() = published;
        !self.has_password.swap(has_password, Ordering::SeqCst) && has_password
    }

    /// Whether a node password is in force here. The rule `nopass` then admits nobody.
    pub fn has_password(&self) -> bool {
        self.has_password.load(Ordering::SeqCst)
    }

    /// Whether this node has a password of its own, and the default user signs in with it.
    pub fn accepts_own_password(&self) -> bool {
        self.own.is_some() && !self.is_own_replaced()
    }

    /// The number of passwords from the nodes' files with which the default user signs in here.
    pub(crate) fn node_passwords(&self) -> usize {
        usize::from(self.accepts_own_password()) + self.of_other_nodes().len()
    }

    /// Whether the user signs in to Redis and SQL with any password, or with none.
    pub fn is_open(&self, directory: &Directory, name: &str) -> bool {
        !self.has_password() && directory.user(name).is_some_and(|user| user.on && user.nopass)
    }

    /// Whether this is a password of an enabled user. The first check of a password takes a few milliseconds.
    pub fn is_right(&self, directory: &Directory, name: &str, shown: &[u8]) -> bool {
        let Some(user) = directory.user(name).filter(|user| user.on) else { return false };
        let mut salted = user.salted_passwords();
        if name == DEFAULT_USER {
            if self.own.as_ref().is_some_and(|own| own.is(shown)) && !self.is_own_replaced() {
                return true;
            }
            salted.extend(self.of_other_nodes());
        }
        let verify = || run_blocking(|| self.cache.verify(&salted, shown));
        user.has_unsalted_password(shown) || self.cache.recall(&salted, shown).unwrap_or_else(verify)
    }

    /// The keys of all passwords of an enabled user, for SCRAM. `None`: the client has to show its password, because
    /// one has no keys or another salt. `new_salt` is for a node password that is the only one.
    pub fn scram_keys(&self, directory: &Directory, name: &str, new_salt: Salt) -> Option<Vec<ScramKeys>> {
        let mut all = directory.user(name)?.scram_keys(name)?;
        if name == DEFAULT_USER {
            all.extend(self.of_other_nodes());
            let salt = all.first().map_or(new_salt, |keys| keys.salt);
            all.extend(self.own_keys(salt).filter(|_| !self.is_own_replaced()));
        }
        all.iter().all(|keys| keys.salt == all[0].salt).then_some(all)
    }

    /// Checks an attempt with `check`, and counts it if it fails. Returns the verdict, and how long the listener must
    /// wait before it answers or reads on.
    pub fn judge(&self, directory: &Directory, attempt: Attempt<'_>, check: impl FnOnce() -> bool) -> (bool, Duration) {
        let began = self.clock.monotonic();
        let is_right = check();
        let delay = match is_right {
            true => self.throttle.lock().delay_of_success(attempt.address, began),
            false => self.count_failure(directory, attempt, began),
        };
        (is_right, (began + delay).saturating_sub(self.clock.monotonic()))
    }

    /// Failed sign-ins since the start.
    pub fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }

    fn count_failure(&self, directory: &Directory, attempt: Attempt<'_>, now: Duration) -> Duration {
        self.failures.fetch_add(1, Ordering::Relaxed);
        let penalty = self.throttle.lock().fail(attempt.address, now);
        if let Some(failures) = penalty.logged_count {
            // An unknown name may be a password in the wrong place.
            let user = if directory.user(attempt.user).is_some() { attempt.user } else { UNKNOWN_USER };
            let from = attempt.address.map(tracing::field::display);
            tracing::warn!(protocol = attempt.protocol.name(), user, from, failures, "a sign-in has failed");
        }
        penalty.delay
    }

    fn own_keys(&self, salt: Salt) -> Option<ScramKeys> {
        let password = self.own.as_ref()?.derive(str::to_owned);
        let mut known = self.own_keys.lock();
        if known.0 != password {
            *known = (password, Vec::new());
        }
        if known.1.iter().all(|keys| keys.salt != salt) {
            let keys = ScramKeys::derive(salt, known.0.as_bytes());
            known.1.push(keys);
        }
        known.1.iter().copied().find(|keys| keys.salt == salt)
    }

    fn is_own_replaced(&self) -> bool {
        self.published.read().iter().any(|it| it.is_replaced && self.own_keys(it.keys.salt) == Some(it.keys))
    }

    /// The passwords that this node accepts because it has none of its own.
    fn of_other_nodes(&self) -> Vec<ScramKeys> {
        let borrows = self.own.is_none() && !self.requires_certificate;
        self.published.read().iter().filter(|it| borrows && !it.is_replaced).map(|it| it.keys).collect()
    }
}
