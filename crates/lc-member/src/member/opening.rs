//! Starting from a data directory: the store's rows as they stand, then the journal's entries beyond them.

use std::ops::ControlFlow;
use std::sync::Arc;

use lc_core::{HlcClock, wire::Malformed};
use lc_crdt::Entry;
use lc_env::Disk;
use lc_journal::{Held, Journal};
use lc_repl::Replicator;
use lc_store::{RowTable, Store};

use super::conflicts::note_lost;
use super::failover::fencing::Fences;
use super::failover::rollback::{ROLLBACK_ROW, Rollback};
use super::forwarding::recent_writes::RecentWrites;
use super::state_transfer::StateTransfer;
use super::state_transfer::ranges::Ranges;
use super::storage::disk_repair::apply_readable;
use super::storage::records::{Records, Standing};
use super::storage::remote_rows::PREFETCHED_MAX;
use super::write_path::WritePath;
use super::{Counters, Health, Member};
use crate::ledger::Ledger;
use crate::log::Cursors;
use crate::placement::Alone;
use crate::settings::Settings;
use crate::unsynced::Unsynced;
use crate::{Error, Identity};

pub(super) fn open(settings: Settings, disk: Arc<dyn Disk>, store: Arc<dyn Store>) -> Result<Member, Error> {
    let (mut identity, new) = Identity::open(disk.as_ref(), &settings.cluster, settings.node)?;
    let me = identity.replica();
    let (mut records, mut standing) =
        Records::open(RowTable::new(store, &settings.table), &settings.region, settings.tables.clone())
            .map_err(|error| error.of(NOTES))?;
    // Rows that may be older than they were are noted as missing before any entry is applied to them.
    let disk_repair = super::DiskRepair::open(&mut records)?;
    let held = held(&records, &standing);
    let (journal, recovery) = Journal::open_beside(disk.clone(), journal_options(&settings), &held)
        .map_err(|error| Error::from(error).of(JOURNAL))?;
    let mut ledger = Ledger::open(&records.table).map_err(|error| error.of(NOTES))?;
    let mut state_transfer =
        StateTransfer::open(&records, me, standing.applied.is_empty(), settings.replication.catch_up_bytes_per_second)
            .map_err(|error| error.of_rows(&records, NOTES))?;
    state_transfer.ranges.set_alone(Alone::of_node(&settings.tables, &settings));
    let stored = standing.position;
    let entries_replayed =
        replay(&journal, &settings.region, &mut records, &mut ledger, &mut standing, &mut state_transfer.ranges)?;
    let last_seq = standing.applied.get(me);
    // After a crash the journal may have lost entries that no client or peer was told of. Their dots are skipped, so that no
    // dot is ever used twice; the next entry says which one it follows.
    // An empty journal under an old identity is what a crash leaves before anything was durable.
    let in_order = new || recovery.clean_shutdown && recovery.records > 0;
    if !in_order {
        identity.begin_after_crash(disk.as_ref(), last_seq)?;
    }
    let next_seq = identity.first_seq.max(last_seq + 1);
    let replicator = Replicator::new(me, standing.applied.clone(), settings.replication);
    let fences = Fences::open(disk.as_ref())?;
    let malformed = |source| Error::Malformed { what: "list of discarded writes", source };
    let rollback = Rollback::decode(records.table.get(ROLLBACK_ROW)?).map_err(malformed)?;
    let recently = RecentWrites::after(replicator.applied().clone());
    let failover = super::FailoverState::new(settings.table.hash_seed, fences, records.progress.clone());
    let foreign_rows = super::split::ForeignRows::open(&records)?;
    let clocks = super::Clocks::open(settings.max_offset_ms, &records)?;
    let outdated = super::remote::outdated::Outdated::open(&records)?;
    let mut member = Member {
        identity,
        me,
        tables: settings.tables.clone(),
        records,
        ledger,
        replicator,
        cursors: Cursors::default(),
        outlines: Arc::default(),
        blocked_writes: Default::default(),
        clocks,
        outdated,
        health: Health::default(),
        counters: counters(&disk_repair, entries_replayed, recovery.cut_bytes),
        disk,
        broken: false,
        erasing: Default::default(),
        foreign_rows,
        passes: super::passes::Passes { retention: super::Retention::new(stored), ..Default::default() },
        slices: Default::default(),
        write_path: write_path(journal, standing.hlc, (last_seq, next_seq)),
        exchange: exchange(recently, settings.table.hash_seed),
        state_transfer,
        failover,
        commits: super::commit::Commits::of_process(settings.table.hash_seed),
        upkeep: super::Upkeep { disk_repair, rollback, ..Default::default() },
        settings,
    };
    begin(&mut member, &recovery.damage, &held);
    member.restore_unguarded(stored);
    member.records.read_pinned_rows(&member.tables);
    Ok(member)
}

fn write_path(journal: Journal, hlc: lc_core::Hlc, (last_seq, next_seq): (u64, u64)) -> WritePath {
    WritePath {
        journal,
        clock: HlcClock::resume(hlc),
        unsynced: Unsynced::default(),
        last_seq,
        next_seq,
        scratch: Vec::new(),
        part: None,
        fence: None,
        applied_at_fence: lc_core::VersionVector::new(),
        heard: None,
        traffic: super::traffic::ByTable::default(),
        tracing: None,
    }
}

fn exchange(recently: RecentWrites, random: u64) -> super::Exchange {
    let (requests, forwarding) = (super::Requests::beginning_at(random), super::Forwarding::of_process(random));
    super::Exchange { requests, forwarding, recently, ..Default::default() }
}

/// Tells the parts of a member that was opened what it has.
fn begin(member: &mut Member, damage: &[lc_journal::Damage], held: &Held) {
    member.records.count_ends(ENDS_COUNTED);
    member.begin_with_damage(damage, held);
    member.look_for_foreign_rows();
    member.report_placement();
    member.tell_regions();
    member.update_quota_holders();
    member.update_lease_peers();
    member.update_guards(&member.tables.clone());
    member.exchange.answered.resume(&member.write_path.journal, member.me, member.write_path.last_seq);
    member.skip_discarded_seqs();
    member.roll_back_discarded();
    member.report_journal(lc_repl::Time::ZERO);
}

/// The part of the journal whose entries are in the rows, too. Where rows are missing, the journal may be the only place that has an entry.
fn held(records: &Records, standing: &Standing) -> Held {
    if !records.missing.is_empty() {
        return Held::default();
    }
    let upto = standing.applied.iter().map(|(replica, seq)| (replica.0, seq)).collect();
    Held { before: standing.position, upto }
}

/// Counters of events from before the member existed.
fn counters(disk_repair: &super::DiskRepair, entries_replayed: u64, journal_cut_bytes: u64) -> Counters {
    let (files_put_aside, bytes_put_aside) = disk_repair.put_aside();
    Counters {
        entries_replayed,
        journal_cut_bytes,
        unreadable_stretches: disk_repair.gaps_at_opening(),
        files_put_aside,
        bytes_put_aside,
        alarms: u64::from(files_put_aside > 0),
        ..Counters::default()
    }
}

/// Entries that waited for a missing one are applied all at once when it comes, and an entry that is applied must be
/// appended. So beside the space for own writes there is space for a full inbox and a frame, headers included.
fn journal_options(settings: &Settings) -> lc_journal::Options {
    let mut options = settings.journal.clone();
    options.pending_bytes_max += HEADERS_AT_MOST * (settings.replication.inbox_bytes + crate::MAX_FRAME_BYTES);
    options
}

/// Applies the journal's entries beyond the rows. Entries that `standing.applied` covers are passed over.
fn replay(
    journal: &Journal,
    region: &str,
    records: &mut Records,
    ledger: &mut Ledger,
    standing: &mut Standing,
    ranges: &mut Ranges,
) -> Result<u64, Error> {
    // While rows are missing, the journal was opened without knowing where they stand: a last write that they rely on may have been cut as a torn one.
    let there = journal.first()..=journal.durable();
    if !there.contains(&standing.position) {
        let (first, end) = there.into_inner();
        return Err(Error::JournalTooShort { first: first.0, end: end.0, applied: standing.position.0 }.of(JOURNAL));
    }
    let mut replayed = 0;
    while standing.position < journal.durable() {
        let start = standing.position;
        if records.is_remote {
            fetch_for_replay(journal, start, records);
        }
        let mut outcome = Ok(());
        let next = journal.read(start, REPLAY_BYTES, |record| {
            outcome = replay_one(region, records, ledger, standing, record.payload, &mut replayed, ranges);
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        let next = next.map_err(|error| Error::from(error).of(JOURNAL))?;
        outcome?;
        standing.position = next;
        if standing.position == start {
            break;
        }
    }
    standing.digest = records.digest;
    standing.keys = records.keys;
    Ok(replayed)
}

/// Fetches the rows of the next entries in parallel. The replay itself would wait for them one by one, and reports errors.
fn fetch_for_replay(journal: &Journal, start: lc_journal::Position, records: &Records) {
    let mut entries = Vec::new();
    let _ = journal.read(start, REPLAY_BYTES, |record| {
        entries.extend(Entry::decode(record.payload).ok());
        ControlFlow::Continue(())
    });
    let ops: Vec<_> = entries.iter().flat_map(|entry| entry.ops.iter().map(move |op| (entry, op))).collect();
    for ops in ops.chunks(PREFETCHED_MAX) {
        records.prefetch_ops(ops.iter().copied()).iter().for_each(lc_store::RowFetch::wait);
    }
}

pub(super) fn replay_one(
    region: &str,
    records: &mut Records,
    ledger: &mut Ledger,
    standing: &mut Standing,
    payload: bytes::Bytes,
    replayed: &mut u64,
    ranges: &mut Ranges,
) -> Result<(), Error> {
    let malformed = |source: Malformed| Error::Malformed { what: "journal entry", source };
    let entry = Entry::decode(payload).map_err(malformed)?;
    standing.hlc = standing.hlc.max(entry.time());
    if standing.applied.covers(entry.dot) {
        return Ok(());
    }
    apply_readable(records, ranges, &entry)?;
    ranges.replayed(records, &entry, &standing.applied)?;
    // Losses that were noted before the crash and reached the store are known already.
    note_lost(records, region, ledger)?;
    standing.applied.raise(entry.dot.replica, entry.dot.seq);
    *replayed += 1;
    Ok(())
}

/// Keys with an end that are counted before the first client asks, in less than a second; others are counted while it serves.
const ENDS_COUNTED: usize = 500_000;
const JOURNAL: &str = "a part of this node's journal";
const NOTES: &str = "this node's local metadata";
/// A record has less than five times the bytes of its entry: 19 of header, 32 for encryption, and at least 14 of entry.
const HEADERS_AT_MOST: usize = 5;
const REPLAY_BYTES: usize = 4 << 20;
