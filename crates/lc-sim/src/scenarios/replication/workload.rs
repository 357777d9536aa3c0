//! Requests: executed as far as they go, held up by other regions or by the disk, answered.

use lc_core::Dot;
use lc_db::{ConsistencyOverride, Error, Reply, Session};
use lc_journal::Position;
use lc_member::Request;
use lc_policy::{Copies, table_of};

use super::ReplicationScenario;
use crate::clients::{self, Words};
use crate::cluster::call::{Call, connection, keys_of};
use crate::cluster::{Calls, Commits, Workload};
use crate::history::Promised;
use crate::roamer::{Again, Doing};
use crate::tables::HOMED;
use crate::{Bug, dials};

/// The scenario's notes on a call.
pub(crate) struct About {
    pub purpose: Purpose,
    pub overrides: ConsistencyOverride,
    /// The write that the call committed, if it did.
    pub executed: Option<Executed>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Executed {
    pub dot: Dot,
    /// The copies that it must have.
    pub need: Copies,
}

/// The client that asks.
#[derive(Clone, Debug)]
pub(crate) enum Purpose {
    /// Any client, with one request.
    Crowd,
    /// A client that replaces the siblings that it is shown.
    Resolve { key: String, value: String },
    /// A client that goes from region to region.
    Roam { roamer: usize, doing: Doing, again: Option<Again> },
}

impl Workload for ReplicationScenario {
    fn on_request(&mut self, index: usize) {
        let index = self.serving(index);
        let region = &self.regions[index];
        if region.machine.member.is_none() {
            return;
        }
        self.report.commands += 1;
        let (serial, wall_ms) = (self.report.commands, region.right_ms(self.sim.now));
        let (purpose, steps) = match self.habits.tables && self.sim.rng.chance(4.0) {
            true => {
                let (key, value) = clients::resolution(&self.sim.rng, serial);
                let first = clients::words(&format!("SIBLINGS {key}"));
                (Purpose::Resolve { key, value }, vec![first])
            }
            false => {
                let request = clients::request(&self.sim.rng, self.habits, serial, wall_ms);
                self.history.flushes += request.iter().filter(|words| words[0] == b"FLUSHALL").count() as u64;
                (Purpose::Crowd, as_transaction(request))
            }
        };
        self.begin(index, purpose, steps, connection(), ConsistencyOverride::default());
    }

    fn note_commits(&mut self, index: usize, call: &mut Call<About>, before: Commits) {
        if let Some(dot) = self.note_executed(index, before.count) {
            let tables = &self.regions[index].machine.tables;
            let need = dials::ack_needed(tables, call.keys(), &call.about.overrides, self.history.regions);
            call.about.executed = Some(Executed { dot, need });
            self.note_numbered(call);
        }
    }

    fn note_job_commits(&mut self, index: usize, before: Commits) {
        self.note_executed(index, before.count);
    }

    /// A client that was shown siblings replaces exactly those.
    fn executed(&mut self, call: &mut Call<About>) {
        let (Purpose::Resolve { key, value }, [Reply::Array(shown)]) = (&call.about.purpose, call.replies.as_slice())
        else {
            return;
        };
        if call.steps.len() == 1
            && let Some(Reply::Bulk(context)) = shown.first()
        {
            let line = format!("RESOLVE {key} {} {value}", String::from_utf8_lossy(context));
            call.steps.push(clients::words(&line));
        }
    }

    fn answers_upto(&self, index: usize) -> Option<Position> {
        let early = self.options.bug == Some(Bug::AcknowledgeBeforeDurable);
        let member = self.regions[index].machine.member.as_ref()?;
        Some(if early { member.appended() } else { member.durable() })
    }

    fn served(&mut self, index: usize) {
        self.look_after(index);
    }

    fn answer(&mut self, index: usize, mut call: Call<About>) {
        let refused = call.refused.take();
        if let Some(executed) = call.about.executed {
            self.history.acknowledged.push(executed.dot);
            self.note_promise(index, executed, refused.as_ref());
        }
        match call.about.purpose.clone() {
            Purpose::Roam { roamer, doing, again } => {
                self.answer_roamer(index, roamer, (&doing, again.as_ref()), call, refused)
            }
            Purpose::Crowd | Purpose::Resolve { .. } => {
                if let Some((key, value)) = counter_told(&call.steps, &call.replies) {
                    self.check_counter(index, key, value);
                }
                if let Some((key, value)) = homed_told(&call.steps, &call.replies) {
                    self.check_homed(key, value);
                }
            }
        }
    }
}

impl ReplicationScenario {
    /// Starts a request.
    pub(super) fn begin(
        &mut self,
        index: usize,
        purpose: Purpose,
        steps: Vec<Words>,
        (session, request): (Session, Request),
        overrides: ConsistencyOverride,
    ) {
        let about = About { purpose, overrides, executed: None };
        let call = Call::new(about, steps, self.sim.now, self.regions[index].machine.tables.clone());
        self.submit(index, Call { session, request, ..call });
    }

    /// Compares the answer that a client gets about its write with how many regions or zones have the write at this moment.
    fn note_promise(&mut self, index: usize, executed: Executed, refused: Option<&Error>) {
        let Executed { dot, need } = executed;
        if need <= Copies::ONE {
            return;
        }
        let have = match refused {
            Some(Error::NoAck { have, .. }) => {
                Some(usize::from(*have) + usize::from(self.options.bug == Some(Bug::RefusalClaimsMore)))
            }
            Some(_) => Some(0),
            None => None,
        };
        let holders = (0..self.regions.len()).filter(|&other| self.regions[other].durable.covers(dot));
        let truth = self.sim.layout.places_of(index, holders, need);
        self.history.promises.push(Promised { dot, need, have, truth });
    }

    /// A pure counter only grows. After a crash a region may show less for a while, until peers' entries that it had
    /// applied but not made durable have come again; no increment may be gone in the end.
    fn check_counter(&mut self, index: usize, key: Vec<u8>, value: i64) {
        let most = self.history.counters_max.entry(key.clone()).or_default();
        *most = value.max(*most);
        let told = self.history.counters_told.entry((index, key.clone())).or_default();
        if value < *told && self.history.flushes == 0 {
            let what = format!("region {index}: {} went from {told} back to {value}", String::from_utf8_lossy(&key));
            self.sim.violation("counters", what);
        }
        *told = value.max(*told);
    }

    /// One node executes the increments of a home table, so a number is returned once, and once more after each flush.
    fn check_homed(&mut self, key: Vec<u8>, value: i64) {
        self.report.passed_on += 1;
        let count = self.history.homed.entry((key.clone(), value)).or_default();
        *count += 1;
        if *count > 1 + self.history.flushes {
            let what = format!("two increments of {} both made it {value}", String::from_utf8_lossy(&key));
            self.sim.violation("homes", what);
        }
    }

    /// A region is gone, and with it every connection to it.
    pub(super) fn drop_calls(&mut self, index: usize) {
        for call in std::mem::take(&mut self.sim.calls[index]) {
            if let Purpose::Roam { roamer, doing, .. } = call.about.purpose {
                self.roamers[roamer].lost(Some(&doing));
            }
        }
        for roamer in &mut self.roamers {
            if roamer.connection.as_ref().is_some_and(|connection| connection.region == index) {
                roamer.lost(None);
            }
        }
    }
}

fn as_transaction(request: Vec<Words>) -> Vec<Words> {
    if request.len() == 1 {
        return request;
    }
    let (multi, exec) = (clients::words("MULTI"), clients::words("EXEC"));
    std::iter::once(multi).chain(request).chain([exec]).collect()
}

/// The value to which a client's only command has incremented a counter of the home table.
fn homed_told(steps: &[Words], replies: &[Reply]) -> Option<(Vec<u8>, i64)> {
    let ([words], [Reply::Int(value)]) = (steps, replies) else { return None };
    let key = keys_of(words).next().filter(|key| table_of(key) == HOMED.as_bytes())?;
    Some((key.to_vec(), *value))
}

/// The value of a pure counter that a client was told: keys of `count:` are only ever incremented or flushed.
fn counter_told(steps: &[Words], replies: &[Reply]) -> Option<(Vec<u8>, i64)> {
    let ([words], [reply]) = (steps, replies) else { return None };
    let key = keys_of(words).next().filter(|key| key.starts_with(b"count:"))?;
    let value = match reply {
        Reply::Int(value) => *value,
        Reply::Bulk(text) => std::str::from_utf8(text).ok()?.parse().ok()?,
        _ => return None,
    };
    Some((key.to_vec(), value))
}
