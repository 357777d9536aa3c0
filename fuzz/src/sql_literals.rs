//! One text, as the input of a parser of values, queries or patterns. The first byte chooses the parser.

use crate::sql_messages::{self, STARTUP, message};

/// A name, the statement with `%` for the text, and a valid text.
pub const PARSERS: &[(&str, &str, &str)] = &[
    ("tsvector", "%::tsvector::text::tsvector", "a:1A,2 'b c':3"),
    ("tsquery", "'a:1 b:2'::tsvector @@ %::tsquery::text::tsquery", "a:* <2> !(b:A | 'c d') & e"),
    ("document", "ts_headline(%, 'fat'), to_tsvector('french', %)", "The fat-cats a@b.org http://x.org/y?z <b>1.5e3"),
    ("search", "websearch_to_tsquery(%), phraseto_tsquery(%), plainto_tsquery(%)", "\"the fat cats\" or -dogs"),
    ("words", "ts_rank_cd('fat:1 cat:2', to_tsquery(%))", "fat:* <-> !(the | cats:A)"),
    ("headline", "ts_headline('a b c b', 'b'::tsquery, %)", "MaxFragments=2, MinWords=1, StartSel=\"<\""),
    (
        "jsonpath",
        "%::jsonpath::text::jsonpath, jsonb_path_query_array('{\"k\": [1, \"a\", null, {}]}', %, '{\"x\": 1}', true)",
        "lax $.**{1 to last}.k[0, last - 1] ? (@ + $x > 1.5e1 && !(@.type() like_regex \"^n\" flag \"i\"))",
    ),
    ("numrange", "%::numrange::text::numrange * '(2,)'", "[\"1.5\",3)"),
    ("daterange", "%::daterange + '[2024-01-01,)'", "(2023-01-01,infinity]"),
    ("varbit", "%::varbit << 1", "x1F"),
    ("money", "%::money * 2", "($1,2.50)"),
    ("macaddr", "%::macaddr", "0800.2b01.0203"),
    ("point", "%::point <-> '(0,0)'", "(1,2e3)"),
    ("hstore", "%::hstore::text::hstore", "\"a b\"=>NULL, c=>d"),
    ("ltree", "nlevel(%::ltree)", "a.b_c"),
    ("lquery", "'a.b_c.d'::ltree ~ %::lquery", "*{0,1}.!x|b%@*.d"),
    ("ltxtquery", "'a.b_c'::ltree @ %::ltxtquery", "a* & !(c | d%)"),
    ("trigrams", "show_trgm(%), word_similarity('ab', %), unaccent(%), normalize(%, NFKC)", "Ábc de"),
];

const EXTENSIONS: &str =
    "CREATE EXTENSION hstore; CREATE EXTENSION ltree; CREATE EXTENSION pg_trgm; CREATE EXTENSION unaccent";

/// Makes the checks of [`sql_messages::run`].
pub fn run(data: &[u8]) {
    sql_messages::run(&connection(data));
}

/// The bytes that a client sends for this input.
pub fn connection(data: &[u8]) -> Vec<u8> {
    let (choice, text) = data.split_first().unwrap_or((&0, &[]));
    let literal = format!("'{}'", String::from_utf8_lossy(text).replace('\'', "''").replace('\0', ""));
    let query = PARSERS[usize::from(*choice) % PARSERS.len()].1.replace('%', &literal);
    [STARTUP, &message(b'Q', format!("{EXTENSIONS}; SELECT {query}\0").as_bytes())].concat()
}
