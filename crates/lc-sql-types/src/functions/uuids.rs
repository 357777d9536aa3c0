//! The functions of the extension `uuid-ossp`, after RFC 9562.

use md5::Md5;
use sha1::{Digest, Sha1};

use super::{Call, Definition, scalar};
use crate::{Moment, Result, Value};

pub(super) const TABLE: &[Definition] = &[
    scalar("uuid_nil", "() uuid", |_, _| Ok(Value::Uuid([0; 16]))),
    scalar("uuid_ns_dns", "() uuid", |_, _| namespace(0)),
    scalar("uuid_ns_url", "() uuid", |_, _| namespace(1)),
    scalar("uuid_ns_oid", "() uuid", |_, _| namespace(2)),
    scalar("uuid_ns_x500", "() uuid", |_, _| namespace(4)),
    scalar("uuid_generate_v1 uuid_generate_v1mc", "() uuid", from_time).volatile(),
    scalar("uuid_generate_v3", "(uuid, text) uuid", |_, a| from_name::<Md5>(a, 3)),
    scalar("uuid_generate_v4", "() uuid", random).volatile(),
    scalar("uuid_generate_v5", "(uuid, text) uuid", |_, a| from_name::<Sha1>(a, 5)),
];

/// In units of 100 ns, from the first day of the Gregorian calendar to 1970.
const GREGORIAN_TO_UNIX: u64 = 122_192_928_000_000_000;

fn namespace(number: u128) -> Result<Value> {
    Ok(Value::Uuid((0x6ba7b810_9dad_11d1_80b4_00c04fd430c8 + (number << 96)).to_be_bytes()))
}

fn with_version(bits: u128, version: u128) -> Result<Value> {
    Ok(Value::Uuid((bits & !(0xf << 76 | 3 << 62) | version << 76 | 2 << 62).to_be_bytes()))
}

pub(super) fn random(call: &Call, _: &[Value]) -> Result<Value> {
    with_version(u128::from(call.env.random()) << 64 | u128::from(call.env.random()), 4)
}

/// The node is a random multicast address, so no UUID names the machine.
fn from_time(call: &Call, _: &[Value]) -> Result<Value> {
    let time = call.env.unix_micros(Moment::Clock).unsigned_abs() * 10 + GREGORIAN_TO_UNIX;
    let fields = time << 32 | (time >> 32 & 0xffff) << 16 | time >> 48;
    with_version(u128::from(fields) << 64 | u128::from(call.env.random() | 1 << 40), 1)
}

fn from_name<D: Digest>(args: &[Value], version: u128) -> Result<Value> {
    let Value::Uuid(namespace) = &args[0] else { return Err(crate::value::mistyped()) };
    let digest = D::new().chain_update(namespace).chain_update(args[1].as_str()?).finalize();
    with_version(digest[..16].iter().fold(0, |bits, byte| bits << 8 | u128::from(*byte)), version)
}
