//! The locale of a database. It is kept among the database's settings, but only `CREATE DATABASE` can set it.

use std::collections::BTreeMap;

use lc_sql_syntax::ast::NamedOption;
use lc_sql_types::{Collation, Error, Letters, Result, bail, error};

type Values = BTreeMap<String, String>;

/// The options of `CREATE DATABASE` that choose the locale.
pub(crate) const OPTIONS: [&str; 5] = ["locale", "lc_collate", "lc_ctype", "locale_provider", "icu_locale"];
const SETTINGS: [&str; 3] = ["lc_collate", "lc_ctype", "icu_locale"];

pub(crate) struct DatabaseLocale {
    pub collate: String,
    pub ctype: String,
    pub icu: Option<String>,
}

impl DatabaseLocale {
    pub fn of(settings: &Values) -> DatabaseLocale {
        let [collate, ctype, icu] = SETTINGS.map(|name| settings.get(name).cloned());
        let or_c = |name: Option<String>| name.unwrap_or_else(|| "C".to_owned());
        DatabaseLocale { collate: or_c(collate), ctype: or_c(ctype), icu }
    }

    /// Removes the locale from a database's settings, and returns it.
    pub fn take(settings: &mut Values) -> Values {
        SETTINGS.iter().filter_map(|name| settings.remove_entry(*name)).collect()
    }

    /// The collation of text that names none.
    pub(crate) fn collation(&self) -> Option<Collation> {
        match &self.icu {
            Some(tag) => Collation::named(&format!("{}-x-icu", tag.split('.').next()?.replace('_', "-"))),
            None => Collation::of_locale(&self.collate),
        }
    }
}

/// The settings of a new database. There are none for byte order, which every release knows.
pub(crate) fn settings_for(options: &[NamedOption]) -> Result<Values> {
    let get = |name: &str| options.iter().find(|option| option.name == name)?.value.clone();
    let [collate, ctype] = ["lc_collate", "lc_ctype"].map(|name| get(name).or_else(|| get("locale")));
    let icu = match (get("locale_provider").map(|name| name.to_ascii_lowercase()).as_deref(), get("icu_locale")) {
        (None | Some("libc"), None) => None,
        (None | Some("libc"), Some(_)) => {
            bail!(INVALID_OBJECT_DEFINITION, "ICU locale cannot be specified unless locale provider is ICU")
        }
        (Some("icu"), tag) => Some(
            tag.or_else(|| get("locale"))
                .ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "ICU locale must be specified"))?,
        ),
        (Some(other), _) => bail!(INVALID_OBJECT_DEFINITION, "unrecognized locale provider: {other}"),
    };
    let given = SETTINGS.into_iter().zip([collate, ctype, icu]);
    let settings: Values = given.filter_map(|(name, value)| Some((name.to_owned(), value?))).collect();
    let locale = DatabaseLocale::of(&settings);
    let unknown = |name: &str| {
        error!(WRONG_OBJECT_TYPE, "invalid locale name: \"{name}\"").with_hint("pg_collation lists the known names.")
    };
    let known = |name: &str| Collation::of_locale(name).ok_or_else(|| unknown(name));
    let (_, ctype) = (known(&locale.collate)?, known(&locale.ctype)?);
    let collation = locale.collation().ok_or_else(|| unknown(locale.icu.as_deref().unwrap_or_default()))?;
    if locale.icu.is_none() && (ctype.letters() == Letters::Turkish) != (collation.letters() == Letters::Turkish) {
        return Err(Error::unsupported("a Turkish locale for only one of LC_COLLATE and LC_CTYPE"));
    }
    Ok(if collation.is_linguistic() || ctype.is_linguistic() { settings } else { Values::new() })
}
