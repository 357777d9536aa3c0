//! Counts records by group, and chooses what may leave the region.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use lc_catalogue::{ReportDefinition, ReportGroup, ReportResult};
use lc_db::erasure::{KeyHash, hash_of};

/// The exact figures of one table. They never leave the node.
pub(super) struct Tally<'a> {
    definition: &'a ReportDefinition,
    groups: BTreeMap<Option<String>, Exact>,
    /// Whether a record's value cannot be the name of a group.
    has_unnamed: bool,
    has_too_many: bool,
    /// The number of people that all groups remember.
    remembered: usize,
}

#[derive(Default)]
struct Exact {
    records: u64,
    members: People,
    /// The people whose records have added something other than 0 to `sum`.
    contributors: People,
    sum: f64,
}

/// Counts distinct people, up to the minimum size of a group.
#[derive(Default)]
struct People {
    count: u32,
    seen: BTreeSet<KeyHash>,
}

impl People {
    /// Adds a record, given its field `person`. Returns how many more people it remembers.
    fn add(&mut self, definition: &ReportDefinition, person: Option<&[u8]>) -> usize {
        if self.count >= definition.min_group {
            return 0;
        }
        // Records that name nobody may all be of one person, so they count as none.
        let is_new = person.is_some_and(|person| self.seen.insert(hash_of(person)));
        self.count += u32::from(is_new || definition.person.is_none());
        usize::from(is_new)
    }
}

impl<'a> Tally<'a> {
    pub(super) fn new(definition: &'a ReportDefinition) -> Tally<'a> {
        Tally { definition, groups: BTreeMap::new(), has_unnamed: false, has_too_many: false, remembered: 0 }
    }

    pub(super) fn definition(&self) -> &'a ReportDefinition {
        self.definition
    }

    /// Adds a record, given the values of its fields.
    pub(super) fn add(&mut self, group: Option<&[u8]>, number: Option<&[u8]>, person: Option<&[u8]>) {
        let name = match group.map(str::from_utf8) {
            None => None,
            Some(Ok(name)) if name.len() <= NAME_BYTES_MAX => Some(name.to_owned()),
            Some(_) => {
                self.has_unnamed = true;
                return;
            }
        };
        if self.remembered >= PEOPLE_MAX || self.groups.len() >= DISTINCT_MAX && !self.groups.contains_key(&name) {
            self.has_too_many = true;
            return;
        }
        let exact = self.groups.entry(name).or_default();
        exact.records += 1;
        self.remembered += exact.members.add(self.definition, person);
        let number = number.and_then(|text| str::from_utf8(text).ok()?.parse::<f64>().ok());
        if let Some(number) = number.filter(|number| number.is_finite() && *number != 0.0) {
            let clamp = self.definition.clamp.map_or(CLAMP_MAX, |clamp| clamp as f64);
            self.remembered += exact.contributors.add(self.definition, person);
            exact.sum += number.clamp(-clamp, clamp);
        }
    }

    /// Fills a result with the groups that are large enough.
    pub(super) fn release(self, result: ReportResult) -> ReportResult {
        if self.has_too_many {
            let error = format!(
                "the field has more than {DISTINCT_MAX} distinct values, or its groups have too many people to compare; \
                 group by another field"
            );
            return ReportResult { error: Some(error), ..result };
        }
        let (min_group, step) = (self.definition.min_group, u64::from(self.definition.round_to));
        let released = |(value, exact): (&Option<String>, &Exact)| ReportGroup {
            value: value.clone(),
            count: (exact.records + step / 2) / step * step,
            // A sum over few people would show their values, however many others are in the group.
            sum: (exact.contributors.count >= min_group).then(|| (exact.sum * 1e6).round() / 1e6),
        };
        let large = self.groups.iter().filter(|(_, exact)| exact.members.count >= min_group);
        let mut groups: Vec<ReportGroup> = large.map(released).collect();
        // Sorted after rounding, because the order of the exact counts would reveal more.
        groups.sort_by_key(|group| Reverse(group.count));
        groups.truncate(GROUPS_MAX);
        ReportResult { has_withheld: self.has_unnamed || groups.len() < self.groups.len(), groups, ..result }
    }
}

/// A longer value is hardly a category.
const NAME_BYTES_MAX: usize = 64;
/// About 15 MB of memory.
const DISTINCT_MAX: usize = 100_000;
/// About 50 MB of memory. A group remembers at most twice `min_group` people.
const PEOPLE_MAX: usize = 2_000_000;
/// Results are stored in the catalogue.
const GROUPS_MAX: usize = 100;
/// Keeps every sum finite.
const CLAMP_MAX: f64 = 1e18;

#[cfg(test)]
mod tests {
    use lc_catalogue::{ReportDefinition, ReportResult};

    use super::{DISTINCT_MAX, Tally};

    fn definition(person: Option<&str>) -> ReportDefinition {
        let (tables, field, person) = (Default::default(), Some("field".to_owned()), person.map(str::to_owned));
        let (group_by, sum) = (field.clone(), field);
        ReportDefinition { tables, group_by, sum, clamp: Some(100), person, min_group: 10, round_to: 10, every_ms: 0 }
    }

    fn released(records: impl Iterator<Item = (String, &'static str)>) -> ReportResult {
        let definition = definition(None);
        let mut tally = Tally::new(&definition);
        records.for_each(|(group, number)| tally.add(Some(group.as_bytes()), Some(number.as_bytes()), None));
        tally.release(ReportResult::default())
    }

    #[test]
    fn groups_and_sums_need_enough_distinct_people() {
        let definition = definition(Some("customer"));
        let mut tally = Tally::new(&definition);
        for order in 0..30u8 {
            tally.add(Some(b"nine"), Some(b"1"), Some(&[order % 9]));
            tally.add(Some(b"unnamed"), Some(b"1"), None);
            tally.add(Some(b"ten"), Some(if order % 10 == 0 { b"0" } else { b"1" }), Some(&[order % 10]));
        }
        let groups = tally.release(ReportResult::default()).groups;
        let groups: Vec<_> = groups.iter().map(|group| (group.value.as_deref(), group.count, group.sum)).collect();
        assert_eq!(groups, [(Some("ten"), 30, None)]);
    }

    #[test]
    fn small_groups_and_sums_of_few_records_stay_and_outliers_are_clamped() {
        let records = [("a", "2", 14), ("a", "1e9", 1), ("b", "0", 9), ("b", "NaN", 9), ("b", "7", 9), ("c", "1", 9)];
        let each = |(group, number, count): (&str, _, _)| std::iter::repeat_n((group.to_owned(), number), count);
        let result = released(records.into_iter().flat_map(each));
        let groups: Vec<_> =
            result.groups.iter().map(|group| (group.value.as_deref(), group.count, group.sum)).collect();
        assert_eq!(groups, [(Some("b"), 30, None), (Some("a"), 20, Some(128.0))]);
        assert!(result.has_withheld);
    }

    #[test]
    fn too_many_values_give_an_error_instead_of_wrong_counts() {
        let result = released((0..=DISTINCT_MAX).map(|number| (number.to_string(), "")));
        assert!(result.error.is_some() && result.groups.is_empty());
    }
}
