//! The beginning of a connection: TLS, cancel requests and authentication.

use std::time::Duration;

use lc_sql::Session;
use lc_sql_types::{Error, Result, bail, error};
use pgwire::messages::cancel::CancelRequest;
use pgwire::messages::startup::{
    self, Authentication, BackendKeyData, GssEncRequest, NegotiateProtocolVersion, SASLInitialResponse, SecretKey,
    SslRequest,
};

use crate::backend::Backend;
use crate::client::{Input, Stream, decode, disconnected, framed};
use crate::forwarding::{Router, serve_session};
use crate::replies::Replies;
use crate::scram::{BOUND_MECHANISM, Exchange, MECHANISM, Verifier};

/// The limits of a client that has not been authenticated.
const MESSAGE_BYTES_MAX: usize = 10_000;
const TIMEOUT: Duration = Duration::from_secs(30);

/// The node, as one new connection sees it.
pub trait Server {
    /// Monotonic time.
    fn now(&self) -> Duration;
    /// 64 unpredictable bits.
    fn random(&self) -> u64;
    /// Serves a cancel request, whose session may be on another node.
    fn cancel(&mut self, pid: u32, secret: u32);
    /// How the client must prove who it is. An error refuses the connection.
    fn credentials(&mut self, startup: &Startup) -> Result<Credentials>;
    /// The client has proven it, or has failed to. It learns the outcome once this returns.
    fn note_attempt(&mut self, _startup: &Startup, _is_proven: bool) {}
    /// Whether another server is to start an authenticated client's session, with [`serve_authenticated`].
    fn passes_on(&mut self, _startup: &Startup) -> Result<bool> {
        Ok(false)
    }
    /// Starts the session of an authenticated client.
    fn open(&mut self, startup: Startup) -> Result<(Session, Box<dyn Router>)>;
}

/// A client's first message.
#[derive(Clone, Debug)]
pub struct Startup {
    /// The user that the client claims to be.
    pub user: String,
    /// By default the user's name.
    pub database: String,
    /// The defaults of its session.
    pub settings: Vec<(String, String)>,
    /// Whether the connection uses TLS.
    pub is_encrypted: bool,
}

type PasswordCheck = Box<dyn FnOnce(&[u8]) -> bool>;

/// A method of authentication.
pub enum Credentials {
    /// The user has no password.
    None,
    /// SCRAM-SHA-256.
    Scram(Verifier),
    /// The client sends its password, and the function checks it.
    Cleartext(PasswordCheck),
}

/// Serves a client until its connection ends. The thread needs a stack of [`lc_sql::STACK_BYTES`].
/// If the server passes the client on, this returns early, with the bytes that it has received and not handled.
pub fn serve(stream: &mut dyn Stream, server: &mut dyn Server) -> Option<Vec<u8>> {
    let mut it = Handshake::new(stream, server);
    let startup = it.startup().transpose()?.and_then(|startup| it.authenticate(startup));
    match startup.and_then(|startup| Ok((it.server.passes_on(&startup)?, startup))) {
        Ok((true, _)) => return it.replies.flush().ok().map(|()| it.input.bytes().to_vec()),
        Ok((false, startup)) => it.run(startup),
        Err(error) => it.refuse(&error),
    }
    None
}

/// Like [`serve`], for a client that another server has passed on.
pub fn serve_authenticated(stream: &mut dyn Stream, server: &mut dyn Server, startup: Startup) {
    Handshake::new(stream, server).run(startup);
}

struct Handshake<'a> {
    replies: Replies<&'a mut dyn Stream>,
    input: Input,
    server: &'a mut dyn Server,
    deadline: Duration,
}

impl<'a> Handshake<'a> {
    fn new(stream: &'a mut dyn Stream, server: &'a mut dyn Server) -> Handshake<'a> {
        Handshake { replies: Replies::new(stream), input: Input::new(), deadline: server.now() + TIMEOUT, server }
    }

    fn run(mut self, startup: Startup) {
        let (session, router) = match self.server.open(startup) {
            Ok(opened) => opened,
            Err(error) => return self.refuse(&error),
        };
        let process = session.process();
        self.replies.add(BackendKeyData::new(process.pid as i32, SecretKey::I32(process.secret as i32)));
        let mut backend = Backend::new(session, self.replies);
        backend.ready();
        // The client needs its key to cancel a statement that it has sent already.
        if backend.replies.flush().is_ok() {
            serve_session(backend, self.input, router);
        }
    }

    fn refuse(mut self, error: &Error) {
        self.replies.error("FATAL", error);
        let _ = self.replies.flush();
    }

    /// `None` after a cancel request.
    fn startup(&mut self) -> Result<Option<Startup>> {
        loop {
            let message = self.receive(0)?;
            let is_encrypted = self.replies.sink.is_encrypted();
            let wants_tls = SslRequest::is_ssl_request_packet(&message);
            if CancelRequest::is_cancel_request_packet(&message) {
                let CancelRequest { pid, secret_key, .. } = decode(&message)?;
                self.server.cancel(pid as u32, secret_key.as_i32().unwrap_or_default() as u32);
                return Ok(None);
            } else if !wants_tls && !GssEncRequest::is_gss_enc_request_packet(&message) {
                return self.interpret(decode(&message)?, is_encrypted).map(Some);
            } else if !wants_tls || is_encrypted || !self.replies.sink.offers_tls() {
                self.replies.buffer.extend_from_slice(b"N");
            } else if self.input.bytes().is_empty() {
                self.replies.buffer.extend_from_slice(b"S");
                self.replies.flush()?;
                self.replies.sink.start_tls().map_err(|_| disconnected())?;
            } else {
                // These bytes would pass for encrypted ones.
                bail!(PROTOCOL_VIOLATION, "received unencrypted data after SSL request");
            }
        }
    }

    fn interpret(&mut self, message: startup::Startup, is_encrypted: bool) -> Result<Startup> {
        let mut parameters = message.parameters;
        let mut take = |name| parameters.remove(name).filter(|value| !value.is_empty());
        let user = take("user")
            .ok_or_else(|| error!(INVALID_AUTHORIZATION_SPECIFICATION, "the startup message names no user"))?;
        let database = take("database").unwrap_or_else(|| user.clone());
        let mut settings = settings_in(&take("options").unwrap_or_default())?;
        if take("replication").is_some_and(|value| lc_sql_types::parse_bool(&value) != Some(false)) {
            return Err(Error::unsupported("the replication protocol"));
        }
        let (extensions, others): (Vec<_>, Vec<_>) = parameters.into_iter().partition(|it| it.0.starts_with("_pq_."));
        if message.protocol_number_minor > 0 || !extensions.is_empty() {
            let names = extensions.into_iter().map(|it| it.0).collect();
            self.replies.add(NegotiateProtocolVersion::new(startup::Startup::PROTOCOL_VERSION_3_0, names));
        }
        settings.extend(others);
        Ok(Startup { user, database, settings, is_encrypted })
    }

    fn authenticate(&mut self, startup: Startup) -> Result<Startup> {
        let credentials = self.server.credentials(&startup)?;
        let is_checked = !matches!(credentials, Credentials::None);
        let is_proven = match credentials {
            Credentials::None => true,
            Credentials::Scram(verifier) => self.scram(&verifier)?,
            Credentials::Cleartext(check) => {
                self.ask(Authentication::CleartextPassword)?[5..].strip_suffix(&[0]).is_some_and(check)
            }
        };
        if is_checked {
            self.server.note_attempt(&startup, is_proven);
        }
        if !is_proven {
            bail!(INVALID_PASSWORD, "password authentication failed for user \"{}\"", startup.user);
        }
        self.replies.add(Authentication::Ok);
        Ok(startup)
    }

    fn scram(&mut self, verifier: &Verifier) -> Result<bool> {
        let end_point = self.replies.sink.end_point().map(<[u8]>::to_vec);
        let offered = end_point.iter().map(|_| BOUND_MECHANISM).chain([MECHANISM]).map(str::to_owned).collect();
        let first: SASLInitialResponse = decode(&self.ask(Authentication::SASL(offered))?)?;
        let random = [(); 3].map(|()| self.server.random().to_be_bytes()).concat();
        let start = |data: &[u8]| Exchange::start(&first.auth_method, data, end_point.as_deref(), verifier, &random);
        let Some(exchange) = first.data.as_deref().and_then(start) else {
            bail!(PROTOCOL_VIOLATION, "malformed SCRAM message");
        };
        let last = self.ask(Authentication::SASLContinue(exchange.challenge.clone().into()))?;
        let Some(signature) = exchange.finish(&last[5..], verifier) else { return Ok(false) };
        self.replies.add(Authentication::SASLFinal(signature.into()));
        Ok(true)
    }

    fn ask(&mut self, question: Authentication) -> Result<Vec<u8>> {
        self.replies.add(question);
        Some(self.receive(1)?)
            .filter(|answer| answer[0] == b'p')
            .ok_or_else(|| error!(PROTOCOL_VIOLATION, "expected a password message"))
    }

    /// The next message, whose length stands at `offset`.
    fn receive(&mut self, offset: usize) -> Result<Vec<u8>> {
        self.replies.flush()?;
        while self.server.now() < self.deadline {
            if let Some(message) = framed(self.input.bytes(), offset, MESSAGE_BYTES_MAX)?.map(<[u8]>::to_vec) {
                self.input.consume(message.len());
                return Ok(message);
            }
            self.input.receive(self.replies.sink)?;
        }
        bail!(QUERY_CANCELED, "canceling authentication due to timeout")
    }
}

/// The settings in libpq's `options`: `-c name=value` or `--name=value`, with a backslash before a space in a value.
fn settings_in(options: &str) -> Result<Vec<(String, String)>> {
    let (mut words, mut letters) = (String::new(), options.chars());
    while let Some(letter) = letters.next() {
        words.extend(if letter == '\\' {
            letters.next()
        } else {
            Some(if letter.is_whitespace() { '\0' } else { letter })
        });
    }
    let setting = |word: &str| {
        let parts = word.strip_prefix("-c").or(word.strip_prefix("--")).unwrap_or(word).split_once('=');
        let (name, value) =
            parts.ok_or_else(|| error!(SYNTAX_ERROR, "invalid option \"{word}\"; write -c name=value"))?;
        Ok((name.replace('-', "_"), value.to_owned()))
    };
    words.split('\0').filter(|word| !matches!(*word, "" | "-c")).map(setting).collect()
}
