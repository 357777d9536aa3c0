//! Builds the database key that a request is about, so that the gateway can find its placement and its primary.

use std::str::FromStr;

use hyper::header::HeaderName;
use hyper::{HeaderMap, Uri};
use percent_encoding::percent_decode_str;

use crate::{Error, cookies};

/// `[/PREFIX=]TEXT`, where the text may contain `{path:N}`, `{query:NAME}`, `{header:NAME}` and `{cookie:NAME}`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyTemplate {
    /// The first segments of the paths that the template applies to.
    prefix: Vec<String>,
    parts: Vec<Part>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Part {
    Text(String),
    /// Counted from 0.
    Segment(usize),
    Query(String),
    Header(HeaderName),
    Cookie(String),
}

impl KeyTemplate {
    /// The key, if the path matches and the request has every value that the template names.
    pub(crate) fn key(&self, uri: &Uri, headers: &HeaderMap) -> Option<Vec<u8>> {
        let mut segments = segments(uri.path());
        let is_next = |name: &String| segments.next().is_some_and(|it| percent_decode_str(it).eq(name.bytes()));
        if !self.prefix.iter().all(is_next) {
            return None;
        }
        let mut key = Vec::new();
        for part in &self.parts {
            match part {
                Part::Text(text) => key.extend(text.as_bytes()),
                Part::Segment(index) => key.extend(percent_decode_str(self::segments(uri.path()).nth(*index)?)),
                Part::Query(name) => {
                    let mut pairs = uri.query()?.split('&');
                    let value = pairs.find_map(|pair| pair.strip_prefix(name.as_str())?.strip_prefix('='))?;
                    key.extend(percent_decode_str(&value.replace('+', " ")));
                }
                Part::Header(name) => key.extend(headers.get(name)?.as_bytes()),
                Part::Cookie(name) => key.extend(cookies::find(headers, name)?),
            }
        }
        Some(key)
    }
}

fn segments(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|segment| !segment.is_empty())
}

impl FromStr for KeyTemplate {
    type Err = Error;

    fn from_str(text: &str) -> Result<KeyTemplate, Error> {
        let invalid = |why: &str| Error::Invalid(format!("{why}; an example is '/users=users:{{path:2}}'"));
        let (prefix, mut rest) = match text.starts_with('/') {
            true => text.split_once('=').ok_or_else(|| invalid("'=' and a key must follow the path"))?,
            false => ("", text),
        };
        let mut parts = Vec::new();
        while let Some((before, after)) = rest.split_once('{') {
            let (inner, after) = after.split_once('}').ok_or_else(|| invalid("'{' is not closed"))?;
            let known = "{path:N} from 1, {query:NAME}, {header:NAME} and {cookie:NAME}";
            let part = placeholder(inner).ok_or_else(|| invalid(&format!("{{{inner}}} is none of {known}")))?;
            parts.extend([Part::Text(before.to_owned()), part]);
            rest = after;
        }
        if parts.is_empty() && rest.is_empty() {
            return Err(invalid("the key is empty"));
        }
        parts.push(Part::Text(rest.to_owned()));
        Ok(KeyTemplate { prefix: segments(prefix).map(str::to_owned).collect(), parts })
    }
}

fn placeholder(text: &str) -> Option<Part> {
    match text.split_once(':').filter(|(_, name)| !name.is_empty())? {
        ("path", number) => Some(Part::Segment(number.parse::<usize>().ok()?.checked_sub(1)?)),
        ("query", name) => Some(Part::Query(name.to_owned())),
        ("header", name) => Some(Part::Header(name.parse().ok()?)),
        ("cookie", name) => Some(Part::Cookie(name.to_owned())),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::KeyTemplate;

    #[test]
    fn a_template_takes_its_values_from_the_request() {
        let request = Request::get("/%75sers//eu%2Dwest/ann?xid=1&id=a+b%21").header("x-area", "us");
        let request = request.header("cookie", "a=1; user=bob").body(()).expect("a request");
        for (template, expected) in [
            ("/users=users:{path:2}:{path:3}", Some("users:eu-west:ann")),
            ("u:{header:X-Area}:{cookie:user}:{query:id}!", Some("u:us:bob:a b!!")),
            ("orders:", Some("orders:")),
            ("/user=x", None),
            ("/users/us-east=x", None),
            ("u:{path:4}", None),
            ("u:{header:missing}", None),
        ] {
            let key = template.parse::<KeyTemplate>().expect(template).key(request.uri(), request.headers());
            assert_eq!(key.as_deref(), expected.map(str::as_bytes), "{template}");
        }
    }

    #[test]
    fn an_invalid_template_is_refused() {
        for template in ["", "/users", "/users=", "u:{path:0}", "u:{path:1", "u:{body:x}", "u:{header:a b}", "{query:}"]
        {
            assert!(template.parse::<KeyTemplate>().is_err(), "{template}");
        }
    }
}
