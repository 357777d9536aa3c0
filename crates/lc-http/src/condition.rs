//! `If-Match` and `If-None-Match`: conditions on a record, for writing it or for sending it in full.

use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use bytes::Bytes;

use crate::Problem;
use crate::asked::{said, word};

/// The condition that a record must meet for a write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Condition {
    /// No condition.
    Any,
    /// The record must not exist.
    Absent,
    /// The record must exist.
    Present,
    /// The record's context must be one of these.
    OneOf(Vec<String>),
    /// The record's context must be none of these.
    NoneOf(Vec<String>),
}

impl Condition {
    /// Parses the headers.
    pub(crate) fn of(headers: &HeaderMap) -> Result<Condition, Problem> {
        match (Tags::of(headers, &header::IF_MATCH)?, Tags::of(headers, &header::IF_NONE_MATCH)?) {
            (None, None) => Ok(Condition::Any),
            (None, Some(Tags::Star)) => Ok(Condition::Absent),
            (Some(Tags::Star), None) => Ok(Condition::Present),
            // RFC 9110 requires the strong comparison here, so a weak tag matches nothing.
            (Some(Tags::These(tags)), None) => Ok(Condition::OneOf(contexts(tags.into_iter().filter(|tag| !tag.weak)))),
            (None, Some(Tags::These(tags))) => Ok(Condition::NoneOf(contexts(tags.into_iter()))),
            (Some(_), Some(_)) => Err(Problem::invalid("send If-Match or If-None-Match, not both")),
        }
    }

    /// Whether a record with this context meets the condition.
    pub(crate) fn holds(&self, context: &str) -> bool {
        match self {
            Condition::Any => true,
            Condition::Absent => context == NO_RECORD,
            Condition::Present => context != NO_RECORD,
            Condition::OneOf(contexts) => contexts.iter().any(|one| one == context),
            Condition::NoneOf(contexts) => contexts.iter().all(|one| one != context),
        }
    }

    /// The condition as arguments of `SET`; `None`: `SET` cannot express it, so the record's context must be read first.
    pub(crate) fn set_words(&self) -> Option<Vec<Bytes>> {
        match self {
            Condition::Any => Some(Vec::new()),
            Condition::Absent => Some(vec![word("NX")]),
            Condition::Present => Some(vec![word("XX")]),
            Condition::OneOf(contexts) => match contexts.as_slice() {
                [one] => Some(if_context(one)),
                _ => None,
            },
            Condition::NoneOf(_) => None,
        }
    }

    /// The message for a record that does not meet the condition.
    pub(crate) fn unmet(&self) -> &'static str {
        match self {
            Condition::OneOf(contexts) if contexts.is_empty() => {
                "a weak tag (W/\"...\") never satisfies If-Match; a proxy may have weakened the ETag, so send \
                 the `context` from the response body in quotes"
            }
            _ => "the record does not satisfy the precondition",
        }
    }
}

/// The arguments that let a command check a context at the moment of the write.
pub(crate) fn if_context(context: &str) -> Vec<Bytes> {
    vec![word("IFCONTEXT"), said(context)]
}

/// Whether the client has the content with this `ETag` already. An unreadable header counts as no, so the answer is sent in full.
pub(crate) fn is_known(headers: &HeaderMap, etag: Option<&HeaderValue>) -> bool {
    let shown = etag.and_then(|etag| etag.to_str().ok());
    match Tags::of(headers, &header::IF_NONE_MATCH) {
        Ok(Some(Tags::Star)) => true,
        Ok(Some(Tags::These(tags))) => tags.iter().any(|tag| shown == Some(&format!("\"{}\"", tag.context))),
        Ok(None) | Err(_) => false,
    }
}

/// The value of such a header.
enum Tags {
    /// `*`
    Star,
    These(Vec<Tag>),
}

struct Tag {
    /// Whether the tag was weak: `W/"..."`.
    weak: bool,
    context: String,
}

impl Tags {
    /// Parses the headers of this name; several of them form one list.
    fn of(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Tags>, Problem> {
        let wrong = || Problem::invalid(format!("{name}: must be * or quoted contexts, as returned in ETag"));
        let (mut tags, mut star) = (Vec::new(), false);
        for value in headers.get_all(name) {
            let mut rest = value.to_str().map_err(|_| wrong())?.trim();
            while !rest.is_empty() {
                if let Some(after) = rest.strip_prefix('*') {
                    (star, rest) = (true, after);
                } else {
                    let (tag, after) = Tag::first_of(rest).ok_or_else(wrong)?;
                    tags.push(tag);
                    rest = after;
                }
                rest = rest.trim_start();
                rest = match rest.strip_prefix(',') {
                    Some(more) => more.trim_start(),
                    None if rest.is_empty() => rest,
                    None => return Err(wrong()),
                };
            }
        }
        match (star, tags.is_empty()) {
            (true, true) => Ok(Some(Tags::Star)),
            (false, false) => Ok(Some(Tags::These(tags))),
            (false, true) if !headers.contains_key(name) => Ok(None),
            _ => Err(wrong()),
        }
    }
}

impl Tag {
    /// The first tag of a list, and the rest of the list.
    fn first_of(list: &str) -> Option<(Tag, &str)> {
        let (weak, rest) = list.strip_prefix("W/").map_or((false, list), |rest| (true, rest));
        let (context, after) = rest.strip_prefix('"')?.split_once('"')?;
        (!context.is_empty()).then(|| (Tag { weak, context: context.to_owned() }, after))
    }
}

fn contexts(tags: impl Iterator<Item = Tag>) -> Vec<String> {
    tags.map(|tag| tag.context).collect()
}

/// The context of a key without a record.
const NO_RECORD: &str = "-";

#[cfg(test)]
mod tests {
    use axum::http::{HeaderMap, HeaderValue};

    use super::{Condition, is_known};

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, value.parse().expect("a value"));
        }
        headers
    }

    fn condition(pairs: &[(&'static str, &'static str)]) -> Option<Condition> {
        Condition::of(&headers(pairs)).ok()
    }

    fn contexts(of: &[&str]) -> Vec<String> {
        of.iter().map(|one| (*one).to_owned()).collect()
    }

    #[test]
    fn a_condition_names_contexts_or_asks_whether_there_is_a_record() {
        let one_of = |of: &[&str]| Some(Condition::OneOf(contexts(of)));
        assert_eq!(condition(&[]), Some(Condition::Any));
        assert_eq!(condition(&[("if-none-match", "*")]), Some(Condition::Absent));
        assert_eq!(condition(&[("if-match", "*")]), Some(Condition::Present));
        assert_eq!(condition(&[("if-match", "\"1-5\"")]), one_of(&["1-5"]));
        assert_eq!(condition(&[("if-match", "\"1-5,2-1\" , \"1-6\",")]), one_of(&["1-5,2-1", "1-6"]));
        assert_eq!(condition(&[("if-match", "\"1-5\""), ("if-match", "\"1-6\"")]), one_of(&["1-5", "1-6"]));
        assert_eq!(condition(&[("if-match", "W/\"1-5\"")]), one_of(&[]));
        let none_of = Some(Condition::NoneOf(contexts(&["1-5", "1-6"])));
        assert_eq!(condition(&[("if-none-match", "W/\"1-5\", \"1-6\"")]), none_of);
    }

    #[test]
    fn what_cannot_be_judged_is_refused_rather_than_ignored() {
        for wrong in [
            &[("if-match", "1.5")][..],
            &[("if-match", "\"1.5\" \"1.6\"")],
            &[("if-match", "\"\"")],
            &[("if-match", "")],
            &[("if-match", "\"1\", *")],
            &[("if-match", "\"1")],
            &[("if-match", "*"), ("if-none-match", "*")],
        ] {
            assert_eq!(condition(wrong), None, "{wrong:?}");
        }
    }

    #[test]
    fn a_reader_knows_what_its_tags_name() {
        let etag = HeaderValue::from_static("\"1-5\"");
        let known = |tags: &'static str, etag| is_known(&headers(&[("if-none-match", tags)]), etag);
        for tags in ["\"1-5\"", "W/\"1-5\"", "\"1-4\", \"1-5\"", "*"] {
            assert!(known(tags, Some(&etag)), "{tags}");
        }
        for tags in ["\"1-4\"", "1-5", "\"1-5", ""] {
            assert!(!known(tags, Some(&etag)), "{tags}");
        }
        assert!(!known("\"1-5\"", None) && !is_known(&HeaderMap::new(), Some(&etag)));
    }
}
