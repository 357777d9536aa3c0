//! The lists of erased keys as JSON. docs/formats/erasures.md describes them.

use lc_api::erasures::{self as api, ErasureList};
use lc_db::erasure::ErasedKeys;

/// The form in files and in the HTTP API.
pub fn exported(keys: &ErasedKeys) -> api::ErasedKeys {
    api::ErasedKeys {
        id: format!("{:016x}", keys.id),
        table: keys.table.clone(),
        requested_ms: keys.requested_ms,
        deleted_ms: keys.deleted_ms,
        hashes: keys.hashes.iter().map(|hash| format!("{:032x}", u128::from_be_bytes(*hash))).collect(),
    }
}

/// The reverse of [`exported`], for a whole list.
pub fn imported(list: &ErasureList) -> Result<Vec<ErasedKeys>, String> {
    let parse = |keys: &api::ErasedKeys| {
        let hash = |text: &String| u128::from_str_radix(text, 16).ok().filter(|_| text.len() == 32);
        Some(ErasedKeys {
            id: u64::from_str_radix(&keys.id, 16).ok()?,
            table: keys.table.clone(),
            requested_ms: keys.requested_ms,
            deleted_ms: keys.deleted_ms,
            hashes: keys.hashes.iter().map(|text| hash(text).map(u128::to_be_bytes)).collect::<Option<_>>()?,
        })
    };
    list.erased.iter().map(|keys| parse(keys).ok_or_else(|| format!("erasure {:?} is corrupt", keys.id))).collect()
}
