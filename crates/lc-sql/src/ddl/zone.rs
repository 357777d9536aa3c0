//! `ALTER TABLE … CONFIGURE ZONE`, with constraints on regions.

use std::collections::{BTreeMap, BTreeSet};

use lc_sql_syntax::ast::{self, Name, NamedOption, ObjectKind};
use lc_sql_txn::LockMode;
use lc_sql_types::{Error, Result, bail, error};

use super::{RegionPlan, locality, lookup};
use crate::context::Context;
use crate::schema::{Locality, Regions, Table, ZoneConfig};

/// Creates and places the partition that [`configure`] will use.
pub(crate) fn prepare(cx: &mut Context, name: &Name, if_exists: bool, given: &ast::ZoneConfig) -> Result<()> {
    lookup::refresh(cx)?;
    let found = lookup::find(cx, ObjectKind::Table, name);
    let (Some(oid), ast::ZoneConfig::Using(options)) = (lookup::optional(cx, if_exists, found)?, given) else {
        return Ok(());
    };
    let zone = resolve(&*locality::regions(cx)?, &lookup::table(cx, oid)?, options)?;
    RegionPlan::with_zone(cx, &zone)?.place(cx)
}

pub(super) fn configure(cx: &mut Context, table: &Table, given: &ast::ZoneConfig) -> Result<()> {
    let locality = match (given, &table.locality) {
        (ast::ZoneConfig::Discard, Locality::Zone(_)) => locality::regions(cx)?.primary_locality(),
        (ast::ZoneConfig::Discard, _) => return Ok(()),
        (ast::ZoneConfig::Using(options), _) => {
            let zone = resolve(&*locality::lock_regions(cx, LockMode::AccessExclusive)?, table, options)?;
            let plan = RegionPlan::with_zone(cx, &zone)?;
            plan.place(cx)?;
            plan.store(cx)?;
            Locality::Zone(zone)
        }
    };
    locality::relocate(cx, table, locality, &[])
}

/// A variable that is not given keeps its value.
fn resolve(regions: &Regions, table: &Table, options: &[NamedOption]) -> Result<ZoneConfig> {
    let (Some(partition), Locality::Primary | Locality::Region(_) | Locality::Zone(_)) =
        (table.partitions.first(), &table.locality)
    else {
        let error = Error::unsupported("a zone configuration for a GLOBAL or REGIONAL BY ROW table");
        return Err(error.with_hint("A super region restricts the rows of a REGIONAL BY ROW table."));
    };
    let (mut placement, mut preferred) = (regions.placement_of(partition).map(<[_]>::to_vec), None);
    for NamedOption { name, value, pos, .. } in options {
        let text = value.as_deref().unwrap_or_default();
        let parsed = match name.as_str() {
            "constraints" => constraints(regions, text).map(|regions| placement = regions),
            "lease_preferences" => preference(text).map(|region| preferred = region),
            _ => Err(Error::unsupported(format_args!("the zone variable {name}"))),
        };
        parsed.map_err(|error| error.at(pos.0))?;
    }
    let mut home = preferred.unwrap_or(regions.home_of(partition)).to_owned();
    if let Some(names) = placement.as_ref().filter(|names| !names.contains(&home)) {
        match names.first() {
            None => bail!(INVALID_PARAMETER_VALUE, "the constraints exclude every region"),
            Some(first) if preferred.is_none() => first.clone_into(&mut home),
            Some(_) => bail!(INVALID_PARAMETER_VALUE, "the constraints exclude the preferred region \"{home}\""),
        }
    }
    Ok(ZoneConfig { home, regions: placement })
}

/// Reads `[+region=a]`, `[-region=a, -region=b]` or `{"+region=a": 1, "+region=b": 1}`.
fn constraints(regions: &Regions, text: &str) -> Result<Option<Vec<String>>> {
    let mut given = BTreeMap::<bool, BTreeSet<&str>>::new();
    let counted = enclosed(text, '{', '}');
    for item in items(counted.or(enclosed(text, '[', ']')).ok_or_else(|| malformed(text))?) {
        // Every node of a region stores the rows, whatever the count.
        let item = match (counted, item.rsplit_once(':')) {
            (None, _) => item,
            (Some(_), Some((item, count))) if count.trim().parse::<u32>().is_ok_and(|count| count > 0) => item,
            (Some(_), _) => return Err(malformed(text)),
        };
        let (is_required, region) = constraint(item)?;
        locality::partition_of(regions, region)?;
        given.entry(is_required).or_default().insert(region);
    }
    let is_allowed = |name: &&str| given.iter().all(|(is_required, names)| names.contains(name) == *is_required);
    let allowed = regions.regions.iter().map(|it| it.name.as_str()).filter(is_allowed);
    Ok((!given.is_empty()).then(|| allowed.map(str::to_owned).collect()))
}

/// Reads `[[+region=a]]` or `[]`.
fn preference(text: &str) -> Result<Option<&str>> {
    let mut preferences = items(enclosed(text, '[', ']').ok_or_else(|| malformed(text))?);
    let Some(first) = preferences.next() else { return Ok(None) };
    if preferences.next().is_none()
        && let (true, region) = constraint(enclosed(first, '[', ']').ok_or_else(|| malformed(text))?)?
    {
        return Ok(Some(region));
    }
    Err(Error::unsupported("a lease preference other than one required region"))
}

/// Whether the region is required or prohibited, and its name.
fn constraint(text: &str) -> Result<(bool, &str)> {
    match enclosed(text, '"', '"').unwrap_or(text.trim()).split_once('=') {
        Some(("+region", region)) => Ok((true, region)),
        Some(("-region", region)) => Ok((false, region)),
        _ => Err(Error::unsupported("a zone constraint other than +region=NAME and -region=NAME")),
    }
}

fn enclosed(text: &str, open: char, close: char) -> Option<&str> {
    text.trim().strip_prefix(open)?.strip_suffix(close)
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.trim().split_terminator(',')
}

fn malformed(text: &str) -> Error {
    error!(INVALID_PARAMETER_VALUE, "invalid zone configuration \"{text}\"")
        .with_hint("For example: constraints = '[+region=eu-west]', lease_preferences = '[[+region=eu-west]]'.")
}
