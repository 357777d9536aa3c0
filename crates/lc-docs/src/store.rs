//! A document's hash and channel on a node. Both have the document's key as their name.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use lc_edge::{Address, NodeClient};

use crate::document::{Compaction, Document};
use crate::isolation::isolated;
use crate::rendering;

/// The nodes that hold the documents.
pub struct Nodes {
    /// Their Redis listeners, in order of preference.
    pub addresses: Vec<Address>,
    /// A user and its password.
    pub login: Option<(String, String)>,
}

/// Why a document cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A connection or the processing of the document failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The node refused a command.
    #[error("{0}")]
    Refused(String),
    /// The key does not exist.
    #[error("the document does not exist")]
    Missing,
    /// The hash has a field that no document has.
    #[error("the key is a hash with other fields than those of a document; nothing was deleted")]
    NoDocument,
    /// The hash has the deletion marker.
    #[error("the document was deleted")]
    Deleted,
    /// Fields have disappeared without a snapshot that replaces them.
    #[error("the stored document has lost edits; reconnect to upload them again")]
    LostEdits,
}

/// The content of a document, as a JSON object.
pub async fn show(nodes: &Nodes, key: &str) -> Result<String, Error> {
    let mut document = Document::new();
    Store::open(nodes, key).await?.refresh(&mut document).await?;
    if document.field_count() == 0 {
        return Err(Error::Missing);
    }
    let json = isolated(|| document.for_display().as_ref().map(rendering::to_json))?;
    Ok(json.ok_or_else(|| io::Error::other("the document cannot be shown"))?)
}

/// Replaces a document with a marker, which keeps its editors from uploading it again.
pub async fn delete(nodes: &Nodes, key: &str) -> Result<(), Error> {
    let mut store = Store::open(nodes, key).await?;
    let names = store.names().await?;
    if names.is_empty() {
        return Err(Error::Missing);
    }
    if !names.iter().all(|name| is_document_field(name)) {
        return Err(Error::NoDocument);
    }
    store.save(&[(Bytes::from_static(DELETED), Bytes::from_static(b"1"))]).await?;
    store.purge().await
}

/// Fails if the node will never store documents in this table. Writes nothing.
pub(crate) async fn check_table(mut client: NodeClient, table: &str) -> io::Result<()> {
    if let Ok(Ok(Ok(info))) = tokio::time::timeout(PROBE_TIMEOUT, client.call(&[&[b"INFO", b"tables"]])).await
        && let Some(Some(info)) = info.first()
        && let Some(action) = missing_step(&String::from_utf8_lossy(info), table)
    {
        return Err(io::Error::other(format!(
            "--table {table} cannot hold documents: editors in every region write them, so they need an active-active \
             table; run `lightcone table {action} {table} --writers any`"
        )));
    }
    // FXX makes it a write that is checked like any other, and then finds no field to change.
    let key = format!("{table}:");
    let probe: [&[u8]; 7] = [b"HSETEX", key.as_bytes(), b"FXX", b"FIELDS", b"1", b"lightcone-docs-probe", b""];
    let outcome = tokio::time::timeout(PROBE_TIMEOUT, client.call(&[&probe])).await;
    match outcome {
        Ok(Ok(Err(why))) if is_unfit(&mut client, &probe, &why).await => {
            return Err(io::Error::other(format!("--table {table} cannot hold documents: {why}")));
        }
        Ok(Ok(Ok(_))) => {}
        Ok(Ok(Err(why))) => tracing::warn!(why, "cannot check the table"),
        Ok(Err(_)) | Err(_) => tracing::warn!("cannot check the table: the node does not respond"),
    }
    Ok(())
}

/// `create` or `alter`, if the table's keys have a primary only by default, or will get one when the cluster grows. A home
/// that the operator has chosen is accepted. `info` is the reply to `INFO tables`.
fn missing_step(info: &str, table: &str) -> Option<&'static str> {
    let follows_cluster = |name: &str| {
        let line = info.lines().find(|line| line.contains(&format!(":name={name},")))?;
        Some(line.split(',').any(|field| field == "durability=auto"))
    };
    match follows_cluster(table) {
        Some(follows) => follows.then_some("alter"),
        None => follows_cluster("default")?.then_some("create"),
    }
}

/// Whether the error to the probe is due to the table.
async fn is_unfit(client: &mut NodeClient, probe: &[&[u8]], error: &str) -> bool {
    if !has_code(error, "ERR") {
        return has_code(error, "ELSEWHERE");
    }
    // A release without the probe's command uses the same code, and then cannot name the command's keys either.
    let keys_of_probe = [&[b"COMMAND".as_slice(), b"GETKEYS"], probe].concat();
    !matches!(client.call(&[&keys_of_probe]).await, Ok(Err(error)) if has_code(&error, "ERR"))
}

fn has_code(error: &str, code: &str) -> bool {
    error.split(' ').next() == Some(code)
}

/// Whether a name is that of the marker, or of an update or a snapshot: a letter and 24 hexadecimal digits.
fn is_document_field(name: &[u8]) -> bool {
    name == DELETED || matches!(name, [b'u' | b's', id @ ..] if id.len() == 24 && id.iter().all(u8::is_ascii_hexdigit))
}

impl Nodes {
    /// Connects to the first node that answers.
    pub(crate) async fn connect(&self) -> io::Result<NodeClient> {
        let login = self.login.as_ref().map(|(user, password)| (user.as_bytes(), password.as_bytes()));
        let mut failure = io::Error::other("no node is given");
        for address in &self.addresses {
            match NodeClient::connect(address, login).await {
                Ok(client) => return Ok(client),
                Err(error) => failure = io::Error::new(error.kind(), format!("node {address}: {error}")),
            }
        }
        Err(failure)
    }
}

/// A connection for one document, so that a write that waits delays no other document.
pub(crate) struct Store {
    client: NodeClient,
    key: Bytes,
}

/// What a node has pushed.
pub(crate) enum Notice {
    /// The hash may have changed.
    Changed,
    /// A server has published this message.
    Published(Bytes),
}

impl Store {
    pub(crate) async fn open(nodes: &Nodes, key: &str) -> Result<Store, Error> {
        Ok(Store { client: nodes.connect().await?, key: Bytes::copy_from_slice(key.as_bytes()) })
    }

    /// Subscribes to cursors, and to changes of the hash. Returns false if the node refuses to report changes.
    pub(crate) async fn watch(&mut self) -> Result<bool, Error> {
        self.call(b"SUBSCRIBE", []).await?;
        Ok(self.client.call(&[&[b"CLIENT", b"TRACKING", b"ON"]]).await?.is_ok())
    }

    /// Dropping the future loses nothing.
    pub(crate) async fn next_notice(&mut self) -> Result<Notice, Error> {
        Ok(match self.client.next_push().await?.as_slice() {
            [Some(kind), _, Some(message)] if kind == "message" => Notice::Published(message.clone()),
            _ => Notice::Changed,
        })
    }

    /// Brings a document up to date with the hash, and returns its changes.
    pub(crate) async fn refresh(&mut self, document: &mut Document) -> Result<Vec<Bytes>, Error> {
        for _ in 0..READ_TRIES {
            let names = self.names().await?;
            if names.contains(DELETED) {
                // Another region may have added fields before it saw the marker.
                if names.len() > 1 {
                    self.purge().await?;
                }
                return Err(Error::Deleted);
            }
            let new: Vec<&Bytes> = names.iter().filter(|name| !document.has_field(name)).collect();
            if new.is_empty() && names.len() == document.field_count() {
                return Ok(Vec::new());
            }
            // A compaction may have removed a field since it was listed.
            let Some(added) = self.read(&new).await? else { continue };
            return isolated(|| document.follow(&names, added))?.ok_or(Error::LostEdits);
        }
        Err(Error::Refused("the document changes faster than it can be read".to_owned()))
    }

    /// Returns once the table's `ack` dial is met.
    pub(crate) async fn save(&mut self, fields: &[(Bytes, Bytes)]) -> Result<(), Error> {
        self.call(b"HSET", fields.iter().flat_map(|(name, value)| [&name[..], &value[..]]).collect::<Vec<_>>())
            .await
            .map(drop)
    }

    /// Adds a snapshot and removes exactly the fields in it, atomically. Concurrent compactions leave two snapshots.
    pub(crate) async fn compact(&mut self, name: &[u8], compaction: &Compaction) -> Result<(), Error> {
        let mut remove: Vec<&[u8]> = vec![b"HDEL", &self.key];
        remove.extend(compaction.replaced.iter().map(|name| &name[..]));
        let commands: [&[&[u8]]; 4] =
            [&[b"MULTI"], &[b"HSET", &self.key, name, &compaction.snapshot], &remove, &[b"EXEC"]];
        self.client.call(&commands).await?.map(drop).map_err(Error::Refused)
    }

    /// Cursors are renewed, so a refused message is only logged.
    pub(crate) async fn publish(&mut self, message: &[u8]) -> Result<(), Error> {
        if let Err(why) = self.client.call(&[&[b"PUBLISH", &self.key, message]]).await? {
            tracing::debug!(why = lc_edge::loggable(&why), "cannot publish cursors");
        }
        Ok(())
    }

    async fn names(&mut self) -> Result<BTreeSet<Bytes>, Error> {
        Ok(self.call(b"HKEYS", []).await?.into_iter().flatten().collect())
    }

    /// `None` if a field is gone. Snapshots are read singly, because a reply's size is limited.
    async fn read(&mut self, names: &[&Bytes]) -> Result<Option<Vec<(Bytes, Bytes)>>, Error> {
        let (snapshots, updates): (Vec<&Bytes>, Vec<&Bytes>) = names.iter().partition(|name| name.starts_with(b"s"));
        let mut fields = Vec::new();
        for names in snapshots.chunks(1).chain(updates.chunks(FIELDS_PER_COMMAND)) {
            let values = self.call(b"HMGET", names.iter().map(|name| &name[..]).collect::<Vec<_>>()).await?;
            let Some(values) = values.into_iter().collect::<Option<Vec<Bytes>>>() else { return Ok(None) };
            fields.extend(names.iter().map(|name| (*name).clone()).zip(values));
        }
        Ok(Some(fields))
    }

    /// Removes every field but the deletion marker.
    async fn purge(&mut self) -> Result<(), Error> {
        let names: Vec<Bytes> = self.names().await?.into_iter().filter(|name| name != DELETED).collect();
        for names in names.chunks(FIELDS_PER_COMMAND) {
            self.call(b"HDEL", names.iter().map(|name| &name[..]).collect::<Vec<_>>()).await?;
        }
        Ok(())
    }

    /// Runs a command on the document's key.
    async fn call<'a>(&mut self, command: &[u8], rest: impl AsRef<[&'a [u8]]>) -> Result<Vec<Option<Bytes>>, Error> {
        let words = [&[command, &self.key[..]], rest.as_ref()].concat();
        self.client.call(&[&words]).await?.map_err(Error::Refused)
    }
}

/// The field that marks a deleted document.
const DELETED: &[u8] = b"deleted";
const FIELDS_PER_COMMAND: usize = 500;
const READ_TRIES: usize = 10;
/// A write to a table with a home may wait for a failover.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
