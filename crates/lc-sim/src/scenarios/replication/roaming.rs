//! Clients that go from region to region, and the conclusions from their answers.

use bytes::Bytes;
use lc_db::{ConsistencyOverride, Error, Reply, Session};
use lc_member::Request;
use lc_policy::{Copies, Read};

use super::workload::{About, Executed, Purpose};
use super::{Event, ReplicationScenario};
use crate::clients::{self, Words};
use crate::cluster::call::{Call, connection};
use crate::cluster::{Calls, Phase, ms};
use crate::dials;
use crate::history::Step;
use crate::roamer::{Again, Connection, Doing};

impl ReplicationScenario {
    pub(super) fn on_roam(&mut self, index: usize) {
        let longest = if self.sim.rng.chance(60.0) { ms(8) } else { ms(200) };
        self.sim.after(self.sim.rng.between(ms(1), longest), Event::Roam { roamer: index });
        if self.sim.phase == Phase::Settling || self.roamers[index].busy {
            return;
        }
        let Some((region, mut steps, connection)) = self.connected(index) else { return };
        let generations: Vec<u64> = self.roamers.iter().map(crate::roamer::Roamer::generation).collect();
        let request = self.roamers[index].next(&self.sim.rng, index, &generations, &self.newest, self.sim.layout);
        self.report.commands += 1;
        self.roamers[index].busy = true;
        self.roamers[index].last = Some(request.doing.clone());
        // Every answer comes with a token, so that nothing is lost with the connection.
        steps.push(request.words);
        steps.extend(request.again.as_ref().map(Again::words));
        steps.push(clients::words("SESSION TOKEN"));
        let purpose = Purpose::Roam { roamer: index, doing: request.doing, again: request.again };
        self.begin(region, purpose, steps, connection, request.overrides);
    }

    /// A connection for a roamer: the one it has, or a new one, with the commands that must come first on it.
    fn connected(&mut self, index: usize) -> Option<(usize, Vec<Words>, (Session, Request))> {
        let moves = self.sim.rng.chance(25.0);
        // A region that has just started knows least about the others, so it is read most.
        let elsewhere = match self.sim.rng.chance(30.0) {
            true => self.started_last,
            false => self.sim.rng.below(self.regions.len() as u64) as usize,
        };
        let elsewhere = self.serving(elsewhere);
        let roamer = &mut self.roamers[index];
        if let Some(connection) = roamer.connection.take_if(|_| !moves)
            && self.regions[connection.region].machine.life == connection.life
        {
            return Some((connection.region, Vec::new(), (connection.session, connection.request)));
        }
        roamer.connection = None;
        if self.sim.rng.chance(15.0) {
            roamer.reset();
        }
        self.regions[elsewhere].machine.member.as_ref()?;
        let resume =
            roamer.token.as_ref().map(|token| [b"SESSION".to_vec(), b"RESUME".to_vec(), token.clone()].to_vec());
        Some((elsewhere, resume.into_iter().collect(), connection()))
    }

    /// Remembers a write to a numbered key that a region has just committed.
    pub(super) fn note_numbered(&mut self, call: &Call<About>) {
        if let Purpose::Roam { roamer, doing: Doing::Write { key, number, removes, .. }, .. } = &call.about.purpose
            && let Some(Executed { dot, .. }) = call.about.executed
        {
            let (session, key, number, removes) = (self.session_of(*roamer), key.clone(), *number, *removes);
            self.newest.insert(0, key.clone());
            self.newest.truncate(2);
            self.history.steps.push(Step::Executed { session, key, number, removes, dot, lost: false });
        }
    }

    pub(super) fn answer_roamer(
        &mut self,
        index: usize,
        roamer: usize,
        (doing, again): (&Doing, Option<&Again>),
        mut call: Call<About>,
        refused: Option<Error>,
    ) {
        let token = call.replies.pop();
        let again = again.map(|again| (again, call.replies.pop()));
        let (Some(Reply::Bulk(token)), Some(reply)) = (&token, call.replies.pop()) else {
            self.violate_session(format!("session {roamer} at region {index} was answered {token:?} to SESSION TOKEN"));
            self.roamers[roamer].lost(Some(doing));
            return;
        };
        for resumed in call.replies.iter().filter(|reply| **reply != Reply::OK) {
            self.violate_session(format!("session {roamer} was refused at region {index}: {resumed:?}"));
        }
        self.sim.note(format_args!("{index} tells {roamer} {reply:?} {refused:?}, {again:?}"));
        let overrides = call.about.overrides;
        match doing {
            Doing::Write { table, key, number, removes } => {
                self.note_refusal(index, None, &call, &reply, refused.as_ref());
                self.note_told(roamer, (*table, key, *number, *removes), &call, &reply, refused.is_some())
            }
            Doing::Read { keys } => self.note_shown(index, roamer, (keys, &overrides), &call, &reply),
        }
        if let Some((again, Some(reply))) = again {
            self.note_shown(index, roamer, (&again.keys, &again.overrides), &call, &reply);
        }
        let life = self.regions[index].machine.life;
        let roamer = &mut self.roamers[roamer];
        roamer.token = Some(token.to_vec());
        roamer.busy = false;
        roamer.connection = Some(Connection { region: index, life, session: call.session, request: call.request });
    }

    /// A number for a client's session that no other session ever had.
    fn session_of(&self, roamer: usize) -> usize {
        roamer + self.roamers.len() * self.roamers[roamer].sessions
    }

    fn violate_session(&mut self, what: String) {
        self.sim.violation("sessions", what);
    }

    fn note_told(
        &mut self,
        roamer: usize,
        (table, key, number, removes): (usize, &str, u64, bool),
        call: &Call<About>,
        reply: &Reply,
        refused: bool,
    ) {
        let (session, key) = (self.session_of(roamer), key.to_owned());
        match call.about.executed {
            Some(executed) => {
                let held_by = if refused { 0 } else { executed.need.regions() };
                self.history.steps.push(Step::Told { session, key, number, held_by, at: self.sim.now });
                self.roamers[roamer].wrote(table, number, removes);
            }
            // There was no value to remove, although this session itself had written one.
            None if *reply == Reply::Int(0) => {
                let (level, glimpsed) = (Read::Session, false);
                let (number, asked_at, at) = (None, call.asked_at, self.sim.now);
                self.history.steps.push(Step::Shown { session, key, number, level, glimpsed, asked_at, at });
            }
            None => {}
        }
    }

    fn note_shown(
        &mut self,
        index: usize,
        roamer: usize,
        (keys, overrides): (&[String], &ConsistencyOverride),
        call: &Call<About>,
        reply: &Reply,
    ) {
        self.note_refusal(index, Some((keys, overrides)), call, reply, None);
        let session = self.session_of(roamer);
        let shown: Vec<&Reply> = match reply {
            Reply::Error(_) => return,
            Reply::Array(shown) => shown.iter().collect(),
            one => vec![one],
        };
        let before = dials::read_levels(&call.tables, keys, overrides);
        let now = dials::read_levels(&self.regions[index].machine.tables, keys, overrides);
        let glimpsed = before.iter().chain(&now).any(|level| matches!(level, Read::Quorum(_)));
        for (((key, shown), before), now) in keys.iter().zip(shown).zip(before).zip(now) {
            let level = dials::weaker(before, now);
            let Ok(number) = number_of(shown) else {
                self.violate_session(format!("session {session} was shown {shown:?} of {key} at region {index}"));
                continue;
            };
            let (key, asked_at, at) = (key.clone(), call.asked_at, self.sim.now);
            self.history.steps.push(Step::Shown { session, key, number, level, glimpsed, asked_at, at });
        }
    }

    /// In a calm world every promise can be kept, except for bounds that are shorter than news takes.
    fn note_refusal(
        &mut self,
        index: usize,
        read: Option<(&[String], &ConsistencyOverride)>,
        call: &Call<About>,
        reply: &Reply,
        refused: Option<&Error>,
    ) {
        let Some(error) = refused.or(match reply {
            Reply::Error(error) => Some(error),
            _ => None,
        }) else {
            return;
        };
        if self.sim.phase != Phase::Calm || call.asked_at < self.calm_since {
            return;
        }
        let too_short = read.is_some_and(|(keys, overrides)| {
            let mut levels = dials::read_levels(&call.tables, keys, overrides).into_iter();
            levels.any(|level| matches!(level, Read::Bounded(ms) if ms < self.sim.network.news_take_ms()))
        });
        // No other node can make up for a region's second zone.
        let no_such_zone = read.is_none() && {
            let need = dials::ack_needed(&call.tables, call.keys(), &call.about.overrides, self.sim.layout.regions);
            let nodes = self.sim.layout.nodes_beside(index).filter(|&node| !self.regions[node].machine.lost);
            let there = self.sim.layout.places_of(index, nodes, need);
            matches!(need, Copies::Zones(zones) if there < zones)
        };
        if !too_short && !no_such_zone {
            let what = format!("region {index}: {:?}: {} {error}", call.about.purpose, error.code());
            self.history.refused_in_calm.push(what);
        }
    }
}

/// The number in a reply; `None` for no value.
fn number_of(shown: &Reply) -> Result<Option<u64>, ()> {
    let parse = |text: &Bytes| std::str::from_utf8(text).ok()?.parse().ok();
    match shown {
        Reply::Nil => Ok(None),
        Reply::Bulk(text) => parse(text).map(Some).ok_or(()),
        _ => Err(()),
    }
}
