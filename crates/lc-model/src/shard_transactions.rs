//! Transactions across shards: rules X1 to X9 of `docs/internals/shard-transactions.md`.
//!
//! Each of two shards has one counter, and coordinates one transaction that increments both counters. A shard is its
//! primary's rows and its committed rows; the `locks` model justifies that. A message that was sent can arrive at any
//! later time, any number of times, or never.

mod mistake;

use crate::explorer::{Model, Seen, Step, explore};
use crate::protocol::{Parameters, print_of};
pub use mistake::Mistake;

/// For `--help`.
pub const HELP: &str = "\
PARAMETERS of --model shard-transactions:
  attempts=3  locks=3  failovers=2  moves=1  restores=0";

/// For each transaction.
const ATTEMPTS_MAX: usize = 2;

struct Rules(Option<Mistake>);

/// The actions are written for the transaction of `own`, and are also applied with the shards exchanged.
#[derive(Clone, Copy, Hash, Default)]
struct State {
    own: Shard,
    other: Shard,
    /// How often each event may still happen.
    attempts: u8,
    locks: u8,
    failovers: u8,
    moves: u8,
    restores: u8,
}

#[derive(Clone, Copy, Hash, Default)]
struct Shard {
    rows: Rows,
    committed: Rows,
    archived: Rows,
    attempts: [Attempt; ATTEMPTS_MAX],
    is_acknowledged: bool,
}

#[derive(Clone, Copy, PartialEq, Hash, Default)]
struct Rows {
    counter: u8,
    /// An attempt of the other shard, and its grant.
    lock: Option<(usize, u8)>,
    decision: Option<(usize, Value)>,
    /// The two counters that this shard's transaction has read, once it has run.
    read: Option<(u8, u8)>,
    /// The number of entries, and the last entry of the other shard that they rely on. Counted only before a restore.
    entries: u8,
    relies_on: u8,
}

/// A counter under a grant, and the sender's entry.
#[derive(Clone, Copy, PartialEq, Hash)]
struct Value {
    grant: u8,
    counter: u8,
    entry: u8,
}

/// An attempt, and the messages about it that were sent.
#[derive(Clone, Copy, Hash, Default)]
struct Attempt {
    /// Whether it has requested its lock.
    has_begun: bool,
    is_running: bool,
    /// Only with a mistake: it runs, but the node that answers queries does not know it.
    is_unknown: bool,
    granted: Option<Value>,
    is_released: bool,
    delivered: Option<Value>,
    /// The participant's entry.
    confirmed: Option<u8>,
}

/// A step of one attempt; `None` if the rules do not allow it now.
type Action = fn(&Rules, &mut State, usize) -> Option<()>;

/// The steps that end every transaction once the faults stop.
const RECOVERY: [(&str, Action); 7] = [
    ("commit", |_, state, _| (!state.own.is_committed()).then(|| state.own.committed = state.own.rows)),
    ("deliver the decision", Rules::deliver),
    ("the participant applies it", Rules::apply),
    ("the participant confirms it", Rules::confirm),
    ("forget the decision", |_, state, at| {
        let entry = state.own.attempts[at].confirmed?;
        state.own.rows.decision.take_if(|(attempt, _)| *attempt == at)?;
        state.own.rows.append(entry, state.restores)
    }),
    ("answer a query", Rules::answer_query),
    ("the participant unlocks", |rules, state, at| {
        only_if(state.own.attempts[at].is_released)?;
        state.other.rows.lock.take_if(|(holder, _)| *holder == at || rules.makes(Mistake::ReleaseAnyAttempt))?;
        state.other.rows.append(0, state.restores)
    }),
];

const OTHERS: [(&str, Action); 10] = [
    ("begin an attempt", |_, state, at| {
        let Shard { attempts, rows, .. } = &mut state.own;
        only_if(attempts.iter().position(|it| !it.has_begun) == Some(at))?;
        only_if(rows.read.is_none() && attempts.iter().all(|it| !it.is_running))?;
        (attempts[at].has_begun, attempts[at].is_running) = (true, true);
        spend(&mut state.attempts)
    }),
    ("the participant locks", |_, state, at| {
        only_if(state.own.attempts[at].has_begun && state.other.rows.lock.is_none())?;
        spend(&mut state.locks)?;
        state.other.rows.lock = Some((at, state.locks));
        state.other.rows.append(0, state.restores)
    }),
    ("the participant grants", Rules::grant),
    ("execute", Rules::execute),
    ("abort", |_, state, at| {
        let attempt = &mut state.own.attempts[at];
        attempt.is_running.then(|| (attempt.is_running, attempt.granted, attempt.is_released) = (false, None, true))
    }),
    ("reply to the client", |rules, state, _| {
        rules.final_rows(&state.own, Mistake::ReplyBeforeCommit).read.map(|_| state.own.is_acknowledged = true)
    }),
    ("fail over", |rules, state, _| {
        state.own.rows = state.own.committed;
        state.own.replace_primary(rules.makes(Mistake::AttemptOutlivesTerm));
        spend(&mut state.failovers)
    }),
    ("move the slot", Rules::move_slot),
    ("archive", |_, state, _| (state.restores > 0).then(|| state.own.archived = state.own.committed)),
    ("restore both shards", Rules::restore),
];

impl Model for Rules {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        for (event, action) in RECOVERY.into_iter().chain(OTHERS) {
            for (region, at) in attempts() {
                let step = Step { event, region, with: Some(at as u8) };
                self.after(*state, action, (region, at)).into_iter().for_each(|next| found(step, next));
            }
        }
    }

    fn print(&self, state: &State) -> u64 {
        print_of(state).min(print_of(&state.seen_from(1)))
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        let reads = [state.own, state.other].map(|shard| shard.committed.read);
        let count = reads.iter().flatten().count() as u8;
        if !(0..count).all(|before| reads.contains(&Some((before, before)))) {
            return Some("the committed transactions have no serial order");
        }
        [state.own, state.other].iter().find_map(|shard| {
            if shard.is_acknowledged && shard.rows.read.is_none() {
                return Some("an acknowledged transaction is lost");
            }
            let is_readable =
                shard.is_committed() && (shard.rows.lock.is_none() || self.makes(Mistake::ReadPassesLock));
            (is_readable && shard.rows.counter != count)
                .then_some("a read does not show exactly the committed transactions")
        })
    }

    fn stuck(&self, state: &State) -> Option<String> {
        let mut state = *state;
        for shard in [&mut state.own, &mut state.other] {
            shard.replace_primary(false);
        }
        for (_, action) in [RECOVERY; 3].into_iter().flatten() {
            state = attempts().fold(state, |state, attempt| self.after(state, action, attempt).unwrap_or(state));
        }
        let has_rest = |shard: &Shard| shard.rows.lock.is_some() || shard.rows.decision.is_some();
        [state.own, state.other].iter().any(has_rest).then(|| "a lock or a decision record stays".to_owned())
    }
}

impl Rules {
    fn makes(&self, mistake: Mistake) -> bool {
        self.0 == Some(mistake)
    }

    fn after(&self, state: State, action: Action, (shard, at): (usize, usize)) -> Option<State> {
        let mut state = state.seen_from(shard);
        action(self, &mut state, at).map(|()| state.seen_from(shard))
    }

    fn final_rows(&self, shard: &Shard, too_early: Mistake) -> Rows {
        if self.makes(too_early) { shard.rows } else { shard.committed }
    }

    fn grant(&self, state: &mut State, at: usize) -> Option<()> {
        let Rows { lock, counter, entries: entry, .. } = self.final_rows(&state.other, Mistake::GrantBeforeCommit);
        let attempt = &mut state.own.attempts[at];
        let (_, grant) = lock.filter(|(holder, _)| *holder == at && attempt.is_running)?;
        attempt.granted = Some(Value { grant, counter, entry });
        Some(())
    }

    fn execute(&self, state: &mut State, at: usize) -> Option<()> {
        let Shard { rows, attempts, .. } = &mut state.own;
        let granted = attempts[at].granted.take()?;
        only_if(rows.lock.is_none() || self.makes(Mistake::OwnKeyUnchecked))?;
        rows.append(granted.entry, state.restores)?;
        rows.decision = Some((at, Value { counter: granted.counter + 1, entry: rows.entries, ..granted }));
        (rows.read, rows.counter) = (Some((rows.counter, granted.counter)), rows.counter + 1);
        attempts[at].is_running = false;
        Some(())
    }

    fn deliver(&self, state: &mut State, at: usize) -> Option<()> {
        let (attempt, value) = self.final_rows(&state.own, Mistake::DeliverBeforeCommit).decision?;
        (attempt == at).then(|| state.own.attempts[at].delivered = Some(value))
    }

    fn apply(&self, state: &mut State, at: usize) -> Option<()> {
        let (value, rows) = (state.own.attempts[at].delivered?, &mut state.other.rows);
        let (_, grant) = rows.lock.take_if(|(holder, _)| *holder == at)?;
        if grant == value.grant || self.makes(Mistake::GrantUnchecked) {
            rows.counter = value.counter;
        }
        rows.append(value.entry, state.restores)
    }

    fn confirm(&self, state: &mut State, at: usize) -> Option<()> {
        let (attempt, rows) = (&mut state.own.attempts[at], self.final_rows(&state.other, Mistake::ForgetBeforeCommit));
        let is_done = attempt.delivered.is_some() && rows.lock.is_none_or(|(holder, _)| holder != at);
        is_done.then(|| attempt.confirmed = Some(rows.entries))
    }

    fn answer_query(&self, state: &mut State, at: usize) -> Option<()> {
        only_if(state.own.is_committed() && !self.makes(Mistake::NoQuery))?;
        let has_record = state.own.rows.decision.is_some_and(|(attempt, _)| attempt == at);
        let attempt = &mut state.own.attempts[at];
        let is_open = attempt.is_running && !attempt.is_unknown && !self.makes(Mistake::QueryIgnoresAttempt)
            || has_record && !self.makes(Mistake::QueryIgnoresRecord);
        (attempt.has_begun && !is_open).then(|| attempt.is_released = true)
    }

    /// The next owner gets the counter and the stored reply, but no lock and no decision record.
    fn move_slot(&self, state: &mut State, _: usize) -> Option<()> {
        let shard = &mut state.own;
        only_if(shard.is_committed())?;
        only_if(shard.rows.lock.take().is_none() || self.makes(Mistake::MoveWithLock))?;
        only_if(shard.rows.decision.take().is_none() || self.makes(Mistake::MoveWithRecord))?;
        shard.committed = shard.rows;
        shard.replace_primary(self.makes(Mistake::AttemptOutlivesMove));
        spend(&mut state.moves)
    }

    fn restore(&self, state: &mut State, _: usize) -> Option<()> {
        let (own, other) = (state.own.archived, state.other.archived);
        let is_closed = own.relies_on <= other.entries && other.relies_on <= own.entries;
        only_if(is_closed || self.makes(Mistake::RestoreIgnoresReferences))?;
        for shard in [&mut state.own, &mut state.other] {
            let lock = shard.archived.lock.filter(|_| !self.makes(Mistake::RestoreDropsLocks));
            let rows = Rows { lock, ..shard.archived };
            let attempts = shard.attempts.map(|it| Attempt { has_begun: it.has_begun, ..Attempt::default() });
            *shard = Shard { rows, committed: rows, archived: rows, attempts, is_acknowledged: false };
        }
        spend(&mut state.restores)
    }
}

impl State {
    fn seen_from(self, shard: usize) -> State {
        if shard == 0 { self } else { State { own: self.other, other: self.own, ..self } }
    }
}

impl Shard {
    fn is_committed(&self) -> bool {
        self.rows == self.committed
    }

    fn replace_primary(&mut self, keeps_attempts: bool) {
        for attempt in self.attempts.iter_mut().filter(|attempt| attempt.is_running) {
            (attempt.is_running, attempt.is_unknown) = (keeps_attempts, keeps_attempts);
            attempt.granted.take_if(|_| !keeps_attempts);
        }
    }
}

impl Rows {
    /// Counts an entry that relies on one of the other shard.
    fn append(&mut self, relies_on: u8, restores: u8) -> Option<()> {
        self.relies_on = self.relies_on.max(relies_on);
        self.entries.checked_add(restores.min(1)).map(|entries| self.entries = entries)
    }
}

/// Each attempt of each shard.
fn attempts() -> impl Iterator<Item = (usize, usize)> {
    (0..2).flat_map(|shard| (0..ATTEMPTS_MAX).map(move |at| (shard, at)))
}

fn only_if(holds: bool) -> Option<()> {
    holds.then_some(())
}

fn spend(left: &mut u8) -> Option<()> {
    left.checked_sub(1).map(|rest| *left = rest)
}

fn search(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
    let mut parameters = Parameters::parse(words)?;
    let start = State {
        attempts: parameters.number("attempts", 3)?,
        locks: parameters.number("locks", 3)?,
        failovers: parameters.number("failovers", 2)?,
        moves: parameters.number("moves", 1)?,
        restores: parameters.number("restores", 0)?,
        ..State::default()
    };
    Ok(explore(&Rules(mistake), &start, parameters.into_bounds()?))
}
