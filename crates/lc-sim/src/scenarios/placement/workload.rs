//! Requests: executed as far as they go, held up by other regions or by the disk, answered; and the answers compared
//! with the truth.

use std::time::Duration;

use lc_core::Dot;
use lc_db::{Error, Reply};
use lc_policy::{Copies, Placement, Policy, Read, Tables};

use super::place::Place;
use super::plan::{RESTRICTED, tells};
use super::requests::{self, Words};
use super::{Event, PlacementScenario};
use crate::cluster::call::Call;
use crate::cluster::{Calls, Commits, Workload, ms};
use crate::settings::node;

/// The notes of a world of placements about a call.
pub(crate) struct About {
    purpose: Purpose,
    /// Which version of the catalogue was known here when the call began.
    known: usize,
    executed: Option<Dot>,
}

/// The client's aim, and how its answer is checked.
#[derive(Clone, Debug)]
enum Purpose {
    Crowd,
    /// Adds a member that no client removes.
    Grow {
        table: &'static str,
        key: String,
        member: String,
    },
    /// Checks that all members are there that must be.
    Look {
        table: &'static str,
        key: String,
        must: Vec<(String, &'static str)>,
    },
}

/// A member that was added, and how its client was answered.
pub(super) struct Grown {
    pub key: String,
    pub member: String,
    pub region: usize,
    pub acked_at: Duration,
    pub need: Copies,
    pub placement: Placement,
}

/// A client that was answered its write and goes on in another region.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Traveller {
    pub table: &'static str,
    pub key: String,
    pub member: String,
    pub token: String,
}

impl Workload for PlacementScenario {
    fn on_request(&mut self, index: usize) {
        let index = self.serving(index);
        if self.places[index].machine.member.is_none() {
            return;
        }
        let (serial, wall_ms) = (self.report.commands, self.places[index].wall_ms(self.sim.now));
        if self.flushes || self.sim.rng.chance(70.0) {
            let steps = requests::request(&self.sim.rng, self.flushes, serial, wall_ms);
            return self.begin(index, steps, Purpose::Crowd, None);
        }
        let (table, key) = requests::growing(&self.sim.rng);
        if self.sim.rng.chance(50.0) {
            let member = requests::member(table, serial);
            let steps = vec![requests::words(&format!("SADD {key} {member}"))];
            self.begin(index, steps, Purpose::Grow { table, key, member }, None);
        } else {
            self.look(index, table, key, None);
        }
    }

    fn note_commits(&mut self, index: usize, call: &mut Call<About>, before: Commits) {
        if self.note_executed(index, before.last) {
            call.about.executed = self.places[index].machine.member.as_ref().map(|member| member.last_dot());
        }
    }

    fn note_job_commits(&mut self, index: usize, before: Commits) {
        self.note_executed(index, before.last);
    }

    fn answer(&mut self, index: usize, mut call: Call<About>) {
        let codes: Vec<&'static str> = call.errors().map(Error::code).collect();
        let refused = call.refused.take();
        self.check_elsewhere(index, &call, codes.contains(&"ELSEWHERE"));
        if let Some(dot) = call.about.executed {
            self.acknowledged.push(dot);
            self.check_held(dot, call.request.promised(), index, refused.as_ref());
        }
        match call.about.purpose.clone() {
            Purpose::Crowd => {}
            Purpose::Grow { table, key, member } if codes.is_empty() => {
                self.note_grown(index, call, table, key, member)
            }
            Purpose::Grow { .. } => {}
            Purpose::Look { table, key, must } => self.check_look(index, &call, table, &key, &must),
        }
    }
}

impl PlacementScenario {
    /// A client reads a growing key; the members that it must be shown are worked out now.
    fn look(&mut self, index: usize, table: &'static str, key: String, traveller: Option<&Traveller>) {
        let place = &self.places[index];
        let policy = &place.machine.tables.of_key(key.as_bytes()).policy;
        let owed = self.grown.iter().filter(|grown| grown.key == key);
        let mut must: Vec<(String, &'static str)> =
            owed.filter_map(|grown| Some((grown.member.clone(), self.why_owed(index, policy, grown)?))).collect();
        if let Some(traveller) = traveller
            && policy.read != Read::Eventual
            && !self.grown.iter().any(|grown| grown.member == traveller.member && self.is_unsure(grown))
        {
            must.push((traveller.member.clone(), "session"));
        }
        let steps = vec![requests::words(&format!("SMEMBERS {key}"))];
        let token = traveller.map(|traveller| traveller.token.clone());
        self.begin(index, steps, Purpose::Look { table, key, must }, token);
    }

    /// Whether a member may have been lost with the node that added it: no neighbour had to have it.
    fn is_unsure(&self, grown: &Grown) -> bool {
        let copied = matches!(grown.need, Copies::Zones(zones) if zones > 1);
        !copied && Some(grown.region) == self.left()
    }

    /// Why a reader here must be shown this member, if it must.
    fn why_owed(&self, index: usize, policy: &Policy, grown: &Grown) -> Option<&'static str> {
        let reinitialized = self.plan.reinitialized.iter().any(|table| tells(grown.key.as_bytes(), table));
        if reinitialized
            || policy.placement != grown.placement
            || grown.need <= Copies::ONE && Some(grown.region) == self.left()
        {
            return None;
        }
        let regions = match &policy.placement {
            Placement::Everywhere => self.sim.layout.regions,
            Placement::Regions(names) => names.len(),
        };
        match policy.read {
            Read::Quorum(read) if usize::from(read) + grown.need.regions() > regions => Some("quorum"),
            Read::Bounded(bound_ms) if grown.acked_at + ms(bound_ms) < self.sim.now => Some("bound"),
            _ if grown.region == index => Some("own region"),
            _ => None,
        }
    }

    pub(super) fn on_traveller(&mut self, index: usize, traveller: &Traveller) {
        let index = self.serving(index);
        if self.places[index].machine.member.is_some() && self.sim.is_busy() {
            self.report.travels += 1;
            self.look(index, traveller.table, traveller.key.clone(), Some(traveller));
        }
    }

    fn begin(&mut self, index: usize, steps: Vec<Words>, purpose: Purpose, token: Option<String>) {
        self.report.commands += 1;
        let place = &self.places[index];
        let about = About { purpose, known: place.known, executed: None };
        let mut call = Call::new(about, steps, self.sim.now, place.machine.tables.clone());
        if let Some(token) = token {
            let resumed =
                self.with_client(index, &mut call, |session, client| session.resume(client, token.as_bytes()));
            // A crash may have taken writes that a token of this region names from before.
            if resumed.is_none_or(|outcome| outcome.is_err()) {
                return;
            }
        }
        self.submit(index, call);
    }

    /// A region that must not have a table refuses all commands on it, and no other region does.
    fn check_elsewhere(&mut self, index: usize, call: &Call<About>, elsewhere: bool) {
        let place = &self.places[index];
        let everything = call.steps.iter().any(|words| words[0] == b"FLUSHALL");
        let needs = |table: &str| everything || call.steps.iter().flatten().any(|word| tells(word, table));
        let lacks = |tables: &Tables, table| !super::place::holds(tables, &place.name, table);
        let mut at_first = RESTRICTED.into_iter().filter(|table| needs(table) && lacks(&call.tables, table));
        let mut by_now = RESTRICTED.into_iter().filter(|table| needs(table) && lacks(&place.machine.tables, table));
        let what = match (at_first.next(), by_now.next(), elsewhere) {
            (Some(table), _, false) => format!("{index} did not refuse keys of {table}"),
            (_, None, true) => format!("{index} refused keys that it has"),
            _ => return,
        };
        let what = format!("{what}: {} -> {:?}", call.shown(), call.replies);
        self.sim.violation("refusals", what);
    }

    /// Compares the answer that a client gets about its write with the journals that have all of its bytes at this moment.
    fn check_held(&mut self, dot: Dot, need: Copies, index: usize, refused: Option<&Error>) {
        if need <= Copies::ONE {
            return;
        }
        self.report.held += 1;
        if matches!(need, Copies::Zones(_)) && refused.is_none() {
            self.outlasting.insert(dot);
        }
        let ops = self.executed[&dot].ops.len();
        let whole = |place: &mut Place| place.ops_of(dot).is_some_and(|have| have >= ops);
        let holds: Vec<bool> = self.places.iter_mut().map(whole).collect();
        let truth = self.sim.layout.places_of(index, (0..holds.len()).filter(|&node| holds[node]), need);
        let what = match refused {
            None if truth < need.count() => format!("{dot} was acknowledged for {need:?} and {truth} had its bytes"),
            Some(Error::NoAck { have, .. }) if usize::from(*have) > truth => {
                format!("{have} were said to have {dot} for {need:?} and {truth} had its bytes")
            }
            _ => return,
        };
        self.sim.violation("acknowledgements", what);
    }

    fn note_grown(&mut self, index: usize, mut call: Call<About>, table: &'static str, key: String, member: String) {
        let policy = &call.tables.of_key(key.as_bytes()).policy;
        // If the dials changed between the start of a call and its execution, the write has different guarantees.
        if call.about.known == self.places[index].known {
            let (need, placement) = (call.request.promised(), policy.placement.clone());
            let (key, member) = (key.clone(), member.clone());
            self.grown.push(Grown { key, member, region: index, acked_at: self.sim.now, need, placement });
        }
        let token = self.with_client(index, &mut call, |session, client| client.step(|it| session.caller.token(it)));
        let Some((Ok(token), _)) = token.flatten() else {
            return;
        };
        // A token that names writes which are not durable yet would have to wait; the next one does as well.
        let durable = self.places[index].machine.member.as_ref().map(|member| member.durable());
        if durable.is_some_and(|durable| call.may_leave(durable)) && self.sim.rng.chance(60.0) {
            let region = self.sim.rng.below(self.places.len() as u64) as usize;
            let delay = self.sim.rng.between(ms(1), ms(1500));
            self.sim.after(delay, Event::Travel { region, traveller: Traveller { table, key, member, token } });
        }
    }

    fn check_look(
        &mut self,
        index: usize,
        call: &Call<About>,
        table: &str,
        key: &str,
        must: &[(String, &'static str)],
    ) {
        let Some(Reply::Set(shown) | Reply::Array(shown)) = call.replies.first() else {
            return self.check_look_refusal(index, call, key);
        };
        // A read that was under way when its table changed keeps to the new dials, as does one that was answered in a region that knew them.
        let changed = call.about.known != self.places[index].known || self.lies_elsewhere_by_now(call, key);
        let owed = |why: &str| !changed || !matches!(why, "quorum" | "bound");
        self.report.looks += must.len() as u64;
        let read = call.tables.of_key(key.as_bytes()).policy.read;
        self.report.quorum_reads += u64::from(matches!(read, Read::Quorum(_)));
        // Members that only the lost region had are lost with it, and its sessions go on without them.
        let of_lost = |member: &str| {
            let wrote = |grown: &Grown| grown.member == member && self.is_unsure(grown);
            self.grown.iter().any(wrote) || self.plan.reinitialized.contains(table)
        };
        let shown: Vec<&[u8]> = shown
            .iter()
            .filter_map(|reply| match reply {
                Reply::Bulk(bytes) => Some(bytes.as_ref()),
                _ => None,
            })
            .collect();
        // As the manual says, a bounded read may miss the writes of a silent node whose region has other nodes.
        let of_silent = |member: &str| {
            let (read, mut writes) = (call.asked_at..self.sim.now, self.grown.iter().filter(|it| it.member == member));
            writes.any(|it| it.region != index && self.silences.hides(node(it.region), it.acked_at, &read))
        };
        let may_miss = |member: &str, why: &str| match why {
            "session" => of_lost(member),
            "bound" => of_silent(member),
            _ => false,
        };
        let missing = must
            .iter()
            .find(|(member, why)| owed(why) && !shown.contains(&member.as_bytes()) && !may_miss(member, why));
        if let Some((member, why)) = missing {
            let what = format!("{index} read {key} of {table}, asked at {:?}, without {member} ({why})", call.asked_at);
            self.sim.violation("reads", what);
        }
    }

    /// Whether some region knows of a newer placement of this key's table than the one by which the call began.
    fn lies_elsewhere_by_now(&self, call: &Call<About>, key: &str) -> bool {
        let placement = |tables: &Tables| tables.of_key(key.as_bytes()).policy.placement.clone();
        let then = placement(&call.tables);
        self.places.iter().any(|place| place.known > call.about.known && placement(&place.machine.tables) != then)
    }

    fn check_look_refusal(&mut self, index: usize, call: &Call<About>, key: &str) {
        if call.replies.first().and_then(error_of).is_none() {
            let what = format!("{index} read {key} and was shown {:?}", call.replies);
            self.sim.violation("reads", what);
        }
    }
}

fn error_of(reply: &Reply) -> Option<&Error> {
    match reply {
        Reply::Error(error) => Some(error),
        _ => None,
    }
}
