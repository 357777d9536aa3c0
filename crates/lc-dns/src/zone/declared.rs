//! Answers from the operator's own records.

use hickory_proto::op::Query;
use hickory_proto::rr::rdata::{CAA, CNAME, MX, TXT};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use lc_route::{RecordData, RecordKind, RouteMap};

/// The records of `name` that answer the question. An alias answers every type, and the resolver follows it.
/// It never hides a routed name, which a region that joins later may have taken from it.
pub(super) fn answers(question: &Query, name: &str, is_routed: bool, map: &RouteMap) -> Vec<Record> {
    let own = || map.records.iter().filter(move |record| record.name == name);
    let kind = match question.query_type {
        _ if !is_routed && own().any(|record| record.kind == RecordKind::Cname) => Some(RecordKind::Cname),
        RecordType::TXT => Some(RecordKind::Txt),
        RecordType::CAA => Some(RecordKind::Caa),
        RecordType::MX => Some(RecordKind::Mx),
        RecordType::ANY => own().next().map(|record| record.kind),
        _ => None,
    };
    let set = || own().filter(move |record| Some(record.kind) == kind);
    // RFC 2181 gives all records of a set the same TTL.
    let ttl_s = set().map(|record| record.ttl_s).min().unwrap_or_default();
    let data = set().filter_map(|record| encoded(record.data().ok()?));
    data.map(|data| Record::from_rdata(question.name.clone(), ttl_s, data)).collect()
}

fn encoded(data: RecordData<'_>) -> Option<RData> {
    let host = |name: &str| if name == "." { Some(Name::root()) } else { Name::from_ascii(format!("{name}.")).ok() };
    Some(match data {
        RecordData::Txt(text) => RData::TXT(TXT::try_new(text.as_bytes().chunks(STRING_BYTES_MAX)).ok()?),
        RecordData::Caa(is_critical, tag, value) => {
            let mut caa = CAA::new_issue(is_critical, None, Vec::new());
            (caa.tag, caa.value) = (tag.to_owned(), value.as_bytes().to_vec());
            RData::CAA(caa)
        }
        RecordData::Mx(preference, name) => RData::MX(MX::new(preference, host(name)?)),
        RecordData::Cname(name) => RData::CNAME(CNAME(host(name)?)),
    })
}

/// Longer text is split into several strings, which readers join.
const STRING_BYTES_MAX: usize = 255;
