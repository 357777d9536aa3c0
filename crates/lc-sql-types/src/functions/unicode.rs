//! Unicode's normal forms, and the extension `unaccent`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};

use super::{Definition, checked_text, ok, scalar, text_or};
use crate::search::config::UNACCENT;
use crate::{Error, Result, Value};

pub(super) const TABLE: &[Definition] = &[
    scalar("normalize", "(text, text?) text", |_, a| checked_text(normalized(a)?)),
    scalar("is_normalized", "(text, text?) bool", |_, a| ok(normalized(a)? == a[0].as_str()?)),
];

pub(super) const UNACCENT_TABLE: &[Definition] = &[
    scalar("unaccent", "(text) text", |_, a| checked_text(unaccent(a[0].as_str()?))).stable(),
    scalar("unaccent", "(regdictionary, text) text", |_, a| match a[0].as_int()? {
        UNACCENT => checked_text(unaccent(a[1].as_str()?)),
        _ => Err(Error::unsupported("unaccent with another dictionary")),
    })
    .stable(),
];

static REPLACEMENTS: LazyLock<BTreeMap<char, &str>> = LazyLock::new(|| {
    let lines = include_str!("unaccent.txt").lines().skip(2).filter_map(|line| line.split_once('\t'));
    lines.flat_map(|(plain, accented)| accented.chars().map(move |it| (it, plain))).collect()
});

fn normalized(args: &[Value]) -> Result<String> {
    let (text, form) = (args[0].as_str()?, text_or(args, 1, "NFC")?);
    Ok(match &*form.to_ascii_uppercase() {
        "NFC" => ComposingNormalizerBorrowed::new_nfc().normalize(text),
        "NFKC" => ComposingNormalizerBorrowed::new_nfkc().normalize(text),
        "NFD" => DecomposingNormalizerBorrowed::new_nfd().normalize(text),
        "NFKD" => DecomposingNormalizerBorrowed::new_nfkd().normalize(text),
        _ => bail!(INVALID_PARAMETER_VALUE, "invalid normalization form: {form}"),
    }
    .into_owned())
}

pub(crate) fn unaccent(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match REPLACEMENTS.get(&character) {
            Some(plain) => out += plain,
            None => out.push(character),
        }
    }
    out
}
