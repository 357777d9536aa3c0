//! `lightcone import`: the steps for a file, and for each master of a running source.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::try_join_all;
use parking_lot::Mutex;

use super::checkpoint::Checkpoints;
use super::connection::{Connection, Scan, Server};
use super::cut_over::{CutOver, WATCH_EVERY, still_active};
use super::databases::Databases;
use super::expiry::Expiries;
use super::follower::Follower;
use super::options::{ImportOptions, TransferOptions};
use super::replication::{self, Started};
use super::report::{Phase, Report, SourceState};
use super::snapshot::{self, Snapshot};
use super::source::Redis;
use super::target::Lightcone;
use super::{DATABASES, Key, append_only, fatal, files, is_alias, is_fatal, scanning};
use crate::{Error, Process};

/// The state that all parts of an import share.
pub(super) struct Import {
    pub options: ImportOptions,
    pub target: Server,
    pub report: Report,
    pub checkpoints: Checkpoints,
    pub expiries: Mutex<Expiries>,
    pub cut_over: Mutex<CutOver>,
    is_cutting_over: AtomicBool,
    /// Whether Lightcone had some of the source's keys at the start, as it has after a rehearsal.
    has_earlier_copies: AtomicBool,
    /// Whether some table of Lightcone has no primary, so that writes through different nodes are merged.
    pub has_active_active_table: AtomicBool,
}

impl TransferOptions {
    pub(super) fn origin(&self, url: &str) -> Result<Server, Error> {
        let (password, authority) = (self.from_password_file.as_deref(), self.from_authority.as_deref());
        Server::parse(("--from", url), password, authority, self.retry_for)
    }

    pub(super) fn destination(&self, url: &str) -> Result<Server, Error> {
        Server::parse(("--to", url), self.to_password_file.as_deref(), self.to_authority.as_deref(), self.retry_for)
    }
}

pub(super) async fn run(options: ImportOptions, process: Process) -> Result<(), Error> {
    if let Some(flag) = options.flag_for_postgresql() {
        return Err(Error::Usage(format!("{flag} needs a source of the form postgresql://HOST/DATABASE")));
    }
    let transfer = &options.transfer;
    let source = options.has_running_source().then(|| transfer.origin(&options.from)).transpose()?;
    let names_extra = options.delete_extra || options.keep_extra;
    if source.is_none() && (options.follow || options.scan || names_extra || options.state.is_some()) {
        return Err(Error::Usage(
            "--scan, --follow, --state, --delete-extra and --keep-extra need a running source, not a file".to_owned(),
        ));
    }
    let (mut target, report) =
        (transfer.destination(options.to.as_deref().unwrap_or_default())?, Report::new(transfer.json));
    target.databases = Databases::new(options.databases.clone()).map_err(Error::Usage)?;
    let TransferOptions { patterns, exclude, .. } = transfer;
    let scope = format!("to {target} with --match {patterns:?} and --exclude {exclude:?}{}", target.databases);
    let checkpoints = Checkpoints::open(options.state.as_deref(), scope).map_err(|it| Error::Usage(it.to_string()))?;
    let import = Import {
        options,
        target,
        report,
        checkpoints,
        expiries: Mutex::default(),
        cut_over: Mutex::default(),
        is_cutting_over: AtomicBool::new(false),
        has_earlier_copies: AtomicBool::new(false),
        has_active_active_table: AtomicBool::new(false),
    };
    let stop = (process.stop_signal)()?;
    let work = async {
        let mut node = Lightcone::at(&import.target);
        node.check().await?;
        let tables = node.tables().await?;
        import.target.waits_for_majority.store(tables.may_discard_writes, Ordering::Relaxed);
        import.has_active_active_table.store(tables.has_active_active, Ordering::Relaxed);
        match &source {
            Some(source) => import.copy_servers(source).await,
            None => import.copy_file().await,
        }
    };
    let interruption = async {
        stop.await;
        let next_signal = || (process.stop_signal)().map_err(|error| fatal(error.to_string()));
        let is_ready = import.report.counts().sources.iter().all(|source| source.phase == Phase::Following);
        if is_ready {
            import.is_cutting_over.store(true, Ordering::Relaxed);
            next_signal()?.await;
        }
        // The operator may have just stopped the writes that the cut-over was waiting for.
        if import.report.counts().source_is_active {
            import.cut_over.lock().is_last_try = true;
            next_signal()?.await;
        }
        Err(fatal("interrupted before the import was complete; run the same command again"))
    };
    let work = async {
        tokio::select! {
            outcome = work => outcome,
            outcome = interruption => outcome,
        }
    };
    import.report.during(work, process).await
}

/// What the sessions with one master have achieved.
struct Progress {
    /// Whether an earlier attempt is known, which may have imported keys that the source has deleted since.
    is_repeated: bool,
    is_verified: bool,
    /// Whether the latest session got as far as the stream.
    has_started: bool,
}

impl Import {
    pub(super) fn selects(&self, key: &Key) -> bool {
        self.target.databases.selects(key.database) && self.options.transfer.selects(&key.name)
    }

    /// Whether no option leaves keys out.
    pub(super) fn selects_all(&self) -> bool {
        let ImportOptions { databases, transfer, .. } = &self.options;
        databases.is_empty() && transfer.patterns.is_empty() && transfer.exclude.is_empty()
    }

    /// Why Lightcone cannot have this key.
    pub(super) fn problem(&self, key: &Key) -> Option<&'static str> {
        match self.target.databases.renumbered(key.database) {
            DATABASES.. => Some("Lightcone has only the databases 0 to 15; renumber this one with --database"),
            database => is_alias(database, &key.name)
                .then_some("Lightcone reserves this name for another database's key, or for functions; rename it"),
        }
    }

    /// Why a key that only Lightcone has is a failure, if it is one. `is_repeated` is true after a known earlier attempt.
    pub(super) fn problem_of_extra(&self, is_repeated: bool) -> Option<String> {
        let cause = match (is_repeated, self.has_earlier_copies.load(Ordering::Relaxed) && !self.options.keep_extra) {
            (true, _) => {
                "the source lacks it, and may have deleted it after an earlier attempt; repeat with --delete-extra"
            }
            (false, true) => {
                "the source lacks it; repeat with --delete-extra, or with --keep-extra if no earlier import wrote it"
            }
            (false, false) => return None,
        };
        Some(cause.to_owned())
    }

    /// A scan of the databases of Lightcone into which a master is imported.
    pub(super) async fn scan_of_target(&self, master: &mut Redis) -> io::Result<Scan> {
        Ok(match self.options.databases.is_empty() {
            true => Scan::of(0..master.database_count().await?),
            false => Scan::of(self.target.databases.named()),
        })
    }

    /// Whether a key of that scan would come from this master.
    pub(super) fn is_copy_of(&self, master: &Redis, key: &Key) -> bool {
        self.selects(key) && self.problem(key).is_none() && master.serves(key)
    }

    /// Whether the import waits for the cut-over.
    pub(super) fn is_following(&self) -> bool {
        self.options.follow && !self.is_cutting_over.load(Ordering::Relaxed)
    }

    /// Whether the cut-over waits for the source's writes to stop, instead of failing.
    pub(super) fn is_patient(&self) -> bool {
        self.options.follow && !self.cut_over.lock().is_last_try
    }

    /// Reports a write during the cut-over. `is_patient` is from before the write.
    pub(super) fn note_late_write(&self, is_patient: bool) -> io::Result<()> {
        self.report.counts().source_is_active = true;
        if is_patient { Ok(()) } else { Err(still_active()) }
    }

    async fn copy_file(&self) -> io::Result<()> {
        let (from, spool, now_ms) = (self.options.from.clone(), self.options.spool_directory(), self.target.now_ms());
        let read = move || append_only::to_snapshot(&files::open(&from, &spool)?, &spool, now_ms);
        let outcome = tokio::task::spawn_blocking(read).await?;
        let (file, omissions) = outcome.map_err(|error| fatal(format!("{error}; nothing was imported")))?;
        self.report.counts().problems.extend(omissions.problems);
        for (key, cause) in omissions.keys.into_iter().filter(|(key, _)| self.selects(key)) {
            self.report.record(&key, Some(cause))?;
        }
        self.as_attempt(async { Snapshot::open(self, &file, 0)?.copy().await.map(drop) }).await?;
        Snapshot::open(self, &file, 0)?.verify().await
    }

    async fn copy_servers(&self, server: &Server) -> io::Result<()> {
        let layout = |masters: &[Redis]| {
            masters.iter().map(|it| (it.connection.server.to_string(), it.slots.clone())).collect::<Vec<_>>()
        };
        let (mut masters, is_repeated) = (Redis::masters(server).await?, self.checkpoints.has_begun());
        if let Some(highest) = self.target.databases.named().next_back()
            && let Some(error) = Connection::to(server).ask(&[b"SELECT", highest.to_string().as_bytes()]).await?.error()
        {
            return Err(server.failure(&format_args!("--database {highest}: {error}; nothing was imported")));
        }
        self.look_for_earlier_copies(&mut masters).await?;
        self.report.counts().sources = vec![SourceState::default(); masters.len()];
        self.cut_over.lock().set_source_count(masters.len());
        let each = masters.iter_mut().enumerate().map(|(number, master)| self.copy_master(number, master, is_repeated));
        self.as_attempt(async { try_join_all(each).await.map(drop) }).await?;
        self.report.counts().source_is_active = false;
        if masters.len() > 1 && layout(&masters) != layout(&Redis::masters(server).await?) {
            return Err(fatal("the cluster's masters or slots have changed; repeat the import with --delete-extra"));
        }
        Ok(())
    }

    /// Starts a new session whenever the stream breaks.
    async fn copy_master(&self, number: usize, master: &mut Redis, is_repeated: bool) -> io::Result<()> {
        if self.options.scan {
            return scanning::run(self, number, master, is_repeated).await;
        }
        let server = master.connection.server.clone();
        let (mut progress, mut retries) =
            (Progress { is_repeated, is_verified: false, has_started: false }, server.retries());
        loop {
            let error = match self.session(number, master, &mut progress).await {
                Err(error) if !is_fatal(&error) => error,
                outcome => return outcome,
            };
            self.report.counts().sources[number].lag_bytes = None;
            self.cut_over.lock().watch_from(number, self.report.elapsed());
            if std::mem::take(&mut progress.has_started) {
                (retries, progress.is_repeated) = (server.retries(), true);
            }
            retries.after(&server, error).await?;
        }
    }

    async fn look_for_earlier_copies(&self, masters: &mut [Redis]) -> io::Result<()> {
        for master in masters {
            let (mut node, mut scan) = (Connection::to(&self.target), self.scan_of_target(master).await?);
            while let Some(mut keys) = node.scan(&mut scan).await? {
                keys.retain(|key| self.is_copy_of(master, key));
                if !master.connection.partition_existing(keys).await?.0.is_empty() {
                    self.has_earlier_copies.store(true, Ordering::Relaxed);
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Lightcone may have a key that the source creates only later. That write must not be applied to the old value.
    async fn mark_existing_keys(&self, master: &mut Redis) -> io::Result<()> {
        let (mut node, mut scan) = (Connection::to(&self.target), self.scan_of_target(master).await?);
        while let Some(keys) = node.scan(&mut scan).await? {
            for key in keys.iter().filter(|key| self.is_copy_of(master, key)) {
                self.expiries.lock().require_copy(key);
            }
        }
        Ok(())
    }

    /// A resumed import has no snapshot to take the expiry times from. Keys that change during the scan are copied.
    async fn read_expiries(&self, master: &mut Redis) -> io::Result<()> {
        let mut scan = master.begin_scan(&self.target.databases).await?;
        while let Some(mut keys) = master.connection.scan(&mut scan).await? {
            keys.retain(|key| self.selects(key));
            for (key, lookup) in keys.iter().zip(master.read(&keys).await?) {
                self.expiries.lock().copied(key, lookup.ok().flatten().as_ref());
            }
        }
        Ok(())
    }

    async fn session(&self, number: usize, master: &mut Redis, progress: &mut Progress) -> io::Result<()> {
        let server = master.connection.server.clone();
        let (name, directory) = (server.to_string(), self.options.spool_directory());
        let enter = |phase| self.report.counts().sources[number].phase = phase;
        let show =
            |bytes| self.report.counts().sources[number] = SourceState { snapshot: (0, bytes), ..Default::default() };
        let started = replication::start(&server, self.checkpoints.position(&name), &directory, &show).await?;
        let Started { mut position, snapshot, feed } = match started {
            Ok(started) => started,
            Err(refusal) => {
                self.report.warn(format!("{server} refuses replication ({refusal}); scanning it instead"));
                return scanning::run(self, number, master, progress.is_repeated).await;
            }
        };
        let (mut uncertain_to, mut read_back, may_have_extra) = (0, None, progress.is_repeated);
        if snapshot.is_some() || !progress.is_verified {
            self.mark_existing_keys(master).await?;
        }
        if let Some(file) = snapshot {
            position.database = snapshot::check(&file).await.map_err(|error| server.failure(&error))?;
            progress.is_verified = false;
            self.checkpoints.save(&name, None)?;
            read_back = Some(Snapshot::open(self, &file, number)?.copy().await?);
        } else {
            if !progress.is_verified {
                self.read_expiries(master).await?;
            }
            uncertain_to = master.offset().await?;
        }
        progress.has_started = true;
        let mut follower = Follower::new((self, number), master, (feed, position), uncertain_to);
        follower.read_back = read_back;
        follower.save()?;
        if !progress.is_verified {
            enter(Phase::Verifying);
            follower.verify(may_have_extra).await?;
            progress.is_verified = true;
        }
        follower.catch_up().await?;
        enter(Phase::Following);
        while self.is_following() {
            follower.idle().await?;
            follower.catch_up().await?;
        }
        self.await_quiet(number, &mut follower).await?;
        follower.save()
    }

    /// Follows a master until all masters have stopped taking writes.
    async fn await_quiet(&self, number: usize, follower: &mut Follower<'_>) -> io::Result<()> {
        let mut is_patient = self.is_patient();
        follower.catch_up().await?;
        self.cut_over.lock().watch_from(number, self.report.elapsed());
        loop {
            tokio::time::sleep(WATCH_EVERY).await;
            let (writes, asked_at) = (follower.client_writes, self.report.elapsed());
            let was_patient = std::mem::replace(&mut is_patient, self.is_patient());
            follower.catch_up().await?;
            if follower.client_writes > writes {
                self.note_late_write(was_patient)?;
            }
            let mut cut_over = self.cut_over.lock();
            if cut_over.is_quiet(number, asked_at) && cut_over.is_complete() {
                return Ok(());
            }
        }
    }
}
