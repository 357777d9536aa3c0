//! One member of a consensus group.

mod beginning;
mod inbound;
mod keeper;
mod leader_requests;
mod newcomer;
mod purge;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lc_env::Disk;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{Fatal, InitializeError, RaftError};
use openraft::metrics::WaitError;
use openraft::raft::TransferLeaderRequest;
use openraft::storage::RaftLogStorage;
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::InstantOf;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::bytes_budget::BytesBudget;
use crate::frame::{Ask, Verdict};
use crate::log::Log;
use crate::network::Network;
use crate::runtime::Runtime;
use crate::snapshots::Snapshots;
use crate::state_machine::StateMachine;
use crate::type_config::Types;
use crate::wire::{Heard, Wire};
use crate::{Carrier, Error, Machine, PrefixedDisk, Settings, Status};
use beginning::{Home, Lineage};
use inbound::Inbound;

type Core = Raft<Types, StateMachine>;
type Instant = InstantOf<Types>;

/// One member of a group; clones refer to the same member. It stops with [`Group::stop`], or when the last clone is dropped.
#[derive(Clone)]
pub struct Group {
    member: Arc<Member>,
}

struct Member {
    settings: Settings,
    core: Core,
    wire: Arc<Wire>,
    log: Log,
    snapshots: Snapshots,
    lineage: Lineage,
    /// The disk with the files of all beginnings of the group.
    files: Arc<dyn Disk>,
    inbound: Inbound,
    proposals: BytesBudget,
    /// The runtime for requests, because frames may come from any thread.
    runtime: Handle,
    keeper: JoinHandle<()>,
    /// Closed once the state machine has been dropped.
    machine_alive: watch::Sender<()>,
    /// Whether this member may call elections.
    stands: AtomicBool,
}

impl Group {
    /// Starts the member whose files on `disk` begin with `raft-`, and creates the files if there are none. Must be called inside a tokio runtime.
    ///
    /// When it returns, `machine` has everything that it had published before the restart, without a leader or a peer. If the future is
    /// dropped, nothing is lost.
    ///
    /// # Errors
    /// [`Error::Settings`]; [`Error::Journal`], [`Error::Disk`] or [`Error::Corrupt`] if the files cannot be read; [`Error::Stopped`] if the
    /// machine does not restore its snapshot.
    pub fn start(
        settings: Settings,
        disk: Arc<dyn Disk>,
        machine: Box<dyn Machine>,
        carrier: Arc<dyn Carrier>,
    ) -> Pin<Box<dyn Future<Output = Result<Group, Error>> + Send>> {
        // Boxed here: otherwise every crate that starts a member would compile all of openraft again.
        Box::pin(Self::open(settings, disk, machine, carrier))
    }

    async fn open(
        settings: Settings,
        disk: Arc<dyn Disk>,
        machine: Box<dyn Machine>,
        carrier: Arc<dyn Carrier>,
    ) -> Result<Group, Error> {
        let mut config = settings.config()?;
        let whole = files(disk);
        let (found, newcomers_wait) = (Arc::clone(&whole), settings.newcomers_wait);
        let find = move || Ok((newcomer::waits(found.as_ref(), newcomers_wait)?, Home::find(found)?));
        let (waits, Home { disk, lineage }) = in_turn(&settings, find).await?;
        config.enable_elect = !waits;
        let log = Log::open(Arc::clone(&disk), settings.disk_work, settings.segment_bytes).await?;
        let snapshots = Snapshots::open(disk, settings.disk_work).await?;
        let (machine_alive, alive) = watch::channel(());
        let machine = StateMachine::new(machine, log.clone(), snapshots.clone(), settings.snapshot_bytes_max, alive);
        let beginning = lineage.last().copied().unwrap_or(0);
        let wire = Arc::new(Wire::new(carrier, settings.random.as_ref(), settings.group, beginning));
        let answer_timeout = Duration::from_millis(settings.answer_timeout_ms);
        let network = Network { me: settings.me, wire: Arc::clone(&wire), answer_timeout, voter_logs: Arc::default() };
        let core = Core::new(settings.me, Arc::new(config), network, log.clone(), machine);
        let core = Runtime::scope(settings.random.u64(), core)
            .await
            .map_err(|error| Error::Stopped { why: error.to_string() })?;
        let member = Member {
            keeper: tokio::spawn(keeper::keep(core.clone(), log.clone(), settings.snapshot_after_bytes)),
            inbound: Inbound::new(settings.inbound_bytes_max),
            proposals: BytesBudget::new(settings.proposals_bytes_max),
            runtime: Handle::current(),
            settings,
            core,
            wire,
            log,
            snapshots,
            machine_alive,
            lineage,
            files: whole,
            stands: AtomicBool::new(!waits),
        };
        Ok(Group { member: Arc::new(member) })
    }

    /// Makes `members` the first members of a new group. Each of them must call this with the same set; later calls change nothing.
    ///
    /// A member that lost its disk must not call it: it could vote a second time in the same term. Remove and add such a member instead.
    ///
    /// # Errors
    /// [`Error::Refused`] if `members` does not contain this member, [`Error::Stopped`].
    pub async fn bootstrap(&self, members: &BTreeSet<u16>) -> Result<(), Error> {
        self.stand().await?;
        let nodes: BTreeMap<u16, ()> = members.iter().map(|node| (*node, ())).collect();
        match self.member.core.initialize(nodes).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(RaftError::APIError(error)) => Err(Error::Refused { why: error.to_string() }),
            Err(RaftError::Fatal(fatal)) => Err(self.member.stopped(fatal)),
        }
    }

    /// Lets a newcomer call elections, for good; see [`Settings::newcomers_wait`]. Call it once the machine has applied a command that was proposed after the
    /// newcomer's predecessor had left the group. Has no effect on other members.
    ///
    /// # Errors
    /// [`Error::Disk`], [`Error::Stopped`]: it still waits.
    pub async fn stand(&self) -> Result<(), Error> {
        if !self.member.stands.load(Ordering::Relaxed) {
            let files = Arc::clone(&self.member.files);
            in_turn(&self.member.settings, move || newcomer::settle(files.as_ref())).await?;
            self.member.core.runtime_config().elect(true);
            self.member.stands.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Starts an election without a pre-vote, in which the members vote although the leader's lease lasts. Call this
    /// only if a majority is known to miss the leader. It is safe in any case, because no read relies on that lease.
    ///
    /// `is_second`: another member should have stood by now. It may have voted for itself, so one term is skipped.
    ///
    /// # Errors
    /// [`Error::Stopped`].
    pub async fn replace_leader(&self, is_second: bool) -> Result<(), Error> {
        let Member { core, settings, stands, .. } = &*self.member;
        let vote = core.metrics().borrow_watched().vote;
        if !stands.load(Ordering::Relaxed) || !self.status().is_voter || !vote.committed {
            return Ok(());
        }
        // As if the leader had named this member as its successor. It has no effect if the vote has changed since.
        let transfer = core.handle_transfer_leader(TransferLeaderRequest::new(vote, settings.me, None)).await;
        if transfer.map_err(|fatal| self.member.stopped(fatal))?.is_ok() && is_second {
            core.trigger().elect(false).await.map_err(|fatal| self.member.stopped(fatal))?;
        }
        Ok(())
    }

    /// Sends the commit index to the other members at once, if this one leads. Otherwise they receive it with the next entry or heartbeat.
    ///
    /// # Errors
    /// [`Error::Stopped`].
    pub async fn announce_commit(&self) -> Result<(), Error> {
        if self.status().leader != Some(self.member.settings.me) {
            return Ok(());
        }
        self.member.core.trigger().heartbeat().await.map_err(|fatal| self.member.stopped(fatal))
    }

    /// Whether this member belongs to a group: it was bootstrapped here, or a leader has written to it.
    ///
    /// # Errors
    /// [`Error::Stopped`].
    pub async fn is_begun(&self) -> Result<bool, Error> {
        self.member.core.is_initialized().await.map_err(|fatal| self.member.stopped(fatal))
    }

    /// Reinitializes the group whose files are on `disk`, with this member alone, because most of the others are lost for good. Everything in its log
    /// counts, committed or not. `machine` must be empty, `id` random and not 0. The member must not be running; start it afterwards.
    ///
    /// Other remaining members [follow](Group::follow). Members that do not hear of the new group continue in the old one, and the two
    /// groups ignore each other's frames.
    ///
    /// # Errors
    /// As [`Group::start`]; [`Error::Refused`] if there is no group. After an error nothing has changed.
    pub fn reinitialize(
        settings: Settings,
        disk: Arc<dyn Disk>,
        machine: Box<dyn Machine>,
        id: u64,
    ) -> Pin<Box<dyn Future<Output = Result<(), Error>> + Send>> {
        Box::pin(async move { beginning::reinitialize(&settings, files(disk), machine, id).await })
    }

    /// Moves the member whose files are on `disk` to a new group of these voters, whose machines begin with `state`.
    /// Every voter must pass the same `voters`, `state` and `id`, which is not 0. The member must not be running; start
    /// it afterwards.
    ///
    /// # Errors
    /// [`Error::Disk`], [`Error::Corrupt`]. After an error nothing has changed.
    pub fn begin_with(
        settings: Settings,
        disk: Arc<dyn Disk>,
        voters: BTreeSet<u16>,
        state: Vec<u8>,
        id: u64,
    ) -> Pin<Box<dyn Future<Output = Result<(), Error>> + Send>> {
        Box::pin(async move { beginning::begin_with(&settings, files(disk), voters, (1, state), id).await })
    }

    /// Moves the member whose files are on `disk` to the group that a peer reinitialized; `beginning` comes from that peer's [`Group::beginning`].
    /// Decisions that only the old group knows are lost. The member must not be running; start it afterwards.
    ///
    /// # Errors
    /// [`Error::Refused`] if that group was not reinitialized from this one, [`Error::Corrupt`], [`Error::Disk`]. After an error nothing has changed.
    pub async fn follow(settings: &Settings, disk: Arc<dyn Disk>, beginning: Bytes) -> Result<(), Error> {
        beginning::follow(settings, files(disk), beginning).await
    }

    /// The beginning of a group that was reinitialized, for members that remain in the old one; `None`: the group was never reinitialized.
    ///
    /// # Errors
    /// [`Error::Disk`], [`Error::Corrupt`].
    pub async fn beginning(&self) -> Result<Option<Bytes>, Error> {
        let files = Arc::clone(&self.member.files);
        in_turn(&self.member.settings, move || beginning::bytes(files.as_ref())).await
    }

    /// The random numbers of the group's new beginnings, the latest last; empty if it was never reinitialized. If one group's lineage is the beginning of
    /// another's, the other group was reinitialized from it.
    pub fn lineage(&self) -> &[u64] {
        &self.member.lineage
    }

    /// The lineage of the group that a result of [`Group::beginning`] describes; `None` for other bytes.
    pub fn lineage_of(beginning: &Bytes) -> Option<Vec<u64>> {
        beginning::lineage_of(beginning)
    }

    /// Term and index of the last entry here. Of two members of one group, the member with the higher pair has everything that the other
    /// one knows to be committed.
    pub async fn last_entry(&self) -> Option<(u64, u64)> {
        let state = self.member.log.clone().get_log_state().await.ok()?;
        state.last_log_id.map(|id| (id.leader_id.term, id.index))
    }

    /// Takes a frame from member `from`. May be called from any thread, and never panics or blocks. Pass on the frames of a member in the order in which they
    /// came. Frames for other groups are ignored. Returns false, and ignores the frame, if it comes from this group with another beginning.
    pub fn frame(&self, from: u16, frame: Bytes) -> bool {
        match self.member.wire.heard(frame) {
            Heard::Own(frame) => inbound::take(&self.member, from, frame),
            Heard::OtherGroup => {}
            Heard::OtherBeginning => return false,
        }
        true
    }

    /// Proposes a command, through the leader if that is another member. Returns the machine's answer, once the leader has applied the command. If
    /// the future is dropped, the command may still be committed.
    ///
    /// # Errors
    /// [`Error::NoLeader`], [`Error::NoQuorum`], [`Error::TooLarge`], [`Error::Full`]: nothing was proposed. [`Error::OutcomeUnknown`]: read
    /// before trying again. [`Error::Stopped`].
    pub async fn propose(&self, command: Vec<u8>) -> Result<Vec<u8>, Error> {
        let (bytes, bytes_max) = (command.len(), self.member.settings.command_bytes_max);
        if bytes > bytes_max {
            return Err(Error::TooLarge { bytes, bytes_max });
        }
        let full = || Error::Full { why: "too many proposals are in progress on this node".to_owned() };
        let _share = self.member.proposals.take(bytes).ok_or_else(full)?;
        let answer = self.ask(Ask::Propose(Bytes::from(command)), self.member.settings.propose_timeout_ms).await?;
        Ok(answer.to_vec())
    }

    /// Returns once this member's machine has applied everything that any member's machine had applied at the time of the call. Safe to drop.
    ///
    /// Takes up to two round trips between the leader and a majority, and one to the leader.
    ///
    /// # Errors
    /// [`Error::NoLeader`], [`Error::NoQuorum`], [`Error::Stopped`].
    pub async fn read_barrier(&self) -> Result<(), Error> {
        let timeout_ms = self.member.settings.propose_timeout_ms;
        let deadline = deadline(timeout_ms);
        let index = leader_requests::read_index(&self.ask(Ask::Read, timeout_ms).await?)?;
        let left = deadline.saturating_duration_since_now();
        match self.member.core.wait(Some(left)).applied_index_at_least(Some(index), "read barrier").await {
            Ok(_) => Ok(()),
            Err(WaitError::Timeout(..)) => Err(Error::NoQuorum { waited_ms: timeout_ms }),
            Err(WaitError::ShuttingDown) => Err(self.member.stopped(Fatal::Stopped)),
        }
    }

    /// Adds a member: it first receives the whole log, then votes. A repeated call continues where a lost one ended.
    ///
    /// # Errors
    /// As [`Group::propose`]; [`Error::Refused`] also if the newcomer does not answer, and [`Error::OutcomeUnknown`] if it has not caught up in time. In both
    /// cases the newcomer stays a learner, which counts for no majority.
    pub async fn add_member(&self, node: u16) -> Result<(), Error> {
        self.ask(Ask::Add(node), self.member.settings.member_timeout_ms).await.map(|_| ())
    }

    /// Removes a member, whether it runs or not, even this one. Has no effect if the node is no member.
    ///
    /// # Errors
    /// As [`Group::propose`]; [`Error::Refused`] for the last voter.
    pub async fn remove_member(&self, node: u16) -> Result<(), Error> {
        self.ask(Ask::Remove(node), self.member.settings.member_timeout_ms).await.map(|_| ())
    }

    /// The group's state, as this member knows it.
    pub fn status(&self) -> Status {
        let metrics = self.member.core.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.membership();
        let voters: BTreeSet<u16> = members.voter_ids().collect();
        Status {
            me: self.member.settings.me,
            leader: metrics.current_leader,
            term: metrics.current_term,
            learners: members.non_write_voter_ids().collect(),
            is_changing: members.get_joint_config().len() > 1,
            heard: voters::heard(&metrics, self.member.settings.snapshot_after_entries),
            last_index: metrics.last_log_index,
            committed: metrics.local_committed.map(|id| id.index),
            applied: metrics.last_applied.map(|id| id.index),
            log_bytes: self.member.log.entry_bytes(),
            is_voter: voters.contains(&self.member.settings.me),
            voters,
            stopped: metrics.running_state.as_ref().err().map(|fatal| self.member.why_stopped(fatal)),
        }
    }

    /// Stops this member. When it returns, everything that the member accepted is durable, and its machine has been
    /// dropped. The other members continue.
    pub async fn stop(&self) {
        let _ = self.member.core.shutdown().await;
        self.member.keeper.abort();
        self.member.log.close().await;
        // A snapshot is written by a task that openraft does not wait for.
        self.member.snapshots.close().await;
        // The machine runs in a task of its own, which may still be applying entries.
        self.member.machine_alive.closed().await;
    }

    async fn ask(&self, ask: Ask, timeout_ms: u64) -> Result<Bytes, Error> {
        let deadline = deadline(timeout_ms);
        let mut hint = None;
        loop {
            let verdict = self.member.ask_once(hint, &ask, deadline).await?;
            if let Verdict::NotLeader(leader) = &verdict {
                hint = *leader;
            }
            let may_change = matches!(verdict, Verdict::NotLeader(_) | Verdict::NoQuorum | Verdict::Again);
            if !may_change || Types::now() + PAUSE >= deadline {
                return verdict.outcome(timeout_ms);
            }
            Types::sleep(PAUSE).await;
        }
    }
}

impl Member {
    fn leader(&self) -> Option<u16> {
        self.core.metrics().borrow_watched().current_leader
    }

    fn stopped(&self, fatal: Fatal<Types>) -> Error {
        Error::Stopped { why: self.why_stopped(&fatal) }
    }

    /// The error of the log's disk, or else openraft's reason.
    fn why_stopped(&self, fatal: &Fatal<Types>) -> String {
        self.log.stopped().unwrap_or_else(|| fatal.to_string())
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // The task holds a handle of openraft's core, which would keep it running.
        self.keeper.abort();
    }
}

/// The remaining time until an instant of tokio's clock.
trait Left {
    fn saturating_duration_since_now(self) -> Duration;
}

impl Left for Instant {
    fn saturating_duration_since_now(self) -> Duration {
        openraft::Instant::saturating_duration_since(&self, Types::now())
    }
}

/// The group's own files in a directory.
fn files(disk: Arc<dyn Disk>) -> Arc<dyn Disk> {
    Arc::new(PrefixedDisk::new(disk, FILE_PREFIX))
}

/// Runs work that blocks on the disk.
async fn in_turn<T: Send + 'static>(
    settings: &Settings,
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    settings.disk_work.run(work).await.map_err(|error| Error::Stopped { why: error.to_string() })?
}

fn deadline(timeout_ms: u64) -> Instant {
    Types::now() + Duration::from_millis(timeout_ms)
}

const FILE_PREFIX: &str = "raft-";
/// Pause between attempts to find a leader: short compared with a round trip, long compared with the cost of asking.
const PAUSE: Duration = Duration::from_millis(25);
