//! Checks the operator's DNS records against each other and against the routed names.

use lc_route::{Record, RecordKind, Service};

use super::conflict;
use crate::{Catalogue, Refused, limits};

impl Catalogue {
    pub(super) fn add_record(&self, records: &mut Vec<Record>, new: &Record) -> Result<(), Refused> {
        new.data().map_err(|error| Refused::Routing { why: error.to_string(), is_conflict: false })?;
        let (name, is_permanent) = (&new.name, new.expires_ms.is_none());
        if !is_permanent && records.iter().any(|it| it.is_same_value(new) && it.expires_ms.is_none()) {
            return Ok(());
        }
        if new.kind == RecordKind::Cname {
            self.check_alias(name)?;
            check_no_loop(records, new)?;
        }
        records.retain(|it| !it.is_same_value(new));
        let excludes = |it: &&Record| it.name == *name && [it.kind, new.kind].contains(&RecordKind::Cname);
        if let Some(other) = records.iter().find(excludes) {
            let kind = other.kind;
            return Err(conflict(format!("{name} has a {kind} record, and a CNAME must be its name's only record")));
        }
        records.push(new.clone());
        records.sort_unstable();
        // Challenges have their own space, so that a gateway cannot use up the operator's.
        let alike: Vec<&Record> = records.iter().filter(|it| it.expires_ms.is_none() == is_permanent).collect();
        let bytes_max = if is_permanent { limits::RECORDS_BYTES_MAX } else { limits::CHALLENGES_BYTES_MAX };
        let values = alike.iter().filter(|it| it.name == *name && it.kind == new.kind).count();
        if values > limits::RECORD_VALUES_MAX
            || serde_json::to_vec(&alike).map_or(usize::MAX, |it| it.len()) > bytes_max
        {
            let right = format!(
                "{} values of one name and type fit, and {} KiB in all",
                limits::RECORD_VALUES_MAX,
                bytes_max >> 10
            );
            return Err(Refused::Full { what: format!("a DNS record of {name}"), right });
        }
        Ok(())
    }

    /// Refuses an alias that would hide the addresses of a routed name.
    fn check_alias(&self, name: &str) -> Result<(), Refused> {
        if let Some((service, _)) = self.traffic.services.iter().find(|(_, it)| it.dns_name.as_deref() == Some(name)) {
            return Err(conflict(format!("{name} is the name of service {service:?}, and cannot have a CNAME record")));
        }
        match name.split('.').next().filter(|label| self.regions.contains_key(*label)) {
            Some(region) => {
                Err(conflict(format!("DNS names that begin with \"{region}.\" are reserved for that region")))
            }
            None => Ok(()),
        }
    }
}

/// Refuses an alias whose chain of targets leads back to its name.
fn check_no_loop(records: &[Record], new: &Record) -> Result<(), Refused> {
    let next = |alias: &&Record| records.iter().find(|it| it.kind == RecordKind::Cname && it.name == alias.value);
    match std::iter::successors(Some(new), next).take(records.len() + 1).any(|alias| alias.value == new.name) {
        true => {
            Err(conflict(format!("{} is an alias of {}, so the CNAME records would form a loop", new.value, new.name)))
        }
        false => Ok(()),
    }
}

/// Refuses a service whose name is an alias.
pub(super) fn check_service_name(records: &[Record], service: &Service) -> Result<(), Refused> {
    let is_alias = |it: &&Record| it.kind == RecordKind::Cname && service.dns_name.as_ref() == Some(&it.name);
    match records.iter().find(is_alias) {
        Some(alias) => Err(conflict(format!("{} has a CNAME record; remove that first", alias.name))),
        None => Ok(()),
    }
}
