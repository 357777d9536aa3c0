//! The catalogue: the cluster's nodes and the tables' policies, as a state machine that consensus replicates.
//!
//! In:    commands, each with its time and proposer.
//! Out:   an answer or the reason for a refusal; tables and topology for the data path; a snapshot.
//! Never: a clock, randomness, a socket, a disk; the meaning of a dial (lc-policy); agreement on the order (lc-raft).
//! Proof: unit tests beside each file, tests/laws.rs for snapshots, retries and arbitrary bytes.
//! Start: [`Catalogue::apply`] in catalogue.rs; the bytes are in docs/formats/catalogue.md.

mod access;
mod answer;
mod catalogue;
mod command;
mod databases;
mod dials;
mod erasures;
mod format;
pub mod growth;
mod hex;
mod invitation;
pub mod limits;
mod names;
mod node;
mod node_id;
mod placements;
mod provenance;
mod refused;
mod region;
mod reports;
mod restore_plan;
mod secret;
mod session_keys;
mod setup;
mod sharding;
mod split;
mod table_history;
mod traffic;

pub use access::{Access, AccessChange, Audit, NodePassword};
pub use answer::{Answer, Outcome};
pub use catalogue::databases::check_sql_dials;
pub use catalogue::following::Founding;
pub use catalogue::parts::{BackupParts, SharedParts};
pub use catalogue::restores::{Restore, RestoredTable};
pub use catalogue::{Catalogue, Cluster};
pub use command::{Alteration, Change, Command, FencedAt, NodeClaim, Promotion};
pub use databases::{Created, Database, DatabaseChange, DatabaseState, Relocations};
pub use erasures::{Erasure, ErasureChange, ErasureStage, RequiredErasures};
pub use format::{decode_answer, decode_command, encode_answer, encode_command};
pub use invitation::{Invitation, Used};
pub use node::{Node, NodeState, Remote, zone_name};
pub use provenance::{DiscardedEntries, Edition, NameRange, Origin, Provenance, RestoredWrites};
pub use refused::Refused;
pub use region::{Coordinates, Region};
pub use reports::{Report, ReportChange, ReportDefinition, ReportGroup, ReportResult};
pub use restore_plan::RestorePlan;
pub use secret::{ClusterId, Secret, TokenHash};
pub use session_keys::{SessionKey, SessionKeys};
pub use setup::Setup;
pub use sharding::{Copied, OtherShard, ShardChange, ShardNode, Sharding};
pub use split::{Split, SplitChange};
pub use table_history::{TableHistory, Version};
pub use traffic::{Canary, CanaryPlan, CanaryState, Drain, Traffic, TrafficChange};
