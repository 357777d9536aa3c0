//! `CREATE COLLATION`, and the collations that columns and index keys store.

use lc_sql_syntax::ast::{CollationSource, Name, NamedOption, ObjectKind};
use lc_sql_txn::{Format, LockMode, LockName, LockWait};
use lc_sql_types::{Collation, Error, Result, SqlState, Type, bail, error};

use super::{lookup, names, namespace, save, skip_duplicate};
use crate::bind::{find_collation, resolve_collation};
use crate::context::Context;
use crate::expr::Derivation;
use crate::schema::{NamedCollation, Object};

pub(super) fn create(cx: &mut Context, name: &Name, if_not_exists: bool, source: &CollationSource) -> Result<()> {
    let (locale, rules) = match source {
        CollationSource::Options(options) => of_options(options)?,
        CollationSource::Copy(other) => copy(cx, find_collation(cx, other)?)?,
    };
    let namespace = namespace::for_new(cx, name, false)?;
    match names::claim(cx, ObjectKind::Collation, namespace, &name.name) {
        Err(error) if error.state == SqlState::DUPLICATE_OBJECT => return skip_duplicate(cx, if_not_exists, error),
        claimed => claimed?,
    }
    let header = names::header(cx, namespace, &name.name)?;
    save(cx, NamedCollation { header, locale, rules })
}

fn copy(cx: &Context, other: Collation) -> Result<(String, Collation)> {
    match other.object().and_then(|oid| cx.schema.object(oid)) {
        Some(Object::Collation(it)) => Ok((it.locale.clone(), it.rules)),
        _ if other == Collation::DEFAULT => bail!(INVALID_OBJECT_DEFINITION, "collation \"default\" cannot be copied"),
        _ => Ok((other.name().trim_end_matches("-x-icu").replace("ucs_basic", "C"), other)),
    }
}

fn of_options(options: &[NamedOption]) -> Result<(String, Collation)> {
    const NAMES: [&str; 6] = ["locale", "lc_collate", "lc_ctype", "provider", "deterministic", "version"];
    if let Some(unknown) = options.iter().find(|it| !NAMES.contains(&&*it.name)) {
        return Err(error!(SYNTAX_ERROR, "collation attribute \"{}\" not recognized", unknown.name).at(unknown.pos.0));
    }
    let find = |name: &str| options.iter().find(|it| it.name == name);
    let [locale, order, letters, provider, ..] = NAMES.map(|name| find(name).and_then(|it| it.value.as_deref()));
    let Some(is_deterministic) = find("deterministic").map_or(Some(true), NamedOption::as_bool) else {
        bail!(SYNTAX_ERROR, "deterministic requires a Boolean value");
    };
    match (&*provider.unwrap_or("libc").to_ascii_lowercase(), locale.or(order.filter(|_| letters.is_some()))) {
        ("icu", _) if locale.is_none() => bail!(INVALID_OBJECT_DEFINITION, "parameter \"locale\" must be specified"),
        ("icu", Some(locale)) => Ok((locale.to_owned(), Collation::of_icu_locale(locale, is_deterministic)?)),
        ("libc", None) => {
            bail!(INVALID_OBJECT_DEFINITION, "parameters \"lc_collate\" and \"lc_ctype\" must be specified")
        }
        ("libc", _) if !is_deterministic => {
            bail!(FEATURE_NOT_SUPPORTED, "nondeterministic collations not supported with this provider")
        }
        ("libc", _) if order != letters => Err(Error::unsupported("a collation whose LC_COLLATE and LC_CTYPE differ")),
        ("libc", Some(locale)) => {
            let found = Collation::named(locale).filter(|it| it.provider() == 'c').or(Collation::of_locale(locale));
            let found = found.filter(|it| *it != Collation::DEFAULT).map(|rules| (locale.to_owned(), rules));
            found.ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "could not create locale \"{locale}\""))
        }
        (other, _) => bail!(INVALID_OBJECT_DEFINITION, "unrecognized collation provider: {other}"),
    }
}

/// The collation of a `COLLATE` clause in a definition.
pub(super) fn written(cx: &mut Context, name: Option<&Name>, ty: Type) -> Result<Collation> {
    let Some(name) = name else { return Ok(Collation::DEFAULT) };
    let collation = lookup::with_locks(cx, LockMode::AccessShare, |cx| {
        let collation = resolve_collation(cx, name, ty).map_err(|error| error.at(name.pos.0))?;
        Ok((collation, Vec::from_iter(collation.object())))
    })?;
    let stored = storable(cx, collation)?;
    if stored != collation {
        let warning = error!(WARNING, "collation \"{}\" is not recorded before format level 15", collation.name());
        cx.session.warning(warning.with_hint("The text sorts by bytes. Set the collation again after the upgrade."));
    }
    Ok(stored)
}

/// The collation of a column or key that is defined by an expression.
pub(super) fn inherited(cx: &Context, derivation: Derivation) -> Result<Collation> {
    let collation = derivation.declared()?;
    collation
        .object()
        .iter()
        .try_for_each(|oid| cx.txn.lock(LockName::Object(*oid), LockMode::AccessShare, LockWait::Wait).map(drop))?;
    storable(cx, collation)
}

/// Release 76bd8ea accepts the collations that sort by bytes, but cannot read a descriptor that has one.
fn storable(cx: &Context, collation: Collation) -> Result<Collation> {
    Ok(if cx.txn.format()? < Format::Level15 && !collation.is_linguistic() { Collation::DEFAULT } else { collation })
}
