//! The order in which Redis returns small collections. It is not documented, but programs and their tests rely on it.

use lc_crdt::Number;

use crate::Reply;

/// Sorts the members of a small set by value if all are integers.
pub(super) fn sort_integers(members: &mut [Reply]) {
    let integer = |member: &Reply| if let Reply::Bulk(text) = member { Number::parse_int(text) } else { None };
    if members.len() <= MEMBERS_MAX && members.iter().all(|member| integer(member).is_some()) {
        members.sort_by_cached_key(integer);
    }
}

/// Sorts a page of `ZSCAN` by score, and then by member.
pub(super) fn sort_by_score(page: &mut [Reply]) {
    let text = |reply: &Reply| if let Reply::Bulk(text) = reply { text.clone() } else { bytes::Bytes::new() };
    let (pairs, _) = page.as_chunks_mut::<2>();
    if pairs.len() <= MEMBERS_MAX {
        let score = |reply: &Reply| lc_crdt::score_bytes(Number::parse_float(&text(reply)).unwrap_or(0.0));
        pairs.sort_by_cached_key(|[member, of_member]| (score(of_member), text(member)));
    }
}

/// Sorts the elements in the reply to a scan.
pub(super) fn sorted_page(mut reply: Reply, sort: fn(&mut [Reply])) -> Reply {
    if let Reply::Array(parts) = &mut reply
        && let Some(Reply::Array(elements)) = parts.last_mut()
    {
        sort(elements);
    }
    reply
}

/// Redis' `set-max-intset-entries`.
const MEMBERS_MAX: usize = 512;
