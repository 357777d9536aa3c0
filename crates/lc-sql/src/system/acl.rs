//! Access control lists, in the text form of `aclitem`.

use lc_sql_types::{Result, Value, bail};

use super::cluster;
use super::scan::array;
use crate::context::Context;
use crate::schema::Oid;

/// `acldefault`: the list that NULL stands for, by the kind of an object and its owner.
pub(super) fn default_list(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let oid = args[1].as_int()? as Oid;
    defaults(args[0].as_str()?, &cluster::role_name(cx, oid).unwrap_or_else(|| oid.to_string())).map(array)
}

pub(super) fn defaults(kind: &str, owner: &str) -> Result<Vec<String>> {
    let (of_public, of_owner) = match kind {
        "c" => ("", ""),
        "d" => ("Tc", "CTc"),
        "f" => ("X", "X"),
        "l" | "T" => ("U", "U"),
        "n" => ("", "UC"),
        "p" => ("", "sA"),
        "r" => ("", "arwdDxt"),
        "s" => ("", "rwU"),
        "t" => ("", "C"),
        "F" | "S" => ("", "U"),
        "L" => ("", "rw"),
        _ => bail!(INVALID_PARAMETER_VALUE, "unrecognized object type abbreviation: {kind}"),
    };
    Ok(item("", of_public, owner).into_iter().chain(item(owner, of_owner, owner)).collect())
}

/// An empty `grantee` is `PUBLIC`.
pub(super) fn item(grantee: &str, letters: &str, grantor: &str) -> Option<String> {
    let quoted = |name: &str| {
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
    };
    let grantee = if grantee == lc_acl::PUBLIC_ROLE { "" } else { grantee };
    (!letters.is_empty()).then(|| format!("{}={letters}/{}", quoted(grantee), quoted(grantor)))
}
