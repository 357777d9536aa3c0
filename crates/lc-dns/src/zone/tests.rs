use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use hickory_proto::op::{Edns, Message, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::opt::EdnsOption;
use hickory_proto::rr::{Name, RecordType};
use lc_route::{Health, Location, NodeRoute, Record, RecordKind, RegionRoute, RouteMap, Service};

use super::{Context, Transport, Zone, client_subnet};
use crate::Place;

const SHOP: &str = "shop.apps.geo.test.";
const WEST: &str = "192.0.2.0/24";
const EAST: &str = "203.0.113.0/24";

fn map() -> RouteMap {
    let mut map = RouteMap::default();
    let mut shop = Service { dns_name: Some("shop.apps.geo.test".to_owned()), ..Service::default() };
    for (name, longitude, host) in [("west", -75.0, 1), ("east", 140.0, 2)] {
        let node = NodeRoute { up: true, resp: Some(format!("10.0.0.{host}:6379")), ..NodeRoute::default() };
        let location = Some(Location { latitude: 38.0, longitude });
        map.regions.insert(name.to_owned(), RegionRoute { location, nodes: vec![node], ..RegionRoute::default() });
        shop.endpoints.insert(name.to_owned(), vec![SocketAddr::from(([10, 1, 0, host], 443))]);
    }
    map.services.insert("shop".to_owned(), shop);
    map
}

fn locate(address: IpAddr) -> Place {
    let longitude = [(WEST, -74.0), (EAST, 139.0)]
        .into_iter()
        .find(|(network, _)| network.parse::<lc_route::Network>().expect("a network").contains(address));
    Place { location: longitude.map(|(_, longitude)| Location { latitude: 38.0, longitude }), country: None }
}

fn query(name: &str, kind: RecordType, subnet: Option<&str>) -> Message {
    let mut message = Message::query();
    message.add_query(Query::query(Name::from_ascii(name).expect("a name"), kind));
    if let Some(subnet) = subnet {
        let mut edns = Edns::new();
        edns.options_mut().insert(EdnsOption::Subnet(subnet.parse().expect("a subnet")));
        message.set_edns(edns);
    }
    message
}

/// The resolver is in the east.
fn send(map: &RouteMap, bytes: &[u8], transport: Transport) -> Option<Message> {
    let context = Context { map, locate: &locate, source: [203, 0, 113, 53].into(), transport };
    let (response, _) = Zone::new("Geo.test.", &[]).expect("a zone").respond(bytes, &context)?;
    Some(Message::from_vec(&response).expect("a valid response"))
}

fn ask(map: &RouteMap, query: &Message) -> Message {
    send(map, &query.to_vec().expect("encoded"), Transport::Udp).expect("a response")
}

fn answers(map: &RouteMap, name: &str, kind: RecordType, subnet: Option<&str>) -> Vec<String> {
    ask(map, &query(name, kind, subnet)).answers.iter().map(|record| record.data.to_string()).collect()
}

fn set_health(map: &mut RouteMap, region: &str, health: Health) {
    map.regions.get_mut(region).expect("a region").health = health;
}

#[test]
fn the_client_subnet_locates_the_client_and_else_the_resolver_does() {
    assert_eq!(answers(&map(), SHOP, RecordType::A, Some(WEST)), ["10.1.0.1"]);
    assert_eq!(answers(&map(), SHOP, RecordType::A, None), ["10.1.0.2"]);
    assert_eq!(answers(&map(), SHOP, RecordType::A, Some("0.0.0.0/0")), ["10.1.0.2"]);
    assert_eq!(answers(&map(), "geo.test.", RecordType::A, Some(WEST)), ["10.0.0.1"]);
}

#[test]
fn clients_of_unknown_location_are_spread() {
    let answer = |network| answers(&map(), SHOP, RecordType::A, Some(&format!("10.9.{network}.0/24")));
    assert_eq!((0..40).flat_map(answer).collect::<BTreeSet<_>>().len(), 2);
}

#[test]
fn a_failed_region_is_left_out_unless_all_have_failed() {
    let mut map = map();
    set_health(&mut map, "west", Health::Down);
    assert_eq!(answers(&map, SHOP, RecordType::A, Some(WEST)), ["10.1.0.2"]);
    assert_eq!(answers(&map, &format!("west.{SHOP}"), RecordType::A, None), ["10.1.0.1"]);
    set_health(&mut map, "east", Health::Down);
    assert_eq!(answers(&map, SHOP, RecordType::A, Some(WEST)), ["10.1.0.1"]);
}

#[test]
fn a_forbidden_region_is_never_in_an_answer() {
    let mut map = map();
    map.services.get_mut("shop").expect("declared").within = vec!["west".to_owned()];
    set_health(&mut map, "west", Health::Down);
    assert_eq!(answers(&map, SHOP, RecordType::A, Some(EAST)), ["10.1.0.1"]);
    assert_eq!(answers(&map, &format!("east.{SHOP}"), RecordType::A, None), [""; 0]);
}

#[test]
fn an_ipv6_query_gets_the_region_of_the_ipv4_query_or_nothing() {
    let mut map = map();
    let endpoints = &mut map.services.get_mut("shop").expect("declared").endpoints;
    endpoints.get_mut("east").expect("declared").push("[2001:db8::2]:443".parse().expect("an address"));
    assert_eq!(answers(&map, SHOP, RecordType::AAAA, Some(EAST)), ["2001:db8::2"]);
    assert_eq!(answers(&map, SHOP, RecordType::AAAA, Some(WEST)), [""; 0]);
    set_health(&mut map, "west", Health::Down);
    assert_eq!(answers(&map, SHOP, RecordType::AAAA, Some(WEST)), ["2001:db8::2"]);
    let endpoints = &mut map.services.get_mut("shop").expect("declared").endpoints;
    endpoints.get_mut("east").expect("declared").remove(0);
    assert_eq!(answers(&map, SHOP, RecordType::AAAA, Some(WEST)), ["2001:db8::2"]);
}

#[test]
fn a_service_with_the_name_of_the_zone_leaves_the_name_servers_their_addresses() {
    let mut map = map();
    let shop = map.services.get_mut("shop").expect("declared");
    shop.dns_name = Some("geo.test".to_owned());
    shop.endpoints.remove("east");
    assert_eq!(answers(&map, "geo.test.", RecordType::A, None), ["10.1.0.1"]);
    let servers = answers(&map, "geo.test.", RecordType::NS, None);
    let addresses: Vec<String> = servers.iter().flat_map(|name| answers(&map, name, RecordType::A, None)).collect();
    assert_eq!(addresses, ["10.0.0.2", "10.0.0.1"]);
}

#[test]
fn the_operators_records_are_served_beside_the_routed_names() {
    let (mut map, long) = (map(), "k".repeat(300));
    map.records = vec![
        Record::new("shop.apps.geo.test", RecordKind::Caa, "0 issue ca.test"),
        Record::new("geo.test", RecordKind::Mx, "10 mail.test"),
        Record::new("a._domainkey.geo.test", RecordKind::Txt, &long),
        Record { ttl_s: 5, ..Record::new("a._domainkey.geo.test", RecordKind::Txt, "second") },
        Record::new("www.geo.test", RecordKind::Cname, "shop.apps.geo.test"),
        Record::new("west.geo.test", RecordKind::Cname, "other.test"),
    ];
    assert_eq!(answers(&map, SHOP, RecordType::CAA, None), ["0 issue \"ca.test\""]);
    assert_eq!(answers(&map, SHOP, RecordType::A, None), ["10.1.0.2"]);
    assert_eq!(answers(&map, "geo.test.", RecordType::MX, None), ["10 mail.test."]);
    assert_eq!(answers(&map, "A._domainkey.geo.test.", RecordType::TXT, None), [long.as_str(), "second"]);
    assert!(ask(&map, &query("a._domainkey.geo.test.", RecordType::TXT, None)).answers.iter().all(|it| it.ttl == 5));
    assert_eq!(answers(&map, "www.geo.test.", RecordType::TXT, None), [SHOP]);
    assert_eq!(answers(&map, "www.geo.test.", RecordType::A, None), [SHOP, "10.1.0.2"]);
    assert_eq!(answers(&map, "west.geo.test.", RecordType::TXT, None), [""; 0]);
    for name in ["_domainkey.geo.test.", "a._domainkey.geo.test."] {
        let response = ask(&map, &query(name, RecordType::A, None));
        assert_eq!((response.metadata.response_code, response.answers.len()), (ResponseCode::NoError, 0));
    }
}

#[test]
fn the_dnssec_ok_bit_is_echoed() {
    for is_set in [false, true] {
        let mut message = query(SHOP, RecordType::A, Some(WEST));
        message.edns.as_mut().expect("set").set_dnssec_ok(is_set);
        assert_eq!(ask(&map(), &message).edns.expect("echoed").flags().dnssec_ok, is_set);
    }
}

#[test]
fn every_response_has_its_code_and_echoes_the_subnet() {
    for (name, kind, code, records, scope) in [
        ("ShOp.apps.GEO.test.", RecordType::A, ResponseCode::NoError, 1, 24),
        ("geo.test.", RecordType::NS, ResponseCode::NoError, 2, 0),
        ("geo.test.", RecordType::SOA, ResponseCode::NoError, 1, 0),
        (SHOP, RecordType::TXT, ResponseCode::NoError, 0, 0),
        ("apps.geo.test.", RecordType::A, ResponseCode::NoError, 0, 0),
        ("pps.geo.test.", RecordType::A, ResponseCode::NXDomain, 0, 0),
        ("example.org.", RecordType::A, ResponseCode::Refused, 0, 0),
        ("notgeo.test.", RecordType::A, ResponseCode::Refused, 0, 0),
        (".", RecordType::NS, ResponseCode::Refused, 0, 0),
        ("geo.test.", RecordType::AXFR, ResponseCode::Refused, 0, 0),
    ] {
        let response = ask(&map(), &query(name, kind, Some(WEST)));
        let echoed = client_subnet(&response).expect(name).scope_prefix();
        assert_eq!((response.metadata.response_code, response.answers.len(), echoed), (code, records, scope), "{name}");
        assert_eq!(response.queries[0].name.to_ascii(), name);
        let is_ours = code != ResponseCode::Refused;
        assert_eq!((response.metadata.authoritative, response.metadata.recursion_available), (is_ours, false));
        assert_eq!(response.authorities.len(), usize::from(is_ours && records == 0), "{name}");
    }
}

#[test]
fn unusual_queries_get_their_error_codes() {
    let code = |map: &RouteMap, change: fn(&mut Message)| {
        let mut message = query(SHOP, RecordType::A, Some(WEST));
        change(&mut message);
        u16::from(ask(map, &message).metadata.response_code)
    };
    assert_eq!(code(&map(), |it| it.metadata.op_code = OpCode::Update), 4);
    assert_eq!(code(&map(), |it| it.queries.clear()), 1);
    assert_eq!(code(&map(), |it| *it = query(SHOP, RecordType::A, Some("192.0.3.0/23"))), 1);
    assert_eq!(code(&map(), |it| _ = it.edns.as_mut().expect("set").set_version(1)), 16);
    assert_eq!(code(&RouteMap::default(), |_| ()), 2);
}

#[test]
fn a_large_or_limited_udp_response_is_truncated() {
    let mut map = map();
    let many = (0..60).map(|host| SocketAddr::from(([10, 2, 0, host], 443))).collect();
    map.services.get_mut("shop").expect("declared").endpoints.insert("east".to_owned(), many);
    let shape = |name, transport| {
        let response = send(&map, &query(name, RecordType::A, None).to_vec().expect("encoded"), transport);
        response.map(|response| (response.metadata.truncation, response.answers.len()))
    };
    assert_eq!(shape(SHOP, Transport::Udp), Some((true, 0)));
    assert_eq!(shape(SHOP, Transport::Tcp), Some((false, 60)));
    assert_eq!(shape("geo.test.", Transport::LimitedUdp), Some((true, 0)));
}

#[test]
fn damaged_queries_cause_no_panic_and_responses_get_no_reply() {
    let (map, whole) = (map(), query(SHOP, RecordType::A, Some(WEST)).to_vec().expect("encoded"));
    for at in 0..whole.len() {
        let code = send(&map, &whole[..at], Transport::Udp).map(|response| response.metadata.response_code);
        assert_eq!(code, (at >= 12).then_some(ResponseCode::FormErr));
        for mask in [0x01, 0x40, 0x80, 0xff] {
            let mut bytes = whole.clone();
            bytes[at] ^= mask;
            send(&map, &bytes, Transport::Udp);
        }
    }
    let response = send(&map, &whole, Transport::Udp).expect("a response").to_vec().expect("encoded");
    assert!(send(&map, &response, Transport::Udp).is_none());
}

#[test]
fn a_zone_needs_a_host_name() {
    for name in ["", ".", "a..b", "a b.org", "*.example.org", &"x".repeat(64)] {
        assert!(Zone::new(name, &[]).is_err(), "{name}");
    }
}
