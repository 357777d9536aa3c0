//! Finds files, lines and records in a log's directory.

use lc_api::audit::{Records, Search};
use lc_env::{Disk, Result};
use serde_json::Value;

use crate::Checkpoint;
use crate::record::hash;

pub(crate) fn file_name(first_seq: u64) -> String {
    format!("{first_seq:020}.jsonl")
}

/// The files in order, each with the number of its first record.
pub(crate) fn files(disk: &dyn Disk) -> Result<Vec<(u64, String)>> {
    let numbered = |name: String| Some((name.strip_suffix(".jsonl")?.parse().ok()?, name));
    Ok(disk.list()?.into_iter().filter_map(numbered).collect())
}

/// The complete lines, without their line breaks.
pub(crate) fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.split_inclusive(|byte| *byte == b'\n').filter_map(|line| line.strip_suffix(b"\n"))
}

/// Whether the log has this record. One from before the first file passes: verification judges the log's beginning.
pub fn has_checkpoint(disk: &dyn Disk, checkpoint: &Checkpoint) -> Result<bool> {
    let files = files(disk)?;
    match files.iter().rfind(|(first_seq, _)| *first_seq <= checkpoint.seq) {
        Some((_, name)) => {
            let (bytes, start) = (disk.read(name)?, format!("{{\"seq\":{},", checkpoint.seq));
            Ok(lines(&bytes).any(|line| line.starts_with(start.as_bytes()) && hash(line) == checkpoint.hash))
        }
        None => Ok(!files.is_empty() || checkpoint.seq == 0),
    }
}

/// A page of the records that match. `fingerprints` stand for the search's key; the other keys are left out then.
pub fn search(disk: &dyn Disk, search: &Search, fingerprints: &[String]) -> Result<Records> {
    let files = files(disk)?;
    let first = files.iter().rposition(|(first_seq, _)| *first_seq <= search.after).unwrap_or(0);
    let (mut records, mut size) = (Vec::new(), 0);
    for (_, name) in &files[first..] {
        for line in lines(&disk.read(name)?) {
            let Ok(mut record) = serde_json::from_slice::<Value>(line) else { continue };
            let (Some(seq), Some(at_ms)) = (record["seq"].as_u64(), record["at_ms"].as_u64()) else { continue };
            let keys = record["keys"].as_array().map(Vec::as_slice).unwrap_or_default();
            let fingerprint =
                fingerprints.iter().map(String::as_str).find(|wanted| keys.iter().any(|key| key == wanted));
            let is_match = seq > search.after
                && (search.from_ms..search.to_ms.unwrap_or(u64::MAX)).contains(&at_ms)
                && search.user.as_deref().is_none_or(|user| record["user"] == user)
                && (fingerprints.is_empty() || fingerprint.is_some());
            if !is_match {
                continue;
            }
            if let Some(fingerprint) = fingerprint {
                // The counts are those of all keys that the user accessed in that minute.
                if let Some(fields) = record.as_object_mut() {
                    fields.retain(|name, _| !["reads", "writes", "refused"].contains(&name.as_str()));
                }
                record["keys"] = vec![fingerprint].into();
            }
            records.push(record);
            size += line.len();
            if size >= PAGE_BYTES {
                return Ok(Records { records, next: Some(seq) });
            }
        }
    }
    Ok(Records { records, next: None })
}

const PAGE_BYTES: usize = 1 << 20;
