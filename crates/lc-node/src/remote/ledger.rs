//! The file `remote-state`: the reports of distant nodes, and how far the last bundle for each of them went.

use std::collections::BTreeMap;

use lc_core::VersionVector;
use lc_core::wire::{Malformed, Reader, put_varint};
use lc_member::bundles::{decode_reports, encode_reports};
use lc_repl::Report;

use crate::{Error, Node};

/// The state of the exchange with each distant node.
#[derive(Default)]
pub(super) struct Ledger {
    pub contacts: BTreeMap<u16, Contact>,
    /// The file's present content.
    stored: Vec<u8>,
}

/// The state of the exchange with one node.
#[derive(Clone, Default)]
pub(super) struct Contact {
    /// The version of the catalogue that the node has confirmed.
    pub confirmed_catalogue: u64,
    /// The version that it has after the last exported bundle.
    pub exported_catalogue: u64,
    /// The entries that it has after that bundle.
    pub exported: VersionVector,
}

pub(super) fn load(node: &Node) -> Result<(), Error> {
    let disk = &node.control_plane.disk;
    if !disk.list()?.iter().any(|name| name == FILE) {
        return Ok(());
    }
    let stored = disk.read(FILE)?;
    let (reports, contacts) =
        decode(&stored).map_err(|error| Error::RemoteFile { file: FILE, why: error.to_string() })?;
    node.member.write().take_reports(&reports);
    *node.remote.ledger.lock() = Ledger { contacts, stored };
    Ok(())
}

/// Writes the file if its content has changed. Blocks on the disk.
pub(super) fn save(node: &Node) -> Result<(), String> {
    let (known, reports) = (node.known(), node.member.read().reports());
    let mut ledger = node.remote.ledger.lock();
    let is_distant = |id: u16| known.distant.iter().any(|(peer, _)| peer.node_id == id);
    let reports: Vec<Report> = reports.into_iter().filter(|it| is_distant(it.watermark.origin.node().0)).collect();
    ledger.contacts.retain(|id, _| is_distant(*id));
    let mut bytes = vec![VERSION];
    encode_reports(&reports, &mut bytes);
    for (id, contact) in &ledger.contacts {
        [u64::from(*id), contact.confirmed_catalogue, contact.exported_catalogue]
            .into_iter()
            .for_each(|number| put_varint(&mut bytes, number));
        contact.exported.encode(&mut bytes);
    }
    if bytes != ledger.stored {
        node.control_plane.disk.write_atomic(FILE, &bytes).map_err(|error| format!("cannot write {FILE}: {error}"))?;
        ledger.stored = bytes;
    }
    Ok(())
}

fn decode(bytes: &[u8]) -> Result<(Vec<Report>, BTreeMap<u16, Contact>), Malformed> {
    let mut reader = Reader::new(bytes.to_vec().into());
    reader.version(VERSION, "version")?;
    let (reports, mut contacts) = (decode_reports(&mut reader)?, BTreeMap::new());
    while reader.remaining() > 0 {
        let id = reader.bounded(u16::MAX.into(), "node")? as u16;
        let (confirmed_catalogue, exported_catalogue) = (reader.varint("catalogue")?, reader.varint("catalogue")?);
        let exported = VersionVector::decode(&mut reader)?;
        contacts.insert(id, Contact { confirmed_catalogue, exported_catalogue, exported });
    }
    Ok((reports, contacts))
}

const FILE: &str = "remote-state";
const VERSION: u8 = 1;
