//! `lightcone export`: copies a node's keys to an RDB file, or to a running Redis or Valkey.

use std::io::{self, BufWriter};
use std::path::Path;

use lc_rdb::{Dialect, Value, Writer};

use super::checkpoint::directory_of;
use super::connection::{Scan, Server};
use super::options::{ExportOptions, Format};
use super::report::{Phase, Report};
use super::resp::Pipeline;
use super::source::Redis;
use super::target::Lightcone;
use super::verification::difference;
use super::{Content, DATABASES, Key, fatal, snapshot};
use crate::{Error, Process};

struct Export<'a> {
    options: &'a ExportOptions,
    report: &'a Report,
    node: Lightcone,
    scan: Scan,
}

pub(super) async fn run(options: ExportOptions, process: Process) -> Result<(), Error> {
    let (node, report) = (Lightcone::at(&options.transfer.origin(&options.from)?), Report::new(options.transfer.json));
    let destination = options.to.contains("://").then(|| options.transfer.destination(&options.to)).transpose()?;
    if options.to == "-" {
        return Err(Error::Usage("--to: an export cannot be written to standard output; name a file".to_owned()));
    }
    if destination.is_none() && Path::new(&options.to).exists() {
        return Err(Error::Usage(format!("{} exists; choose a new file", options.to)));
    }
    report.counts().sources[0].phase = Phase::Copying;
    let mut export = Export { options: &options, report: &report, node, scan: Scan::of(0..DATABASES) };
    let stop = (process.stop_signal)()?;
    let work = async {
        tokio::select! {
            outcome = export.run(destination.as_ref()) => outcome,
            _ = stop => Err(fatal("interrupted before the export was complete")),
        }
    };
    report.during(work, process).await
}

impl Export<'_> {
    async fn run(&mut self, destination: Option<&Server>) -> io::Result<()> {
        self.node.check().await?;
        self.check_placements().await?;
        match destination {
            Some(server) => self.write_servers(server).await,
            None => self.write_file().await,
        }
    }

    /// A scan does not show the tables that the node's region may not store, so the export must name them.
    async fn check_placements(&mut self) -> io::Result<()> {
        let routing = self.node.connection.info("routing").await?;
        let region = routing.iter().find(|(name, _)| name == "region").map_or("", |(_, region)| region);
        let transfer = &self.options.transfer;
        for (_, table) in self.node.connection.info("tables").await? {
            let field = |name: &str| table.split(',').find_map(|field| field.strip_prefix(name));
            let (Some(name), Some(regions)) = (field("name="), field("regions=")) else { continue };
            let prefix = format!("{name}:");
            let is_wanted =
                transfer.selects(prefix.as_bytes()) || transfer.patterns.iter().any(|it| it.starts_with(&prefix));
            if is_wanted && !regions.split('|').any(|holder| holder == "*" || holder == region) {
                return Err(fatal(format!(
                    "table {name} is stored only in {}; export it from there, and pass --exclude '{name}:*' here",
                    regions.replace('|', ", ")
                )));
            }
        }
        Ok(())
    }

    async fn next_page(&mut self) -> io::Result<Option<Vec<(Key, Content)>>> {
        let Some(mut keys) = self.node.connection.scan(&mut self.scan).await? else { return Ok(None) };
        keys.retain(|key| !crate::is_alias(key.database, &key.name) && self.options.transfer.selects(&key.name));
        let (lookups, mut page) = (self.node.read(&keys).await?, Vec::new());
        for (key, lookup) in keys.into_iter().zip(lookups) {
            match lookup.map(|content| content.and_then(|content| content.at(self.node.connection.server.now_ms()))) {
                Ok(content) => page.extend(content.map(|content| (key, content))),
                Err(cause) => self.report.record(&key, Some(cause))?,
            }
        }
        Ok(Some(page))
    }

    /// The file gets its name once it is complete and has been read back. Only its owner can read it.
    async fn write_file(&mut self) -> io::Result<()> {
        let options = self.options;
        let (path, failure) = (Path::new(&options.to), |error: io::Error| fatal(format!("{}: {error}", options.to)));
        let file = tempfile::NamedTempFile::new_in(directory_of(path)).map_err(failure)?;
        let dialect = match options.format {
            Format::Redis70 => None,
            Format::Redis74 => Some(Dialect::Redis),
            Format::Redis88 => Some(Dialect::Redis88),
            Format::Valkey9 => Some(Dialect::Valkey),
        };
        let mut writer = Writer::new(BufWriter::new(file.as_file()), dialect).map_err(failure)?;
        for code in self.node.connection.libraries().await? {
            writer.library(&code).map_err(failure)?;
            self.report.counts().libraries += 1;
        }
        while let Some(page) = self.next_page().await? {
            for (key, Content { value, expires_ms }) in page {
                if writer.accepts(&value) {
                    writer.record(key.database, &key.name, expires_ms, &value).map_err(failure)?;
                    self.report.counts().copied += 1;
                } else {
                    self.report.record(&key, Some(NEEDS_NEWER_FORMAT.to_owned()))?;
                }
            }
        }
        writer.finish().and_then(|_| file.as_file().sync_all()).map_err(failure)?;
        snapshot::check(file.as_file()).await?;
        file.persist_noclobber(path).map_err(|error| failure(error.error))?;
        let mut counts = self.report.counts();
        counts.verified = counts.copied;
        Ok(())
    }

    async fn write_servers(&mut self, server: &Server) -> io::Result<()> {
        let mut masters = Redis::masters(server).await?;
        let (databases, dialect) = (masters[0].database_count().await?, masters[0].dialect().await?);
        for code in self.node.connection.libraries().await? {
            for master in &mut masters {
                self.report.load_library(&mut master.connection, &code).await?;
            }
        }
        while let Some(mut page) = self.next_page().await? {
            for (key, _) in page.extract_if(.., |(key, _)| key.database >= databases) {
                self.report.record(&key, Some("the destination lacks this database".to_owned()))?;
            }
            for master in &mut masters {
                let own = page.extract_if(.., |(key, _)| master.serves(key)).unzip();
                self.write_to(master, dialect, own).await?;
            }
        }
        Ok(())
    }

    /// Writes keys, and reads them back.
    async fn write_to(
        &self,
        master: &mut Redis,
        dialect: Dialect,
        (keys, contents): (Vec<Key>, Vec<Content>),
    ) -> io::Result<()> {
        let mut pipeline = Pipeline::default();
        let requests: Vec<usize> =
            keys.iter().zip(&contents).map(|(key, it)| push_write(&mut pipeline, key, it, dialect)).collect();
        let mut replies = master.connection.send(&pipeline).await?.into_iter();
        let (copies, mut cleanup) = (master.read(&keys).await?, Pipeline::default());
        let now_ms = self.node.connection.server.now_ms();
        for (((key, content), copy), requests) in keys.iter().zip(contents).zip(copies).zip(requests) {
            let own = replies.by_ref().take(requests);
            let refusal = own.fold(None, |first: Option<String>, it| first.or_else(|| it.error().map(str::to_owned)));
            let lacks_field_expiry = refusal.as_ref().is_some_and(|error| error.to_uppercase().contains("HPEXPIREAT"));
            if lacks_field_expiry {
                // Its fields would stay for ever.
                cleanup.select(key.database).push(&[b"DEL", &key.name]);
            }
            let refusal = if lacks_field_expiry { Some(NEEDS_NEWER_SERVER.to_owned()) } else { refusal };
            self.report.counts().copied += u64::from(refusal.is_none());
            let failure = refusal.or_else(|| difference(Ok(Some(content)), copy, master.has_exact_expiry, now_ms));
            self.report.counts().verified += u64::from(failure.is_none());
            self.report.record(key, failure)?;
        }
        master.connection.send(&cleanup).await.map(drop)
    }
}

/// Returns the number of requests. The expiry of hash fields is set by commands, which Redis and Valkey share.
fn push_write(pipeline: &mut Pipeline, key: &Key, content: &Content, dialect: Dialect) -> usize {
    let (mut value, mut expiring) = (std::borrow::Cow::Borrowed(&content.value), Vec::new());
    if value.has_field_expiry()
        && let Value::Hash(fields) = value.to_mut()
    {
        expiring.extend(fields.iter_mut().filter_map(|field| Some((field.expires_ms.take()?, field.name.clone()))));
    }
    let (ttl, payload) = (content.expires_ms.unwrap_or(0).to_string(), lc_rdb::dump(&value, dialect));
    pipeline.select(key.database).push(&[b"RESTORE", &key.name, ttl.as_bytes(), &payload, b"REPLACE", b"ABSTTL"]);
    for (at_ms, field) in &expiring {
        pipeline.push(&[b"HPEXPIREAT", &key.name, at_ms.to_string().as_bytes(), b"FIELDS", b"1", field]);
    }
    1 + expiring.len()
}

const NEEDS_NEWER_FORMAT: &str = "its fields expire, which needs --format redis-7.4, redis-8.8 or valkey-9";
const NEEDS_NEWER_SERVER: &str = "its fields expire, which needs Redis 7.4 or Valkey 9, and the right to HPEXPIREAT";
