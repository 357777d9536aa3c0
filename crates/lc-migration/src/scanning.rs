//! Imports from a master that refuses replication: scans it, and copies the keys that its notifications name.
//!
//! Notifications only keep the copy recent. The result is right because the last scan compares every key.

mod copier;
mod finish;
mod imported;
mod notifications;
mod signs;

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use futures_util::future::try_join_all;

use self::copier::{Copier, Work};
use self::imported::Imported;
use self::notifications::{End, Notifications};
use self::signs::Signs;
use super::connection::Connection;
use super::import::Import;
use super::report::Phase;
use super::source::Redis;
use super::{BATCH_BYTES, BATCH_LENGTH, CONNECTIONS, Key, fatal, spool};

struct Scanner<'a> {
    import: &'a Import,
    /// The number of the source in the report.
    number: usize,
    source: &'a mut Redis,
    copiers: Vec<Copier<'a>>,
    notifications: Notifications,
    imported: Imported,
    /// The code of the imported function libraries, by name.
    libraries: BTreeMap<Vec<u8>, Vec<u8>>,
    /// At the start of the import, and of the latest scan.
    first_signs: Signs,
    signs: Signs,
    /// Whether an earlier attempt may have imported keys that the source has deleted since.
    is_repeated: bool,
    /// Its part of the report's count.
    extra: u64,
}

/// Imports one master, up to the end of the cut-over.
pub(super) async fn run(import: &Import, number: usize, source: &mut Redis, is_repeated: bool) -> io::Result<()> {
    import.checkpoints.save(&source.connection.server.to_string(), None)?;
    let signs = Signs::read(&mut source.connection, true).await?;
    let mut scanner = Scanner {
        import,
        number,
        copiers: (0..CONNECTIONS).map(|_| Copier::new(import, source)).collect(),
        notifications: Notifications::subscribe(&source.connection.server),
        source,
        imported: Imported::new(&import.options.spool_directory()).map_err(spool::failure)?,
        libraries: BTreeMap::new(),
        first_signs: signs.clone(),
        signs,
        is_repeated,
        extra: 0,
    };
    scanner.scan(Work::Copy, Phase::Copying).await?;
    while import.is_following() {
        if let Some(why) = scanner.follow().await? {
            scanner.warn(&format!("{why}; scanning it again"));
            scanner.scan(Work::Compare, Phase::Following).await?;
        }
    }
    scanner.cut_over().await
}

impl Scanner<'_> {
    fn warn(&self, text: &str) {
        self.import.report.warn(format!("{}: {text}", self.source.connection.server));
    }

    async fn read_signs(&mut self) -> io::Result<Signs> {
        Signs::read(&mut self.source.connection, self.first_signs.events.is_some()).await
    }

    /// Copies changed keys until the cut-over, or returns why some may have been missed.
    async fn follow(&mut self) -> io::Result<Option<String>> {
        let report = &self.import.report;
        report.counts().sources[self.number].phase = Phase::Following;
        let (mut checked_at, mut earlier, mut earlier_writes) = (report.elapsed(), self.signs.clone(), 0);
        while self.import.is_following() {
            let (asked_at, writes) = (report.elapsed(), self.notifications.writes());
            let signs = if asked_at >= checked_at + CHECK_EVERY { Some(self.read_signs().await?) } else { None };
            let subscription = self.notifications.catch_up().await;
            if let Err(End::Lost(why)) = &subscription {
                report.counts().sources[self.number].lag_bytes = None;
                let reset = self.read_signs().await?.reset_since(&earlier).map(str::to_owned);
                return Ok(reset.or(Some(format!("notifications of the source were lost ({why})"))));
            }
            if let Some(signs) = signs {
                let may_miss_writes = signs.lacks_events() || self.notifications.writes() == earlier_writes;
                let is_silent = may_miss_writes && signs.has_changes_since(&earlier);
                let silence = is_silent.then_some("the source may have changed without a notification");
                let setting = (signs.events != earlier.events).then_some("notify-keyspace-events has changed");
                if let Some(why) = signs.reset_since(&earlier).or(setting).or(silence) {
                    return Ok(Some(why.to_owned()));
                }
                (checked_at, earlier, earlier_writes) = (asked_at, signs, writes);
            }
            let imported_writes = self.notifications.imported_writes();
            self.copy_changed().await?;
            if self.notifications.imported_writes() > imported_writes {
                self.import.cut_over.lock().note_write(self.number, report.elapsed());
            }
            let state = &mut report.counts().sources[self.number];
            state.lag_bytes = Some(self.notifications.backlog().1 as u64);
            // Notifications of some writes say nothing about the others.
            state.complete_at = (subscription.is_ok() && self.signs.has_all_events()).then_some(asked_at);
        }
        Ok(None)
    }

    /// Replaces the subscription before a scan, so that the scan or a notification covers each write.
    async fn subscribe(&mut self) -> io::Result<()> {
        let signs = self.read_signs().await?;
        let new = Notifications::subscribe(&self.source.connection.server);
        let lack = match new.catch_up().await {
            Err(End::Refused(why)) => Some(format!("it refuses PSUBSCRIBE ({why})")),
            _ => signs.lacks_events().then(|| "its notify-keyspace-events lacks EA".to_owned()),
        };
        if let Some(lack) = lack.filter(|_| self.import.options.follow) {
            self.warn(&format!("only scans will find the changes of the source, because {lack}"));
        } else if self.import.options.follow && signs.events.is_none() {
            self.warn(HIDDEN_SETTING);
        }
        self.copy_changed().await?;
        (self.notifications, self.signs) = (new, signs);
        Ok(())
    }

    /// Goes through all keys. The cut-over ends a scan in the phase `Following`, because it needs its own.
    async fn scan(&mut self, work: Work, phase: Phase) -> io::Result<()> {
        let import = self.import;
        {
            let mut counts = import.report.counts();
            counts.scans += 1;
            // The scan finds the failures that remain.
            counts.failed_keys.retain(|key, _| !self.source.serves(key));
            counts.verified -= self.copiers.iter_mut().map(|it| std::mem::take(&mut it.verified)).sum::<u64>();
            (counts.sources[self.number].phase, counts.sources[self.number].lag_bytes) = (phase, None);
        }
        self.subscribe().await?;
        let (mut scan, mut keys) = (self.source.begin_scan(&import.target.databases).await?, Vec::new());
        let mut may_dump = work != Work::Copy;
        while let Some(page) = self.source.connection.scan(&mut scan).await? {
            keys.extend(page.into_iter().filter(|key| import.selects(key)));
            // Otherwise a user without this right would get one failure for each key.
            if !may_dump && let Some(key) = keys.first() {
                may_dump = self.source.connection.call(&[b"DUMP", &key.name]).await.map(|_| true)?;
            }
            if keys.len() >= ROUND_LENGTH {
                self.round(std::mem::take(&mut keys), work).await?;
                self.copy_oldest_changed().await?;
            }
            if phase == Phase::Following && !import.is_following() {
                return Ok(());
            }
        }
        self.round(keys, work).await?;
        self.copy_libraries().await?;
        // The operator of a following import must learn of extra keys before stopping the source's writes.
        if work == Work::Compare || import.options.follow { self.find_extra().await } else { Ok(()) }
    }

    /// Copies the keys that are waiting now.
    async fn copy_changed(&mut self) -> io::Result<()> {
        for _ in 0..self.notifications.backlog().0.div_ceil(ROUND_LENGTH) {
            self.copy_oldest_changed().await?;
        }
        Ok(())
    }

    async fn copy_oldest_changed(&mut self) -> io::Result<()> {
        let keys = self.notifications.take(ROUND_LENGTH, |key| self.import.selects(key));
        self.round(keys, Work::Update).await
    }

    /// Divides keys among the copiers. A round has each key once, so an older value never overwrites a newer one.
    async fn round(&mut self, mut keys: Vec<Key>, work: Work) -> io::Result<()> {
        let import = self.import;
        keys.retain(|key| import.selects(key));
        keys.sort_unstable();
        keys.dedup();
        let (unfit, keys): (Vec<Key>, _) = keys.into_iter().partition(|key| import.problem(key).is_some());
        let (unfit, gone) = self.source.connection.partition_existing(unfit).await?;
        unfit.iter().try_for_each(|key| import.report.record(key, import.problem(key).map(str::to_owned)))?;
        gone.iter().try_for_each(|key| import.report.record(key, None))?;
        keys.iter().try_for_each(|key| self.imported.add(key)).map_err(spool::failure)?;
        let shares = keys.chunks(keys.len().div_ceil(CONNECTIONS).max(1));
        let runs = self.copiers.iter_mut().zip(shares).map(|(copier, keys)| copier.run(keys, work));
        let gone = try_join_all(runs).await?.concat();
        // After a reset, Lightcone may have the last copy of these keys. The next scan settles them.
        if !gone.is_empty() && self.read_signs().await?.reset_since(&self.signs).is_none() {
            self.copiers[0].delete(gone).await?;
        }
        Ok(())
    }

    async fn copy_libraries(&mut self) -> io::Result<()> {
        let Import { report, options, target, .. } = self.import;
        let libraries: BTreeMap<_, _> = match self.source.connection.named_libraries().await {
            Ok(libraries) => libraries.into_iter().collect(),
            Err(error) => {
                let fields = self.source.connection.info("memory").await?;
                if fields.iter().any(|(name, count)| name == "number_of_libraries" && count != "0") {
                    let remedy = "give the source's user +function|list";
                    return Err(fatal(format!("the function libraries cannot be imported ({error}); {remedy}")));
                }
                report.warn(format!("function libraries are not imported, if the source has any ({error})"));
                return Ok(());
            }
        };
        let may_delete = options.delete_extra || !self.read_signs().await?.has_restarted_since(&self.first_signs);
        let mut node = Connection::to(target);
        // Deletions come first, because a function may have moved to another library.
        for name in self.libraries.keys().filter(|name| !libraries.contains_key(*name)) {
            if may_delete {
                report.delete_library(&mut node, name).await?;
            } else {
                let name = name.escape_ascii();
                self.warn(&format!("the source has restarted, and lacks the function library {name}, which is kept"));
            }
        }
        for (name, code) in &libraries {
            if self.libraries.get(name) != Some(code) {
                report.load_library(&mut node, code).await?;
            }
        }
        self.libraries = libraries;
        Ok(())
    }

    /// Finds the keys that only Lightcone has.
    async fn find_extra(&mut self) -> io::Result<()> {
        let import = self.import;
        import.report.counts().extra -= std::mem::take(&mut self.extra);
        let (mut node, mut scan) = (Connection::to(&import.target), import.scan_of_target(self.source).await?);
        let (mut extra, mut bytes) = (Vec::new(), 0);
        while let Some(mut keys) = node.scan(&mut scan).await? {
            keys.retain(|key| import.is_copy_of(self.source, key));
            let (_, missing) = self.source.connection.partition_existing(keys).await?;
            bytes += missing.iter().map(|key| key.name.len() + size_of::<Key>()).sum::<usize>();
            extra.extend(missing);
            if bytes >= 4 * BATCH_BYTES {
                self.settle_extra(std::mem::take(&mut extra)).await?;
                bytes = 0;
            }
            self.copy_oldest_changed().await?;
        }
        if extra.is_empty() { Ok(()) } else { self.settle_extra(extra).await }
    }

    /// Deletes the keys that this import has written, unless Lightcone may have their last copy.
    async fn settle_extra(&mut self, keys: Vec<Key>) -> io::Result<()> {
        let Import { report, options, target, .. } = self.import;
        // A notification may have deleted some of them meanwhile.
        let (keys, _) = Connection::to(target).partition_existing(keys).await?;
        let reset = self.read_signs().await?.reset_since(&self.first_signs).filter(|_| !options.delete_extra);
        let (deleted, others) = match options.delete_extra {
            true => (keys, Vec::new()),
            false => self.imported.partition(keys).map_err(spool::failure)?,
        };
        self.extra += others.len() as u64;
        report.counts().extra += others.len() as u64;
        others.iter().try_for_each(|key| report.record(key, self.import.problem_of_extra(self.is_repeated)))?;
        if let Some(why) = reset {
            let cause = format!("{why}, and lacks the key now; to delete it, repeat with --delete-extra");
            return deleted.iter().try_for_each(|key| report.record(key, Some(cause.clone())));
        }
        report.counts().deleted += deleted.len() as u64;
        self.round(deleted, Work::Update).await
    }
}

const HIDDEN_SETTING: &str = "the lag is unknown, because CONFIG GET does not show notify-keyspace-events; \
    unless that is EA, keys can be stale until the cut-over";
const ROUND_LENGTH: usize = 4 * CONNECTIONS * BATCH_LENGTH;
/// Also the shortest pause between two scans of a source without notifications.
const CHECK_EVERY: Duration = Duration::from_secs(3);
