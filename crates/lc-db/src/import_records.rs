//! The records of unfinished imports, from which a later import learns whose writes it must wait for.
//!
//! They are fields of the hash of the functions, because that key is hidden, exists in every shard, and survives a flush.

use lc_core::{Level, NodeId};
use lc_crdt::Kind;
use lc_policy::{FUNCTIONS_KEY, Writers};

use crate::arguments::{Args, int, is};
use crate::{Error, Reply, Txn, View};

/// `FUNCTION IMPORT BEGIN id node region` and `FUNCTION IMPORT END id`.
pub(crate) fn change(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    if txn.level() < Level::LIFECYCLE {
        let level = Level::LIFECYCLE.0;
        return Err(Error::caller(format!("FUNCTION IMPORT requires format level {level}; upgrade every node")));
    }
    // The importing node itself must write the record, so that it replicates in order with the imported keys.
    if txn.tables().is_some_and(|tables| tables.of_key(FUNCTIONS_KEY).policy.writers != Writers::Any) {
        return Err(Error::caller("FUNCTION IMPORT requires writers=any for the table of the key lightcone:functions"));
    }
    match args {
        [action, id, node, region] if is(action, "begin") => {
            let field = format!("{PREFIX}{}:{}:{}", int(id)?, int(node)?, region.escape_ascii());
            writer_of(field.as_bytes()).ok_or_else(|| Error::caller("invalid node id"))?;
            txn.put_element(FUNCTIONS_KEY, Kind::Hash, field.as_bytes(), b"")?;
        }
        [action, id] if is(action, "end") => {
            let (start, fields) = (format!("{PREFIX}{}:", int(id)?), txn.view().fields(FUNCTIONS_KEY, Kind::Hash)?);
            for field in fields.iter().filter(|field| field.starts_with(start.as_bytes())) {
                txn.remove_element(FUNCTIONS_KEY, Kind::Hash, field)?;
            }
        }
        _ => return Err(Error::Syntax),
    }
    Ok(Reply::OK)
}

/// The node and the region in a field; `None` if the field is not the record of an import.
pub(crate) fn writer_of(field: &[u8]) -> Option<(NodeId, String)> {
    let mut parts = std::str::from_utf8(field).ok()?.strip_prefix(PREFIX)?.splitn(3, ':').skip(1);
    Some((NodeId(parts.next()?.parse().ok()?), parts.next()?.to_owned()))
}

impl View<'_> {
    /// The node and the region of each unfinished import; `None` if the records cannot be read.
    pub fn importing_nodes(&self) -> Option<Vec<(NodeId, String)>> {
        Some(self.fields(FUNCTIONS_KEY, Kind::Hash).ok()?.iter().filter_map(|field| writer_of(field)).collect())
    }
}

const PREFIX: &str = "i:";
