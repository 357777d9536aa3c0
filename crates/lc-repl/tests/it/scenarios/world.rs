//! The simulation that runs a script: nodes, their links, and the script's commands.
//!
//! Every link takes 10 ms, ticks are 10 ms apart, and every write is durable at once. `paris/1` and `paris/2` are two nodes of
//! one region; where regions have several nodes, the links between regions take 40 ms.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::time::Duration;

use bytes::Bytes;
use lc_core::{Dot, Hlc, NodeId, ReplicaId, VersionVector};
use lc_repl::{Arrival, Digests, Input, Log, Message, Output, Replicator, Settings};

use super::frame_bytes::frame_bytes;

/// One entry of a test, as the log keeps it.
#[derive(Clone)]
struct Written {
    prev_seq: u64,
    deps: VersionVector,
}

struct Node {
    name: String,
    replicator: Replicator<Written>,
    log: Entries,
    /// The digest of the rows.
    digest: u128,
    /// Whether the node knows which nodes share a region.
    shares: bool,
    /// Stopped nodes do and hear nothing.
    stopped: bool,
    /// A node that is stuck takes no entries, and goes on with everything else.
    stuck: bool,
}

#[derive(Default)]
struct Entries(BTreeMap<(ReplicaId, u64), Written>);

impl Log for Entries {
    fn read(&self, _to: NodeId, origin: ReplicaId, after: u64, _max_bytes: usize) -> Vec<(u64, Bytes)> {
        let of_origin = self.0.range((origin, after + 1)..=(origin, u64::MAX));
        of_origin.map(|((_, seq), _)| (*seq, Bytes::from(format!("{}:{seq}", origin.0)))).collect()
    }
}

/// A world of nodes.
pub(crate) struct World {
    now: Duration,
    nodes: Vec<Node>,
    heartbeat: Duration,
    cut: BTreeSet<(usize, usize)>,
    /// Messages under way, by their arrival and their number.
    wire: BTreeMap<(Duration, u64), (usize, usize, Message)>,
    sent: u64,
    /// Whether greetings and acknowledgements are left out of the transcript.
    terse: bool,
    told: String,
    /// Bytes that left for another region.
    pub(crate) crossed_bytes: usize,
}

impl World {
    /// An empty simulation. Heartbeats are rare, because they would flood the transcript.
    pub(crate) fn new() -> World {
        World {
            now: Duration::ZERO,
            nodes: Vec::new(),
            heartbeat: Duration::from_secs(5),
            cut: BTreeSet::new(),
            wire: BTreeMap::new(),
            sent: 0,
            terse: false,
            told: String::new(),
            crossed_bytes: 0,
        }
    }

    /// The transcript so far.
    pub(crate) fn told(&self) -> &str {
        &self.told
    }

    /// The vector of each node.
    pub(crate) fn vectors(&self) -> Vec<VersionVector> {
        self.nodes.iter().map(|node| node.replicator.durable().clone()).collect()
    }

    /// Runs the commands of a script.
    pub(crate) fn run(&mut self, script: &str) {
        for line in script.lines().filter(|line| !line.starts_with('#') && !line.is_empty()) {
            let words: Vec<&str> = line.split(' ').collect();
            self.command(&words);
        }
    }

    fn command(&mut self, words: &[&str]) {
        match words {
            ["heartbeat", ms] => self.heartbeat = Duration::from_millis(ms.parse().unwrap()),
            ["terse"] => self.terse = true,
            ["regions", names @ ..] => names.iter().for_each(|name| self.add(name)),
            ["share", names @ ..] => names.iter().for_each(|name| self.share(self.find(name))),
            ["connect"] => (0..self.nodes.len()).for_each(|index| self.connect(index)),
            ["stop", name] => self.stop(self.find(name)),
            ["start", name] => self.start(self.find(name)),
            ["stick", name] => self.set_stuck(name, true),
            ["free", name] => self.set_stuck(name, false),
            ["hurry", name] => self.hurry(self.find(name)),
            ["writes", name, count, "every", ms] => (0..count.parse().unwrap()).for_each(|_| {
                self.write(self.find(name));
                self.wait(Duration::from_millis(ms.parse().unwrap()));
            }),
            ["write", region, count] => (0..count.parse().unwrap()).for_each(|_| self.write(self.find(region))),
            ["cut", a, b] => self.set_cut(a, b, true),
            ["notice", a, b] => self.notice(a, b),
            ["heal", a, b] => self.set_cut(a, b, false),
            // Messages were lost, and the link never went down.
            ["reconnect", a, b] => {
                let (a, b) = (self.find(a), self.find(b));
                self.cut.retain(|pair| *pair != (a, b) && *pair != (b, a));
            }
            ["wait", ms] => self.wait(Duration::from_millis(ms.parse().unwrap())),
            ["digest", region, sum] => {
                let index = self.find(region);
                self.nodes[index].digest = sum.parse().unwrap();
            }
            ["show"] => self.show(),
            ["judge", name, "without", silent] => self.judge(self.find(name), self.find(silent)),
            ["age", name, "of", origin] => self.tell_age(self.find(name), self.find(origin)),
            other => panic!("no such command: {other:?}"),
        }
    }

    fn add(&mut self, name: &str) {
        let me = ReplicaId(self.nodes.len() as u16 + 1);
        self.nodes.push(Node {
            name: name.to_owned(),
            replicator: Replicator::new(me, VersionVector::new(), self.settings()),
            log: Entries::default(),
            digest: 0,
            shares: false,
            stopped: false,
            stuck: false,
        });
    }

    fn settings(&self) -> Settings {
        Settings { heartbeat: self.heartbeat, ..Settings::default() }
    }

    fn find(&self, name: &str) -> usize {
        self.nodes.iter().position(|node| node.name == name).unwrap_or_else(|| panic!("no node {name}"))
    }

    fn region_of(&self, index: usize) -> &str {
        self.nodes[index].name.split('/').next().unwrap()
    }

    /// Tells a node which nodes share a region.
    fn share(&mut self, index: usize) {
        let mut regions: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
        for other in (0..self.nodes.len()).filter(|other| *other != index) {
            regions.entry(self.region_of(other)).or_default().push(node(other));
        }
        let neighbours = regions.remove(self.region_of(index)).unwrap_or_default();
        let others = regions.into_values().collect();
        self.nodes[index].replicator.set_regions(neighbours, others);
        self.nodes[index].shares = true;
    }

    /// How long a message takes.
    fn way(&self, a: usize, b: usize) -> Duration {
        let far = self.nodes[a].name.contains('/') && self.region_of(a) != self.region_of(b);
        Duration::from_millis(if far { 40 } else { 10 })
    }

    /// A node notices that its links to all others have come up.
    fn connect(&mut self, index: usize) {
        for other in (0..self.nodes.len()).filter(|other| *other != index) {
            if !self.nodes[other].stopped {
                self.input(index, Input::Up { peer: node(other), rtt: self.way(index, other) * 2 });
            }
        }
    }

    fn stop(&mut self, index: usize) {
        self.nodes[index].stopped = true;
        for other in (0..self.nodes.len()).filter(|other| *other != index) {
            self.input(other, Input::Down { peer: node(index) });
        }
    }

    /// Starts a stopped node with the entries that it had.
    fn start(&mut self, index: usize) {
        let has = self.nodes[index].replicator.durable().clone();
        self.nodes[index].stopped = false;
        self.nodes[index].replicator = Replicator::new(ReplicaId(index as u16 + 1), has, self.settings());
        if self.nodes[index].shares {
            self.share(index);
        }
        self.connect(index);
        for other in (0..self.nodes.len()).filter(|other| *other != index) {
            self.input(other, Input::Up { peer: node(index), rtt: self.way(index, other) * 2 });
        }
    }

    fn set_stuck(&mut self, name: &str, stuck: bool) {
        let index = self.find(name);
        self.nodes[index].stuck = stuck;
    }

    /// A client waits until other regions have what was written last.
    fn hurry(&mut self, index: usize) {
        let seq = self.nodes[index].replicator.applied().get(ReplicaId(index as u16 + 1)) + 1;
        self.input(index, Input::Hurry { seq });
    }

    fn write(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let me = ReplicaId(index as u16 + 1);
        let prev_seq = node.replicator.applied().get(me);
        let deps = node.replicator.applied().iter().filter(|(replica, _)| *replica != me).collect();
        let dot = Dot::new(me, prev_seq + 1);
        node.log.0.insert((me, dot.seq), Written { prev_seq, deps });
        node.replicator.note_executed(dot);
        self.durable(index);
    }

    fn durable(&mut self, index: usize) {
        let durable = self.nodes[index].replicator.applied().clone();
        self.input(index, Input::Durable { durable });
    }

    fn set_cut(&mut self, a: &str, b: &str, cut: bool) {
        let (a, b) = (self.find(a), self.find(b));
        for pair in [(a, b), (b, a)] {
            if cut {
                self.cut.insert(pair)
            } else {
                self.cut.remove(&pair)
            };
        }
        if !cut {
            for (from, to) in [(a, b), (b, a)] {
                self.input(from, Input::Up { peer: node(to), rtt: self.way(a, b) * 2 });
            }
        }
    }

    fn notice(&mut self, a: &str, b: &str) {
        let (a, b) = (self.find(a), self.find(b));
        self.input(a, Input::Down { peer: node(b) });
        self.input(b, Input::Down { peer: node(a) });
    }

    fn wait(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.now += Duration::from_millis(10);
            while let Some(first) = self.wire.first_entry().filter(|first| first.key().0 <= self.now) {
                let (from, to, message) = first.remove();
                self.deliver(from, to, message);
            }
            for index in 0..self.nodes.len() {
                let digests = Digests::of_all(self.nodes[index].digest);
                self.input(index, Input::Tick { hlc: Hlc::default(), wall_ms: 0, digests });
            }
        }
    }

    fn deliver(&mut self, from: usize, to: usize, message: Message) {
        match message {
            Message::Entries { entries, urgent } => {
                let taken = entries.iter().filter(|_| !self.nodes[to].stuck);
                let arrivals = taken.map(|entry| self.arrival(from, entry)).collect();
                self.input(to, Input::Entries { peer: node(from), arrivals, urgent });
            }
            message => self.input(to, Input::Message { peer: node(from), message }),
        }
    }

    fn arrival(&self, from: usize, entry: &Bytes) -> Arrival<Written> {
        let text = std::str::from_utf8(entry).unwrap();
        let (replica, seq) = text.split_once(':').unwrap();
        let dot = Dot::new(ReplicaId(replica.parse().unwrap()), seq.parse().unwrap());
        let written = self.nodes[from].log.0[&(dot.replica, dot.seq)].clone();
        Arrival { dot, prev_seq: written.prev_seq, deps: written.deps.clone(), bytes: 10, payload: written }
    }

    fn input(&mut self, index: usize, input: Input<Written>) {
        if self.nodes[index].stopped {
            return;
        }
        let mut out = Vec::new();
        let node = &mut self.nodes[index];
        node.replicator.step(self.now, input, &node.log, &mut out);
        let mut applied = Vec::new();
        for output in out {
            match output {
                Output::Send { to, message } => self.send(index, usize::from(to.0) - 1, message),
                Output::Apply(arrival) => {
                    applied.push(format!(
                        "{}:{}",
                        self.nodes[usize::from(arrival.dot.replica.0) - 1].name,
                        arrival.dot.seq
                    ));
                    self.nodes[index].log.0.insert((arrival.dot.replica, arrival.dot.seq), arrival.payload);
                }
                Output::Clock { .. } => {}
                Output::Agreed { peer } => {
                    let peer = self.nodes[usize::from(peer.0) - 1].name.clone();
                    self.say(format_args!("{} agrees with {peer} again", self.nodes[index].name.clone()));
                }
                Output::Alarm(alarm) => self.say(format_args!("{} ALARM {alarm:?}", self.nodes[index].name.clone())),
            }
        }
        if !applied.is_empty() {
            self.say(format_args!("{} applies {}", self.nodes[index].name.clone(), applied.join(" ")));
            self.durable(index);
        }
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        let lost = self.cut.contains(&(from, to));
        if self.region_of(from) != self.region_of(to) {
            self.crossed_bytes += frame_bytes(&message);
        }
        let text = match &message {
            Message::Hello { durable, .. } => format!("hello, I have {}", self.named(durable)),
            Message::Have { durable, .. } => format!("I have {}", self.named(durable)),
            Message::Want { origin, after } | Message::Resend { origin, after } => {
                format!("send me {} after {after}", self.nodes[usize::from(origin.0) - 1].name)
            }
            Message::Entries { entries, urgent } => {
                let list = entries.iter().map(|entry| std::str::from_utf8(entry).unwrap().to_owned());
                let list: Vec<_> = list
                    .map(|text| {
                        let (replica, seq) = text.split_once(':').unwrap();
                        format!("{}:{seq}", self.nodes[replica.parse::<usize>().unwrap() - 1].name)
                    })
                    .collect();
                list.join(" ") + if *urgent { ", tell me at once" } else { "" }
            }
        };
        let (a, b) = (self.nodes[from].name.clone(), self.nodes[to].name.clone());
        let (arrow, note) = if lost { ("✗", "   lost in the cut") } else { ("→", "") };
        if !self.terse || !matches!(message, Message::Hello { .. } | Message::Have { .. }) {
            self.say(format_args!("{a} {arrow} {b}  {text}{note}"));
        }
        if !lost {
            self.sent += 1;
            self.wire.insert((self.now + self.way(from, to), self.sent), (from, to, message));
        }
    }

    fn named(&self, vector: &VersionVector) -> String {
        let parts: Vec<_> = vector
            .iter()
            .map(|(replica, seq)| format!("{}:{seq}", self.nodes[usize::from(replica.0) - 1].name))
            .collect();
        if parts.is_empty() { "nothing".to_owned() } else { parts.join(" ") }
    }

    fn show(&mut self) {
        for index in 0..self.nodes.len() {
            let (name, has) = (self.nodes[index].name.clone(), self.named(self.nodes[index].replicator.applied()));
            self.say(format_args!("{name} has {has}"));
        }
    }

    /// Whether reads of one node go on without another, silent one.
    fn judge(&mut self, index: usize, silent: usize) {
        let witness = |other: NodeId| {
            let regions = [index, usize::from(other.0) - 1].map(|witness| self.region_of(witness));
            regions.contains(&self.region_of(silent))
        };
        let without = self.nodes[index].replicator.is_done_without(self.now, node(silent), witness);
        let verdict = if without { "does without" } else { "counts" };
        let (name, silent) = (self.nodes[index].name.clone(), self.nodes[silent].name.clone());
        self.say(format_args!("{name} {verdict} {silent}"));
    }

    /// How old one node's copy of another's writes is, in whole seconds: all of them, and those that count for reads.
    fn tell_age(&mut self, index: usize, origin: usize) {
        let replicator = &self.nodes[index].replicator;
        let all = replicator.staleness(self.now, node(origin)).map(|age| age.as_secs());
        let counting = replicator.staleness_of_counting(self.now, node(origin)).map(|age| age.as_secs());
        let names = (self.nodes[index].name.clone(), self.nodes[origin].name.clone());
        self.say(format_args!("{} is {all:?} s behind {}, for reads {counting:?} s", names.0, names.1));
    }

    fn say(&mut self, text: std::fmt::Arguments<'_>) {
        writeln!(self.told, "{:>5} {text}", self.now.as_millis()).unwrap();
    }
}

fn node(index: usize) -> NodeId {
    NodeId(index as u16 + 1)
}
