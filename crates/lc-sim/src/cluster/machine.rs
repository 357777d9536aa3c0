//! The machine of a region: a member while it is alive, and what a restart finds again.

use std::sync::Arc;

use lc_core::NodeId;
use lc_crdt::Entry;
use lc_env::Disk;
use lc_journal::SyncJob;
use lc_member::{Member, Settings};
use lc_policy::Tables;
use lc_store::Store;

use super::archive::Archive;
use super::slices::Job;
use super::ticker::Ticker;
use crate::settings::of_life;

pub(crate) struct Machine {
    pub settings: Settings,
    pub member: Option<Member>,
    /// Grows at every start: events that were scheduled before it are discarded.
    pub life: u64,
    pub sync_job: Option<SyncJob>,
    pub jobs: Vec<Job>,
    pub ticker: Ticker,
    /// The tables that the region was told last; a restart finds them again.
    pub tables: Arc<Tables>,
    /// The tables that the member follows; they differ from `tables` only by a seeded bug.
    pub in_use: Arc<Tables>,
    /// All entries that the journal ever had.
    pub archive: Archive,
    /// True once the machine and its disk are permanently lost.
    pub lost: bool,
}

impl Machine {
    pub(crate) fn new(settings: Settings) -> Machine {
        let (tables, in_use) = (settings.tables.clone(), settings.tables.clone());
        Machine {
            settings,
            member: None,
            life: 0,
            sync_job: None,
            jobs: Vec::new(),
            ticker: Ticker::default(),
            tables,
            in_use,
            archive: Archive::default(),
            lost: false,
        }
    }

    /// True if the member is running, and has not restarted since this life.
    pub(crate) fn is_running(&self, life: u64) -> bool {
        self.life == life && self.member.is_some()
    }

    /// Flushes the rows at once, unless the journal has unsynced entries, which the store must not be ahead of.
    pub(crate) fn flush(&mut self) -> Result<(), lc_member::Error> {
        let Some(member) = self.member.as_mut().filter(|member| !member.wants_sync()) else { return Ok(()) };
        member.begin_flush(true).map_or(Ok(()), |(job, _)| member.finish_flush(job.run()).map(drop))
    }

    /// Begins the next life; [`Machine::open`] starts its member.
    pub(crate) fn begin_life(&mut self) {
        self.life += 1;
        self.sync_job = None;
        self.jobs.clear();
        self.ticker = Ticker::default();
    }

    /// Starts the member from what its disk and its store have.
    pub(crate) fn open(&mut self, disk: Arc<dyn Disk>, store: Arc<dyn Store>) -> Result<(), lc_member::Error> {
        let settings = Settings { tables: self.in_use.clone(), ..of_life(&self.settings, self.life) };
        let mut member = Member::open(settings, disk, store)?;
        member.record_executed();
        self.member = Some(member);
        Ok(())
    }

    /// Follows these tables from now on, also after a restart. `in_use` differs from them only by a seeded bug.
    pub(crate) fn set_tables(&mut self, tables: Arc<Tables>, in_use: Arc<Tables>) {
        (self.tables, self.in_use) = (tables, in_use);
        self.ticker.stir();
        if let Some(member) = &mut self.member {
            member.set_tables(self.in_use.clone());
        }
    }

    /// Hears that a node is not part of the cluster any more.
    pub(crate) fn part_from(&mut self, gone: NodeId) {
        let Settings { peers, left, .. } = &mut self.settings;
        if left.contains(&gone) {
            return;
        }
        peers.retain(|peer| peer.node != gone);
        left.push(gone);
        self.ticker.stir();
        if let Some(member) = &mut self.member {
            member.set_peers(peers.clone(), left.clone());
        }
    }

    /// Drops the part of the journal that no region needs any more.
    pub(crate) fn truncate(&mut self) -> Result<(), lc_member::Error> {
        self.member.as_mut().map_or(Ok(()), |member| self.archive.truncate(member))
    }

    /// Every entry that the journal ever had, and still would if none were dropped.
    pub(crate) fn entries(&self) -> Result<Vec<Entry>, lc_member::Error> {
        self.archive.with(self.member.as_ref())
    }
}
