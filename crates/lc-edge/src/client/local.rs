//! Commands that the edge answers by itself, so that clients can connect while the region is unreachable.

use bytes::Bytes;
use lc_db::{Error, Receipt, Reply, database_prefix};

use super::{Connection, Login, Options, Step};
use crate::edge::Edge;

/// How the edge answered a command.
#[derive(Clone, Copy)]
pub(super) struct Served {
    /// `hit`, `miss` or `queue`.
    pub cache: Option<&'static str>,
    pub age_ms: Option<u64>,
    pub is_stale: bool,
    pub is_write: bool,
}

impl Served {
    pub(super) const ITSELF: Served = Served { cache: None, age_ms: None, is_stale: false, is_write: false };
    pub(super) const QUEUED_READ: Served = Served { cache: Some("queue"), ..Served::ITSELF };
    pub(super) const QUEUED_WRITE: Served = Served { is_write: true, ..Served::QUEUED_READ };

    /// A receipt with the fields of a node's, and `cache`.
    pub(super) fn receipt(self, edge: &Edge) -> Reply {
        let region = edge.state.lock().node.as_ref().map(|node| node.region.clone());
        let receipt = Receipt {
            staleness_ms: self.age_ms,
            regions: region.into_iter().filter(|_| self.age_ms.is_some()).collect(),
            fallback: self.is_stale.then(|| "older than --max-age".to_owned()),
            ..Receipt::default()
        };
        let Reply::Map(mut fields) = receipt.reply() else { return Reply::Nil };
        for (name, value) in &mut fields {
            if *name == Reply::bulk("read") || self.is_write && *name == Reply::bulk("ack") {
                *value = Reply::bulk("edge");
            }
        }
        fields.push((Reply::bulk("cache"), self.cache.map_or(Reply::Nil, Reply::bulk)));
        Reply::Map(fields)
    }
}

impl Connection<'_> {
    /// `None` if the command is forwarded.
    pub(super) fn handle_locally(&mut self, name: &str, words: &[&[u8]]) -> Option<Step> {
        let is = |wanted: &str| words.get(1).is_some_and(|word| word.eq_ignore_ascii_case(wanted.as_bytes()));
        let in_transaction = self.forwarding.in_transaction();
        // After these, replies no longer correspond to requests one to one.
        let needs_tunnel =
            name.ends_with("subscribe") || name == "monitor" || name == "client" && (is("tracking") || is("reply"));
        let changes_options = matches!(name, "auth" | "hello" | "select")
            || name == "client" && is("setname")
            || name == "receipt" && !is("last");
        let only_answers = name == "ping"
            || name == "client" && is("setinfo")
            || name == "info" && is("edge")
            || name == "receipt" && self.last.is_some();
        let is_refused = matches!(name, "wait" | "waitaof") && !in_transaction;
        let is_local = is_refused || needs_tunnel || changes_options || only_answers && !in_transaction;
        let asks_for_receipt = name == "receipt" && !self.waiting.is_empty();
        if !is_local && !asks_for_receipt && !matches!(name, "quit" | "reset") {
            return None;
        }
        if self.has_earlier() {
            return Some(Step::AfterEarlier);
        }
        if needs_tunnel || changes_options && in_transaction {
            return Some(self.queued_before(&lc_db::Access::default()).map_or(Step::Tunnel, Step::AfterReplay));
        }
        if let Some(login) = Login::in_request(name, words).filter(|_| self.verdict.is_none()) {
            return Some(Step::SignIn(login));
        }
        if name == "select"
            && self.login.is_some()
            && let Ok(database) = database_of(words[1])
        {
            return Some(Step::Select(database));
        }
        let outcome = self.execute(name, &words[1..]);
        self.verdict = None;
        self.reply(outcome.into());
        Some(if name == "quit" { Step::Close } else { Step::Done })
    }

    fn execute(&mut self, name: &str, args: &[&[u8]]) -> Result<Reply, Error> {
        let is = |word: &[u8], wanted: &str| word.eq_ignore_ascii_case(wanted.as_bytes());
        match (name, args) {
            ("ping", []) => return Ok(Reply::Word("PONG")),
            ("ping", [text]) => return Ok(Reply::bulk(text)),
            ("info", _) => return Ok(Reply::Text(self.edge.info())),
            ("hello", _) => return self.hello(args),
            ("receipt", [word]) if is(word, "last") => {
                return Ok(self.last.unwrap_or(Served::ITSELF).receipt(self.edge));
            }
            ("receipt", [word]) if is(word, "on") || is(word, "off") => self.options.receipts = is(word, "on"),
            ("auth", [password]) => self.authenticate(b"default", password)?,
            ("auth", [user, password]) => self.authenticate(user, password)?,
            ("select", [number]) => self.options.database = database_of(number)?,
            ("client", [word, name]) if is(word, "setname") => self.options.name = checked_name(name)?,
            ("client", [word, _, _]) if is(word, "setinfo") => {}
            ("reset", _) => {
                (self.options, self.forwarding) = (Options::default(), Default::default());
                (self.is_authenticated, self.login) = (self.edge.password.is_none(), None);
                self.adopt_login();
                return Ok(Reply::Word("RESET"));
            }
            ("wait" | "waitaof", _) => {
                return Err(Error::caller(
                    "an edge cannot count the copies of your writes; use WITH ACK or the dial ack",
                ));
            }
            ("quit", _) => {}
            _ => return Err(Error::Syntax),
        }
        Ok(Reply::OK)
    }

    fn hello(&mut self, args: &[&[u8]]) -> Result<Reply, Error> {
        let mut options = self.options.clone();
        let mut rest = match args {
            [] => args,
            [version @ (b"2" | b"3"), rest @ ..] => {
                options.protocol = version[0] - b'0';
                rest
            }
            _ => return Err(Error::NoProto),
        };
        while !rest.is_empty() {
            rest = match rest {
                [word, user, password, rest @ ..] if word.eq_ignore_ascii_case(b"auth") => {
                    self.authenticate(user, password)?;
                    rest
                }
                [word, name, rest @ ..] if word.eq_ignore_ascii_case(b"setname") => {
                    options.name = checked_name(name)?;
                    rest
                }
                _ => return Err(Error::Syntax),
            };
        }
        if !self.is_authenticated {
            return Err(Error::NoAuth);
        }
        self.options = options;
        Ok(lc_db::greeting(self.options.protocol, self.id, false))
    }
}

fn database_of(number: &[u8]) -> Result<u8, Error> {
    let number = u8::try_from(lc_db::arguments::int(number)?).ok();
    number.filter(|number| database_prefix(*number).is_some()).ok_or(Error::caller("DB index is out of range"))
}

fn checked_name(name: &[u8]) -> Result<Bytes, Error> {
    lc_db::checked_name(name, "Client names")
}
