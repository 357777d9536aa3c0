//! `macaddr`, which is held as an integer.

use super::form::Form;
use crate::Value;
use crate::functions::{Definition, ok, scalar};
use crate::text::{invalid_input, trimmed};

pub(super) const FORM: Form = Form {
    parse: |text, ty, _| parse(trimmed(text)).map(Value::Int).ok_or_else(|| invalid_input(ty, text)),
    print: |value, _, _| {
        Ok(Vec::from_iter(value.as_int()?.to_be_bytes()[2..].iter().map(|byte| format!("{byte:02x}"))).join(":"))
    },
    read: |reader, _, _| ok(reader.take::<6>()?.iter().fold(0, |high, byte| high << 8 | i64::from(*byte))),
    write: |value, _, _, out| value.as_int().map(|address| out.extend(&address.to_be_bytes()[2..])),
};

pub(crate) const TABLE: &[Definition] = &[
    scalar("&", "(macaddr, macaddr) macaddr", |_, a| ok(a[0].as_int()? & a[1].as_int()?)),
    scalar("|", "(macaddr, macaddr) macaddr", |_, a| ok(a[0].as_int()? | a[1].as_int()?)),
    scalar("~", "(macaddr) macaddr", |_, a| ok(a[0].as_int()? ^ 0xffff_ffff_ffff)),
    scalar("trunc", "(macaddr) macaddr", |_, a| ok(a[0].as_int()? & !0xff_ffff)),
];

fn parse(text: &str) -> Option<i64> {
    let separator = text.chars().find(|it| !it.is_ascii_hexdigit()).unwrap_or(':');
    let groups = Vec::from_iter(text.split(separator));
    let width = match (groups.len(), separator) {
        (count @ 1, _) | (count @ (2 | 6), ':' | '-') | (count @ 3, '.' | '-') => 12 / count,
        _ => return None,
    };
    groups.iter().try_fold(0, |high, group| {
        let fits =
            (group.len() == width || group.len() == 1 && width == 2) && group.bytes().all(|it| it.is_ascii_hexdigit());
        Some(high << (4 * width) | i64::from_str_radix(group, 16).ok().filter(|_| fits)?)
    })
}
