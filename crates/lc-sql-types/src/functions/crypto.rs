//! The functions of the extension `pgcrypto`: digests, random bytes and password hashes.

use base64::Engine;
use base64::alphabet::BCRYPT;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use hmac::{Hmac, KeyInit, Mac};
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use super::{Call, Definition, int_or, ok, scalar};
use crate::{Error, Result, Value};

pub(super) const TABLE: &[Definition] = &[
    scalar("digest", "($, text) bytea", |_, a| hash(&a[0], None, &a[1])).over("text bytea"),
    scalar("hmac", "($, $, text) bytea", |_, a| hash(&a[0], Some(&a[1]), &a[2])).over("text bytea"),
    scalar("gen_random_uuid", "() uuid", super::uuids::random).volatile(),
    scalar("gen_random_bytes", "(int4) bytea", |c, a| match a[0].as_int()? {
        count @ 1..=1024 => ok(random_bytes(c, count as usize)),
        _ => bail!(EXTERNAL_ROUTINE_INVOCATION_EXCEPTION, "Length not in range"),
    })
    .volatile(),
    scalar("gen_salt", "(text, int4?) text", new_salt).volatile(),
    scalar("crypt", "(text, text) text", crypt),
];

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &BCRYPT,
    GeneralPurposeConfig::new()
        .with_encode_padding(false)
        .with_decode_padding_mode(base64::engine::DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);
/// A hash cannot be cancelled, and one of this cost takes seconds.
const COST_MAX: u32 = 16;

fn bytes(value: &Value) -> Result<&[u8]> {
    value.as_bytes().or_else(|_| value.as_str().map(str::as_bytes))
}

fn hash(data: &Value, key: Option<&Value>, algorithm: &Value) -> Result<Value> {
    let (data, key, name) = (bytes(data)?, key.map(bytes).transpose()?, algorithm.as_str()?);
    macro_rules! with {
        ($algorithm:ty) => {
            match key.map(Hmac::<$algorithm>::new_from_slice) {
                Some(Ok(hmac)) => ok(hmac.chain_update(data).finalize().into_bytes().to_vec()),
                Some(Err(error)) => Err(Error::internal(error.to_string())),
                None => ok(<$algorithm>::digest(data).to_vec()),
            }
        };
    }
    match &*name.to_ascii_lowercase() {
        "md5" => with!(Md5),
        "sha1" => with!(Sha1),
        "sha224" => with!(Sha224),
        "sha256" => with!(Sha256),
        "sha384" => with!(Sha384),
        "sha512" => with!(Sha512),
        _ => bail!(INVALID_PARAMETER_VALUE, "Cannot use \"{name}\": No such hash algorithm"),
    }
}

fn random_bytes(call: &Call, count: usize) -> Vec<u8> {
    std::iter::repeat_with(|| call.env.random().to_le_bytes()).flatten().take(count).collect()
}

fn other_than_bcrypt() -> Error {
    Error::unsupported("a password hash other than bcrypt").with_hint("Use gen_salt('bf').")
}

fn checked_cost(cost: i64) -> Result<u32> {
    let valid = u32::try_from(cost).ok().filter(|cost| (4..=COST_MAX).contains(cost));
    valid.ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "the cost of bcrypt must be between 4 and {COST_MAX}"))
}

fn new_salt(call: &Call, args: &[Value]) -> Result<Value> {
    match &*args[0].as_str()?.to_ascii_lowercase() {
        "bf" => ok(format!("$2a${:02}${}", checked_cost(int_or(args, 1, 6)?)?, BASE64.encode(random_bytes(call, 16)))),
        "des" | "xdes" | "md5" => Err(other_than_bcrypt()),
        _ => bail!(INVALID_PARAMETER_VALUE, "gen_salt: Unknown salt algorithm"),
    }
}

fn crypt(call: &Call, args: &[Value]) -> Result<Value> {
    let rest = args[1].as_str()?.strip_prefix("$2a$").ok_or_else(other_than_bcrypt)?;
    let parts = rest.split_once('$').and_then(|(cost, salt)| {
        Some((cost.parse::<i64>().ok()?, <[u8; 16]>::try_from(BASE64.decode(salt.get(..22)?).ok()?).ok()?))
    });
    let (cost, salt) = parts.ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "invalid salt"))?;
    call.env.check_interrupt()?;
    let password = Vec::from_iter(args[0].as_str()?.bytes().chain([0]).take(72));
    let hash = bcrypt::bcrypt(checked_cost(cost)?, salt, &password);
    ok(format!("$2a${cost:02}${}{}", BASE64.encode(salt), BASE64.encode(&hash[..23])))
}
