//! The consistency requirements of a command: from its tables' dials, from the request, and from the session's history.

use std::sync::Arc;

use bytes::Bytes;
use lc_core::VersionVector;
use lc_policy::{Ack, Copies, KeyClass, Placement, Policy, Read, Tables, Writers};

use crate::arguments::Args;
use crate::key_list::in_one_buffer;
use crate::reply_scope::unlisted;
use crate::{Command, Error, ForwardedCommands, KeyList, Reply, View, commands, read_command};

/// Consistency levels that a request or a connection chooses instead of those of the table.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ConsistencyOverride {
    /// The regions that must hold its writes.
    pub ack: Option<Ack>,
    /// The freshness that its reads must have.
    pub read: Option<Read>,
}

impl ConsistencyOverride {
    /// Fills the levels that this wish leaves open from `other`.
    pub fn or(self, other: ConsistencyOverride) -> ConsistencyOverride {
        ConsistencyOverride { ack: self.ack.or(other.ack), read: self.read.or(other.read) }
    }
}

/// The conditions under which a command may run here. If they cannot be met, another region may run it instead.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ReadRequirement {
    /// The entries that must be applied.
    pub covers: VersionVector,
    /// The greatest staleness, ms: every write that a region of the table acknowledged longer ago must be applied.
    pub fresh_ms: Option<u64>,
    /// The number of regions whose records are to be merged, including the asked one; at least two.
    pub quorum: Option<usize>,
    /// The keys that a read looks at; empty: it may look at all keys.
    pub keys: KeyList,
    /// The longest wait, ms.
    pub wait_ms: u64,
    /// The regions that have the keys.
    pub among: Among,
    /// The work, if another region may do it; `None` if it must be done here.
    pub work: Option<Work>,
    /// Instead of all the above: this node's writes to the tables of `keys` must be acknowledged. For a command that makes
    /// several writes in turn.
    pub acknowledged: Option<Box<AckRequirement>>,
}

/// A reading command that one region runs for another.
#[derive(Clone, PartialEq, Debug)]
pub struct Work(pub ForwardedCommands);

impl Work {
    /// The commands.
    pub fn commands(&self) -> &ForwardedCommands {
        &self.0
    }

    /// The name and the arguments.
    pub fn read_words(&self) -> &[Bytes] {
        self.0.first().map_or(&[], Vec::as_slice)
    }

    /// Does the work for another region. That region checks whether its dials allow it.
    pub fn run(&self, view: &View<'_>) -> Result<Reply, Error> {
        let Work(command) = self;
        command.charge(view)?;
        let unlisted = view.tables().map(|tables| unlisted(tables, &command.sample_keys(tables))).unwrap_or_default();
        read_command(&self.read_words().iter().map(AsRef::as_ref).collect::<Vec<_>>(), &view.leaving_out(&unlisted))
    }
}

/// The keys of a command: name and arguments.
pub(crate) fn keys_of(words: &[Bytes]) -> Vec<&[u8]> {
    let Some((name, args)) = words.split_first() else { return Vec::new() };
    let args: Vec<&[u8]> = args.iter().map(AsRef::as_ref).collect();
    commands::find(name).map_or_else(Vec::new, |command| commands::keys_of(command, &args))
}

/// The regions that may have a command's keys; `None`: all.
pub type Among = Option<Arc<[String]>>;

/// Whether `region` may have the keys.
pub fn is_among(among: &Among, region: &str) -> bool {
    among.as_ref().is_none_or(|regions| regions.iter().any(|name| name == region))
}

impl ReadRequirement {
    /// Whether the command can run without any condition.
    pub fn is_empty(&self) -> bool {
        self.covers.is_empty() && self.fresh_ms.is_none() && self.quorum.is_none()
    }

    /// Adds the command and its keys, so that another region can run the read.
    pub(crate) fn into_read(self, command: &Command, args: Args<'_>) -> ReadRequirement {
        let name = Bytes::from_static(command.name.as_bytes());
        let command = ForwardedCommands::from(vec![[name].into_iter().chain(in_one_buffer(args)).collect()]);
        ReadRequirement { keys: command.key_list(), work: Some(Work(command)), ..self }
    }
}

/// The copies that a write must have before its reply is sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AckRequirement {
    /// The `ack` setting.
    pub ack: Ack,
    /// The copies, including that of the node that executed the write.
    pub copies: Copies,
    /// The longest wait, ms.
    pub timeout_ms: u64,
    /// The regions that count. Others learn of the write but do not get its bytes.
    pub among: Among,
    /// Whether the request has an id. Its reply may be that of an earlier write then, which must have the copies as well.
    pub has_id: bool,
    /// Whether a key has a home. Only the nodes that [count](lc_policy::Homes::counts) are copies then.
    pub has_home: bool,
}

/// The dials that apply to one command: the strictest setting among the tables of its keys, unless the request chooses
/// another.
#[derive(Clone, Debug)]
pub(crate) struct Dials {
    pub read: Read,
    pub ack: Ack,
    wait_ms: u64,
    pub ack_timeout_ms: u64,
    /// The fewest regions that a consensus table among the tables accepts for a write; 0 if there is none.
    commit_regions: usize,
    /// The largest number of regions that any of the tables has.
    regions: usize,
    /// The regions that have all the keys.
    among: Among,
    /// Whether this region has other nodes, which may have acknowledged writes that this one lacks.
    pub has_neighbours: bool,
    /// Whether this region is a remote one, whose copies count in no quorum.
    pub is_remote: bool,
    /// Whether a primary executes the writes of all the keys.
    has_primary: bool,
    /// Whether a primary executes the writes of some key.
    has_home: bool,
}

impl Dials {
    /// The dials for some keys; `regions` is the number of regions in the cluster.
    pub(crate) fn of(tables: &Tables, keys: &[&[u8]], overrides: ConsistencyOverride, regions: usize) -> Dials {
        let mut policies = keys.iter().map(|key| &tables.of_key(key).policy);
        let first = policies.next().unwrap_or_else(|| &tables.of_key(b"").policy);
        let mut dials = Dials::of_policy(first, regions);
        for policy in policies {
            dials.tighten(&Dials::of_policy(policy, regions));
        }
        dials.read = overrides.read.unwrap_or(dials.read);
        dials.ack = overrides.ack.unwrap_or(dials.ack);
        // Every region may change a list of stranded writes, also that of a consensus table.
        if overrides.ack == Some(Ack::Local) && matches!(keys, [key] if KeyClass::of(key).survives_failover()) {
            dials.commit_regions = 0;
        }
        dials
    }

    fn of_policy(policy: &Policy, cluster: usize) -> Dials {
        let (regions, among) = match &policy.placement {
            Placement::Everywhere => (cluster, None),
            Placement::Regions(regions) => (regions.len(), Some(regions.as_slice().into())),
        };
        Dials {
            among,
            read: policy.read,
            ack: policy.ack,
            wait_ms: policy.wait_ms,
            ack_timeout_ms: policy.ack_timeout_ms,
            commit_regions: if policy.consensus { Ack::Majority.needed(regions) } else { 0 },
            regions,
            has_neighbours: false,
            is_remote: false,
            has_primary: policy.writers != Writers::Any,
            has_home: policy.writers != Writers::Any,
        }
    }

    fn tighten(&mut self, other: &Dials) {
        // The commit point enforces `in-sync` anyway, so a fixed number of copies wins against it.
        let rank =
            |it: &Dials| (it.ack.copies(it.regions) > Copies::ONE, it.ack != Ack::InSync, it.ack.copies(it.regions));
        if rank(other) > rank(self) {
            (self.ack, self.ack_timeout_ms) = (other.ack, other.ack_timeout_ms);
        }
        if strictness(other.read) > strictness(self.read) {
            (self.read, self.wait_ms) = (other.read, other.wait_ms);
        }
        self.has_primary &= other.has_primary;
        self.has_home |= other.has_home;
        self.commit_regions = self.commit_regions.max(other.commit_regions);
        self.regions = self.regions.max(other.regions);
        self.among = match (self.among.take(), &other.among) {
            (Some(these), Some(those)) => Some(these.iter().filter(|name| those.contains(name)).cloned().collect()),
            (these, those) => these.or_else(|| those.clone()),
        };
    }

    /// The number of regions that have all the keys.
    fn common(&self) -> usize {
        self.among.as_ref().map_or(self.regions, |among| among.len())
    }

    fn apart(&self, setting: &str, needed: usize) -> Error {
        Error::caller(format!(
            "{setting} needs {needed} regions, but only {} store the tables of all these keys; use one table per command",
            self.common()
        ))
    }

    /// The acknowledgements that a write waits for; `None` if this node's disk is enough. `here` is the region of this node, and `zones` the number of its
    /// zones.
    pub(crate) fn ack_requirement(&self, here: &str, zones: usize) -> Result<Option<AckRequirement>, Error> {
        let is_local = matches!(self.ack, Ack::Local | Ack::Zones(1) | Ack::Regions(1));
        if self.is_remote && !self.has_primary && !is_local {
            return Err(Error::caller(format!(
                "ack={} is not available in the remote region {here}; the write was not applied, use WITH ACK local",
                self.ack
            )));
        }
        let needed = self.ack.needed(self.regions);
        if needed > self.regions {
            return Err(Error::caller(format!(
                "ack={} needs {needed} regions, but there are only {}; use all, majority, or regions(n) with n up to {}",
                self.ack, self.regions, self.regions
            )));
        }
        if self.ack == Ack::Leases && self.commit_regions == 0 {
            return Err(Error::caller(
                "ack=leases is a setting of consensus tables; the write was not applied, use ack=majority or ack=all",
            ));
        }
        if needed < self.commit_regions || self.ack == Ack::InSync && self.commit_regions > 0 {
            return Err(Error::caller(format!(
                "ack={} is too weak for a table with writers=consensus, which commits each write in {} regions; the \
                    write was not applied, use ack=majority or ack=all",
                self.ack, self.commit_regions
            )));
        }
        if needed > self.common().max(1) && self.ack != Ack::InSync {
            return Err(self.apart(&format!("ack={}", self.ack), needed));
        }
        let copies = self.ack.copies(self.regions);
        if let Copies::Zones(wanted) = copies
            && wanted > zones
            && self.ack != Ack::InSync
        {
            let has = if zones == 1 { "1 zone".to_owned() } else { format!("{zones} zones") };
            return Err(Error::Unavailable(format!(
                "ack={} needs nodes in {wanted} zones of {here}, which has {has}; the write was not applied",
                self.ack
            )));
        }
        let among = self.among.clone();
        let ack_requirement = AckRequirement {
            ack: self.ack,
            copies,
            timeout_ms: self.ack_timeout_ms,
            among,
            has_id: false,
            has_home: self.has_home,
        };
        Ok((copies > Copies::ONE).then_some(ack_requirement))
    }

    /// The conditions for a command; `required` holds the entries that its session has seen.
    pub(crate) fn require(
        &self,
        required: &VersionVector,
        keys: &[&[u8]],
        writes: bool,
    ) -> Result<ReadRequirement, Error> {
        let mut requirement =
            ReadRequirement { wait_ms: self.wait_ms, among: self.among.clone(), ..ReadRequirement::default() };
        if writes || self.read != Read::Eventual {
            requirement.covers = required.clone();
        }
        // A write is executed over the local records, so the freshness of reads does not apply to it.
        match self.read {
            _ if writes => {}
            Read::Eventual | Read::Causal | Read::Session => {}
            Read::Bounded(_) | Read::Quorum(2..) if self.is_remote => {
                let why = format!("read={} is not available in a remote region; use WITH READ eventual", self.read);
                return Err(Error::caller(why));
            }
            Read::Bounded(ms) => requirement.fresh_ms = Some(ms),
            Read::Quorum(regions) => requirement.quorum = self.quorum(usize::from(regions), keys)?,
            // Such a read runs on the keys' primary.
            Read::Strong => {}
        }
        Ok(requirement)
    }

    fn quorum(&self, regions: usize, keys: &[&[u8]]) -> Result<Option<usize>, Error> {
        if regions == 0 || regions > self.regions {
            return Err(Error::caller(format!(
                "read=quorum({regions}): there are {} regions, so it must be from 1 to {}",
                self.regions, self.regions
            )));
        }
        if regions > self.common() {
            return Err(self.apart(&format!("read=quorum({regions})"), regions));
        }
        Ok(((regions > 1 || self.has_neighbours) && !keys.is_empty()).then_some(regions))
    }
}

/// Refuses keys of tables that `region` does not hold.
pub fn held_here(tables: &Tables, region: &str, keys: &[&[u8]]) -> Result<(), Error> {
    match keys.iter().find(|key| !tables.may_hold(region, key)) {
        None => Ok(()),
        Some(key) => Err(Error::elsewhere(tables.of_key(key), region)),
    }
}

/// The rank of a read level: higher is stricter, and a shorter bound is stricter than a longer one.
fn strictness(read: Read) -> (u8, u64) {
    match read {
        Read::Eventual => (0, 0),
        Read::Causal => (1, 0),
        Read::Session => (2, 0),
        Read::Bounded(ms) => (3, u64::MAX - ms),
        Read::Quorum(regions) => (4, u64::from(regions)),
        Read::Strong => (5, 0),
    }
}
