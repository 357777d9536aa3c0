//! R1 to R9 as steps from one world to the next. A step that is not taken is a lost message, a cut, or a region that is down.
//!
//! Each rule is a function from a world to the next one, or to `None` where the rules forbid it.

mod executing;
mod fences;
mod leases;
mod replies;
mod switch_over;

use crate::explorer::{Model, Step};
use crate::healing::stuck;
use crate::mistake::Mistake;
use crate::numbering::numbers;
use crate::promises::broken;
use crate::world::{Op, World};

/// The dials of a table, and of time. The ticks of a lease and of a promise stand for 1000 and 1012 ms.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// Copies that `ack` asks for, the home's included. 1 is `local`.
    pub ack: usize,
    /// Different requests that clients send.
    pub ids: u8,
    pub lease: u8,
    pub promise: u8,
    /// No take-over leads beyond this epoch.
    pub epochs: u8,
    /// `failover=manual`: there is no lease and no promise, and an operator asks for the fences.
    pub manual: bool,
    /// The last region holds no table.
    pub witness: bool,
    pub mistake: Option<Mistake>,
}

/// The rules in a cluster of `N` regions.
pub struct Failover<const N: usize>(pub Rules);

impl<const N: usize> Model for Failover<N> {
    type State = World<N>;

    fn steps(&self, world: &World<N>, found: &mut impl FnMut(Step, World<N>)) {
        self.0.steps(world, found);
    }

    fn print(&self, world: &World<N>) -> u64 {
        world.print(self.0.witness)
    }

    fn violation(&self, world: &World<N>) -> Option<&'static str> {
        broken(&self.0, world)
    }

    fn stuck(&self, world: &World<N>) -> Option<String> {
        stuck(&self.0, world).map(|lost| format!("no region commits again; permanently down: {lost:?}"))
    }
}

impl Rules {
    /// Whether this rule is the one that is left out.
    pub fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn is_witness<const N: usize>(&self, region: usize) -> bool {
        self.witness && region == N - 1
    }

    /// Every world that can follow this one.
    pub fn steps<const N: usize>(&self, w: &World<N>, found: &mut impl FnMut(Step, World<N>)) {
        let mut add = |event, next: Option<World<N>>| {
            next.into_iter().for_each(|next| found(Step { event, region: 0, with: None }, next.tidied()));
        };
        add("tick", Some(self.tick(w, None)));
        add("moved", self.moved(w));
        add("strong read answered", self.read_reply(w));
        (0..N).for_each(|region| self.steps_of(w, region, found));
    }

    /// The steps that one region takes.
    fn steps_of<const N: usize>(&self, w: &World<N>, r: usize, found: &mut impl FnMut(Step, World<N>)) {
        let mut add = |event, with, next: Option<World<N>>| {
            next.into_iter().for_each(|next| found(Step { event, region: r, with }, next.tidied()));
        };
        add("tick with a slow clock", None, self.slow_tick(w, r));
        add("hand over", None, self.execute(w, r, Op::HandOver));
        add("fence", None, self.fence(w, r));
        add("fence reaches catalogue", None, self.fence_arrives(w, r));
        add("unfence", None, self.unfence(w, r));
        add("take over", None, self.promote(w, r));
        add("moving to", None, self.moving(w, r));
        add("learn", None, self.learn(w, r));
        add("strong read begins", None, self.read_rows(w, r));
        (0..N).for_each(|to| add("heartbeat", Some(to as u8), self.heartbeat(w, r, to)));
        (0..self.ids).for_each(|id| add("commit", Some(id), self.execute(w, r, Op::Write(id))));
        (0..=w.regions[r].seen).for_each(|seen| add("restart", Some(seen), self.restart(w, r, seen)));
        for number in numbers(w.executed()) {
            add("take entry", Some(number), self.take(w, r, number));
            add("retry finds mark", Some(number), self.retry_finds_mark(w, r, number));
        }
    }
}

/// Leaves a rule by `?` unless its condition holds.
fn only_if(holds: bool) -> Option<()> {
    holds.then_some(())
}
