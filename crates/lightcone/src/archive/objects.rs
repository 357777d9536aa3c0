//! The objects of an archive. Each has a header in JSON and records, compressed and followed by a checksum.

use bytes::Bytes;
use lc_backup::{Checkpoint, Continuity, Discards, Vector};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::store::Store;
use crate::Error;

/// The header of a log segment, whose records are journal entries.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SegmentHeader {
    /// The version vector before the first entry.
    pub begin: Vector,
    /// The records after the last entry.
    pub end: Checkpoint,
    /// The log has the writes of all nodes from before this time, Unix ms; `None` if unknown.
    pub complete_ms: Option<u64>,
    /// The catalogue version under which the timeline's `tables` folder has the table definitions.
    pub catalogue_version: u64,
    /// The node's catalogue had reached this version; 0 in segments of release 7458f05.
    #[serde(default)]
    pub known_version: u64,
    /// The same in all segments of a timeline.
    pub continuity: Continuity,
}

/// The header of a snapshot's manifest, which has no records. It is written after all parts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotHeader {
    /// The state of the rows.
    pub checkpoint: Checkpoint,
    /// The number of objects with rows.
    pub parts: u64,
    /// The discarded writes that the rows are known not to contain.
    pub discards: Discards,
}

impl Store {
    /// Stores an object.
    pub async fn write(&self, key: &str, header: &impl Serialize, records: Vec<u8>) -> Result<(), Error> {
        let header = serde_json::to_vec(header).map_err(|error| Error::Asked(error.to_string()))?;
        let (name, keys) = (key.to_owned(), self.keys().clone());
        let encoded = tokio::task::spawn_blocking(move || {
            encode(&name, &header, &records).map(|object| keys.encrypt(&name, object))
        })
        .await;
        let encoded = encoded.map_err(std::io::Error::other).and_then(|encoded| encoded);
        self.put(key, encoded.map_err(Error::system(format!("compress {key}")))?).await
    }

    /// Reads and verifies an object, which must exist. Returns its header and its records.
    pub async fn read<H: DeserializeOwned>(&self, key: &str) -> Result<(H, Bytes), Error> {
        let unusable = |why: &str| Error::Usage(format!("{}/{key} {why}", self.url()));
        let bytes = self.get(key).await?.ok_or_else(|| unusable("is missing"))?;
        let bytes =
            self.keys().decrypt(key, bytes).await?.ok_or_else(|| unusable("is corrupt: it fails authentication"))?;
        let (header, records) = decode(key, &bytes).map_err(|why| unusable(&why))?;
        let header = serde_json::from_slice(&header).map_err(|error| unusable(&format!("is corrupt: {error}")))?;
        Ok((header, records))
    }
}

fn encode(key: &str, header: &[u8], records: &[u8]) -> std::io::Result<Vec<u8>> {
    let content = [&(header.len() as u32).to_le_bytes(), header, records].concat();
    let mut bytes = [MAGIC, &FORMAT.to_le_bytes(), &zstd::bulk::compress(&content, COMPRESSION_LEVEL)?].concat();
    bytes.extend(checksum(key, &bytes));
    Ok(bytes)
}

fn decode(key: &str, bytes: &[u8]) -> Result<(Bytes, Bytes), String> {
    let corrupt = |why: &str| format!("is corrupt: {why}");
    let (checked, sum) = bytes.split_last_chunk::<32>().ok_or_else(|| corrupt("it is too short"))?;
    let rest = checked.strip_prefix(MAGIC).and_then(<[u8]>::split_first_chunk);
    let (format, compressed) = rest.ok_or_else(|| corrupt("it does not start with an archive header"))?;
    if checksum(key, checked) != *sum {
        return Err(corrupt("its checksum is wrong"));
    }
    let format = u32::from_le_bytes(*format);
    if format != FORMAT {
        return Err(format!("has format {format}; this program reads {FORMAT}"));
    }
    let content = Bytes::from(zstd::stream::decode_all(compressed).map_err(|error| corrupt(&error.to_string()))?);
    let end = content.first_chunk().map(|length| 4 + u32::from_le_bytes(*length) as usize);
    let end = end.filter(|end| *end <= content.len()).ok_or_else(|| corrupt("its header is cut off"))?;
    Ok((content.slice(4..end), content.slice(end..)))
}

/// Covers the key, so that an object under another name is refused.
pub(super) fn checksum(key: &str, bytes: &[u8]) -> [u8; 32] {
    Sha256::new().chain_update(key).chain_update(bytes).finalize().into()
}

const MAGIC: &[u8] = b"LCARCH\r\n";
const FORMAT: u32 = 1;
/// The fastest level: compression shares the processors with clients' commands.
const COMPRESSION_LEVEL: i32 = 1;

#[cfg(test)]
mod tests {
    use super::{MAGIC, checksum, decode, encode};

    #[test]
    fn a_changed_byte_a_missing_end_and_another_name_are_refused() {
        let good = encode("log/1", b"{}", b"records").expect("compressed");
        assert_eq!(decode("log/1", &good), Ok(("{}".into(), "records".into())));
        assert!(decode("log/2", &good).is_err());
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 4;
            assert!(decode("log/1", &bad).is_err() && decode("log/1", &good[..at]).is_err(), "byte {at}");
        }
    }

    #[test]
    fn a_later_format_is_named() {
        let mut later = [MAGIC, &2u32.to_le_bytes()].concat();
        later.extend(checksum("key", &later));
        assert_eq!(decode("key", &later), Err("has format 2; this program reads 1".to_owned()));
    }
}
