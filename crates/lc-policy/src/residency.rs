//! The residency dials: the jurisdiction that a table must stay in, and what other regions may do with its records.

use crate::contradiction::{Problem, contradiction};
use crate::error::after;
use crate::given::Given;
use crate::suggestion::{nearest_name, suggestion};
use crate::text::{Words, clipped, wrong};
use crate::{Dial, Error, Merge, Placement, Policy, Topology};

/// A table's residency dials. The defaults restrict nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Residency {
    /// The jurisdiction that every region of the placement must be in.
    pub within: Option<String>,
    /// Whether writes to keys outside the table's partitions are refused.
    pub is_partitioned: bool,
    /// The hash fields that are copied to every region, sorted.
    pub global_fields: Vec<String>,
    /// What a region outside the placement does with a command on other data.
    pub outside: Outside,
    /// Whether global fields are also copied for keys whose names are not opaque ids.
    pub allows_any_keys: bool,
}

/// The `outside` dial.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Outside {
    /// The region refuses the command.
    #[default]
    Refuse,
    /// The region forwards the command to a region of the table, and stores nothing.
    Forward,
}

/// The residency dials to change; `None` leaves one as it is.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ResidencyChange {
    /// The jurisdiction; `Some(None)` removes the constraint.
    pub within: Option<Option<String>>,
    is_partitioned: Option<bool>,
    global_fields: Option<Vec<String>>,
    outside: Option<Outside>,
    allows_any_keys: Option<bool>,
}

impl Residency {
    /// Whether every dial has its default.
    pub fn is_default(&self) -> bool {
        *self == Residency::default()
    }

    /// Whether this hash field is copied to every region.
    pub fn is_global(&self, field: &[u8]) -> bool {
        self.global_fields.iter().any(|name| name.as_bytes() == field)
    }

    /// Whether a region outside the placement may get the reply to any command.
    pub fn allows_transit(&self) -> bool {
        self.outside == Outside::Forward || !self.global_fields.is_empty()
    }

    /// The setting of a residency dial in words.
    pub(crate) fn setting(&self, dial: Dial) -> String {
        let either = |is_second: bool, words: [&str; 2]| words[usize::from(is_second)].to_owned();
        match dial {
            Dial::Within => self.within.clone().unwrap_or_else(|| ANYWHERE.to_owned()),
            Dial::Partitioned => either(self.is_partitioned, PARTITIONED),
            Dial::GlobalFields if self.global_fields.is_empty() => NONE.to_owned(),
            Dial::GlobalFields => self.global_fields.join(","),
            Dial::Outside => either(self.outside == Outside::Forward, OUTSIDE),
            Dial::KeyNames => either(self.allows_any_keys, KEY_NAMES),
            _ => String::new(),
        }
    }
}

impl Policy {
    /// Whether these dials forbid some data to be in a region, or to be read there, where `earlier` allowed it.
    pub fn restricts_more_than(&self, earlier: &Policy) -> bool {
        let loses_region = match &earlier.placement {
            Placement::Everywhere => self.placement != Placement::Everywhere,
            Placement::Regions(names) => names.iter().any(|name| !self.placement.holds(name)),
        };
        let (now, then) = (&self.residency, &earlier.residency);
        loses_region
            || self.placement != Placement::Everywhere && self.hash_tags && !earlier.hash_tags
            || now.within.is_some() && now.within != then.within
            || now.is_partitioned && !then.is_partitioned
            || then.global_fields.iter().any(|field| !now.global_fields.contains(field))
            || then.outside == Outside::Forward && now.outside == Outside::Refuse
            || then.allows_any_keys && !now.allows_any_keys
    }
}

impl ResidencyChange {
    pub(crate) fn apply(&self, to: &Residency) -> Residency {
        Residency {
            within: self.within.as_ref().unwrap_or(&to.within).clone(),
            is_partitioned: self.is_partitioned.unwrap_or(to.is_partitioned),
            global_fields: self.global_fields.as_ref().unwrap_or(&to.global_fields).clone(),
            outside: self.outside.unwrap_or(to.outside),
            allows_any_keys: self.allows_any_keys.unwrap_or(to.allows_any_keys),
        }
    }

    pub(crate) fn names(&self, dial: Dial) -> bool {
        match dial {
            Dial::Within => self.within.is_some(),
            Dial::Partitioned => self.is_partitioned.is_some(),
            Dial::GlobalFields => self.global_fields.is_some(),
            Dial::Outside => self.outside.is_some(),
            Dial::KeyNames => self.allows_any_keys.is_some(),
            _ => false,
        }
    }

    pub(crate) fn give(&mut self, dial: Dial, given: Given) -> Result<(), Error> {
        match dial {
            Dial::Within => self.within = Some(parse_within(given.text(dial)?)?),
            Dial::Partitioned => self.is_partitioned = Some(is_second(dial, &given, PARTITIONED)?),
            Dial::GlobalFields => self.global_fields = Some(parse_fields(given)?),
            Dial::Outside if is_second(dial, &given, OUTSIDE)? => self.outside = Some(Outside::Forward),
            Dial::Outside => self.outside = Some(Outside::Refuse),
            Dial::KeyNames => self.allows_any_keys = Some(is_second(dial, &given, KEY_NAMES)?),
            _ => {}
        }
        Ok(())
    }
}

/// Parses a dial with two settings.
fn is_second(dial: Dial, given: &Given, settings: [&str; 2]) -> Result<bool, Error> {
    let words = Words::of(dial, given.text(dial)?)?;
    let position = settings.iter().position(|setting| *setting == words.word && words.argument.is_none());
    position.map(|position| position == 1).ok_or_else(|| words.unknown(&settings))
}

fn parse_within(text: &str) -> Result<Option<String>, Error> {
    let name = text.trim().to_ascii_lowercase();
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        return Err(wrong(Dial::Within, text, "must be one jurisdiction, such as eu, or anywhere"));
    }
    Ok(Some(name).filter(|name| name != ANYWHERE))
}

fn parse_fields(given: Given) -> Result<Vec<String>, Error> {
    let shown = given.to_string();
    let mut names: Vec<String> = match given {
        Given::Names(names) => names,
        given => given.text(Dial::GlobalFields)?.split(',').map(|name| name.trim().to_owned()).collect(),
    };
    names.sort_unstable();
    names.dedup();
    let is_invalid = |name: &String| name.is_empty() || name.trim() != name || name.contains([',', '*']);
    let why = match &names[..] {
        [only] if only == NONE => return Ok(Vec::new()),
        _ if names.iter().any(|name| name == NONE) => "none cannot be part of a list",
        _ if names.iter().any(is_invalid) => "must be none, or a comma-separated list of field names without patterns",
        _ if names.len() > GLOBAL_FIELDS_MAX => "at most 64 fields can be global",
        _ => return Ok(names),
    };
    Err(wrong(Dial::GlobalFields, &shown, why))
}

impl Topology {
    /// The names of the regions in a jurisdiction, sorted.
    pub fn regions_within(&self, jurisdiction: &str) -> Vec<String> {
        let inside = self.regions.iter().filter(|region| region.jurisdictions.iter().any(|it| it == jurisdiction));
        let mut names: Vec<String> = inside.map(|region| region.name.clone()).collect();
        names.sort_unstable();
        names
    }

    /// The part of a placement that is in a jurisdiction, or the whole jurisdiction if there is no such part. `None` if
    /// the jurisdiction has no region.
    pub fn placement_within(&self, jurisdiction: &str, placement: &Placement) -> Option<Placement> {
        let mut names = self.regions_within(jurisdiction);
        if names.iter().any(|name| placement.holds(name)) {
            names.retain(|name| placement.holds(name));
        }
        (!names.is_empty()).then_some(Placement::Regions(names))
    }
}

fn with(policy: &Policy, residency: Residency) -> Policy {
    Policy { residency, ..policy.clone() }
}

pub(crate) fn placement_is_within_the_jurisdiction(policy: &Policy, topology: &Topology) -> Option<Problem> {
    let within = policy.residency.within.as_deref()?;
    let Some(placement) = topology.placement_within(within, &policy.placement) else {
        return unknown_jurisdiction(policy, within, topology);
    };
    let inside = topology.regions_within(within);
    let reason = match &policy.placement {
        Placement::Everywhere => format!("within={within} needs a list of regions, because a new one may be anywhere"),
        Placement::Regions(names) => {
            let outside = names.iter().find(|name| !inside.contains(name))?;
            format!("within={within} forbids {}, which is not in that jurisdiction", clipped(outside))
        }
    };
    contradiction(Dial::Placement, reason, Policy { placement, ..policy.clone() })
}

fn unknown_jurisdiction(policy: &Policy, within: &str, topology: &Topology) -> Option<Problem> {
    let mut known: Vec<&str> = topology.regions.iter().flat_map(|it| &it.jurisdictions).map(String::as_str).collect();
    known.sort_unstable();
    known.dedup();
    let reason = format!(
        "no region is in this jurisdiction{}add it with `lightcone region set REGION --jurisdictions NAMES` (known: {})",
        after(&suggestion(within, known.iter().copied())),
        if known.is_empty() { NONE.to_owned() } else { clipped(&known.join(", ")) }
    );
    let within = nearest_name(within, known.iter().copied()).map(str::to_owned);
    contradiction(Dial::Within, reason, with(policy, Residency { within, ..policy.residency.clone() }))
}

pub(crate) fn global_fields_need_hashes(policy: &Policy, _: &Topology) -> Option<Problem> {
    if policy.residency.global_fields.is_empty() || policy.merge.keeps_types() {
        return None;
    }
    let reason = "global_fields are fields of hashes, which need merge=typed or lww".to_owned();
    contradiction(Dial::Merge, reason, Policy { merge: Merge::Typed, ..policy.clone() })
}

const ANYWHERE: &str = "anywhere";
const NONE: &str = "none";
const PARTITIONED: [&str; 2] = ["off", "on"];
const OUTSIDE: [&str; 2] = ["refuse", "forward"];
const KEY_NAMES: [&str; 2] = ["opaque", "any"];
/// Every write of a field searches the list.
const GLOBAL_FIELDS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use crate::{Policy, PolicyChange, Region, Topology};

    fn refusal(words: &[(&str, &str)]) -> String {
        let region = |(name, jurisdiction): (&str, &str)| Region {
            name: name.to_owned(),
            jurisdictions: vec![jurisdiction.to_owned()],
            ..Region::default()
        };
        let regions = [("paris", "eu"), ("rome", "eu"), ("ohio", "usa")].map(region).into();
        let topology = Topology { regions, ..Topology::default() };
        match Policy::from_words(words.iter().copied()) {
            Ok(policy) => policy.check(&topology).err().map(|refusal| refusal.to_string()).unwrap_or_default(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn the_dials_survive_json_and_are_absent_by_default() {
        let words =
            [("within", "EU"), ("partitioned", "on"), ("global_fields", "visits, plan"), ("outside", "forward")];
        let policy = Policy::from_words(words).expect("valid");
        let json = serde_json::to_string(&policy).expect("JSON");
        let end = r#""within":"eu","partitioned":"on","global_fields":"plan,visits","outside":"forward"}"#;
        assert!(json.ends_with(end), "{json}");
        assert_eq!(serde_json::from_str::<Policy>(&json).expect("its own JSON"), policy);
        assert!(serde_json::to_string(&Policy::default()).expect("JSON").ends_with(r#""wait_ms":1000}"#));
        let json = r#"{"within":"anywhere","global_fields":"none"}"#;
        let lifting: PolicyChange = serde_json::from_str(json).expect("valid");
        assert_eq!(serde_json::to_string(&lifting).expect("JSON"), json);
        let lifted = lifting.apply(&policy).residency;
        assert!(lifted.within.is_none() && lifted.global_fields.is_empty() && lifted.is_partitioned);
    }

    #[test]
    fn every_residency_dial_restricts_in_one_direction() {
        for (dial, wide, narrow) in [
            ("placement", "everywhere", "paris,rome"),
            ("placement", "paris,rome", "rome"),
            ("within", "anywhere", "eu"),
            ("partitioned", "off", "on"),
            ("global_fields", "plan,visits", "plan"),
            ("outside", "forward", "refuse"),
            ("key_names", "any", "opaque"),
        ] {
            let [wide, narrow] = [wide, narrow].map(|setting| Policy::from_words([(dial, setting)]).expect("valid"));
            assert!(narrow.restricts_more_than(&wide), "{dial}");
            assert!(!wide.restricts_more_than(&narrow) && !narrow.restricts_more_than(&narrow), "{dial}");
        }
    }

    #[test]
    fn a_refusal_names_the_rule() {
        assert_eq!(refusal(&[("within", "eu"), ("placement", "rome")]), "");
        for (words, part) in [
            (&[("within", "eu"), ("placement", "ohio,rome")][..], "within=eu forbids ohio"),
            (&[("within", "eu")], "the nearest valid setting is placement=[paris, rome]"),
            (&[("within", "jp")], "within=jp: no region is in this jurisdiction"),
            (&[("within", "eu,usa")], "must be one jurisdiction"),
            (&[("global_fields", "plan"), ("merge", "max")], "global_fields are fields of hashes"),
            (&[("global_fields", "a,,b")], "a comma-separated list of field names"),
            (&[("global_fields", "a*")], "without patterns"),
            (&[("outside", "foward")], "did you mean forward?"),
        ] {
            assert!(refusal(words).contains(part), "{}", refusal(words));
        }
    }
}
