//! The traits that a scenario implements. The harness calls them; a method with a default is an optional hook.

use std::time::Duration;

use bytes::Bytes;
use lc_db::Error;
use lc_journal::Position;
use lc_member::{Member, Outgoing};

use super::call::Call;
use super::client::Mistake;
use super::{Commits, Harness, Machine, ms};

/// Access to a scenario's harness and nodes. A node is identified by its index.
pub(crate) trait Nodes: Sized {
    /// The scenario's own events.
    type Event;
    /// The scenario's notes on a call, such as its purpose.
    type About;

    fn harness(&self) -> &Harness<Self::Event, Self::About>;
    fn harness_mut(&mut self) -> &mut Harness<Self::Event, Self::About>;
    fn machine(&self, index: usize) -> &Machine;
    fn machine_mut(&mut self, index: usize) -> &mut Machine;
    /// The node's monotonic clock, and its wall clock in Unix ms.
    fn clocks(&self, index: usize) -> (Duration, u64);
    /// The seeded bug of this run, as far as it affects clients.
    fn mistake(&self) -> impl Mistake + 'static;

    /// The member, if it is running, and its monotonic clock.
    fn member(&mut self, index: usize) -> Option<(&mut Member, Duration)> {
        let (now, _) = self.clocks(index);
        self.machine_mut(index).member.as_mut().map(|member| (member, now))
    }
}

/// Implements the accessors of [`Nodes`], given the fields that hold the harness and the nodes.
macro_rules! node_accessors {
    ($harness:ident, $nodes:ident) => {
        fn harness(&self) -> &$crate::cluster::Harness<Self::Event, Self::About> {
            &self.$harness
        }

        fn harness_mut(&mut self) -> &mut $crate::cluster::Harness<Self::Event, Self::About> {
            &mut self.$harness
        }

        fn machine(&self, index: usize) -> &$crate::cluster::Machine {
            &self.$nodes[index].machine
        }

        fn machine_mut(&mut self, index: usize) -> &mut $crate::cluster::Machine {
            &mut self.$nodes[index].machine
        }
    };
}
pub(crate) use node_accessors;

/// The clients: which commands they send, and how their replies are checked.
pub(crate) trait Workload: Nodes {
    /// A client of this node sends a request. Called repeatedly during the busy phase.
    fn on_request(&mut self, index: usize);
    /// Records the entries that a command has committed since `before`, if any.
    fn note_commits(&mut self, index: usize, call: &mut Call<Self::About>, before: Commits);
    /// The client receives the replies of a call.
    fn answer(&mut self, index: usize, call: Call<Self::About>);

    /// Records the entries that a job of the member has committed since `before`, if any.
    fn note_job_commits(&mut self, index: usize, before: Commits);

    /// A command of a call has its reply.
    fn executed(&mut self, _call: &mut Call<Self::About>) {}

    /// The reply to the command with this index has not got its acknowledgements.
    fn unacknowledged(call: &mut Call<Self::About>, _step: usize, error: Error) {
        call.refused.get_or_insert(error);
    }

    /// A command of a call waits for its primary, so the commands behind it may be forwarded too.
    fn forward_ahead(&mut self, _index: usize, _call: &mut Call<Self::About>) {}

    /// The journal position up to which replies may be sent; `None` if the node is down.
    fn answers_upto(&self, index: usize) -> Option<Position> {
        self.machine(index).member.as_ref().map(Member::durable)
    }

    /// The node has sent every reply that it can send now.
    fn served(&mut self, _index: usize) {}
}

/// The faults: which ones are injected, and how nodes start and disks behave.
pub(crate) trait Faults: Nodes {
    /// Injects a fault. Called repeatedly during the busy phase.
    fn on_fault(&mut self);
    /// Starts a node that is down, and calls [`EventLoop::started`](super::EventLoop::started).
    fn boot(&mut self, index: usize);
    /// A sync has ended. `is_excused` is true if the disk failed during it.
    fn synced(&mut self, index: usize, outcome: Result<(), lc_member::Error>, is_excused: bool);

    /// How long the node's next sync takes.
    fn sync_takes(&self, _index: usize) -> Duration {
        self.harness().rng.between(Duration::from_micros(100), ms(30))
    }

    /// True while the node's syncs do not return.
    fn disk_hangs(&self, _index: usize) -> bool {
        false
    }

    /// How often the node's disk has failed.
    fn disk_failures(&self, _index: usize) -> u64 {
        0
    }
}

/// The frames between nodes, which checkers inspect and seeded bugs alter.
pub(crate) trait Frames: Nodes {
    /// A frame is sent on a working link. Passes it to [`Links::transmit`](super::Links::transmit).
    fn on_send(&mut self, from: usize, to: usize, frame: Bytes);
    /// A frame arrives at a running node. Passes it to [`Links::receive`](super::Links::receive), and returns the frames
    /// that the node sends in response.
    fn on_frame(&mut self, from: usize, to: usize, frame: Bytes) -> Vec<Outgoing>;

    /// A member has returned these frames, possibly none, from a call.
    fn before_send(&mut self, _from: usize, _frames: &mut Vec<Outgoing>) {}
}

/// A complete scenario.
pub(crate) trait Scenario: Workload + Faults + Frames {
    fn on_event(&mut self, event: Self::Event);
    /// Ticks a running member, every 10 ms, and runs the checkers that watch it continuously.
    fn on_tick(&mut self, index: usize);
    /// Flushes a running member's rows.
    fn on_flush(&mut self, index: usize);
}
