//! Which words can be names, and the quoting of names and strings.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Where a word can be a name without quotes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// In every position.
    Anywhere,
    /// Not as a function or type.
    Column,
    /// Only as a function or type.
    Function,
    /// Only after `AS` or a dot.
    Reserved,
}

const RESTRICTED: [(Usage, &str); 3] = [
    (
        Usage::Reserved,
        "all analyse analyze and any array as asc asymmetric both case cast check collate column constraint create \
        current_catalog current_date current_role current_time current_timestamp current_user default deferrable \
        desc distinct do else end except false fetch for foreign from grant group having in initially intersect into \
        lateral leading limit localtime localtimestamp not null offset on only or order placing primary references \
        returning select session_user some symmetric table then to trailing true union unique user using variadic \
        when where window with",
    ),
    (
        Usage::Function,
        "authorization binary collation concurrently cross current_schema freeze full ilike inner is isnull join left \
        like natural notnull outer overlaps right similar tablesample verbose",
    ),
    (
        Usage::Column,
        "between bigint bit boolean char character coalesce dec decimal exists extract float greatest grouping inout \
        int integer interval least national nchar none normalize nullif numeric out overlay position precision real \
        row setof smallint substring time timestamp treat trim values varchar xmlattributes xmlconcat xmlelement \
        xmlexists xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable",
    ),
];

/// The keywords that cannot be a name in every position.
pub(crate) static KEYWORDS: LazyLock<BTreeMap<&str, Usage>> = LazyLock::new(|| {
    RESTRICTED.into_iter().flat_map(|(usage, words)| words.split(' ').map(move |word| (word, usage))).collect()
});

/// The usage of a word in lower case.
pub fn usage(word: &str) -> Usage {
    KEYWORDS.get(word).copied().unwrap_or(Usage::Anywhere)
}

/// Words that name an output column only after `AS`.
#[rustfmt::skip]
pub const NEED_AS: &[&str] = &[
    "array", "as", "char", "character", "create", "day", "except", "fetch", "filter", "for", "from", "grant",
    "group", "having", "hour", "intersect", "into", "isnull", "limit", "minute", "month", "notnull", "offset", "on",
    "order", "over", "overlaps", "precision", "returning", "second", "to", "union", "varying", "where", "window",
    "with", "within", "without", "year",
];

/// Puts an identifier in double quotes if it needs them.
pub fn quote_ident(name: &str) -> Cow<'_, str> {
    let plain = name.starts_with(|c: char| !c.is_ascii_digit())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        && usage(name) == Usage::Anywhere;
    if plain { name.into() } else { format!("\"{}\"", name.replace('"', "\"\"")).into() }
}

/// A string constant, with the prefix `E` if it contains a backslash.
pub fn quote_literal(text: &str) -> String {
    format!("{}'{}'", if text.contains('\\') { "E" } else { "" }, text.replace('\'', "''").replace('\\', "\\\\"))
}
