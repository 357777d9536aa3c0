//! A small geo database for dev clusters and tests. It puts networks that are reserved for examples into real cities.

use std::net::IpAddr;

use lc_route::Network;

/// A city of the sample database.
pub struct SampleCity {
    /// The city's name.
    pub name: &'static str,
    /// Its IPv4 and its IPv6 network.
    pub networks: [&'static str; 2],
    country: &'static str,
    coordinates: (f64, f64),
}

/// The content of the sample database.
pub const SAMPLE_CITIES: &[SampleCity] = &[
    city("New York", ["192.0.2.0/24", "2001:db8:1::/48"], "US", (40.7, -74.0)),
    city("Berlin", ["198.51.100.0/24", "2001:db8:2::/48"], "DE", (52.5, 13.4)),
    city("Tokyo", ["203.0.113.0/24", "2001:db8:3::/48"], "JP", (35.7, 139.7)),
    city("São Paulo", ["198.18.0.0/24", "2001:db8:4::/48"], "BR", (-23.6, -46.6)),
    city("Sydney", ["198.18.1.0/24", "2001:db8:5::/48"], "AU", (-33.9, 151.2)),
];

const fn city(
    name: &'static str,
    networks: [&'static str; 2],
    country: &'static str,
    coordinates: (f64, f64),
) -> SampleCity {
    SampleCity { name, networks, country, coordinates }
}

/// The sample database as a MaxMind DB file.
pub fn sample_database() -> Vec<u8> {
    let record = |city: &SampleCity| {
        let (latitude, longitude) = city.coordinates;
        let location = vec![("latitude", Value::Double(latitude)), ("longitude", Value::Double(longitude))];
        let country = vec![("iso_code", Value::Text(city.country))];
        Value::Map(vec![("country", Value::Map(country)), ("location", Value::Map(location))])
    };
    let records = SAMPLE_CITIES.iter().flat_map(|city| city.networks.map(|network| (network, record(city))));
    database(&records.collect::<Vec<_>>())
}

/// A value of the data section. Text and maps are shorter than 29, so that the size fits into the control byte.
pub(crate) enum Value {
    Text(&'static str),
    Double(f64),
    Uint16(u16),
    Uint32(u32),
    Uint64(u64),
    Map(Vec<(&'static str, Value)>),
    EmptyArray,
}

impl Value {
    fn encode(&self, out: &mut Vec<u8>) {
        let mut put = |kind: u8, size: usize, payload: &[u8]| {
            match kind {
                0..=7 => out.push(kind << 5 | size as u8),
                _ => out.extend([size as u8, kind - 7]),
            }
            out.extend(payload);
        };
        match self {
            Value::Text(text) => put(2, text.len(), text.as_bytes()),
            Value::Double(number) => put(3, 8, &number.to_be_bytes()),
            Value::Uint16(number) => put(5, 2, &number.to_be_bytes()),
            Value::Uint32(number) => put(6, 4, &number.to_be_bytes()),
            Value::Uint64(number) => put(9, 8, &number.to_be_bytes()),
            Value::EmptyArray => put(11, 0, &[]),
            Value::Map(fields) => {
                put(7, fields.len(), &[]);
                for (name, value) in fields {
                    Value::Text(name).encode(out);
                    value.encode(out);
                }
            }
        }
    }
}

/// One half of a node of the search tree.
#[derive(Clone, Copy)]
enum Branch {
    Empty,
    Node(usize),
    Data(usize),
}

/// A database with 32-bit records. The networks must not overlap.
pub(crate) fn database(records: &[(&str, Value)]) -> Vec<u8> {
    let (mut tree, mut data) = (vec![[Branch::Empty; 2]], Vec::new());
    for (network, value) in records {
        insert(&mut tree, network.parse().expect("the networks are constants"), data.len());
        value.encode(&mut data);
    }
    let record = |branch: &Branch| match *branch {
        Branch::Node(index) => index as u32,
        Branch::Empty => tree.len() as u32,
        Branch::Data(offset) => (tree.len() + SEPARATOR.len() + offset) as u32,
    };
    let mut file: Vec<u8> = tree.iter().flatten().flat_map(|branch| record(branch).to_be_bytes()).collect();
    file.extend([&SEPARATOR[..], &data, b"\xab\xcd\xefMaxMind.com"].concat());
    let metadata = vec![
        ("binary_format_major_version", Value::Uint16(2)),
        ("binary_format_minor_version", Value::Uint16(0)),
        ("build_epoch", Value::Uint64(1)),
        ("database_type", Value::Text("Lightcone-Sample-City")),
        ("description", Value::Map(vec![("en", Value::Text("Example networks"))])),
        ("ip_version", Value::Uint16(6)),
        ("languages", Value::EmptyArray),
        ("node_count", Value::Uint32(tree.len() as u32)),
        ("record_size", Value::Uint16(32)),
    ];
    Value::Map(metadata).encode(&mut file);
    file
}

fn insert(tree: &mut Vec<[Branch; 2]>, network: Network, offset: usize) {
    // The format keeps IPv4 in ::/96.
    let (bits, length) = match network.address() {
        IpAddr::V4(address) => (u128::from(address.to_bits()), network.prefix() + 96),
        IpAddr::V6(address) => (address.to_bits(), network.prefix()),
    };
    let side = |depth: u8| (bits >> (127 - depth) & 1) as usize;
    let mut node = 0;
    for depth in 0..length - 1 {
        node = match tree[node][side(depth)] {
            Branch::Node(next) => next,
            Branch::Empty | Branch::Data(_) => {
                tree[node][side(depth)] = Branch::Node(tree.len());
                tree.push([Branch::Empty; 2]);
                tree.len() - 1
            }
        };
    }
    tree[node][side(length - 1)] = Branch::Data(offset);
}

const SEPARATOR: [u8; 16] = [0; 16];
