//! The semantics of commands: parse the arguments, read through a [`View`], return ops through a [`Txn`].
//!
//! In:    a command's arguments, the rows (behind `lc_crdt::Rows`), the time, a seed.
//! Out:   a [`Reply`], and for writes the ops of one entry.
//! Never: a socket, a clock, a disk, another region; the bytes of RESP or HTTP.
//! Proof: tests beside each command; tests/it/laws and tests/it/truth_tables for several regions at once.
//! Start: commands.rs (the list), then commands/incr.rs as an example, then txn.rs.

mod access_notes;
pub mod across;
pub mod arguments;
mod bits;
mod bounds;
mod caller;
mod channel_scope;
pub mod command_spec;
mod commands;
mod compatibility;
pub mod consistency;
mod context;
mod coordination;
mod credential;
mod crossing;
mod databases;
pub mod erasure;
mod error;
mod expiry_arguments;
mod field_expiry;
pub mod float;
mod forwarded_commands;
mod forwarded_write;
mod geo;
mod glob;
mod hyperloglog;
mod import_records;
pub mod json;
mod key_list;
mod keyless;
mod lists;
mod locks;
pub mod merge_functions;
mod messages;
mod monitoring;
mod notices;
mod patches;
mod permissions;
pub mod portable;
mod proxying;
pub mod quotas;
mod receipt;
mod record_access;
mod relayed;
mod reply;
mod reply_scope;
mod reply_wire;
mod request_id;
mod routing;
mod scratch;
mod session;
mod shard_route;
mod shard_scripts;
mod slots;
mod stored_keys;
mod streams;
pub mod testing;
mod throttle;
mod token;
mod tracking;
mod txn;
mod versioned_maps;
mod view;

pub use access_notes::{AccessNotes, SCRIPT_ACCESS, ScriptAccess, TableAccess};
pub use bounds::{Bounds, Capacity, ReplyLimits};
pub use caller::{Caller, Operation};
pub use channel_scope::tables_named_by;
pub use command_spec::{Arity, Command, Group, KeySpec, Run};
pub use commands::connection::client::checked_name;
pub use commands::connection::hello::greeting;
pub use commands::connection::wait::ReplicaWait;
pub use commands::server::monitor::MONITOR;
pub use commands::transactions::conditional::{Comparison, Conditional, Test};
pub use commands::{COMMANDS, find};
pub use compatibility::compatibility_page;
pub use consistency::{AckRequirement, Among, ConsistencyOverride, ReadRequirement, Work, held_here, is_among};
pub use context::Context;
pub use coordination::{Anchor, anchors, fail_over_separately, needs_coordinator, needs_read_locks, supports_locks};
pub use credential::Credential;
pub use crossing::{Crossing, RemoteFetch};
pub use error::Error;
pub use field_expiry::choice_name as field_expiry_name;
pub use forwarded_commands::ForwardedCommands;
pub use forwarded_write::{Again, ForwardedWrite, check_clears, primary_of, split_home};
pub use key_list::KeyList;
pub use lc_script::observe_kills;
pub use lists::{End, pushed_at};
pub use locks::{
    Arrival, AttemptId, ForeignHolder, Lock, LockHolder, LockMode, LockRequest, key_locked_across_shards,
    lock_across_shards, outlives_restore,
};
pub use messages::{Audience, Message, Subscribers, Subscriptions, Topic};
pub use monitoring::{Call, Excerpt, Monitoring, SlowEntry};
pub use notices::{Event, Keys, Notices, is_reply};
pub use patches::{command_of_patch, is_bookkeeping};
pub use permissions::{AccessPolicy, Audited, Principal, SqlRights, check_command_rules};
pub use proxying::{Access, database_prefix, matches_pattern};
pub use receipt::{Receipt, Source};
pub use record_access::RecordAccess;
pub use relayed::check_relayed;
pub use reply::Reply;
pub use reply_scope::{possible_reply_keys, reply_key};
pub use reply_wire::REPLY_DEPTH_MAX;
pub use request_id::retries_of;
pub use routing::Forwardable;
pub use scratch::Scratch;
pub use session::access::UNKNOWN_USER;
pub use session::sharding::{ClientKind, Ownership, SlotOwner};
pub use session::{
    Engine, Host, Outcome, Queued, Session, Tally, Turn, WatchStamp, may_answer, put_back, read_command,
};
pub use shard_route::{Combine, Divided, Scan, ShardRoute, ToOwner, Watch, Words, may_run_in_either};
pub use shard_scripts::CarriedScripts;
pub use streams::{is_total as is_stream_total, readable as readable_stream_op, unpacked as texts_of_entry};
pub use throttle::{Penalty, Throttle};
pub use token::{SECRET_BYTES, SessionKey, Token};
pub use tracking::{Invalidations, Tracker, TrackingMode, TrackingOptions};
pub use txn::{CopyMarker, Expiry, KeyUses, Part, Removable, Txn};
pub use versioned_maps::{MapAt, MapError, MapVersion, Names, PinnedVersion, VersionedMaps, Versions};
pub use view::unmerged::UnmergedString;
pub use view::{Beyond, Lookups, ScoreSpan, View};
