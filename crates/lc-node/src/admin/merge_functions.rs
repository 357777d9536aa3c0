//! Merge functions: the check when one is declared, its dry run, and its failures.

use std::time::Duration;

use bytes::Bytes;
use lc_api::merge_functions::{MergeExample, MergePreview};
use lc_crdt::{Cell, FunctionFailures, Merge, MergeFunction, Visible};
use lc_db::merge_functions;
use lc_member::Member;
use lc_policy::Policy;

use super::Refusal;
use crate::Node;

impl Node {
    /// The tables whose current merge function has failed on this node.
    pub fn merge_failures(&self) -> Vec<(String, FunctionFailures)> {
        let (tables, now_ms) = (self.tables(), self.right_ms());
        let failures = tables.iter().filter_map(|table| match &table.policy.merge {
            Merge::Function(function) => Some((table.name.clone(), function.failures(now_ms)?)),
            _ => None,
        });
        failures.collect()
    }

    /// The results of a dry run, if `policy` has a merge function and this region has the table.
    pub(super) async fn preview_merges(&self, table: &str, policy: &Policy) -> Result<Option<MergePreview>, Refusal> {
        let Merge::Function(function) = &policy.merge else { return Ok(None) };
        if !self.tables().named_or_enclosing(table).is_held_in(&self.config.region) {
            return Ok(None);
        }
        let search = if policy.hash_tags { Member::collapsible_with_tags } else { Member::collapsible };
        let (mut preview, mut from, mut spent) = (MergePreview::default(), None, Duration::ZERO);
        while !preview.is_partial {
            let found = self.read_records(|member| search(member, table, from.as_deref(), SCANNED_KEYS));
            let found = found.map_err(Refusal::unavailable)?;
            for key in &found.keys {
                if spent > DRY_RUN_MAX || self.is_stopping() {
                    preview.is_partial = true;
                    break;
                }
                let cell = self.read_records(|member| member.string_cell(key)).map_err(Refusal::unavailable)?;
                // The function runs without the lock.
                let (began, tables) = (self.now(), self.tables());
                add_key(&mut preview, function, tables.merge_of(key), key, &cell);
                spent += self.now() - began;
                tokio::task::yield_now().await;
            }
            from = found.next;
            if from.is_none() {
                break;
            }
            tokio::task::yield_now().await;
        }
        Ok(Some(preview))
    }
}

/// Refuses a merge function that could never run.
pub(super) fn check_function(policy: &Policy) -> Result<(), Refusal> {
    let Merge::Function(function) = &policy.merge else { return Ok(()) };
    merge_functions::check(function).map_err(Refusal::invalid)
}

fn add_key(preview: &mut MergePreview, function: &MergeFunction, current: &Merge, key: &[u8], cell: &Cell) {
    // A counter is collapsed to its sum, and never reaches the function.
    let Some(inputs) = MergeFunction::inputs(&cell.siblings).filter(|_| cell.counts.is_empty()) else { return };
    let result = merge_functions::run(function, key, &inputs);
    let visible: Option<Bytes> = match (current, cell.visible_under(current)) {
        (_, None | Some(Visible::Number(_))) => None,
        (Merge::Function(old), Some(Visible::Text(newest))) => {
            Some(merge_functions::run(old, key, &inputs).unwrap_or(newest))
        }
        (_, Some(Visible::Text(value))) => Some(value),
    };
    preview.conflicts += 1;
    preview.failed += u64::from(result.is_err());
    preview.changed += u64::from(result.as_ref().is_ok_and(|value| Some(value) != visible.as_ref()));
    let alike = preview.examples.iter().filter(|example| example.error.is_some() == result.is_err());
    if alike.count() < EXAMPLES_MAX {
        preview.examples.push(MergeExample {
            key: excerpt(key),
            versions: inputs.iter().take(VERSIONS_SHOWN_MAX).map(|version| excerpt(&version.value)).collect(),
            result: result.as_ref().ok().map(|value| excerpt(value)),
            error: result.err().map(|failure| failure.to_string()),
        });
    }
}

fn excerpt(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(EXCERPT_BYTES)]);
    if bytes.len() > EXCERPT_BYTES { format!("{text}...") } else { text.into_owned() }
}

/// Keys scanned before other requests have their turn.
const SCANNED_KEYS: usize = 1000;
/// The time in functions after which a dry run reports what it has.
const DRY_RUN_MAX: Duration = Duration::from_secs(3);
/// Results, and as many failures.
const EXAMPLES_MAX: usize = 5;
const VERSIONS_SHOWN_MAX: usize = 8;
const EXCERPT_BYTES: usize = 200;
