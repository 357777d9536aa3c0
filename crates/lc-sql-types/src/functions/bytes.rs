//! Functions of `bytea`, encodings, hashes and UUIDs.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use md5::Md5;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use super::strings::{join, overlay_range, substring_range};
use super::{Call, Definition, checked_text, count, ok, scalar};
use crate::partition_hash::seeded_hash;
use crate::text::{bytea, is_space};
use crate::value::check_size;
use crate::{Encoding, Result, Value};

pub(super) const TABLE: &[Definition] = &[
    scalar("||", "(bytea, bytea) bytea", |_, a| concatenate(&[a[0].as_bytes()?, a[1].as_bytes()?])),
    scalar("length octet_length", "(bytea) int4", |_, a| count(a[0].as_bytes()?.len())),
    scalar("bit_length", "(bytea) int4", |_, a| count(8 * a[0].as_bytes()?.len())),
    scalar("bit_count", "(bytea) int8", |_, a| ok(a[0].as_bytes()?.iter().map(|byte| byte.count_ones()).sum::<u32>())),
    scalar("substring substr", "(bytea, int4, int4?) bytea", |_, a| {
        let (skipped, length) = substring_range(a)?;
        ok(split(split(a[0].as_bytes()?, skipped).1, length).0)
    }),
    scalar("overlay", "(bytea, bytea, int4, int4?) bytea", |_, a| {
        let (bytes, new) = (a[0].as_bytes()?, a[1].as_bytes()?);
        overlay_range(a, new.len())
            .and_then(|(start, end)| concatenate(&[split(bytes, start).0, new, split(bytes, end).1]))
    }),
    // Strings have a search in linear time, and slices do not.
    scalar("position", "(bytea, bytea) int4", |_, a| {
        // The search for text takes linear time.
        let as_text =
            |bytes: &Value| bytes.as_bytes().map(|bytes| String::from_iter(bytes.iter().copied().map(char::from)));
        count(as_text(&a[0])?.split_once(&as_text(&a[1])?).map_or(0, |(before, _)| before.chars().count() + 1))
    }),
    scalar("btrim", "(bytea, bytea) bytea", |_, a| trim(a, true, true)),
    scalar("ltrim", "(bytea, bytea) bytea", |_, a| trim(a, true, false)),
    scalar("rtrim", "(bytea, bytea) bytea", |_, a| trim(a, false, true)),
    scalar("get_byte", "(bytea, int4) int4", |_, a| count(a[0].as_bytes()?[index(a, 1)?].into())),
    scalar("get_bit", "(bytea, int8) int4", |_, a| {
        count((a[0].as_bytes()?[index(a, 8)?] >> (a[1].as_int()? % 8) & 1).into())
    }),
    scalar("set_bit", "(bytea, int8, int4) bytea", |_, a| {
        let ((before, after), shift) = (a[0].as_bytes()?.split_at(index(a, 8)?), a[1].as_int()? % 8);
        let bit @ 0..=1 = a[2].as_int()? else { bail!(INVALID_PARAMETER_VALUE, "new bit must be 0 or 1") };
        concatenate(&[before, &[after[0] & !(1 << shift) | (bit as u8) << shift], &after[1..]])
    }),
    scalar("set_byte", "(bytea, int4, int4) bytea", |_, a| {
        let (before, after) = a[0].as_bytes()?.split_at(index(a, 1)?);
        concatenate(&[before, &[a[2].as_int()? as u8], &after[1..]])
    }),
    scalar("encode", "(bytea, text) text", encode),
    scalar("decode", "(text, text) bytea", decode),
    scalar("convert", "(bytea, name, name) bytea", |_, a| convert(&a[0], encoding(&a[1])?, encoding(&a[2])?)).stable(),
    scalar("convert_to", "(text, name) bytea", |_, a| convert(&a[0], Encoding::UTF8, encoding(&a[1])?)).stable(),
    scalar("convert_from", "(bytea, name) text", |_, a| {
        checked_text(encoding(&a[1])?.decode(a[0].as_bytes()?)?.into_owned())
    })
    .stable(),
    scalar("length", "(bytea, name) int4", |_, a| count(encoding(&a[1])?.decode(a[0].as_bytes()?)?.chars().count()))
        .stable(),
    scalar("md5", "(text) text; (bytea) text", |_, a| ok(bytea::to_hex(&Md5::digest(content(&a[0])?))?)),
    scalar("sha224", "(bytea) bytea", |_, a| ok(&Sha224::digest(a[0].as_bytes()?)[..])),
    scalar("sha256", "(bytea) bytea", |_, a| ok(&Sha256::digest(a[0].as_bytes()?)[..])),
    scalar("sha384", "(bytea) bytea", |_, a| ok(&Sha384::digest(a[0].as_bytes()?)[..])),
    scalar("sha512", "(bytea) bytea", |_, a| ok(&Sha512::digest(a[0].as_bytes()?)[..])),
    scalar("hashtext", "(text) int4", |c, a| ok(hash(c, a[0].as_str()?, 0)? as i32)),
    scalar("hashtextextended", "(text, int8) int8", |c, a| ok(hash(c, a[0].as_str()?, a[1].as_int()?)?)),
    scalar("gen_random_uuid", "() uuid", |c, _| {
        let (versioned, with_variant) = (c.env.random() & !0xf000 | 0x4000, c.env.random() >> 2 | 1 << 63);
        Ok(Value::Uuid((u128::from(versioned) << 64 | u128::from(with_variant)).to_be_bytes()))
    })
    .volatile(),
];

/// The bytes of a string or a `bytea`.
pub(super) fn content(value: &Value) -> Result<&[u8]> {
    if let Value::Text(text) = value { Ok(text.as_bytes()) } else { value.as_bytes() }
}

fn concatenate(parts: &[&[u8]]) -> Result<Value> {
    check_size(parts.iter().map(|part| part.len()).sum()).map(|()| parts.concat().into())
}

fn split(bytes: &[u8], at: i64) -> (&[u8], &[u8]) {
    bytes.split_at(bytes.len().min(at as usize))
}

fn trim(args: &[Value], start: bool, end: bool) -> Result<Value> {
    let (bytes, mut removed) = (args[0].as_bytes()?, [false; 256]);
    args[1].as_bytes()?.iter().for_each(|byte| removed[usize::from(*byte)] = true);
    let bytes = &bytes[bytes.iter().take_while(|byte| start && removed[usize::from(**byte)]).count()..];
    ok(&bytes[..bytes.len() - bytes.iter().rev().take_while(|byte| end && removed[usize::from(**byte)]).count()])
}

/// The byte that the second argument points into.
fn index(args: &[Value], per_byte: i64) -> Result<usize> {
    let (end, index) = (args[0].as_bytes()?.len() as i64 * per_byte, args[1].as_int()?);
    if !(0..end).contains(&index) {
        bail!(ARRAY_SUBSCRIPT_ERROR, "index {index} out of valid range, 0..{}", end - 1);
    }
    Ok((index / per_byte) as usize)
}

fn hash(call: &Call, text: &str, seed: i64) -> Result<i64> {
    Ok(if call.env.has_md5_hashes()? {
        u128::from_le_bytes(Md5::new_with_prefix(seed.to_le_bytes()).chain_update(text).finalize().into()) as i64
    } else {
        seeded_hash(text.as_bytes(), seed.cast_unsigned()).cast_signed()
    })
}

fn encode(_: &Call, args: &[Value]) -> Result<Value> {
    const LINE_BYTES: usize = 57;
    let bytes = args[0].as_bytes()?;
    match args[1].as_str()?.to_ascii_lowercase().as_str() {
        "hex" => ok(bytea::to_hex(bytes)?),
        "escape" => ok(bytea::escape(bytes, 1..128)?),
        "base64" => {
            let (lines, rest) = bytes.as_chunks::<LINE_BYTES>();
            join(lines.iter().map(|line| &line[..]).chain([rest]).map(|line| Ok(STANDARD.encode(line))), "\n")
        }
        other => bail!(INVALID_PARAMETER_VALUE, "unrecognized encoding: \"{other}\""),
    }
}

fn decode(_: &Call, args: &[Value]) -> Result<Value> {
    let text = args[0].as_str()?;
    ok(match args[1].as_str()?.to_ascii_lowercase().as_str() {
        "hex" => bytea::from_hex(text)?,
        "escape" => bytea::unescape(text)?,
        "base64" => STANDARD
            .decode(text.replace(is_space, ""))
            .map_err(|_| error!(INVALID_PARAMETER_VALUE, "invalid base64 sequence"))?,
        other => bail!(INVALID_PARAMETER_VALUE, "unrecognized encoding: \"{other}\""),
    })
}

fn encoding(name: &Value) -> Result<Encoding> {
    Encoding::named(name.as_str()?)
}

fn convert(value: &Value, from: Encoding, to: Encoding) -> Result<Value> {
    let bytes = from.convert(content(value)?, to)?;
    check_size(bytes.len()).map(|()| bytes.into())
}
