//! Answers one DNS message from the route map. No sockets and no clock.

mod declared;
mod records;
#[cfg(test)]
mod tests;

use std::net::IpAddr;

use hickory_proto::op::{Edns, Header, Message, MessageType, Metadata, OpCode, ResponseCode};
use hickory_proto::rr::rdata::opt::{ClientSubnet, EdnsCode, EdnsOption};
use hickory_proto::rr::{DNSClass, Name, RecordType};
use hickory_proto::serialize::binary::{BinDecodable, BinDecoder};
use lc_route::{Network, RouteMap};

use crate::{Error, Place};

/// The delegated zone.
#[derive(Clone, Debug)]
pub struct Zone {
    origin: Name,
    /// The origin in lower case, without the final dot.
    name: String,
    name_servers: Vec<Name>,
}

/// How a query arrived, which limits the size of its response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Transport {
    Udp,
    /// UDP from a network that is over its rate limit.
    LimitedUdp,
    Tcp,
}

/// Everything besides the query that an answer depends on.
pub(crate) struct Context<'a> {
    pub map: &'a RouteMap,
    pub locate: &'a dyn Fn(IpAddr) -> Place,
    /// The resolver's address.
    pub source: IpAddr,
    pub transport: Transport,
}

impl Zone {
    /// A zone with these NS records. Without any, each region's `REGION.ZONE` is a name server.
    ///
    /// # Errors
    /// One of the names is not a host name.
    pub fn new(name: &str, name_servers: &[String]) -> Result<Zone, Error> {
        let origin = host_name(name)?;
        let name_servers = name_servers.iter().map(|name| host_name(name)).collect::<Result<_, _>>()?;
        Ok(Zone { name: plain(&origin), origin, name_servers })
    }

    /// The zone's name, without the final dot.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The response and its code. `None` if the bytes are no query, because a reply to a reply could start a loop.
    pub(crate) fn respond(&self, bytes: &[u8], context: &Context<'_>) -> Option<(Vec<u8>, ResponseCode)> {
        let header = Header::read(&mut BinDecoder::new(bytes)).ok()?.metadata;
        if header.message_type != MessageType::Query {
            return None;
        }
        let mut response = Message::response(header.id, header.op_code);
        response.metadata = Metadata::response_from_request(&header);
        let mut size_max = PLAIN_UDP_BYTES_MAX;
        response.metadata.response_code = match Message::from_vec(bytes) {
            Ok(query) => {
                size_max = query.max_payload().clamp(PLAIN_UDP_BYTES_MAX, EDNS_UDP_BYTES_MAX);
                self.fill(&query, context, &mut response)
            }
            Err(_) => ResponseCode::FormErr,
        };
        let mut encoded = response.to_vec().ok()?;
        let fits = match context.transport {
            Transport::Udp => encoded.len() <= usize::from(size_max),
            Transport::LimitedUdp => false,
            Transport::Tcp => true,
        };
        if !fits {
            encoded = response.truncate().to_vec().ok()?;
        }
        Some((encoded, response.metadata.response_code))
    }

    fn fill(&self, query: &Message, context: &Context<'_>, response: &mut Message) -> ResponseCode {
        let subnet = client_subnet(query);
        response.edns = query.edns.as_ref().map(|asked| edns(asked, subnet, 0));
        if query.metadata.op_code != OpCode::Query {
            return ResponseCode::NotImp;
        }
        let [question] = &query.queries[..] else { return ResponseCode::FormErr };
        response.queries.push(question.clone());
        if query.version() > 0 {
            return ResponseCode::BADVERS;
        }
        // RFC 7871 forbids address bits beyond the prefix.
        if subnet.is_some_and(|it| Network::new(it.addr(), it.source_prefix()).address() != it.addr().to_canonical()) {
            return ResponseCode::FormErr;
        }
        let is_transfer = matches!(question.query_type, RecordType::AXFR | RecordType::IXFR);
        if is_transfer || question.query_class != DNSClass::IN || !self.origin.zone_of(&question.name) {
            return ResponseCode::Refused;
        }
        if context.map.regions.is_empty() {
            // The node has no catalogue yet. Resolvers try the next name server.
            return ResponseCode::ServFail;
        }
        // A prefix of 0 means that the client wants its address to stay private.
        let client = subnet.filter(|it| it.source_prefix() > 0).map_or(context.source, |it| it.addr());
        let found = self.records(question, client, context);
        if let Some(subnet) = subnet.filter(|_| found.depends_on_client) {
            response.edns = query.edns.as_ref().map(|asked| edns(asked, Some(subnet), subnet.source_prefix()));
        }
        response.metadata.authoritative = true;
        if found.records.is_empty() {
            response.authorities.push(self.start_of_authority(context.map));
        }
        response.answers = found.records;
        if found.name_exists { ResponseCode::NoError } else { ResponseCode::NXDomain }
    }
}

fn client_subnet(query: &Message) -> Option<ClientSubnet> {
    match query.edns.as_ref()?.option(EdnsCode::Subnet)? {
        EdnsOption::Subnet(subnet) => Some(*subnet),
        _ => None,
    }
}

/// The OPT record of a response. A resolver may reuse the answer for clients that share `scope` bits of the subnet.
fn edns(asked: &Edns, subnet: Option<ClientSubnet>, scope: u8) -> Edns {
    let mut edns = Edns::new();
    edns.set_max_payload(EDNS_UDP_BYTES_MAX);
    // RFC 3225 has the DO bit copied, also by a server without DNSSEC.
    edns.set_dnssec_ok(asked.flags().dnssec_ok);
    if let Some(mut subnet) = subnet {
        subnet.set_scope_prefix(scope);
        edns.options_mut().insert(EdnsOption::Subnet(subnet));
    }
    edns
}

fn host_name(text: &str) -> Result<Name, Error> {
    let bare = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-');
    let name = Name::from_ascii(format!("{}.", bare.to_ascii_lowercase())).ok();
    name.filter(|_| bare.split('.').all(is_label)).ok_or_else(|| Error::Name(text.to_owned()))
}

/// A name as the route map has it: in lower case, and without the final dot.
fn plain(name: &Name) -> String {
    let mut text = name.to_ascii();
    text.make_ascii_lowercase();
    text.pop();
    text
}

const PLAIN_UDP_BYTES_MAX: u16 = 512;
/// The largest response that is not fragmented on any IPv6 path.
const EDNS_UDP_BYTES_MAX: u16 = 1232;
