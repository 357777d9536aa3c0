//! The simulation harness: the event loop, links, client calls and settling that all scenarios share.
//!
//! A scenario owns a [`Harness`] and its nodes, and implements the traits of `scenario.rs`: its [`Workload`], its
//! [`Faults`], and its view of [`Frames`]. In return it gets [`EventLoop`], [`Links`], [`Calls`] and [`Settling`], which
//! it cannot override. Its checkers report through [`Harness::violation`].
//!
//! The order of random draws and of scheduled events defines a seed's run. Some tests name seeds, so compare trace
//! hashes before and after a change here.

mod archive;
mod bandwidth;
pub(crate) mod call;
mod calls;
pub(crate) mod client;
mod event_loop;
mod harness;
mod links;
mod machine;
pub(crate) mod network;
mod scenario;
mod schedule;
mod settling;
pub(crate) mod slices;
mod ticker;
pub(crate) mod waits;

pub(crate) use archive::Archive;
pub(crate) use calls::{Calls, Commits};
pub(crate) use event_loop::{ClusterEvent, EventLoop};
pub(crate) use harness::{Harness, Outcome, Phase, Timing, ms};
pub(crate) use links::{InFlight, Links};
pub(crate) use machine::Machine;
pub(crate) use scenario::{Faults, Frames, Nodes, Scenario, Workload, node_accessors};
pub(crate) use settling::Settling;
