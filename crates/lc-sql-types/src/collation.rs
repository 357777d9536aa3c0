//! Collations: the order of text, and the rules for its letters.
//!
//! In a deterministic collation only equal bytes are equal text, so equality, hashing and grouping ignore it. With any
//! other, they work on sort keys.

mod letters;
mod options;

use std::cmp::Ordering;
use std::fmt;
use std::sync::{Arc, LazyLock, OnceLock};

use icu_collator::CollatorBorrowed;

pub use letters::Letters;
use options::Options;

use crate::value::unpadded;
use crate::{Array, Json, Type, Value};

/// Each gives its name to three collations of the C library and two of ICU. Descriptors store names, not positions.
const LOCALES: &str = "af_ZA ar_EG ar_SA az_AZ be_BY bg_BG bn_BD bn_IN bs_BA ca_ES cs_CZ cy_GB da_DK de_AT de_BE de_CH \
    de_DE de_LU el_GR en_AU en_CA en_GB en_HK en_IE en_IN en_NG en_NZ en_PH en_SG en_US en_ZA es_AR es_CL es_CO es_ES \
    es_MX es_PE es_US et_EE eu_ES fa_IR fi_FI fr_BE fr_CA fr_CH fr_FR fr_LU ga_IE gl_ES he_IL hi_IN hr_HR hu_HU hy_AM \
    id_ID is_IS it_CH it_IT ja_JP ka_GE kk_KZ ko_KR lt_LT lv_LV mk_MK ms_MY nb_NO nl_BE nl_NL nn_NO pl_PL pt_BR pt_PT \
    ro_RO ru_RU sk_SK sl_SI sq_AL sr_RS sv_FI sv_SE sw_KE ta_IN th_TH tr_TR uk_UA ur_PK vi_VN zh_CN zh_HK zh_TW";

/// The oid of the fourth collation. The later ones follow it.
const FIRST_GENERATED_OID: u32 = 12_340;

/// A built-in collation, or one that `CREATE COLLATION` has derived from it.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Collation {
    base: u16,
    options: Options,
    /// The oid of a user's collation, or 0.
    object: u32,
}

struct Definition {
    name: String,
    /// `collprovider`.
    provider: char,
    /// The language tag, unless text sorts by its bytes.
    tag: Option<String>,
    letters: Letters,
    /// By the options.
    collators: OnceLock<Vec<OnceLock<CollatorBorrowed<'static>>>>,
}

static ALL: LazyLock<Vec<Definition>> = LazyLock::new(|| {
    let define = |name: &str, provider, tag: Option<&str>| {
        let letters = match (name, tag) {
            ("C" | "POSIX" | "ucs_basic", _) => Letters::Ascii,
            (_, Some(tag)) if matches!(&tag[..2], "tr" | "az") => Letters::Turkish,
            _ if provider == 'i' => Letters::Full,
            _ => Letters::Simple,
        };
        Definition { name: name.to_owned(), provider, tag: tag.map(str::to_owned), letters, collators: OnceLock::new() }
    };
    let mut all = vec![define("default", 'd', None)];
    all.extend(["C", "POSIX", "ucs_basic", "C.utf8", "C.UTF-8"].map(|name| define(name, 'c', None)));
    all.push(define("und-x-icu", 'i', Some("und")));
    for locale in LOCALES.split_whitespace() {
        let tag = locale.replace('_', "-");
        all.extend(["", ".utf8", ".UTF-8"].map(|suffix| define(&format!("{locale}{suffix}"), 'c', Some(&tag))));
        for tag in [&tag[..2], &tag] {
            let name = format!("{tag}-x-icu");
            if all.iter().all(|earlier| earlier.name != name) {
                all.push(define(&name, 'i', Some(tag)));
            }
        }
    }
    all
});

impl Collation {
    /// As the collation of a column, that of its database. Where text is compared, byte order with Unicode's letters.
    pub const DEFAULT: Collation = Collation::built_in(0);
    /// Byte order, and only the letters of ASCII.
    pub const C: Collation = Collation::built_in(1);

    const fn built_in(base: u16) -> Collation {
        Collation { base, options: Options::NONE, object: 0 }
    }

    /// The built-in ones, in the order of their oids.
    pub fn all() -> impl Iterator<Item = Collation> {
        (0..ALL.len() as u16).map(Collation::built_in)
    }

    /// The collation with exactly this name.
    pub fn named(name: &str) -> Option<Collation> {
        Collation::all().find(|collation| collation.name() == name)
    }

    /// The collation for a locale of the C library, whose encoding has several spellings.
    pub fn of_locale(locale: &str) -> Option<Collation> {
        let (language, encoding) = locale.split_once('.').unwrap_or((locale, "utf8"));
        match language {
            _ if !encoding.replace('-', "").eq_ignore_ascii_case("utf8") => None,
            "C" | "c" | "POSIX" | "posix" => Some(Collation::DEFAULT),
            _ => Collation::named(&format!("{language}.utf8")),
        }
    }

    /// The collation for one of ICU's locales, which may have options, as `und-u-ks-level2` does.
    pub fn of_icu_locale(locale: &str, is_deterministic: bool) -> crate::Result<Collation> {
        let unsupported = || crate::Error::unsupported(format_args!("the ICU locale \"{locale}\""));
        let (tag, options) = Options::parse(locale, is_deterministic).ok_or_else(unsupported)?;
        let language = tag.split('-').next().filter(|it| !matches!(*it, "" | "root")).unwrap_or("und");
        let named = |tag: &str| Collation::all().find(|it| it.name().eq_ignore_ascii_case(&format!("{tag}-x-icu")));
        Ok(Collation { options, ..named(&tag).or_else(|| named(language)).ok_or_else(unsupported)? })
    }

    /// The oid of a user's collation.
    pub fn object(self) -> Option<u32> {
        (self.object != 0).then_some(self.object)
    }

    /// The same rules, as those of a user's collation.
    pub fn of_object(self, object: u32) -> Collation {
        Collation { object, ..self }
    }

    /// The form that descriptors store.
    pub fn to_stored(self) -> String {
        let is_built_in = self == Collation::built_in(self.base);
        if is_built_in { self.name().to_owned() } else { format!("{} {} {}", self.name(), self.options.0, self.object) }
    }

    /// Reads the output of [`Collation::to_stored`].
    pub fn from_stored(text: &str) -> Option<Collation> {
        let [name, options, object] = Vec::from_iter(text.split(' '))[..] else { return Collation::named(text) };
        Some(Collation {
            options: Options(options.parse().ok()?),
            object: object.parse().ok()?,
            ..Collation::named(name)?
        })
    }

    /// False if texts with different bytes can be equal.
    #[inline]
    pub fn is_deterministic(self) -> bool {
        self.options.is_deterministic()
    }

    /// The default, unless the collation changes which texts are equal.
    pub fn for_equality(self) -> Collation {
        if self.is_deterministic() { Collation::DEFAULT } else { self.for_order() }
    }

    /// Whether two values of one type are equal.
    #[inline]
    pub fn equals(self, a: &Value, b: &Value) -> bool {
        a == b || !self.is_deterministic() && self.sort_key(a) == self.sort_key(b)
    }

    /// Whether values of the type can have a `COLLATE` clause.
    pub fn applies_to(ty: Type) -> bool {
        ty.base().is_string()
    }

    /// Whether a collation can change the order of the type's values.
    pub fn orders(ty: Type) -> bool {
        Collation::applies_to(ty) || ty.base().is_row() || matches!(ty.base(), Type::JSONB | Type::CITEXT)
    }

    /// The collation of a column of this type that declares none.
    pub fn of_type(ty: Type) -> Collation {
        if ty.base() == Type::NAME { Collation::C } else { Collation::DEFAULT }
    }

    /// Itself, unless it is the default.
    pub fn or(self, default: Collation) -> Collation {
        if self == Collation::DEFAULT { default } else { self }
    }

    fn definition(self) -> &'static Definition {
        &ALL[usize::from(self.base)]
    }

    /// `collname`, unless it is a user's.
    pub fn name(self) -> &'static str {
        &self.definition().name
    }

    /// Only the first three are the same in every release.
    pub fn oid(self) -> u32 {
        self.object()
            .or([100, 950, 951].get(usize::from(self.base)).copied())
            .unwrap_or_else(|| FIRST_GENERATED_OID + u32::from(self.base) - 3)
    }

    /// `collprovider`: `d` for the database's, `c` for the C library's and `i` for ICU's.
    pub fn provider(self) -> char {
        self.definition().provider
    }

    /// The language tag of a collation that does not sort by bytes.
    pub fn language(self) -> Option<&'static str> {
        self.definition().tag.as_deref()
    }

    /// False if it sorts by bytes.
    #[inline]
    pub fn is_linguistic(self) -> bool {
        self != Collation::DEFAULT && self.language().is_some()
    }

    /// Its rules for upper and lower case, and for classes of characters.
    #[inline]
    pub fn letters(self) -> Letters {
        if self == Collation::DEFAULT { Letters::Simple } else { self.definition().letters }
    }

    /// The default if it sorts by bytes, so that equal orders are equal values.
    pub fn for_order(self) -> Collation {
        let same = |other: &Collation| (other.provider(), other.language()) == (self.provider(), self.language());
        let first = Collation::all().find(same).filter(|_| self.is_linguistic());
        first.map_or(Collation::DEFAULT, |first| Collation { options: self.options, ..first })
    }

    /// The first collation with the same letters.
    pub fn for_letters(self) -> Collation {
        Collation::all().find(|other| other.letters() == self.letters()).unwrap_or(self)
    }

    fn collator(self) -> &'static CollatorBorrowed<'static> {
        let Definition { provider, tag, collators, .. } = self.definition();
        let all = collators.get_or_init(|| (0..=u8::MAX).map(|_| OnceLock::new()).collect());
        all[usize::from(self.options.0)]
            .get_or_init(|| self.options.collator(tag.as_deref().unwrap_or("und"), *provider))
    }

    /// The order of two values of one type.
    #[inline]
    pub fn compare(self, a: &Value, b: &Value) -> Ordering {
        if self.is_linguistic() { self.sort_key(a).cmp(&self.sort_key(b)) } else { a.cmp(b) }
    }

    /// A value whose own order is that of `value` in this linguistic collation. Only equal values have equal keys.
    pub fn sort_key(self, value: &Value) -> Value {
        let all = |values: &[Value]| values.iter().map(|value| self.sort_key(value)).collect();
        match value {
            Value::Text(text) => Value::Bytes(self.text_key(text).into()),
            Value::Folded(text) => Value::Bytes(self.text_key(&String::from_iter(crate::value::folded(text))).into()),
            Value::Padded(text) => Value::Bytes(self.text_key(unpadded(text)).into()),
            Value::Array(array) => Value::Array(Arc::new(Array {
                items: all(&array.items),
                inner: array.inner.clone(),
                lower: array.lower,
            })),
            Value::Record(record) => {
                Value::Array(Arc::new(Array { items: all(&record.values), inner: Vec::new(), lower: 1 }))
            }
            Value::Jsonb(json) => Value::Jsonb(Arc::new(self.json_key(json))),
            other => other.clone(),
        }
    }

    /// ICU's sort key, which has no zero byte, then a zero and, in a deterministic collation, the text to break ties.
    fn text_key(self, text: &str) -> Vec<u8> {
        let mut key = Vec::with_capacity(text.len() * 3 + 8);
        let Ok(()) = self.collator().write_sort_key_to(text, &mut key);
        key.push(0);
        if self.is_deterministic() {
            key.extend_from_slice(text.as_bytes());
        }
        key
    }

    /// The members of an object keep their places, by which objects are compared.
    fn json_key(self, json: &Json) -> Json {
        let text = |text: &str| self.text_key(text).into_iter().map(char::from).collect();
        match json {
            Json::String(string) => Json::String(text(string)),
            Json::Array(items) => Json::Array(items.iter().map(|item| self.json_key(item)).collect()),
            Json::Object(members) => {
                Json::Object(members.iter().map(|(key, value)| (text(key), self.json_key(value))).collect())
            }
            other => other.clone(),
        }
    }
}

impl fmt::Debug for Collation {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.to_stored())
    }
}
