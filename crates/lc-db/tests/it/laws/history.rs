//! Histories of three regions: commands, entries delivered early or late, clocks that drift apart.

use lc_core::Level;
use lc_crdt::Entry;
use lc_db::testing::Replica;
use lc_db::{RecordAccess, Reply};
use proptest::collection::vec;
use proptest::prelude::{BoxedStrategy, Strategy, prop_oneof};
use proptest::sample::select;

/// One step of a history.
#[derive(Clone, Debug)]
pub enum Step {
    /// A client of region `at` sends these commands, one after another.
    Run { at: usize, lines: Vec<String> },
    /// Region `to` receives one entry, any whose dependencies it has.
    Carry { to: usize, pick: usize },
    /// The clock of region `at` advances.
    Tick { at: usize, ms: u64 },
    /// Region `at` removes expired keys.
    Sweep { at: usize },
}

/// Three regions and every entry that they committed.
pub struct World {
    /// The regions.
    pub replicas: Vec<Replica>,
    /// Every entry, in causal order.
    pub entries: Vec<Entry>,
}

impl World {
    /// Three empty regions. The first one may not have heard yet that the cluster's level has risen.
    pub fn new(first: Level) -> World {
        let [one, two, three] = [1, 2, 3].map(Replica::new);
        World { replicas: vec![one.at_level(first), two, three], entries: Vec::new() }
    }

    /// Carries out all steps.
    pub fn carry_out(&mut self, steps: &[Step]) {
        steps.iter().for_each(|step| self.step(step));
    }

    /// Carries out one step.
    pub fn step(&mut self, step: &Step) {
        match step {
            Step::Run { at, lines } => {
                self.execute(*at, |replica| lines.iter().for_each(|line| drop(replica.run(line))))
            }
            Step::Carry { to, pick } => drop(carry(&mut self.replicas[*to], &self.entries, |ready| pick % ready)),
            Step::Tick { at, ms } => self.replicas[*at].now_ms += ms,
            Step::Sweep { at } => self.execute(*at, sweep),
        }
    }

    fn execute(&mut self, at: usize, act: impl FnOnce(&mut Replica)) {
        let replica = &mut self.replicas[at];
        let before = replica.journal.len();
        act(replica);
        self.entries.extend_from_slice(&replica.journal[before..]);
    }

    /// Delivers every entry to every region; `picks` chooses the order.
    pub fn finish(&mut self, picks: &[u16]) {
        let mut picks = picks.iter().cycle().map(|&pick| usize::from(pick));
        for replica in &mut self.replicas {
            while carry(replica, &self.entries, |ready| picks.next().unwrap_or(0) % ready) {}
        }
    }

    /// A region that writes nothing and receives every entry; `pick` chooses among the entries that it may receive
    /// next.
    pub fn listener(&self, pick: fn(usize) -> usize) -> Replica {
        let mut listener = Replica::new(9);
        while carry(&mut listener, &self.entries, pick) {}
        listener
    }
}

/// Delivers one entry whose dependencies are applied; false if there is none.
fn carry(to: &mut Replica, entries: &[Entry], pick: impl FnOnce(usize) -> usize) -> bool {
    let ready: Vec<&Entry> =
        entries.iter().filter(|entry| !to.vector.covers(entry.dot) && to.vector.covers_all(&entry.deps)).collect();
    if !ready.is_empty() {
        to.receive(ready[pick(ready.len())]);
    }
    !ready.is_empty()
}

fn sweep(replica: &mut Replica) {
    let swept = replica.write(&mut |txn| {
        KEYS.iter().try_for_each(|key| txn.remove_due(key.as_bytes()))?;
        let removable = lc_db::Removable { until_ms: txn.now_ms(), is_final: &|_, _| true };
        KEYS.iter().try_for_each(|key| txn.remove_due_fields(key.as_bytes(), &removable, 2).map(drop))?;
        Ok(Reply::OK)
    });
    swept.expect("removing what is due cannot be refused");
}

/// Histories of up to eighty steps.
pub fn steps(commands: BoxedStrategy<Vec<String>>) -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => (0..3usize, commands).prop_map(|(at, lines)| Step::Run { at, lines }),
        3 => (0..3usize, 0..64usize).prop_map(|(to, pick)| Step::Carry { to, pick }),
        1 => (0..3usize, 0..3_000u64).prop_map(|(at, ms)| Step::Tick { at, ms }),
        1 => (0..3usize).prop_map(|at| Step::Sweep { at }),
    ];
    vec(step, 1..80)
}

/// Any writing command, now and then a whole transaction. There are few keys and fields, so that writes conflict.
pub fn commands() -> BoxedStrategy<Vec<String>> {
    let line = || prop_oneof![3 => line(STRINGS), 3 => line(HASHES), 3 => line(SETS), 4 => line(SORTED_SETS), 3 => line(KEY_LEVEL), 3 => line(PATCHES)];
    prop_oneof![
        9 => line().prop_map(|line| vec![line]),
        1 => vec(line(), 1..5).prop_map(|lines| [vec!["MULTI".to_owned()], lines, vec!["EXEC".to_owned()]].concat()),
    ]
    .boxed()
}

/// A template with its placeholders filled in.
pub fn line(templates: &'static [&'static str]) -> BoxedStrategy<String> {
    let numbers = (select(NUMBERS), select(NUMBERS), select(FRACTIONS));
    let words = (select(KEYS), select(KEYS), select(FIELDS), select(FIELDS), numbers);
    (select(templates), words)
        .prop_map(|(template, (key, other, field, second, (number, amount, fraction)))| {
            let filled =
                template.replace("KEY", key).replace("OTHER", other).replace("FIELD", field).replace("SECOND", second);
            filled.replace("NUMBER", number).replace("AMOUNT", amount).replace("FRACTION", fraction)
        })
        .boxed()
}

/// The keys of all templates.
pub const KEYS: &[&str] = &["a", "b", "c"];
const FIELDS: &[&str] = &["x", "y", "z"];
const NUMBERS: &[&str] = &["1", "2", "-3", "5", "0", "10"];
const FRACTIONS: &[&str] = &["0.1", "-0.3", "0.05", "2.5"];
const STRINGS: &[&str] = &[
    "SET KEY NUMBER",
    "SET KEY text",
    "SET KEY NUMBER PX 1500",
    "SET KEY NUMBER KEEPTTL",
    "INCRBY KEY NUMBER",
    "INCRBY KEY AMOUNT",
    "INCRBYFLOAT KEY 0.25",
    "INCRBYFLOAT KEY FRACTION",
    "SET KEY 12345678901234.56",
    "APPEND KEY NUMBER",
    "GETDEL KEY",
    "SETNX KEY NUMBER",
    "GETEX KEY PX 900",
    "MSET KEY NUMBER OTHER AMOUNT",
];
const HASHES: &[&str] = &[
    "HSET KEY FIELD NUMBER",
    "HSET KEY FIELD text SECOND AMOUNT",
    "HDEL KEY FIELD",
    "HDEL KEY FIELD SECOND",
    "HINCRBY KEY FIELD NUMBER",
    "HINCRBY KEY FIELD AMOUNT",
    "HINCRBYFLOAT KEY FIELD FRACTION",
    "HSETNX KEY FIELD NUMBER",
];
const PATCHES: &[&str] = &[
    "SETBIT KEY 6 1",
    "SETBIT KEY 6 0",
    "BITFIELD KEY INCRBY i8 4090 NUMBER",
    "BITOP XOR KEY OTHER KEY",
    "PFADD KEY FIELD NUMBER",
    "PFMERGE KEY OTHER",
    "HPEXPIRE KEY 1000 FIELDS 2 FIELD SECOND",
    "HSETEX KEY PX 2500 FIELDS 1 FIELD NUMBER",
    "HPERSIST KEY FIELDS 1 FIELD",
];
/// Commands on lists, and on keys as a whole.
pub fn of_lists() -> BoxedStrategy<Vec<String>> {
    let line = || prop_oneof![6 => line(LISTS), 4 => line(STREAMS), 2 => line(KEY_LEVEL), 1 => line(SETS)];
    prop_oneof![
        9 => line().prop_map(|line| vec![line]),
        1 => vec(line(), 1..5).prop_map(|lines| [vec!["MULTI".to_owned()], lines, vec!["EXEC".to_owned()]].concat()),
    ]
    .boxed()
}

const LISTS: &[&str] = &[
    "RPUSH KEY FIELD SECOND",
    "RPUSH KEY NUMBER",
    "LPUSH KEY FIELD SECOND",
    "LPUSH KEY AMOUNT",
    "LPOP KEY",
    "RPOP KEY 2",
    "LPOP KEY 9",
    "LSET KEY 0 FIELD",
    "LSET KEY -1 NUMBER",
    "LINSERT KEY BEFORE FIELD SECOND",
    "LINSERT KEY AFTER FIELD NUMBER",
    "LREM KEY 0 FIELD",
    "LREM KEY -1 SECOND",
    "LTRIM KEY 0 2",
    "LTRIM KEY 1 -2",
    "LMOVE KEY OTHER LEFT RIGHT",
    "RPOPLPUSH KEY KEY",
    "SORT KEY ALPHA STORE OTHER",
];
const STREAMS: &[&str] = &[
    "XADD KEY * FIELD NUMBER",
    "XADD KEY MAXLEN 2 * FIELD NUMBER",
    "XTRIM KEY MAXLEN 1",
    "XGROUP CREATE KEY FIELD 0 MKSTREAM",
    "XGROUP SETID KEY FIELD 0",
    "XGROUP DESTROY KEY FIELD",
    "XREADGROUP GROUP FIELD SECOND COUNT 2 STREAMS KEY >",
    "XREADGROUP GROUP FIELD SECOND STREAMS KEY 0",
    "XAUTOCLAIM KEY FIELD SECOND 0 -",
];
const SETS: &[&str] = &[
    "SADD KEY FIELD",
    "SADD KEY FIELD SECOND",
    "SREM KEY FIELD",
    "SPOP KEY",
    "SPOP KEY 9",
    "SMOVE KEY OTHER FIELD",
    "SUNIONSTORE KEY OTHER KEY",
    "SINTERSTORE KEY OTHER KEY",
    "SDIFFSTORE KEY OTHER KEY",
];
const SORTED_SETS: &[&str] = &[
    "ZADD KEY NUMBER FIELD",
    "ZADD KEY NUMBER FIELD AMOUNT SECOND",
    "ZADD KEY GT NUMBER FIELD",
    "ZADD KEY INCR NUMBER FIELD",
    "ZINCRBY KEY NUMBER FIELD",
    "ZINCRBY KEY 0.1 FIELD",
    "ZINCRBY KEY inf FIELD",
    "ZADD KEY -inf FIELD",
    "ZREM KEY FIELD",
    "ZPOPMIN KEY",
    "ZPOPMAX KEY 2",
    "ZREMRANGEBYSCORE KEY 0 2",
    "ZUNIONSTORE KEY 2 OTHER KEY",
    "ZINTERSTORE KEY 2 OTHER KEY",
    "ZRANGESTORE KEY OTHER 0 1",
];
const KEY_LEVEL: &[&str] = &[
    "DEL KEY",
    "DEL KEY OTHER",
    "PEXPIRE KEY 1000",
    "PEXPIRE KEY 2500",
    "PEXPIRE KEY 100000",
    "PERSIST KEY",
    "RENAME KEY OTHER",
    "COPY KEY OTHER REPLACE",
    "FLUSHALL",
];
