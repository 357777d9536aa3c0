//! `CLIENT KILL`: selects connections and ends them.

use super::check_kind;
use crate::arguments::{Args, int, is, shown};
use crate::{Error, Host, Reply, Session};

/// Runs `CLIENT KILL`; `args` are the arguments after `KILL`, at least one.
pub(super) fn run(session: &mut Session, host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    if let [address] = *args {
        // The old form may end the calling connection, and fails if no connection matches.
        let filter = Filter { address: Some(address), include_self: true, ..Filter::default() };
        return match end(session, host, &filter) {
            0 => Err(Error::caller("No such client")),
            _ => Ok(Reply::OK),
        };
    }
    let filter = Filter::parse(host, args)?;
    Ok(Reply::count(end(session, host, &filter)))
}

fn end(session: &mut Session, host: &dyn Host, filter: &Filter<'_>) -> usize {
    let mut ended = 0;
    for (id, line) in host.clients() {
        let own = id == session.id;
        if own && !filter.include_self || !filter.accepts(id, &line) {
            continue;
        }
        // The calling connection ends by itself, after its reply.
        session.closing |= own;
        ended += usize::from(own || host.kill_client(id));
    }
    ended
}

#[derive(Default)]
struct Filter<'a> {
    id: Option<u64>,
    address: Option<&'a [u8]>,
    local_address: Option<&'a [u8]>,
    kind: Option<&'a [u8]>,
    user: Option<&'a [u8]>,
    include_self: bool,
}

impl<'a> Filter<'a> {
    fn parse(host: &dyn Host, args: Args<'a>) -> Result<Filter<'a>, Error> {
        let mut filter = Filter::default();
        for pair in args.chunks(2) {
            let &[word, value] = pair else { return Err(Error::Syntax) };
            match word {
                _ if is(word, "id") => {
                    let id = int(value).ok().and_then(|id| u64::try_from(id).ok()).filter(|&id| id > 0);
                    filter.id = Some(id.ok_or(Error::caller("client-id should be greater than 0"))?);
                }
                _ if is(word, "addr") => filter.address = Some(value),
                _ if is(word, "laddr") => filter.local_address = Some(value),
                _ if is(word, "user") => {
                    if host.access().directory().user(&shown(value)).is_none() {
                        return Err(Error::caller(format!("No such user '{}'", shown(value))));
                    }
                    filter.user = Some(value);
                }
                _ if is(word, "type") => {
                    check_kind(value)?;
                    filter.kind = Some(value);
                }
                _ if is(word, "skipme") && is(value, "yes") => filter.include_self = false,
                _ if is(word, "skipme") && is(value, "no") => filter.include_self = true,
                _ => return Err(Error::Syntax),
            }
        }
        Ok(filter)
    }

    fn accepts(&self, id: u64, line: &str) -> bool {
        self.id.is_none_or(|wanted| wanted == id)
            // From the end, because a client chooses some of the earlier fields.
            && self.user.is_none_or(|user| line.rsplit(' ').find_map(|it| it.strip_prefix("user=")).map(str::as_bytes) == Some(user))
            && self.kind.is_none_or(|kind| is(kind, "normal"))
            && [("addr=", self.address), ("laddr=", self.local_address)].into_iter().all(|(name, wanted)| {
                wanted.is_none_or(|wanted| field(line, name).is_some_and(|value| value.as_bytes() == wanted))
            })
    }
}

/// The value of a field in a line of `CLIENT LIST`; `name` ends in `=`.
fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.split(' ').find_map(|part| part.strip_prefix(name))
}
