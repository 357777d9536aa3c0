//! Sign-in. The edge knows no password but its own, so the node verifies a named user's. That connection then carries
//! the user's forwarded commands.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use lc_db::Error;

use super::{Connection, NO_NODE};
use crate::settings::DEFAULT_USER;

/// A user's name and password.
#[derive(Clone)]
pub(super) struct Login {
    pub user: Bytes,
    pub password: Bytes,
}

impl Login {
    /// The credentials in `AUTH` or `HELLO`, unless they are the default user's.
    pub(super) fn in_request(name: &str, words: &[&[u8]]) -> Option<Login> {
        let mut options = match name {
            "auth" => words,
            "hello" => words.get(2..)?,
            _ => return None,
        };
        while let [word, _, rest @ ..] = options
            && word.eq_ignore_ascii_case(b"setname")
        {
            options = rest;
        }
        let [word, user, password, ..] = options else { return None };
        let login = Login { user: Bytes::copy_from_slice(user), password: Bytes::copy_from_slice(password) };
        (word.eq_ignore_ascii_case(b"auth") && *user != DEFAULT_USER).then_some(login)
    }
}

impl Connection<'_> {
    /// Asks the node whether a login is right. The request is then handled again, and takes the verdict.
    pub(super) async fn verify(&mut self, login: Login) {
        let unreachable = || Error::Unavailable(format!("{NO_NODE}, which has to verify this user"));
        let verdict = match self.connect_as(Some(&login)).await {
            Ok(Some(open)) => Ok((login, open)),
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(Error::Raised(error.to_string())),
            _ => Err(unreachable()),
        };
        self.verdict = Some(verdict);
    }

    pub(super) fn authenticate(&mut self, user: &[u8], password: &[u8]) -> Result<(), Error> {
        if user == DEFAULT_USER {
            // Otherwise the edge's password would be the default user's, with the edge's permissions.
            if self.edge.settings.user.is_some() {
                return Err(Error::Raised(ONLY_NAMED.to_owned()));
            }
            self.check_password(password)?;
            if self.login.take().is_some() {
                self.forwarding.replace_connection(None);
            }
        } else {
            let (login, open) = self.verdict.take().unwrap_or(Err(Error::WrongPass))?;
            self.login = Some(login);
            self.forwarding.replace_connection(Some(open));
        }
        self.is_authenticated = true;
        self.adopt_login();
        Ok(())
    }

    /// The edge's own password is that of its node, so guessing it here must be as slow as there.
    fn check_password(&mut self, shown: &[u8]) -> Result<(), Error> {
        let (address, now) = (Some(self.address), Duration::from_millis(self.edge.now_ms().unsigned_abs()));
        if self.edge.password.as_ref().is_none_or(|right| right.is(shown)) {
            self.sign_in_delay = self.edge.throttle.lock().delay_of_success(address, now);
            return Ok(());
        }
        let penalty = self.edge.throttle.lock().fail(address, now);
        if let Some(failures) = penalty.logged_count {
            tracing::warn!(from = %self.address, failures, "a sign-in has failed");
        }
        self.sign_in_delay = penalty.delay;
        Err(Error::WrongPass)
    }
}

const ONLY_NAMED: &str = "WRONGPASS this edge serves only named users; sign in with a user name and its password";
