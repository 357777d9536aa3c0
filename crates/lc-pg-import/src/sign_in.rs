//! Opens a connection: TCP, TLS and authentication.

use std::io;
use std::time::Duration;

use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

use crate::connection::{Connection, Reader, Socket};
use crate::endpoint::{Endpoint, Host};
use crate::error::{Error, Result};

impl Endpoint {
    /// Connects to the first host that accepts the connection and `prepare`.
    pub async fn connect(
        &self,
        parameters: &[(&str, &str)],
        prepare: impl AsyncFn(&mut Connection) -> Result<()>,
    ) -> Result<Connection> {
        let mut failure = Error::fatal("the URL has no host");
        for (at, host) in self.hosts.iter().enumerate().cycle().skip(self.preferred.get()).take(self.hosts.len()) {
            let name = format!("{} {host}/{}", self.option, self.database);
            let opened = timeout(CONNECT_TIMEOUT, self.open(host, &name, parameters)).await;
            let prepared = async {
                let mut connection =
                    opened.map_err(|_| Error::temporary("the server does not answer").about(&name))??;
                prepare(&mut connection).await?;
                self.preferred.set(at);
                Result::Ok(connection)
            };
            match prepared.await {
                Err(error) if error.is_temporary => failure = error,
                // A host that is down may be the right one.
                Err(error) if failure.is_temporary && error.lacks_right() => return Err(failure),
                outcome => return outcome,
            }
        }
        Err(failure)
    }

    async fn open(&self, host: &Host, name: &str, parameters: &[(&str, &str)]) -> Result<Connection> {
        let socket = self.socket(host).await.map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData => Error::fatal(error.to_string()).about(name),
            _ => Error::temporary(error.to_string()).about(name),
        })?;
        let mut connection = Connection::new(socket, name.to_owned(), Some(host.clone()));
        self.sign_in(&mut connection, parameters).await.map(|()| connection)
    }

    async fn socket(&self, host: &Host) -> io::Result<Box<dyn Socket>> {
        if host.is_socket() {
            return Ok(Box::new(UnixStream::connect(format!("{}/.s.PGSQL.{}", host.name, host.port)).await?));
        }
        let mut tcp = TcpStream::connect((&*host.name, host.port)).await?;
        tcp.set_nodelay(true)?;
        SockRef::from(&tcp).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))?;
        let Some(tls) = &self.tls else { return Ok(Box::new(tcp)) };
        tcp.write_all(TLS_REQUEST).await?;
        let invalid = |why| Err(io::Error::new(io::ErrorKind::InvalidData, why));
        match tcp.read_u8().await? {
            b'S' => Ok(Box::new(tls.connect(&host.name, tcp).await?)),
            b'N' if self.requires_tls => invalid("the server does not offer TLS"),
            b'N' => Ok(Box::new(tcp)),
            b'E' => Err(io::Error::other("the server refuses connections")),
            _ => invalid("this port does not speak PostgreSQL's protocol"),
        }
    }

    pub async fn sign_in(&self, connection: &mut Connection, parameters: &[(&str, &str)]) -> Result<()> {
        let option = self.option;
        let missing = format!("user {} needs a password; pass {option}-password-file", self.user);
        let missing = Error::fatal(missing).about(&connection.name);
        let password = || self.password.as_deref().map(str::as_bytes).ok_or_else(|| missing.clone());
        let own = [("user", &*self.user), ("database", &*self.database)];
        connection.queue(|out| frontend::startup_message(own.iter().chain(&COMMON).chain(parameters).copied(), out))?;
        let mut scram = None;
        loop {
            let (tag, body) = connection.receive().await?;
            let mut body = Reader(body);
            match (tag, if tag == b'R' { body.u32()? } else { 0 }, &mut scram) {
                (b'Z', ..) => return Ok(()),
                (b'R', AUTHENTICATED, Some(_)) => {
                    return Err(Error::fatal("the server has skipped its proof of SCRAM"));
                }
                (_, AUTHENTICATED, _) => {}
                (_, CLEARTEXT, _) => {
                    let password = password()?;
                    connection.queue(|out| frontend::password_message(password, out))?;
                }
                (_, MD5, _) => {
                    let hash = md5_hash(self.user.as_bytes(), password()?, body.u32()?.to_be_bytes());
                    connection.queue(|out| frontend::password_message(hash.as_bytes(), out))?;
                }
                (_, SASL, _) => {
                    let scram = scram.insert(ScramSha256::new(password()?, ChannelBinding::unsupported()));
                    connection.queue(|out| frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out))?;
                }
                (_, SASL_CONTINUE, Some(scram)) => {
                    connection.queue(|out| {
                        scram.update(&body.0).and_then(|()| frontend::sasl_response(scram.message(), out))
                    })?;
                }
                (_, SASL_FINAL, Some(exchange)) => {
                    connection.queue(|_| exchange.finish(&body.0))?;
                    scram = None;
                }
                _ => return Err(Error::fatal("the import can sign in only with a password").about(&connection.name)),
            }
        }
    }
}

impl Host {
    /// False if the server's process or its network has stopped. A busy server still answers.
    pub async fn answers(&self) -> bool {
        let probe = async {
            let mut tcp = TcpStream::connect((&*self.name, self.port)).await?;
            tcp.write_all(PROBE).await?;
            tcp.read_u8().await
        };
        // A server that refuses new connections may still finish its old ones, and closes them when it ends.
        self.is_socket() || timeout(CONNECT_TIMEOUT, probe).await.is_ok()
    }
}

const COMMON: [(&str, &str); 2] = [("client_encoding", "UTF8"), ("application_name", "lightcone import")];
const TLS_REQUEST: &[u8] = b"\0\0\0\x08\x04\xd2\x16\x2f";
/// A request for GSSAPI encryption, which servers answer before any authentication.
const PROBE: &[u8] = b"\0\0\0\x08\x04\xd2\x16\x30";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const KEEPALIVE: Duration = Duration::from_secs(10);

const AUTHENTICATED: u32 = 0;
const CLEARTEXT: u32 = 3;
const MD5: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;
