//! Copies a bundle from a node to a file, and from a file to a node. The nodes do all the cryptography.

use std::fs::{self, File};
use std::io::{BufReader, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use lc_api::bundles::{Exported, Imported, NewExport, Transfer};
use lc_bundle::Envelope;

use crate::Error;
use crate::client::endpoint::{NextSteps, NodeEndpoint};
use crate::client::http::segment;
use crate::output::progress::Progress;

/// A file that is complete and undamaged.
pub struct Checked {
    envelope: Bytes,
    /// When it was written, Unix ms.
    pub created_ms: u64,
}

/// Writes a bundle. The file gets its name only when it is complete, so a courier never picks up a part of it.
pub async fn export(node: &NodeEndpoint, request: &NewExport, directory: &Path) -> Result<(PathBuf, Exported), Error> {
    let failed = || Error::system(format!("write to {}", directory.display()));
    fs::create_dir_all(directory).map_err(failed())?;
    let mut file = tempfile::Builder::new().prefix(".export-").tempfile_in(directory).map_err(failed())?;
    let begun: Transfer =
        node.ask("POST", "/v1/bundles/exports", Some(&lc_api::to_json(request)), NEXT_STEPS).await?.parse()?;
    let (route, mut progress) = (format!("/v1/bundles/exports/{}", segment(&begun.id)), Progress::new(0, None, false));
    loop {
        let piece = node.fetch(&format!("{route}?offset={}", progress.bytes()), NEXT_STEPS).await?;
        if piece.is_empty() {
            break;
        }
        file.write_all(&piece).map_err(failed())?;
        progress.came(piece.len()).await;
    }
    let path = directory.join(segment(&begun.file_name));
    file.as_file().sync_all().map_err(failed())?;
    file.persist_noclobber(&path).map_err(|error| failed()(error.error))?;
    File::open(directory).and_then(|directory| directory.sync_all()).map_err(failed())?;
    let unrecorded = |error| {
        Error::Asked(format!("{} is complete, but --since-last will repeat its writes: {error}", path.display()))
    };
    let exported = node.ask("POST", &format!("{route}/end"), None, NEXT_STEPS).await.map_err(unrecorded)?.parse()?;
    Ok((path, exported))
}

/// Reads the whole file once, so that a truncated or damaged one has no effect.
pub fn check(file: &Path) -> Result<Checked, Error> {
    let envelope = lc_bundle::scan(&mut open(file)?).map_err(unusable)?;
    let created_ms = Envelope::decode(envelope.clone()).map_err(unusable)?.header.created_ms;
    Ok(Checked { envelope, created_ms })
}

/// Applies a bundle. If the future is dropped, a part of it stays applied, and the import can be repeated.
pub async fn import(
    node: &NodeEndpoint,
    file: &Path,
    checked: Checked,
    accepts_future: bool,
) -> Result<Imported, Error> {
    let start = format!("/v1/bundles/imports{}", if accepts_future { "?accept_future_timestamps=true" } else { "" });
    let begun: Transfer = node.upload(&start, checked.envelope, NEXT_STEPS).await?.parse()?;
    let route = format!("/v1/bundles/imports/{}", segment(&begun.id));
    let mut progress = Progress::new(fs::metadata(file).map_or(0, |it| it.len()), None, false);
    let mut reader = open(file)?;
    lc_bundle::open_chunks(&mut reader).map_err(unusable)?;
    while begun.needs_chunks
        && let Some(chunk) = lc_bundle::read_chunk(&mut reader).map_err(unusable)?
    {
        progress.came(chunk.len()).await;
        node.upload(&route, chunk, NEXT_STEPS_OF_CHUNK).await?;
    }
    node.ask("POST", &format!("{route}/end"), None, NEXT_STEPS).await?.parse()
}

fn open(file: &Path) -> Result<BufReader<File>, Error> {
    File::open(file).map(BufReader::new).map_err(Error::system("open the file"))
}

fn unusable(error: lc_bundle::Error) -> Error {
    Error::Asked(error.to_string())
}

/// The usual step points at links, which bundles do not need.
const NEXT_STEPS: NextSteps<'static> = &[("unavailable", "the command is safe to repeat")];
const NEXT_STEPS_OF_CHUNK: NextSteps<'static> =
    &[NEXT_STEPS[0], ("conflict", "the bundle's earlier writes stay applied, and the command is safe to repeat")];
