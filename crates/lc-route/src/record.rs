//! The operator's own DNS records.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::Error;

/// One value of a name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    /// The full name, in lower case and without a final dot.
    pub name: String,
    /// The record's type.
    #[serde(rename = "type")]
    pub kind: RecordKind,
    /// The value as in a zone file, but without quotes.
    pub value: String,
    /// The TTL. The values of one name and type are served with the shortest of theirs.
    #[serde(default = "default_ttl_s")]
    pub ttl_s: u32,
    /// When the record is removed, Unix ms. Only the challenges of ACME have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_ms: Option<u64>,
}

/// The types of records that an operator can add.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum RecordKind {
    /// Text.
    Txt,
    /// The certificate authorities that may issue for the name.
    Caa,
    /// A mail server.
    Mx,
    /// An alias.
    Cname,
}

/// The parts of a record's value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecordData<'a> {
    /// The text.
    Txt(&'a str),
    /// The critical flag, the tag and the value.
    Caa(bool, &'a str, &'a str),
    /// The preference and the host. The host `.` says that the name accepts no mail.
    Mx(u16, &'a str),
    /// The target.
    Cname(&'a str),
}

impl Record {
    /// A permanent record with the default TTL.
    pub fn new(name: &str, kind: RecordKind, value: &str) -> Record {
        Record { name: name.to_owned(), kind, value: value.to_owned(), ttl_s: default_ttl_s(), expires_ms: None }
    }

    /// The record in the one spelling that is stored, so that equal values compare equal.
    #[must_use]
    pub fn normalized(self) -> Record {
        let value = match (self.kind, self.value.split_whitespace().collect::<Vec<_>>().as_slice()) {
            (RecordKind::Cname, [target]) => plain_name(target),
            (RecordKind::Mx, [preference, "."]) => format!("{preference} ."),
            (RecordKind::Mx, [preference, host]) => format!("{preference} {}", plain_name(host)),
            (RecordKind::Caa, [flags, tag, rest @ ..]) if !rest.is_empty() => {
                format!("{flags} {} {}", tag.to_ascii_lowercase(), rest.join(" ").trim_matches('"'))
            }
            (RecordKind::Txt, _) => match self.value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
                Some(strings) => strings.replace("\" \"", ""),
                None => self.value.clone(),
            },
            _ => self.value.clone(),
        };
        Record { name: plain_name(&self.name), value, ..self }
    }

    /// Checks a normalized record, and returns the parts of its value.
    ///
    /// # Errors
    /// The name, the TTL or the value is invalid.
    pub fn data(&self) -> Result<RecordData<'_>, Error> {
        let invalid = |why: &str| Error::Invalid(format!("invalid {} record: {why}", self.kind));
        if !is_name(&self.name) {
            return Err(invalid("the name must consist of letters, digits, '-' and '_', with dots between its labels"));
        }
        if !(1..=TTL_S_MAX).contains(&self.ttl_s) {
            return Err(invalid("the TTL must be from 1 s to 1 day"));
        }
        let value = self.value.as_str();
        if !(1..=VALUE_BYTES_MAX).contains(&value.len()) || !value.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            return Err(invalid(&format!("the value must have 1 to {VALUE_BYTES_MAX} printable ASCII characters")));
        }
        match self.kind {
            RecordKind::Txt => Ok(RecordData::Txt(value)),
            RecordKind::Caa => {
                let form = "write 0 or 128, a tag and a value, as in: 0 issue example.net; the tags are";
                caa(value).ok_or_else(|| invalid(&format!("{form} {}", CAA_TAGS.join(", "))))
            }
            RecordKind::Mx => {
                mx(value).ok_or_else(|| invalid("write a preference and a host name, as in: 10 mail.example.org"))
            }
            RecordKind::Cname if is_host(value) && value != self.name => Ok(RecordData::Cname(value)),
            RecordKind::Cname => Err(invalid("the value must be the full name of another host")),
        }
    }

    /// Whether both records have the same name, type and value.
    pub fn is_same_value(&self, other: &Record) -> bool {
        self.name == other.name && self.kind == other.kind && self.value == other.value
    }
}

/// A DNS name as the route map has it: in lower case, and without the final dot.
pub fn plain_name(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

/// Whether a plain name is `parent`, or lies below it.
pub fn is_within(name: &str, parent: &str) -> bool {
    name.strip_suffix(parent).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

fn caa(text: &str) -> Option<RecordData<'_>> {
    let (flags, rest) = text.split_once(' ').filter(|(flags, _)| matches!(*flags, "0" | "128"))?;
    let (tag, value) = rest.split_once(' ')?;
    CAA_TAGS.contains(&tag).then_some(RecordData::Caa(flags == "128", tag, value))
}

fn mx(text: &str) -> Option<RecordData<'_>> {
    let (preference, host) = text.split_once(' ').filter(|(_, host)| *host == "." || is_host(host))?;
    Some(RecordData::Mx(preference.parse().ok()?, host))
}

fn is_name(name: &str) -> bool {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    let is_label =
        |label: &str| (1..=63).contains(&label.len()) && !label.starts_with('-') && label.bytes().all(is_allowed);
    name.len() <= 253 && name.split('.').all(is_label)
}

/// An IP address has the form of a name, but no resolver would take it for an address.
fn is_host(name: &str) -> bool {
    is_name(name) && name.contains('.') && name.parse::<std::net::Ipv4Addr>().is_err()
}

fn default_ttl_s() -> u32 {
    300
}

impl FromStr for RecordKind {
    type Err = Error;

    fn from_str(text: &str) -> Result<RecordKind, Error> {
        let all = [RecordKind::Txt, RecordKind::Caa, RecordKind::Mx, RecordKind::Cname];
        all.into_iter().find(|kind| kind.to_string().eq_ignore_ascii_case(text)).ok_or_else(|| {
            Error::Invalid(format!(
                "unknown record type {text:?}; types: TXT, CAA, MX, CNAME. Addresses come from services"
            ))
        })
    }
}

impl fmt::Display for RecordKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            RecordKind::Txt => "TXT",
            RecordKind::Caa => "CAA",
            RecordKind::Mx => "MX",
            RecordKind::Cname => "CNAME",
        })
    }
}

/// Authorities ignore any other tag, so a misspelled one would restrict nothing.
const CAA_TAGS: [&str; 7] = ["issue", "issuewild", "issuemail", "issuevmc", "iodef", "contactemail", "contactphone"];
const TTL_S_MAX: u32 = 86_400;
/// Enough for a DKIM key of 4,096 bits.
const VALUE_BYTES_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use super::RecordKind::{Caa, Cname, Mx, Txt};
    use super::{Record, RecordData};

    #[test]
    fn the_spellings_of_zone_files_are_accepted() {
        for (kind, value, data) in [
            (Txt, "v=spf1  -All", RecordData::Txt("v=spf1  -All")),
            (Txt, "\"v=DKIM1; \" \"p=AB\"", RecordData::Txt("v=DKIM1; p=AB")),
            (Caa, "128 Issue \"ca.test; a=B\"", RecordData::Caa(true, "issue", "ca.test; a=B")),
            (Mx, "10  Mail.test.", RecordData::Mx(10, "mail.test")),
            (Mx, "0 .", RecordData::Mx(0, ".")),
            (Cname, "_B.test.", RecordData::Cname("_b.test")),
        ] {
            let record = Record::new("_A.Geo.test.", kind, value).normalized();
            assert_eq!((record.name.as_str(), record.data()), ("_a.geo.test", Ok(data)));
        }
    }

    #[test]
    fn a_record_that_cannot_be_served_is_refused() {
        for (name, kind, value) in [
            ("*.a.test", Txt, "x"),
            ("a..test", Txt, "x"),
            ("a.test", Txt, ""),
            ("a.test", Txt, "a\nb"),
            ("a.test", Caa, "1 issue x"),
            ("a.test", Caa, "0 issue"),
            ("a.test", Caa, "0 isue x"),
            ("a.test", Cname, "shop"),
            ("a.test", Mx, "mail.test"),
            ("a.test", Mx, "70000 mail.test"),
            ("a.test", Cname, "192.0.2.1"),
            ("a.test", Cname, "A.test."),
        ] {
            assert!(Record::new(name, kind, value).normalized().data().is_err(), "{name} {kind} {value}");
        }
    }
}
