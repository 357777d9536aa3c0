//! The operators and functions of `inet` and `cidr`.

use super::{Call, Definition, count, ok, scalar};
use crate::cast::{integer, out_of_range};
use crate::{Inet, Result, Type, Value};

const TEST: &str = "(inet, inet) bool";

pub(super) const TABLE: &[Definition] = &[
    scalar(">>=", TEST, |_, a| test(a, Inet::contains)),
    scalar("<<=", TEST, |_, a| test(a, |x, y| y.contains(x))),
    scalar(">>", TEST, |_, a| test(a, |x, y| x.contains(y) && x.prefix < y.prefix)),
    scalar("<<", TEST, |_, a| test(a, |x, y| y.contains(x) && y.prefix < x.prefix)),
    scalar("&&", TEST, |_, a| test(a, |x, y| x.contains(y) || y.contains(x))),
    scalar("inet_same_family", TEST, |_, a| test(a, |x, y| x.width == y.width)),
    scalar("~", "(inet) inet", |_, a| change(a, |x| x.with(!x.address(), x.prefix))),
    scalar("&", "(inet, inet) inet", |_, a| {
        pair(a).and_then(|(x, y)| ok(x.with(x.address() & y.address(), x.prefix.max(y.prefix))))
    }),
    scalar("|", "(inet, inet) inet", |_, a| {
        pair(a).and_then(|(x, y)| ok(x.with(x.address() | y.address(), x.prefix.max(y.prefix))))
    }),
    scalar("+", "(inet, int8) inet", |_, a| add(a[0].as_inet()?, a[1].as_int()?.into())),
    scalar("+", "(int8, inet) inet", |_, a| add(a[1].as_inet()?, a[0].as_int()?.into())),
    scalar("-", "(inet, int8) inet", |_, a| add(a[0].as_inet()?, -i128::from(a[1].as_int()?))),
    scalar("-", "(inet, inet) int8", |c, a| {
        pair(a).and_then(|(x, y)| integer((x.address().wrapping_sub(y.address()) as i128).try_into().ok(), c.result))
    }),
    scalar("host", "(inet) text", |_, a| ok(a[0].as_inet()?.host())),
    scalar("abbrev", "(inet) text", |_, a| ok(a[0].as_inet()?.to_text(false))),
    scalar("abbrev", "(cidr) text", |_, a| {
        let network = a[0].as_inet()?;
        let (host, kept) = (network.host(), if network.width == 32 { network.prefix.div_ceil(8).max(1) } else { 4 });
        ok(format!("{}/{}", host.split('.').take(kept.into()).collect::<Vec<_>>().join("."), network.prefix))
    }),
    scalar("family", "(inet) int4", |_, a| count(if a[0].as_inet()?.width == 32 { 4 } else { 6 })),
    scalar("masklen", "(inet) int4", |_, a| count(a[0].as_inet()?.prefix.into())),
    scalar("network", "(inet) cidr", |_, a| change(a, Inet::network)),
    scalar("netmask", "(inet) inet", |_, a| change(a, |x| x.with(!x.host_mask(), x.width))),
    scalar("hostmask", "(inet) inet", |_, a| change(a, |x| x.with(x.host_mask(), x.width))),
    scalar("broadcast", "(inet) inet", |_, a| change(a, |x| x.with(x.address() | x.host_mask(), x.prefix))),
    scalar("set_masklen", "($, int4) $", set_masklen).over("inet cidr"),
    scalar("inet_merge", "(inet, inet) cidr", |_, a| {
        let (x, y) = pair(a)?;
        let shared = (x.address() ^ y.address()).leading_zeros() as u8 - (128 - x.width);
        ok(x.with(x.address(), shared.min(x.prefix).min(y.prefix)).network())
    }),
];

fn test(args: &[Value], test: fn(Inet, Inet) -> bool) -> Result<Value> {
    ok(test(args[0].as_inet()?, args[1].as_inet()?))
}

fn change(args: &[Value], change: fn(Inet) -> Inet) -> Result<Value> {
    ok(change(args[0].as_inet()?))
}

fn pair(args: &[Value]) -> Result<(Inet, Inet)> {
    match (args[0].as_inet()?, args[1].as_inet()?) {
        (x, y) if x.width == y.width => Ok((x, y)),
        _ => bail!(INVALID_PARAMETER_VALUE, "cannot combine addresses from different families"),
    }
}

fn add(inet: Inet, offset: i128) -> Result<Value> {
    let sum = inet.address().checked_add_signed(offset).filter(|sum| inet.with(*sum, 0).address() == *sum);
    ok(inet.with(sum.ok_or_else(|| out_of_range(Type::INET))?, inet.prefix))
}

fn set_masklen(call: &Call, args: &[Value]) -> Result<Value> {
    let (inet, length) = (args[0].as_inet()?, args[1].as_int()?);
    let prefix = if length == -1 { inet.width } else { length.try_into().unwrap_or(u8::MAX) };
    let inet = Inet::new(inet.octets(), prefix)
        .ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "invalid mask length: {length}"))?;
    ok(if call.result == Type::CIDR { inet.network() } else { inet })
}
