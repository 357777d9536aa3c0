//! Storage parameters. Only those that cannot affect results are accepted.

use lc_sql_syntax::ast::NamedOption;
use lc_sql_types::{Result, bail, parse_bool};

/// The numeric parameters with their ranges.
const NUMBERS: &[(&str, f64, f64)] = &[
    ("fillfactor", 10.0, 100.0),
    ("parallel_workers", 0.0, 1024.0),
    ("toast_tuple_target", 128.0, 8160.0),
    ("log_autovacuum_min_duration", -1.0, i32::MAX as f64),
    ("autovacuum_vacuum_threshold", 0.0, i32::MAX as f64),
    ("autovacuum_vacuum_insert_threshold", -1.0, i32::MAX as f64),
    ("autovacuum_analyze_threshold", 0.0, i32::MAX as f64),
    ("autovacuum_vacuum_scale_factor", 0.0, 100.0),
    ("autovacuum_vacuum_insert_scale_factor", 0.0, 100.0),
    ("autovacuum_analyze_scale_factor", 0.0, 100.0),
    ("autovacuum_vacuum_cost_delay", 0.0, 100.0),
    ("autovacuum_vacuum_cost_limit", 1.0, 1e4),
    ("autovacuum_freeze_min_age", 0.0, 1e9),
    ("autovacuum_freeze_max_age", 1e5, 2e9),
    ("autovacuum_freeze_table_age", 0.0, 2e9),
    ("autovacuum_multixact_freeze_min_age", 0.0, 1e9),
    ("autovacuum_multixact_freeze_max_age", 1e4, 2e9),
    ("autovacuum_multixact_freeze_table_age", 0.0, 2e9),
    ("vacuum_cleanup_index_scale_factor", 0.0, 1e10),
    ("gin_pending_list_limit", 64.0, i32::MAX as f64),
    ("pages_per_range", 1.0, 131_072.0),
];
const SWITCHES: &[&str] = &[
    "autovacuum_enabled",
    "vacuum_truncate",
    "vacuum_index_cleanup",
    "user_catalog_table",
    "deduplicate_items",
    "fastupdate",
    "autosummarize",
    "buffering",
];

pub(super) fn new(given: &[NamedOption]) -> Result<Vec<String>> {
    let mut options = Vec::new();
    set(&mut options, given)?;
    Ok(options)
}

pub(super) fn set(options: &mut Vec<String>, given: &[NamedOption]) -> Result<()> {
    for option in given.iter().filter(|option| option.name != "oids" || option.as_bool() != Some(false)) {
        let (name, value) = (&*option.name, option.value.as_deref().unwrap_or("true"));
        // No table has a TOAST table, so its parameters are only checked. Those of vacuuming apply to it.
        let of_toast = name.strip_prefix("toast.").filter(|name| name.contains("vacuum") && !name.contains("analyze"));
        let name = of_toast.unwrap_or(name);
        let is_valid = match NUMBERS.iter().find(|(known, ..)| *known == name) {
            Some(&(_, min, max)) => value.parse().is_ok_and(|number: f64| (min..=max).contains(&number)),
            None if matches!(name, "vacuum_index_cleanup" | "buffering") && value.eq_ignore_ascii_case("auto") => true,
            None if SWITCHES.contains(&name) => parse_bool(value).is_some(),
            None => bail!(INVALID_PARAMETER_VALUE, "unrecognized parameter \"{name}\""),
        };
        if !is_valid {
            bail!(INVALID_PARAMETER_VALUE, "invalid value for option \"{name}\": {value}");
        }
        reset(options, std::slice::from_ref(option));
        options.extend(of_toast.is_none().then(|| format!("{name}={value}")));
    }
    Ok(())
}

pub(super) fn reset(options: &mut Vec<String>, given: &[NamedOption]) {
    options.retain(|option| !given.iter().any(|given| option.split('=').next() == Some(&given.name)));
}
