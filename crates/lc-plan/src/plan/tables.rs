//! The tables of a plan, and the wishes for them.

use lc_policy::{Preset, suggestion};

use super::{Region, Table, Wishes, WrittenFrom};
use crate::Error;
use crate::document::{Given, Range, Section};

/// Reads every table. Wishes at the top of the file hold for all tables that do not say otherwise.
pub(super) fn read(section: Option<&Section>, top: &Section, regions: &[Region]) -> Result<Vec<Table>, Error> {
    let sections = section.map(Section::sections).transpose()?.unwrap_or_default();
    if sections.is_empty() {
        // All data as one table, so that a plan of a few lines has an answer, too.
        return Ok(vec![Table { name: "data".to_owned(), ..table(&Section::absent(), top, regions)? }]);
    }
    if let Some(further) = sections.get(TABLES_MAX) {
        return Err(Error::at(further.line, format!("a plan has at most {TABLES_MAX} tables")));
    }
    let mut tables = Vec::new();
    for section in &sections {
        check_name(section)?;
        tables.push(table(section, top, regions)?);
    }
    share_requests(&sections, &mut tables)?;
    Ok(tables)
}

/// Tables that say no share of the requests divide equally what the others leave.
fn share_requests(sections: &[&Section], tables: &mut [Table]) -> Result<(), Error> {
    let said = sections.iter().map(|section| section.number("requests_percent", Range::Percent));
    let said = said.collect::<Result<Vec<Option<Given<f64>>>, Error>>()?;
    let sum: f64 = said.iter().flatten().map(|given| given.value).sum();
    let last = said.iter().flatten().last().map_or(1, |given| given.line);
    if sum > 100.001 {
        return Err(Error::at(
            last,
            format!("requests_percent of all tables adds up to {sum}, which is more than 100"),
        ));
    }
    let silent = said.iter().filter(|given| given.is_none()).count();
    if silent == 0 && sum < 99.999 {
        return Err(Error::at(
            last,
            format!("requests_percent of all tables adds up to {sum}, but must add up to 100"),
        ));
    }
    for (table, given) in tables.iter_mut().zip(said) {
        table.requests_percent = given.map_or((100.0 - sum) / silent.max(1) as f64, |given| given.value);
    }
    Ok(())
}

fn table(section: &Section, top: &Section, regions: &[Region]) -> Result<Table, Error> {
    section.only(&[TABLE, WISHES].concat())?;
    let number = |name: &str, range: Range| match section.number(name, range)? {
        Some(given) => Ok(Some(given)),
        None => top.number(name, range),
    };
    let flag = |name: &str| match section.flag(name)? {
        Some(given) => Ok::<_, Error>(Some(given)),
        None => top.flag(name),
    };
    let stays_in = match section.words("stays_in")? {
        Some(given) => Some(given),
        None => top.words("stays_in")?,
    };
    let exact = flag("exact")?.filter(|given| given.value);
    let wishes = Wishes {
        write_ms: number("write_ms", Range::Positive)?,
        read_ms: number("read_ms", Range::Positive)?,
        may_lose_s: number("may_lose_s", Range::Amount)?,
        back_within_s: number("back_within_s", Range::Positive)?,
        exact_line: exact.as_ref().map_or(0, |given| given.line),
        stays_in_line: stays_in.as_ref().map_or(0, |given| given.line),
    };
    let stays_in = stays_in.map(|given| holders(&given, regions)).transpose()?.unwrap_or_default();
    Ok(Table {
        name: section.name.clone(),
        requests_percent: 100.0,
        writes_percent: number("writes_percent", Range::Percent)?.map_or(WRITES_PERCENT, |given| given.value),
        value_bytes: number("value_bytes", Range::Positive)?.map_or(VALUE_BYTES, |given| given.value),
        records: number("records", Range::Amount)?.map(|given| given.value),
        written_from: written_from(section, top)?,
        exact: exact.is_some(),
        read_latest: flag("read_latest")?.is_some_and(|given| given.value),
        conflicts_percent: number("conflicts_percent", Range::Percent)?.map(|given| given.value),
        home: home(section, regions, &stays_in)?,
        preset: section.word("preset")?.map(preset).transpose()?,
        stays_in,
        wishes,
    })
}

/// Regions by their names or by their jurisdictions.
fn holders(given: &Given<Vec<String>>, regions: &[Region]) -> Result<Vec<String>, Error> {
    let is_meant = |region: &Region, word: &String| region.name == *word || region.jurisdictions.contains(word);
    if let Some(unknown) = given.value.iter().find(|word| !regions.iter().any(|region| is_meant(region, word))) {
        let laws = regions.iter().flat_map(|region| region.jurisdictions.iter().map(String::as_str));
        let mut known: Vec<&str> = regions.iter().map(|region| region.name.as_str()).chain(laws).collect();
        known.sort_unstable();
        known.dedup();
        let near = suggestion(unknown, known.iter().copied());
        let what =
            format!("stays_in: the plan has no region or jurisdiction '{unknown}'{near}\nknown: {}", known.join(", "));
        return Err(Error::at(given.line, what));
    }
    if given.value.is_empty() {
        return Err(Error::at(given.line, "stays_in names no region, so no region could store the records"));
    }
    let meant = regions.iter().filter(|region| given.value.iter().any(|word| is_meant(region, word)));
    Ok(meant.map(|region| region.name.clone()).collect())
}

fn home(section: &Section, regions: &[Region], stays_in: &[String]) -> Result<Option<String>, Error> {
    let Some(given) = section.word("home")? else { return Ok(None) };
    let holders = regions.iter().map(|region| region.name.as_str());
    let holders: Vec<&str> =
        holders.filter(|name| stays_in.is_empty() || stays_in.iter().any(|held| held == name)).collect();
    match holders.contains(&given.value.as_str()) {
        true => Ok(Some(given.value)),
        false => {
            let near = suggestion(&given.value, holders.iter().copied());
            let what = format!(
                "home: the table is not stored in a region '{}'{near}\nregions that store it: {}",
                given.value,
                holders.join(", ")
            );
            Err(Error::at(given.line, what))
        }
    }
}

fn preset(given: Given<String>) -> Result<&'static Preset, Error> {
    Preset::named(&given.value).map_err(|error| Error::at(given.line, error.to_string()))
}

fn written_from(section: &Section, top: &Section) -> Result<WrittenFrom, Error> {
    let given = match section.word("written_from")? {
        Some(given) => Some(given),
        None => top.word("written_from")?,
    };
    let Some(Given { value, line }) = given else { return Ok(WrittenFrom::Everywhere) };
    match value.replace([' ', '_'], "-").as_str() {
        "everywhere" => Ok(WrittenFrom::Everywhere),
        "own-region" => Ok(WrittenFrom::OwnRegion),
        "one-region" => Ok(WrittenFrom::OneRegion),
        _ => {
            let near = suggestion(&value, ["everywhere", "own-region", "one-region"]);
            let settings = "everywhere (several regions write the same record), own-region (each record has a region that mostly writes it), one-region";
            Err(Error::at(line, format!("written_from = '{value}': unknown value{near}\nvalues: {settings}")))
        }
    }
}

/// The same rule as for the tables of a cluster.
fn check_name(section: &Section) -> Result<(), Error> {
    let name = &section.name;
    let fits = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.'))
        && name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_lowercase());
    match fits {
        true => Ok(()),
        false => {
            let right = format!(
                "invalid table name '{name}': use at most {NAME_BYTES_MAX} letters, digits, - _ and ., \
                 starting with a letter"
            );
            Err(Error::at(section.line, right))
        }
    }
}

const TABLE: &[&str] = &["requests_percent", "preset", "home"];
/// Settings that may also stand at the top of the file, for all tables.
pub(super) const WISHES: &[&str] = &[
    "writes_percent",
    "value_bytes",
    "records",
    "write_ms",
    "read_ms",
    "may_lose_s",
    "back_within_s",
    "written_from",
    "exact",
    "read_latest",
    "conflicts_percent",
    "stays_in",
];
/// Nine reads for each write.
const WRITES_PERCENT: f64 = 10.0;
const VALUE_BYTES: f64 = 500.0;
const TABLES_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 64;
