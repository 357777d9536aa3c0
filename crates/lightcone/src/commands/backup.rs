//! `lightcone backup`: one region's records at one moment, in files that can be checked.

pub mod chain_keys;
pub mod data_files;
#[cfg(test)]
mod golden;
pub mod manifest;
pub(crate) mod options;
mod retire;
pub(crate) mod shards;
mod together;
pub mod users;

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use lc_api::backups::BackupReport;
use lc_env::{Clock, RealClock};
use lc_node::archive::Survey;
use lc_node::backup::{Item, dot_of, items};
use serde_json::{Value, json};

use self::chain_keys::NewKey;
use self::data_files::Writer;
use self::manifest::{Backup, MANIFEST, Manifest, Parent, format_of, hex, names, newest, number};
use self::options::BackupAction;
use crate::Error;
use crate::cli::BackupOptions;
use crate::client::endpoint::{NextSteps, NodeEndpoint};
use crate::client::http::segment;
use crate::output::contents::contents;
use crate::output::progress::Progress;

/// Takes a backup. If the future is dropped half-way, a draft is left, which the next backup removes.
pub async fn run(options: BackupOptions) -> Result<(), Error> {
    if let Some(BackupAction::Retire(retire)) = &options.action {
        return retire::run(retire, options.endpoint.json);
    }
    shards::take_all(options).await
}

/// Takes the backup of a cluster without shards. Returns the message for the operator.
async fn take_next(options: &BackupOptions) -> Result<String, Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let key = NewKey::create(&endpoint, options).await?;
    let (parent, why_full) = parent_of(options, key.as_ref())?;
    let done = match one(&endpoint, options, parent.as_ref(), why_full, key.as_ref()).await? {
        None if parent.is_some() => one(&endpoint, options, None, Some(NOT_IN_THE_JOURNAL), key.as_ref()).await?,
        done => done,
    };
    done.ok_or_else(|| {
        Error::Asked("the node's journal has a gap before its current position; retry the backup shortly".to_owned())
    })
}

/// The backup that an increment can follow, or why the newest one cannot be followed.
fn parent_of(options: &BackupOptions, key: Option<&NewKey>) -> Result<(Option<Backup>, Option<&'static str>), Error> {
    let parent = if options.incremental { newest(&options.to)? } else { None };
    let why_full = parent.as_ref().map(|parent| chain_keys::why_not_after(parent, key)).transpose()?.flatten();
    let was_split = parent.as_ref().is_some_and(|parent| parent.manifest.shard != options.of_shard);
    let why_full = why_full.or(was_split.then_some("the shard's slots have changed"));
    Ok((parent.filter(|_| why_full.is_none()), why_full))
}

/// Takes a backup: an increment if there is a parent and the node has everything that is needed for it. Returns the message for the operator, or
/// `None` if the entries do not lead to the node's present records. `why_full` is the reason if an increment was tried before and could not be had.
async fn one(
    endpoint: &NodeEndpoint,
    options: &BackupOptions,
    parent: Option<&Backup>,
    why_full: Option<&str>,
    key: Option<&NewKey>,
) -> Result<Option<String>, Error> {
    let name = next_name(&options.to)?;
    clear_interrupted(endpoint, &options.to).await?;
    let (begun, base) = begin(endpoint, options, parent, false).await?;
    let why_full = why_full.or(begun.told["why_full"].as_str());
    let draft = Draft::make(&options.to, &name, &begun.id)?;
    let taken = take(endpoint, options, &begun, base, &draft, key, None).await;
    // Whatever the outcome, the node can release the backup's snapshot. If this request does not arrive, the node releases it by itself.
    let _ = endpoint.ask("DELETE", &format!("/v1/backups/{}", begun.id), None, NEXT_STEPS).await;
    let Some(taken) = taken? else { return Ok(None) };
    if begun.told["has_erasures"] == true {
        super::erase::list::update(endpoint, &options.to).await?;
    }
    complete(endpoint, options, parent, why_full, key, draft, taken).await.map(Some)
}

/// A downloaded backup.
struct Taken {
    manifest: Manifest,
    /// Its size and speed in words.
    measured: String,
    /// How far the node was behind, if the backup may lack acknowledged writes.
    stale: Option<String>,
}

/// Turns a draft into a backup. Returns the message for the operator.
async fn complete(
    endpoint: &NodeEndpoint,
    options: &BackupOptions,
    parent: Option<&Backup>,
    why_full: Option<&str>,
    key: Option<&NewKey>,
    draft: Draft,
    Taken { mut manifest, measured, stale }: Taken,
) -> Result<String, Error> {
    if let Some(key) = key {
        key.store(parent, &mut manifest)?;
    }
    let dir = draft.finish(&manifest)?;
    report(endpoint, &dir, &manifest).await;
    let elsewhere = manifest.table_list()?.placed_elsewhere(&manifest.region);
    Ok(match options.endpoint.json {
        true => told_json(&dir, &manifest, why_full, stale.as_deref(), &elsewhere),
        false => told_text(&dir, &manifest, why_full, stale.as_deref(), &measured, &elsewhere),
    })
}

/// Tells the cluster about a stored backup, so that the console can show its age.
async fn report(node: &NodeEndpoint, dir: &Path, manifest: &Manifest) {
    let location = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned()).display().to_string();
    let bytes = manifest.files.iter().map(|file| file.bytes).sum();
    let body = lc_api::to_json(&BackupReport { full: manifest.kind == "full", bytes, location });
    // The backup is complete even if this fails, as it does while a node runs an earlier release.
    let _ = node.ask("POST", "/v1/latest-backups", Some(&body), &[]).await;
}

/// Removes the drafts of interrupted backups, and tells the node that their remaining pieces will not be requested.
async fn clear_interrupted(endpoint: &NodeEndpoint, to: &Path) -> Result<(), Error> {
    let is_draft = |left: &&String| left.strip_suffix(DRAFT).is_some_and(|name| number(name).is_some());
    for left in names(to)?.iter().filter(is_draft) {
        if let Ok(id) = fs::read_to_string(to.join(left).join(ID_FILE)) {
            // Errors are ignored: the draft may come from another node, or from long ago.
            let _ = endpoint.ask("DELETE", &format!("/v1/backups/{}", segment(&id)), None, NEXT_STEPS).await;
        }
        fs::remove_dir_all(to.join(left)).map_err(Error::system(format!("remove the interrupted backup {left}")))?;
    }
    Ok(())
}

/// The node's answer when it has begun a backup.
struct Begun {
    id: String,
    told: Value,
}

impl Begun {
    fn is_full(&self) -> bool {
        self.told["kind"] == "full"
    }
}

/// Asks the node to begin a backup. Returns the parent as well if the backup is an increment.
async fn begin(
    endpoint: &NodeEndpoint,
    options: &BackupOptions,
    parent: Option<&Backup>,
    is_of_all_shards: bool,
) -> Result<(Begun, Option<Parent>), Error> {
    let of_region = parent.filter(|parent| parent.manifest.region == options.region);
    if parent.is_some() && of_region.is_none() {
        return Err(Error::Usage(format!("{} contains backups of another region", options.to.display())));
    }
    let mut body = match of_region {
        Some(parent) => json!({
            "after": parent.manifest.end["vector"],
            "placement_version": parent.manifest.placement_version,
        }),
        None => json!({}),
    };
    if let Some(shard) = options.of_shard.as_ref().filter(|_| is_of_all_shards) {
        body["slots"] = shard.slots.to_string().into();
    }
    if options.allow_stale {
        body["allow_stale"] = true.into();
    }
    let told = endpoint.ask("POST", "/v1/backups", Some(&body), NEXT_STEPS).await?.json()?;
    let id = told["id"].as_str().unwrap_or_default().to_owned();
    let begun = Begun { id, told };
    if begun.told["region"] != options.region.as_str() {
        let _ = endpoint.ask("DELETE", &format!("/v1/backups/{}", begun.id), None, NEXT_STEPS).await;
        return Err(Error::Usage(format!(
            "{} is a node of {}, not of {}; select another node with --at",
            endpoint.shown(),
            begun.told["region"].as_str().unwrap_or("another region"),
            options.region
        )));
    }
    let parent = of_region.filter(|_| !begun.is_full());
    Ok((begun, parent.map(|parent| Parent { name: parent.name(), manifest_sha256: parent.sha256.clone() })))
}

/// Downloads all files into the draft. Returns `None` if the entries do not lead to the backup's end.
async fn take(
    endpoint: &NodeEndpoint,
    options: &BackupOptions,
    begun: &Begun,
    parent: Option<Parent>,
    draft: &Draft,
    key: Option<&NewKey>,
    survey: Option<&mut Survey>,
) -> Result<Option<Taken>, Error> {
    let told = &begun.told;
    let expected = if begun.is_full() { told["store_bytes"].as_u64().unwrap_or(0) } else { 0 };
    let mut progress = Progress::new(expected, options.limit_mb_per_s, options.endpoint.json);
    let mut writer = Writer::new(&draft.dir, key.map(NewKey::keyring));
    let rows = if begun.is_full() { rows(endpoint, begun, &mut writer, &mut progress).await? } else { 0 };
    let end = fix_end(endpoint, begun).await?;
    let (entries, reached) = entries(endpoint, begun, &mut writer, &mut progress, survey).await?;
    if reached != end["vector"] {
        return Ok(None);
    }
    let manifest = Manifest {
        format: format_of(&end),
        lightcone: env!("CARGO_PKG_VERSION").to_owned(),
        kind: if begun.is_full() { "full" } else { "increment" }.to_owned(),
        parent,
        cluster: told["cluster"].as_str().unwrap_or_default().to_owned(),
        region: options.region.clone(),
        node: told["node"].as_u64().and_then(|node| node.try_into().ok()).unwrap_or(0),
        made_ms: RealClock::default().wall_ms(),
        begin: told["begin"].clone(),
        end,
        placement_version: told["placement_version"].as_u64().unwrap_or(0),
        tables: told["tables"].clone(),
        rows,
        entries,
        files: writer.finish()?,
        users: users::write(&draft.dir, &told["access"], key.map(NewKey::keyring).as_ref())?,
        setup: serde_json::from_value(told["setup"].clone()).map_err(|error| broken(&error.to_string()))?,
        key: None,
        run: None,
        shard: options.of_shard.clone(),
        provenance: serde_json::from_value(told["provenance"].clone()).map_err(|error| broken(&error.to_string()))?,
    };
    let seconds = progress.elapsed().as_secs_f64();
    let megabytes = progress.bytes() as f64 / 1e6;
    let measured = format!("{megabytes:.1} MB in {seconds:.1} s, {:.1} MB/s", megabytes / seconds.max(0.001));
    Ok(Some(Taken { manifest, measured, stale: told["stale"].as_str().map(str::to_owned) }))
}

/// The first call fixes the backup's end, and later ones return it again.
async fn fix_end(endpoint: &NodeEndpoint, begun: &Begun) -> Result<Value, Error> {
    let path = format!("/v1/backups/{}/end", begun.id);
    Ok(endpoint.ask("POST", &path, None, NEXT_STEPS).await?.json()?["end"].take())
}

async fn rows(
    endpoint: &NodeEndpoint,
    begun: &Begun,
    writer: &mut Writer,
    progress: &mut Progress,
) -> Result<u64, Error> {
    let (mut rows, mut after) = (0, Bytes::new());
    loop {
        let path = format!("/v1/backups/{}/rows?after={}", begun.id, hex(&after));
        let bytes = Bytes::from(endpoint.fetch(&path, NEXT_STEPS).await?);
        if bytes.is_empty() {
            return Ok(rows);
        }
        for item in items(&bytes, 0) {
            match item.map_err(|error| broken(&error.to_string()))? {
                Item::Row(key, _) => after = key,
                Item::Entry(..) => return Err(broken("unexpected entry among the rows")),
            }
            rows += 1;
        }
        writer.write(&bytes)?;
        progress.came(bytes.len()).await;
    }
}

/// Downloads the entries. Returns their number, and the vector to which they lead.
async fn entries(
    endpoint: &NodeEndpoint,
    begun: &Begun,
    writer: &mut Writer,
    progress: &mut Progress,
    mut survey: Option<&mut Survey>,
) -> Result<(u64, Value), Error> {
    let (mut entries, mut after) = (0, 0);
    let mut vector = begun.told["begin"]["vector"].clone();
    loop {
        let path = format!("/v1/backups/{}/entries?after={after}", begun.id);
        let bytes = Bytes::from(endpoint.fetch(&path, NEXT_STEPS).await?);
        if bytes.is_empty() {
            return Ok((entries, vector));
        }
        for item in items(&bytes, 0) {
            let Item::Entry(next, entry) = item.map_err(|error| broken(&error.to_string()))? else {
                return Err(broken("unexpected row among the entries"));
            };
            let (replica, seq) = dot_of(&entry).map_err(|error| broken(&error.to_string()))?;
            let known = vector[replica.0.to_string()].as_u64().unwrap_or(0);
            vector[replica.0.to_string()] = json!(known.max(seq));
            if let Some(survey) = &mut survey {
                survey.entry(entry).map_err(|error| broken(&error.to_string()))?;
            }
            (entries, after) = (entries + 1, next);
        }
        writer.write(&bytes)?;
        progress.came(bytes.len()).await;
    }
}

fn broken(why: &str) -> Error {
    Error::Asked(format!("the node sent invalid backup data: {why}"))
}

/// The directory of an incomplete backup.
struct Draft {
    dir: PathBuf,
    to: PathBuf,
}

impl Draft {
    /// Creates the directory.
    fn make(to: &Path, name: &str, id: &str) -> Result<Draft, Error> {
        let failed = |dir: &Path| Error::system(format!("create {}", dir.display()));
        let dir = to.join(format!("{name}{DRAFT}"));
        for left in names(to)?.iter().filter(|left| left.strip_suffix(DRAFT).is_some_and(|name| number(name).is_some()))
        {
            fs::remove_dir_all(to.join(left))
                .map_err(Error::system(format!("remove the interrupted backup {left}")))?;
        }
        let mut builder = fs::DirBuilder::new();
        builder.recursive(true).mode(0o700).create(&dir).map_err(failed(&dir))?;
        fs::write(dir.join(ID_FILE), id).map_err(failed(&dir))?;
        Ok(Draft { dir, to: to.join(name) })
    }

    /// Writes the manifest and durably renames the directory to its final path, which is returned.
    fn finish(self, manifest: &Manifest) -> Result<PathBuf, Error> {
        let text = serde_json::to_string_pretty(manifest).map_err(|error| Error::Usage(error.to_string()))?;
        let put = || -> std::io::Result<()> {
            let mut file = File::create_new(self.dir.join(MANIFEST))?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::remove_file(self.dir.join(ID_FILE))?;
            File::open(&self.dir)?.sync_all()?;
            fs::rename(&self.dir, &self.to)?;
            File::open(self.to.parent().unwrap_or(Path::new(".")))?.sync_all()
        };
        put().map_err(Error::system(format!("finish {}", self.to.display())))?;
        Ok(self.to)
    }
}

fn next_name(to: &Path) -> Result<String, Error> {
    let last = names(to)?.iter().filter_map(|name| number(name)).max().unwrap_or(0);
    Ok(format!("{:04}", last + 1))
}

fn told_json(
    dir: &Path,
    manifest: &Manifest,
    why_full: Option<&str>,
    stale: Option<&str>,
    elsewhere: &[(String, bool)],
) -> String {
    let mut told = serde_json::to_value(manifest).unwrap_or_default();
    told["why_full"] = json!(why_full);
    told["stale"] = json!(stale);
    told["dir"] = json!(dir.display().to_string());
    told["placed_elsewhere"] = elsewhere.iter().map(|(name, _)| name.as_str()).collect();
    format!("{told}\n")
}

fn told_text(
    dir: &Path,
    manifest: &Manifest,
    why_full: Option<&str>,
    stale: Option<&str>,
    measured: &str,
    elsewhere: &[(String, bool)],
) -> String {
    let why = why_full.map(|why| format!("a full backup, because {why}\n")).unwrap_or_default();
    let Manifest { kind, region, rows, entries, end, .. } = manifest;
    let chain = manifest.key.as_ref().map(|key| format!(", encrypted in chain {}", key.chain)).unwrap_or_default();
    let line = |has_global_fields: bool, what: &str| {
        let names: Vec<&str> =
            elsewhere.iter().filter(|it| it.1 == has_global_fields).map(|it| it.0.as_str()).collect();
        let names = Some(names.join(", ")).filter(|names| !names.is_empty())?;
        Some(format!("{what}, because {region} does not store them: {names}; back up a region that does\n"))
    };
    let without: String = [line(false, "not included"), line(true, "included only with their global fields")]
        .into_iter()
        .flatten()
        .collect();
    let state = if stale.is_some() { "stale" } else { "complete" };
    let lack =
        stale.map(|stale| format!("it may lack acknowledged writes: the node was {stale}\n")).unwrap_or_default();
    format!(
        "{why}{} is a {state} backup ({kind}) of {region}: {} at version vector {}\n\
         {rows} rows, {entries} entries, {measured}{chain}\n\
         {lack}{without}",
        dir.display(),
        contents(end["keys"].as_u64().unwrap_or(0), manifest.setup.as_ref()),
        end["vector"],
    )
}

/// The reason for a full backup if the entries since the last one do not lead to the region's records.
const NOT_IN_THE_JOURNAL: &str = "the region has received records that are not in its journal";
const NEXT_STEPS: NextSteps<'static> = &[
    ("conflict", "no backup was created; retry shortly"),
    ("not_found", "no backup was created; run the backup again"),
];
/// The file with the node's id for the running backup.
const ID_FILE: &str = "under-way";
/// Suffix of the name of an incomplete backup.
const DRAFT: &str = ".draft";
