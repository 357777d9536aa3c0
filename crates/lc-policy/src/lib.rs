//! The five dials of a table: their settings, which settings can be kept, and the cost and exclusions of each.
//!
//! In:    a policy as TOML, JSON or words; the regions of the cluster; measurements.
//! Out:   a checked policy, or a refusal with the nearest policy that can be kept; an explanation in words and numbers.
//! Never: a clock, a socket, a record; how a promise is kept (lc-member).
//! Proof: unit tests beside each file, tests/policies.rs with tests/pairs.txt and tests/explained.txt.
//! Start: [`Policy`] in policy.rs, [`Policy::check`] in refusal.rs, then [`Tables`] in tables.rs for the data path.

mod ack;
mod cache;
mod change;
mod client_keys;
mod consensus;
mod contradiction;
mod counting;
mod dial;
mod drain;
mod durability;
mod erasures;
mod error;
mod explanation;
mod failback;
mod failover;
mod given;
mod global_copies;
mod hash_tags;
mod home;
mod homes;
mod key_class;
pub mod merge_text;
mod partitions;
mod placement;
mod policy;
mod preset;
mod primaries;
mod read;
mod refusal;
mod rehome;
mod remotes;
mod residency;
mod samples;
mod shards;
mod slot_moves;
mod splits;
mod sql;
mod strongest;
mod suggestion;
mod tables;
mod text;
mod topology;
mod votes;
mod writers;

pub use ack::{Ack, Copies};
pub use cache::Cache;
pub use change::PolicyChange;
pub use client_keys::{client_key, stored_key};
pub use contradiction::REGIONS_FOR_FAILOVER;
pub use counting::{Absence, CountStep, Uncounted};
pub use dial::Dial;
pub use drain::Drain;
pub use durability::{Durability, Keys, Site};
pub use erasures::{ERASURE_INDEX_KEY, GLOBAL_ERASURE_LIST, erasure_list_key, record_key};
pub use error::Error;
pub use explanation::{Exclusion, Explanation, Latency, Measured, explain, explain_towards};
pub use failback::Failback;
pub use failover::Failover;
pub use global_copies::{global_copy_key, owner_key};
pub use hash_tags::tagged_table_of;
pub use home::Home;
pub use homes::{DiscardedRange, Homes, Round};
pub use key_class::{KeyClass, Quotes};
pub use lc_crdt::Merge;
pub use partitions::{key_in_partition, names_table, parent_of, partition_of, table_prefix};
pub use placement::Placement;
pub use policy::Policy;
pub use preset::{Offer, Preset};
pub use primaries::{Cause, Excluded, Handover, Move, Moving, PrimaryStep, Report, TemporaryPrimary, Witnesses};
pub use read::Read;
pub use refusal::{Refusal, Why};
pub use rehome::Rehome;
pub use rehome::trend::{Trend, Verdict, WriteCounts};
pub use remotes::{RemoteCutoff, RemoteNode, Remotes};
pub use residency::{Outside, Residency, ResidencyChange};
pub use shards::{FUNCTIONS_KEY, Shard, SlotRange, SlotSet, slot_of};
pub use slot_moves::{
    DepartedDatabase, LastEntries, MoveNews, MoveOutcome, MovePhase, MoveReport, MoveStep, SlotMove, SlotMoves,
};
pub use splits::{Departure, SlotChange, SplitPause, Splits};
pub use sql::{SQL_GLOBAL_PARTITION, SqlKey, sql_database, sql_partition, sql_partition_table, sql_table};
pub use strongest::Strength;
pub use suggestion::suggestion;
pub use tables::{
    DEFAULT_TABLE, NoHome, Preparing, Primary, Table, Tables, id_of_mark, mark_of, mark_of_question, stranded_key,
    table_of,
};
pub use topology::{Region, Topology};
pub use votes::Votes;
pub use writers::Writers;
