//! The built-in configurations, which reduce tokens to lexemes, and their dictionaries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use pagefind_stem::{Algorithm, Stemmer};

use super::tokens::{Kind, Token, tokens};
use super::{LEXEME_BYTES_MAX, POSITION_MAX};
use crate::functions::ok;
use crate::types::form::Form;
use crate::value::folded;
use crate::{Environment, Result, Type, Value};

/// A configuration of text search. Its dictionary has the same language.
#[derive(Clone, Copy)]
pub struct SearchConfig {
    /// As in PostgreSQL 15. Rows can store it.
    pub oid: u32,
    /// `cfgname`.
    pub name: &'static str,
    /// A function, because an `Algorithm` cannot be copied.
    algorithm: Option<fn() -> Algorithm>,
}

const fn stemmed(oid: u32, name: &'static str, algorithm: fn() -> Algorithm) -> SearchConfig {
    SearchConfig { oid, name, algorithm: Some(algorithm) }
}

const SIMPLE: SearchConfig = SearchConfig { oid: 3748, name: "simple", algorithm: None };
const ENGLISH: SearchConfig = stemmed(13164, "english", || Algorithm::English);
/// The dictionary of the extension of this name.
pub(crate) const UNACCENT: i64 = 15010;
/// Longer words are not stemmed.
const STEMMED_BYTES_MAX: usize = 1000;

static STOP_WORDS: LazyLock<BTreeMap<&str, BTreeSet<&str>>> = LazyLock::new(|| {
    let lists = include_str!("stop_words.txt").split("\n\n").skip(1).filter_map(|list| list.split_once(' '));
    lists.map(|(language, words)| (language, words.split_whitespace().collect())).collect()
});

/// For `regconfig` and `regdictionary`.
pub(crate) const FORM: Form = Form {
    parse: |text, ty, env| match text.parse::<u32>() {
        Ok(oid) => ok(oid),
        Err(_) => oid_of(text, ty, env).map(Value::Int),
    },
    print: |value, ty, _| {
        let (oid, is_config) = (value.as_int()?, ty == Type::REGCONFIG);
        let found =
            SearchConfig::ALL.iter().find(|it| oid == i64::from(if is_config { it.oid } else { it.dictionary().0 }));
        Ok(match found {
            Some(config) => {
                if is_config {
                    config.name.to_owned()
                } else {
                    config.dictionary().1
                }
            }
            // The extension's namespace is unknown here, and `public` is its usual one.
            None if oid == UNACCENT && !is_config => "public.unaccent".to_owned(),
            None => oid.to_string(),
        })
    },
    read: |reader, _, _| ok(reader.i32()? as u32),
    write: |value, _, _, out| value.as_int().map(|oid| out.extend((oid as u32).to_be_bytes())),
};

fn oid_of(text: &str, ty: Type, env: &dyn Environment) -> Result<i64> {
    let lower = text.trim().replace('"', "").to_ascii_lowercase();
    let (name, is_config) = (lower.strip_prefix("pg_catalog.").unwrap_or(&lower), ty == Type::REGCONFIG);
    let oid = |it: &SearchConfig| match is_config {
        true => (it.name == name).then_some(it.oid),
        false => Some(it.dictionary()).filter(|it| it.1 == name).map(|it| it.0),
    };
    let noun = if is_config { "configuration" } else { "dictionary" };
    match SearchConfig::ALL.iter().find_map(oid) {
        Some(oid) => Ok(oid.into()),
        None if !is_config && name.rsplit('.').next() == Some("unaccent") && env.has_extension("unaccent") => {
            Ok(UNACCENT)
        }
        None => bail!(UNDEFINED_OBJECT, "text search {noun} \"{name}\" does not exist"),
    }
}

/// A token with its position and lexeme. A stop word has only a position.
pub(super) struct Analyzed<'a> {
    pub token: Token<'a>,
    pub position: u16,
    pub lexeme: Option<String>,
}

impl SearchConfig {
    /// In the order of their oids.
    pub const ALL: &[SearchConfig] = &[
        SIMPLE,
        stemmed(13152, "arabic", || Algorithm::Arabic),
        stemmed(13154, "armenian", || Algorithm::Armenian),
        stemmed(13156, "basque", || Algorithm::Basque),
        stemmed(13158, "catalan", || Algorithm::Catalan),
        stemmed(13160, "danish", || Algorithm::Danish),
        stemmed(13162, "dutch", || Algorithm::Dutch),
        ENGLISH,
        stemmed(13166, "finnish", || Algorithm::Finnish),
        stemmed(13168, "french", || Algorithm::French),
        stemmed(13170, "german", || Algorithm::German),
        stemmed(13172, "greek", || Algorithm::Greek),
        stemmed(13174, "hindi", || Algorithm::Hindi),
        stemmed(13176, "hungarian", || Algorithm::Hungarian),
        stemmed(13178, "indonesian", || Algorithm::Indonesian),
        stemmed(13180, "irish", || Algorithm::Irish),
        stemmed(13182, "italian", || Algorithm::Italian),
        stemmed(13184, "lithuanian", || Algorithm::Lithuanian),
        stemmed(13186, "nepali", || Algorithm::Nepali),
        stemmed(13188, "norwegian", || Algorithm::Norwegian),
        stemmed(13190, "portuguese", || Algorithm::Portuguese),
        stemmed(13192, "romanian", || Algorithm::Romanian),
        stemmed(13194, "russian", || Algorithm::Russian),
        stemmed(13196, "serbian", || Algorithm::Serbian),
        stemmed(13198, "spanish", || Algorithm::Spanish),
        stemmed(13200, "swedish", || Algorithm::Swedish),
        stemmed(13202, "tamil", || Algorithm::Tamil),
        stemmed(13204, "turkish", || Algorithm::Turkish),
        stemmed(13206, "yiddish", || Algorithm::Yiddish),
    ];

    /// The oid and the name of its dictionary.
    pub fn dictionary(self) -> (u32, String) {
        self.algorithm.map_or((3765, self.name.to_owned()), |_| (self.oid - 1, format!("{}_stem", self.name)))
    }

    pub(super) fn with_oid(oid: i64) -> Result<SearchConfig> {
        let found = SearchConfig::ALL.iter().find(|it| i64::from(it.oid) == oid);
        found.copied().ok_or_else(|| error!(UNDEFINED_OBJECT, "text search configuration {oid} does not exist"))
    }

    pub(super) fn named(name: &str, env: &dyn Environment) -> Result<SearchConfig> {
        SearchConfig::with_oid(oid_of(name, Type::REGCONFIG, env)?)
    }

    pub(super) fn current(env: &dyn Environment) -> Result<SearchConfig> {
        env.setting("default_text_search_config").map_or(Ok(ENGLISH), |name| SearchConfig::named(name, env))
    }

    /// What its dictionary makes of a word. `None` for a stop word.
    pub(super) fn lexeme(self, word: &str) -> Option<String> {
        let lower = String::from_iter(folded(word));
        match self.algorithm.filter(|_| word.len() <= STEMMED_BYTES_MAX) {
            None => Some(lower),
            Some(_) if STOP_WORDS.get(self.name).is_some_and(|list| list.contains(&*lower)) => None,
            Some(algorithm) => {
                Some(Stemmer::create(algorithm()).stem(&lower).into_owned()).filter(|it| !it.is_empty()).or(Some(lower))
            }
        }
        .filter(|lexeme| !lexeme.is_empty())
    }

    /// The positions continue after `position`.
    pub(super) fn analyze<'a>(
        self,
        text: &'a str,
        mut position: u16,
        env: &'a dyn Environment,
    ) -> impl Iterator<Item = Result<Analyzed<'a>>> {
        tokens(text).zip(1_usize..).map(move |(token @ (kind, word), count)| {
            if count.is_multiple_of(256) {
                env.check_interrupt()?;
            }
            if !kind.is_indexed() || word.len() > LEXEME_BYTES_MAX {
                return Ok(Analyzed { token, position, lexeme: None });
            }
            let dictionary = match kind {
                Kind::AsciiWord | Kind::AsciiPart | Kind::AsciiCompound if matches!(self.name, "hindi" | "russian") => {
                    ENGLISH
                }
                Kind::AsciiWord | Kind::AsciiPart | Kind::AsciiCompound | Kind::Word | Kind::Part | Kind::Compound => {
                    self
                }
                _ => SIMPLE,
            };
            position = POSITION_MAX.min(position + 1);
            Ok(Analyzed { token, position, lexeme: dictionary.lexeme(word) })
        })
    }
}
