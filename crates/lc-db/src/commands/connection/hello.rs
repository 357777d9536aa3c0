//! `HELLO`: selects the protocol, authenticates the client, and describes the node.

use super::client::checked_name;
use crate::arguments::{Args, int, is, shown};
use crate::{Arity, Command, Error, Group, Host, KeySpec, Reply, Run, Session};

pub(crate) static COMMAND: Command = Command {
    name: "hello",
    arity: Arity::AtLeast(0),
    group: Group::Connection,
    keys: KeySpec::NONE,
    syntax: "[protover [AUTH username password] [SETNAME clientname]]",
    summary: "Selects RESP2 or RESP3, and optionally authenticates and names the connection. Returns information about \
        the server.",
    concurrent: "",
    run: Run::Session(run),
};

fn run(session: &mut Session, host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let (protocol, words) = match args.split_first() {
        Some((version, words)) => (Some(protocol(version)?), words),
        None => (None, args),
    };
    let mut options = Options::parse(words)?;
    // As in Redis, a name before the password is kept, whatever becomes of the password.
    if let Some(name) = options.name.take_if(|_| options.is_named_first) {
        session.name = checked_name(name, "Client names")?;
    }
    if let Some((user, password)) = options.login {
        session.sign_in(host, user, password)?;
    }
    if host.password_required() && !session.authenticated {
        return Err(Error::NoAuth);
    }
    if let Some(name) = options.name {
        session.name = checked_name(name, "Client names")?;
    }
    if let Some(protocol) = protocol {
        session.protocol = protocol;
    }
    Ok(greeting(session.protocol, session.id, session.is_cluster_client(host)))
}

fn protocol(version: &[u8]) -> Result<u8, Error> {
    match int(version).map_err(|_| Error::caller("Protocol version is not an integer or out of range"))? {
        2 => Ok(2),
        3 => Ok(3),
        _ => Err(Error::NoProto),
    }
}

#[derive(Default)]
struct Options<'a> {
    login: Option<(&'a [u8], &'a [u8])>,
    name: Option<&'a [u8]>,
    is_named_first: bool,
}

impl<'a> Options<'a> {
    fn parse(mut words: Args<'a>) -> Result<Options<'a>, Error> {
        let mut options = Options::default();
        loop {
            words = match *words {
                [] => return Ok(options),
                [word, user, password, ref rest @ ..] if is(word, "auth") => {
                    options.login = Some((user, password));
                    rest
                }
                [word, name, ref rest @ ..] if is(word, "setname") => {
                    (options.name, options.is_named_first) = (Some(name), options.login.is_none());
                    rest
                }
                [word, ..] => return Err(Error::caller(format!("Syntax error in HELLO option '{}'", shown(word)))),
            };
        }
    }
}

/// The reply to `HELLO` for the connection with this id.
pub fn greeting(protocol: u8, id: u64, is_cluster: bool) -> Reply {
    let mode = if is_cluster { "cluster" } else { "standalone" };
    let fields = [
        // Clients choose their dialect by `server` and `version`.
        ("server", Reply::bulk("redis")),
        ("version", Reply::bulk(REDIS_VERSION)),
        ("proto", Reply::Int(i64::from(protocol.max(2)))),
        ("id", Reply::Int(id as i64)),
        ("mode", Reply::bulk(mode)),
        // Every region takes writes, so each node is a master to its clients.
        ("role", Reply::bulk("master")),
        ("modules", Reply::Array(Vec::new())),
    ];
    Reply::fields(fields)
}

/// redis-py enables its client-side cache only if `HELLO` reports 7.4 or later. `INFO` reports 7.0.15, the version
/// whose commands are offered, because libraries choose their commands by that one.
const REDIS_VERSION: &str = "7.4.0";

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn the_node_says_what_it_is() {
        let mut paris = Replica::new(1);
        assert_eq!(
            paris.run("HELLO"),
            "{id=1 mode=standalone modules=[] proto=2 role=master server=redis version=7.4.0}"
        );
        assert!(paris.run("HELLO 3 SETNAME ada").contains("proto=3"));
        assert_eq!(paris.run("CLIENT GETNAME"), "ada");
        assert!(paris.run("HELLO").contains("proto=3"));
        assert_eq!(
            paris.run("HELLO 3 AUTH bob x SETNAME bob"),
            "WRONGPASS invalid username-password pair or user is disabled."
        );
        assert_eq!(paris.run("CLIENT GETNAME"), "ada");
        paris.run("HELLO 3 SETNAME bob AUTH bob x");
        assert_eq!(paris.run("CLIENT GETNAME"), "bob");
        assert_eq!(paris.run("HELLO 4"), "NOPROTO unsupported protocol version");
        assert_eq!(paris.run("HELLO x"), "ERR Protocol version is not an integer or out of range");
        assert_eq!(paris.run("HELLO 3 AUTH bob"), "ERR Syntax error in HELLO option 'AUTH'");
        assert_eq!(paris.run("HELLO 3 FOO"), "ERR Syntax error in HELLO option 'FOO'");
    }

    #[test]
    fn a_client_may_authenticate_on_the_way() {
        let mut paris = Replica::new(1);
        paris.require_password("secret");
        assert_eq!(paris.run("HELLO 3"), "NOAUTH Authentication required.");
        assert_eq!(
            paris.run("HELLO 3 AUTH default no"),
            "WRONGPASS invalid username-password pair or user is disabled."
        );
        assert!(paris.run("HELLO 3 AUTH default secret").contains("proto=3"));
        assert_eq!(paris.run("PING"), "PONG");
    }
}
