//! The functions and operators of text search.

use std::collections::BTreeSet;

use super::config::{SearchConfig, UNACCENT};
use super::headline::{Options, headline};
use super::query::{DISTANCE_MAX, Operator, Query, to_value};
use super::query_parser::{self, invalid_distance, of_text, plain};
use super::rank::{Ranking, WEIGHTS};
use super::vector::{Builder, Position, changed, entries};
use super::{POSITION_MAX, letter_of, tokens, weight_of};
use crate::array::collect;
use crate::functions::{Call, Definition, Rows, count, int_or, ok, scalar, set, text_or, unicode};
use crate::json::document::Document;
use crate::{Environment, Json, Result, Type, Value};

const QUERIES: &str = "(tsquery, tsquery) tsquery";
const DOCUMENTS: &str = "text json jsonb";
const RANK: &str = "(tsvector, tsquery, int4?) float4; (float4[], tsvector, tsquery, int4?) float4";

/// A function that takes a configuration is immutable. Without one, it depends on a setting.
pub(crate) const TABLE: &[Definition] = &[
    scalar("to_tsvector", "(regconfig, $) tsvector", to_vector).over(DOCUMENTS),
    scalar("to_tsvector", "($) tsvector", to_vector).over(DOCUMENTS).stable(),
    scalar("json_to_tsvector", "(regconfig, json, jsonb) tsvector", to_vector),
    scalar("json_to_tsvector", "(json, jsonb) tsvector", to_vector).stable(),
    scalar("jsonb_to_tsvector", "(regconfig, jsonb, jsonb) tsvector", to_vector),
    scalar("jsonb_to_tsvector", "(jsonb, jsonb) tsvector", to_vector).stable(),
    scalar("to_tsquery", "(regconfig, text) tsquery", to_query),
    scalar("to_tsquery", "(text) tsquery", to_query).stable(),
    scalar("plainto_tsquery", "(regconfig, text) tsquery", |c, a| words_to_query(c, a, false)),
    scalar("plainto_tsquery", "(text) tsquery", |c, a| words_to_query(c, a, false)).stable(),
    scalar("phraseto_tsquery", "(regconfig, text) tsquery", |c, a| words_to_query(c, a, true)),
    scalar("phraseto_tsquery", "(text) tsquery", |c, a| words_to_query(c, a, true)).stable(),
    scalar("websearch_to_tsquery", "(regconfig, text) tsquery", web_search),
    scalar("websearch_to_tsquery", "(text) tsquery", web_search).stable(),
    scalar("ts_headline", "(regconfig, $, tsquery, text?) $", excerpt).over("text jsonb"),
    scalar("ts_headline", "($, tsquery, text?) $", excerpt).over("text jsonb").stable(),
    scalar("get_current_ts_config", "() regconfig", |c, _| ok(SearchConfig::current(c.env)?.oid)).stable(),
    scalar("@@ @@@", "(tsvector, tsquery) bool", |_, a| matches(&a[0], &a[1])),
    scalar("@@ @@@", "(tsquery, tsvector) bool", |_, a| matches(&a[1], &a[0])),
    scalar("@@", "(text, tsquery) bool", |c, a| matches(&to_vector(c, &a[..1])?, &a[1])).stable(),
    scalar("@@", "(text, text) bool", |c, a| matches(&to_vector(c, &a[..1])?, &words_to_query(c, &a[1..], false)?))
        .stable(),
    scalar("ts_rank", RANK, |c, a| rank(c, a, |it| it.by_frequency())),
    scalar("ts_rank_cd", RANK, |c, a| rank(c, a, |it| it.by_covers())),
    scalar("|| tsvector_concat", "(tsvector, tsvector) tsvector", |_, a| concatenate(a)),
    scalar("length", "(tsvector) int4", |_, a| count(entries(&a[0])?.len())),
    scalar("strip", "(tsvector) tsvector", |_, a| changed(&a[0], |_| Some(Vec::new()))),
    scalar("setweight", "(tsvector, char, text[]?) tsvector", |_, a| {
        let (new, named) = (weight(&a[1])?, a.get(2).map(lexemes).transpose()?);
        changed(&a[0], |entry| {
            let applies = named.as_ref().is_none_or(|it| it.contains(entry.text()));
            Some(entry.positions().map(|it| if applies { Position { weight: new, ..it } } else { it }).collect())
        })
    }),
    scalar("ts_delete", "(tsvector, text) tsvector; (tsvector, text[]) tsvector", |_, a| {
        let named = lexemes(&a[1])?;
        changed(&a[0], |entry| (!named.contains(entry.text())).then(|| entry.positions().collect()))
    }),
    scalar("ts_filter", "(tsvector, char[]) tsvector", |_, a| {
        let weights = a[1].as_array()?.items.iter().map(weight).collect::<Result<Vec<_>>>()?;
        changed(&a[0], |entry| {
            Some(Vec::from_iter(entry.positions().filter(|it| weights.contains(&it.weight))))
                .filter(|it| !it.is_empty())
        })
    }),
    scalar("tsvector_to_array", "(tsvector) text[]", |_, a| collect(1, entries(&a[0])?.iter().map(|it| ok(it.text())))),
    scalar("array_to_tsvector", "(text[]) tsvector", |_, a| {
        let mut builder = Builder::default();
        a[0].as_array()?.items.iter().try_for_each(|item| match item.as_str() {
            Err(_) => bail!(NULL_VALUE_NOT_ALLOWED, "lexeme array may not contain nulls"),
            Ok("") => bail!(ZERO_LENGTH_CHARACTER_STRING, "lexeme array may not contain empty strings"),
            Ok(lexeme) => builder.add(lexeme, []),
        })?;
        Ok(builder.finish())
    }),
    set("unnest", "(tsvector) (lexeme text, positions int2[], weights text[])", |_, a| {
        let rows = entries(&a[0])?.into_iter().map(|entry| {
            let list = |value: fn(Position) -> Value| {
                (entry.positions().len() > 0).then(|| Value::array(entry.positions().map(value).collect()))
            };
            Ok(vec![
                entry.text().into(),
                list(|it| u32::from(it.at).into()).into(),
                list(|it| letter_of(it.weight).to_string().into()).into(),
            ])
        });
        Ok(Box::new(Vec::from_iter(rows).into_iter()) as Rows)
    }),
    scalar("&& tsquery_and", QUERIES, |_, a| join(Operator::And, a)),
    scalar("|| tsquery_or", QUERIES, |_, a| join(Operator::Or, a)),
    scalar("<->", QUERIES, |_, a| join(Operator::Phrase(1), a)),
    scalar("tsquery_phrase", "(tsquery, tsquery, int4?) tsquery", |_, a| {
        let distance = u16::try_from(int_or(a, 2, 1)?).ok().filter(|it| *it <= DISTANCE_MAX);
        join(Operator::Phrase(distance.ok_or_else(invalid_distance)?), a)
    }),
    scalar("!! tsquery_not", "(tsquery) tsquery", |_, a| {
        to_value(Query::of(&a[0])?.map(|it| Query::Not(it.into())).as_ref())
    }),
    scalar("@>", "(tsquery, tsquery) bool", |_, a| ok(named_by(&a[0])?.is_superset(&named_by(&a[1])?))),
    scalar("<@", "(tsquery, tsquery) bool", |_, a| ok(named_by(&a[0])?.is_subset(&named_by(&a[1])?))),
    scalar("numnode", "(tsquery) int4", |_, a| count(Query::of(&a[0])?.map_or(0, |it| it.nodes()))),
    scalar("querytree", "(tsquery) text", |_, a| {
        ok(Query::of(&a[0])?
            .map(|it| without_negations(it).map_or("T".to_owned(), |it| it.to_text()))
            .unwrap_or_default())
    }),
    scalar("ts_lexize", "(regdictionary, text) text[]", |_, a| lexize(a[0].as_int()?, a[1].as_str()?)),
    set("ts_parse", "(text, text) (tokid int4, token text)", |_, a| {
        if a[0].as_str()?.trim_start_matches("pg_catalog.") != "default" {
            bail!(UNDEFINED_OBJECT, "text search parser \"{}\" does not exist", a[0].as_str()?);
        }
        crate::value::check_size(a[1].as_str()?.len() * 64)?;
        let rows = tokens::tokens(a[1].as_str()?).map(|(kind, text)| Ok(vec![(kind as i32).into(), text.into()]));
        Ok(Box::new(Vec::from_iter(rows).into_iter()) as Rows)
    }),
    scalar("_pg_tsvector_of_columns", "(text, text[]) tsvector", |c, a| {
        let texts = a[1].as_array()?.items.iter().filter_map(|it| it.as_str().ok().map(str::to_owned));
        vector_of(SearchConfig::named(a[0].as_str()?, c.env)?, texts.collect(), 0, c.env)
    }),
];

/// The configuration, and the other arguments.
fn configured<'a>(call: &Call, args: &'a [Value]) -> Result<(SearchConfig, &'a [Value])> {
    match args {
        [Value::Int(oid), rest @ ..] => Ok((SearchConfig::with_oid(*oid)?, rest)),
        _ => Ok((SearchConfig::current(call.env)?, args)),
    }
}

/// `gap` is the number of positions between two texts.
fn vector_of(config: SearchConfig, texts: Vec<String>, gap: u16, env: &dyn Environment) -> Result<Value> {
    let (mut builder, mut position) = (Builder::default(), 0);
    for text in texts {
        let mut has_lexemes = false;
        for analyzed in config.analyze(&text, position, env) {
            let analyzed = analyzed?;
            (position, has_lexemes) = (analyzed.position, has_lexemes || analyzed.lexeme.is_some());
            analyzed.lexeme.map_or(Ok(()), |it| builder.add(it, [Position { at: position, weight: 0 }]))?;
        }
        position = POSITION_MAX.min(position + if has_lexemes { gap } else { 0 });
    }
    Ok(builder.finish())
}

fn to_vector(call: &Call, args: &[Value]) -> Result<Value> {
    let (config, rest) = configured(call, args)?;
    if call.types[args.len() - rest.len()] == Type::TEXT {
        return vector_of(config, vec![rest[0].as_str()?.to_owned()], 0, call.env);
    }
    let filter = rest.get(1).map_or(Ok(Json::String("string".to_owned())), |it| it.as_jsonb().cloned())?;
    let kinds = if filter.is_scalar() { vec![&filter] } else { filter.children().map(|it| it.1).collect() };
    let kinds = kinds.into_iter().map(|kind| match kind {
        Json::String(kind) if ["string", "numeric", "boolean", "key", "all"].contains(&&*kind.to_lowercase()) => {
            Ok(kind.to_lowercase())
        }
        _ => bail!(INVALID_PARAMETER_VALUE, "a flag must be \"string\", \"numeric\", \"boolean\", \"key\" or \"all\""),
    });
    let (kinds, mut texts) = (kinds.collect::<Result<Vec<_>>>()?, Vec::new());
    push_texts(Document::of(&rest[0])?, &|kind| kinds.iter().any(|it| it == kind || it == "all"), &mut texts)?;
    vector_of(config, texts, 1, call.env)
}

fn push_texts(document: Document, is_wanted: &dyn Fn(&str) -> bool, out: &mut Vec<String>) -> Result<()> {
    match document.kind() {
        kind @ ("object" | "array") => document.children(kind)?.into_iter().try_for_each(|(key, child)| {
            out.extend((kind == "object" && is_wanted("key")).then_some(key));
            push_texts(child, is_wanted, out)
        }),
        kind if kind != "null" && is_wanted(if kind == "number" { "numeric" } else { kind }) => {
            document.to_text()?.as_str().map(|text| out.push(text.to_owned()))
        }
        _ => Ok(()),
    }
}

fn to_query(call: &Call, args: &[Value]) -> Result<Value> {
    let (config, args) = configured(call, args)?;
    to_value(query_parser::parse(args[0].as_str()?, &|word| of_text(config, &word, true, call.env))?.as_ref())
}

fn words_to_query(call: &Call, args: &[Value], is_phrase: bool) -> Result<Value> {
    let (config, args) = configured(call, args)?;
    to_value(of_text(config, &plain(args[0].as_str()?), is_phrase, call.env)?.query.as_ref())
}

fn web_search(call: &Call, args: &[Value]) -> Result<Value> {
    let (config, args) = configured(call, args)?;
    to_value(query_parser::web_search(config, args[0].as_str()?, call.env)?.as_ref())
}

fn excerpt(call: &Call, args: &[Value]) -> Result<Value> {
    fn mark(json: &mut Json, headline: &dyn Fn(&str) -> Result<String>) -> Result<()> {
        match json {
            Json::String(text) => headline(text).map(|marked| *text = marked),
            Json::Array(items) => items.iter_mut().try_for_each(|item| mark(item, headline)),
            Json::Object(members) => members.iter_mut().try_for_each(|member| mark(&mut member.1, headline)),
            _ => Ok(()),
        }
    }
    let (config, args) = configured(call, args)?;
    let (query, options) = (Query::of(&args[1])?, Options::parse(text_or(args, 2, "")?, call.env)?);
    let headline = |text: &str| headline(config, text, query.as_ref(), &options, call.env);
    let Ok(mut json) = args[0].as_jsonb().cloned() else { return ok(headline(args[0].as_str()?)?) };
    mark(&mut json, &headline).and_then(|()| json.checked())
}

fn matches(vector: &Value, query: &Value) -> Result<Value> {
    let entries = entries(vector)?;
    ok(Query::of(query)?.is_some_and(|query| query.matches(&entries[..])))
}

fn rank(call: &Call, args: &[Value], method: fn(&Ranking) -> Result<f32>) -> Result<Value> {
    let (mut weights, mut args) = (WEIGHTS, args);
    if let [Value::Array(given), rest @ ..] = args {
        if given.items.len() < weights.len() || !given.inner.is_empty() {
            bail!(ARRAY_SUBSCRIPT_ERROR, "array of weight must have one dimension and four elements");
        }
        for (weight, given) in weights.iter_mut().zip(&given.items) {
            match given.as_float() {
                Err(_) => bail!(NULL_VALUE_NOT_ALLOWED, "array of weight must not contain nulls"),
                Ok(given) if given > 1.0 => bail!(INVALID_PARAMETER_VALUE, "weight out of range"),
                Ok(given) => *weight = if given >= 0.0 { given as f32 } else { *weight },
            }
        }
        args = rest;
    }
    let entries = entries(&args[0])?;
    let Some(query) = Query::of(&args[1])?.filter(|_| !entries.is_empty()) else { return ok(0.0) };
    ok(f64::from(method(&Ranking {
        entries: &entries,
        query: &query,
        weights,
        method: int_or(args, 2, 0)?,
        env: call.env,
    })?))
}

/// The positions of the second vector follow those of the first.
fn concatenate(vectors: &[Value]) -> Result<Value> {
    let (mut builder, mut offset) = (Builder::default(), 0);
    for vector in vectors {
        let entries = entries(vector)?;
        let shifted = |it: Position| Position { at: POSITION_MAX.min(it.at + offset), ..it };
        entries.iter().try_for_each(|entry| builder.add(entry.text(), entry.positions().map(shifted)))?;
        offset = entries.iter().flat_map(|entry| entry.positions()).map(|it| it.at).max().unwrap_or(0);
    }
    Ok(builder.finish())
}

fn weight(letter: &Value) -> Result<u8> {
    let letter = letter.as_str().unwrap_or_default();
    letter
        .chars()
        .next()
        .and_then(weight_of)
        .ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "unrecognized weight: \"{letter}\""))
}

/// Those of an array, or a single one.
fn lexemes(value: &Value) -> Result<BTreeSet<&str>> {
    let items = value.as_array().map_or(std::slice::from_ref(value), |array| &array.items);
    items.iter().filter_map(Value::non_null).map(Value::as_str).collect()
}

fn join(operator: Operator, args: &[Value]) -> Result<Value> {
    to_value(operator.join(Query::of(&args[0])?, Query::of(&args[1])?).as_ref())
}

fn named_by(query: &Value) -> Result<BTreeSet<String>> {
    Ok(Query::of(query)?.iter().flat_map(Query::words).map(|word| word.lexeme.clone()).collect())
}

/// The part that an index can look up.
fn without_negations(query: Query) -> Option<Query> {
    match query {
        Query::Word(_) => Some(query),
        Query::Not(_) => None,
        Query::Binary(operator, operands) => match (*operands).map(without_negations) {
            [None, _] | [_, None] if operator == Operator::Or => None,
            [left, right] => operator.join(left, right),
        },
    }
}

fn lexize(dictionary: i64, word: &str) -> Result<Value> {
    match SearchConfig::ALL.iter().find(|it| i64::from(it.dictionary().0) == dictionary) {
        Some(config) => collect(1, config.lexeme(word).map(ok)),
        None if dictionary == UNACCENT => {
            ok(Some(unicode::unaccent(word)).filter(|it| it != word).map(|it| Value::array(vec![it.into()])))
        }
        None => bail!(UNDEFINED_OBJECT, "text search dictionary {dictionary} does not exist"),
    }
}
