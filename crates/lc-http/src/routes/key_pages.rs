//! Pages of a table's keys. The keys of all tables are stored in one order, so a page may need several scans to fill.

use bytes::Bytes;

use crate::asked::{Asked, said, word};
use crate::{Problem, record_key, reply_shape};

/// Up to `limit` of the keys that the request asks for, without their table's name, and the next page's cursor.
pub(super) async fn page(
    asked: &mut Asked,
    table: &str,
    limit: usize,
) -> Result<(Vec<Bytes>, Option<String>), Problem> {
    let (pattern, kind) = (asked.parameter("match").unwrap_or("*").to_owned(), asked.parameter("type").map(said));
    let mut cursor = asked.parameter("cursor").unwrap_or("0").to_owned();
    if let Some(name) = literal(&pattern).filter(|_| cursor == "0") {
        return Ok((exact(asked, table, name.into(), kind).await?.into_iter().collect(), None));
    }
    let database = asked.exchange.database()?;
    let (mut keys, mut count, mut examined, mut bytes) = (Vec::new(), limit, 0, 0);
    while keys.len() < limit && examined < EXAMINED_MAX && bytes < PAGE_BYTES {
        let pattern = record_key::pattern(table, &pattern);
        let arguments = [said(&cursor), word("MATCH"), pattern, word("COUNT"), said(count)];
        let of_kind = kind.iter().flat_map(|kind| [word("TYPE"), kind.clone()]);
        let arguments: Vec<Bytes> = arguments.into_iter().chain(of_kind).collect();
        let (next, found) = reply_shape::page(asked.call("SCAN", arguments).await?)?;
        let found = reply_shape::bytes_list(found)?;
        let found: Vec<Bytes> = found.iter().filter_map(|key| record_key::within(&*database, table, key)).collect();
        examined += count;
        let wanted = limit - keys.len();
        // A cursor cannot point into a scan's reply, so a scan that found too many is repeated with a smaller count.
        if found.len() > wanted && count > wanted {
            count = (count * wanted / found.len()).max(wanted);
            continue;
        }
        count = (count * (wanted - found.len().min(wanted)) / found.len().max(1)).clamp(1, count * GROWTH_MAX);
        count = if found.is_empty() { count.max(wanted) * 2 } else { count }.min(SCAN_COUNT_MAX);
        bytes += found.iter().map(Bytes::len).sum::<usize>();
        keys.extend(found);
        let Some(next) = next else { return Ok((keys, None)) };
        cursor = next;
    }
    Ok((keys, Some(cursor)))
}

/// The key of this name, if it exists. Needs no scan.
async fn exact(asked: &mut Asked, table: &str, name: Bytes, kind: Option<Bytes>) -> Result<Option<Bytes>, Problem> {
    // In `default`, the name may be that of another table's key.
    let Ok(key) = record_key::of_table(&*asked.exchange.database()?, table, name.clone()) else { return Ok(None) };
    let found = reply_shape::bytes(asked.call("TYPE", [key]).await?)?;
    Ok((found != "none" && kind.is_none_or(|kind| kind.eq_ignore_ascii_case(&found))).then_some(name))
}

/// The only text that a pattern matches; `None` if it has a wildcard.
fn literal(pattern: &str) -> Option<String> {
    let (mut text, mut letters) = (String::new(), pattern.chars());
    while let Some(letter) = letters.next() {
        match letter {
            '*' | '?' | '[' => return None,
            '\\' => text.push(letters.next()?),
            _ => text.push(letter),
        }
    }
    Some(text)
}

/// A request examines this many keys at most, which takes a few hundred milliseconds.
const EXAMINED_MAX: usize = 250_000;
/// One scan holds the node's read lock for a few milliseconds.
const SCAN_COUNT_MAX: usize = 8192;
const GROWTH_MAX: usize = 4;
const PAGE_BYTES: usize = 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::literal;

    #[test]
    fn a_pattern_without_wildcards_names_one_key() {
        assert_eq!(literal(r"a\*b:7").as_deref(), Some("a*b:7"));
        assert_eq!(["a*", "a?", "[ab]", "a\\"].map(literal), [None, None, None, None]);
    }
}
