//! A small node: one replica that runs the real commands, a second one for another region's writes, and a real node for operators' actions where a test needs one.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use lc_db::testing::{Replica, words};
use lc_db::{Error, RecordAccess, Reply};
use lc_http::{BoxFuture, Call, Database, Done, Inside, LinkEmulation, Problem, Receipt, WatchRequest};
use lc_node::{Sample, SampleKind};
use serde_json::{Value, json};

use crate::operated::Operated;

pub struct Node {
    pub sick: Option<&'static str>,
    pub emulation: bool,
    pub links: Mutex<Vec<LinkEmulation>>,
    /// All calls, in order.
    pub calls: Mutex<Vec<Call>>,
    /// Number of responses that were given up because the client did not read them.
    pub left_unread: AtomicU64,
    /// Just before the next command with this name, the other region's write arrives.
    pub meanwhile: Mutex<Option<(&'static str, &'static str)>>,
    pub replicas: Mutex<(Replica, Replica)>,
    /// A real node for operators' actions. It shares no records with the replicas.
    pub operated: Option<Operated>,
}

impl Default for Node {
    fn default() -> Node {
        Node {
            sick: None,
            emulation: false,
            links: Mutex::default(),
            calls: Mutex::default(),
            left_unread: AtomicU64::new(0),
            meanwhile: Mutex::default(),
            replicas: Mutex::new((Replica::new(1), Replica::new(2))),
            operated: None,
        }
    }
}

impl Node {
    /// A node on which operators' actions can be carried out.
    pub async fn operated() -> Node {
        Node { operated: Some(Operated::start().await), ..furnished() }
    }

    pub fn real(&self) -> &Operated {
        self.operated.as_ref().expect("this test begins with Node::operated")
    }

    /// Runs a command line on this replica.
    pub fn run(&self, line: &str) -> String {
        self.replicas.lock().expect("no panic").0.run(line)
    }

    /// Runs a command line on the other replica, concurrently with this one's writes, and then merges the result here.
    pub fn elsewhere(&self, line: &str) {
        let (here, there) = &mut *self.replicas.lock().expect("no panic");
        there.now_ms += 10;
        there.run(line);
        here.pull(there);
    }

    /// Sends all writes of this replica to the other one.
    pub fn carry(&self) {
        let (here, there) = &mut *self.replicas.lock().expect("no panic");
        there.pull(here);
    }

    /// Advances this replica's clock.
    pub fn pass(&self, ms: u64) {
        self.replicas.lock().expect("no panic").0.now_ms += ms;
    }

    pub fn unread(&self) -> u64 {
        self.left_unread.load(Ordering::SeqCst)
    }

    /// The names of the commands that were called since the last call of this function.
    pub fn called(&self) -> Vec<String> {
        let calls = std::mem::take(&mut *self.calls.lock().expect("no panic"));
        calls.iter().map(|call| String::from_utf8_lossy(&call.words[0]).into_owned()).collect()
    }

    fn carry_out(&self, call: &Call) -> Result<Done, Error> {
        let (name, meanwhile) = (call.words[0].clone(), &mut *self.meanwhile.lock().expect("no panic"));
        if let Some((_, line)) = meanwhile.take_if(|(before, _)| before.as_bytes() == name) {
            self.elsewhere(line);
        }
        let (here, _) = &mut *self.replicas.lock().expect("no panic");
        let seen = |here: &Replica| here.vector.iter().map(|(_, seq)| seq).sum::<u64>();
        match call.session.as_deref().map(|token| token.strip_prefix("seen-").and_then(|seen| seen.parse().ok())) {
            Some(None) => return Err(Error::Token("not of this cluster".to_owned())),
            Some(Some(asked)) if seen(here) < asked => return Err(Error::Behind("oslo lacks kyiv:1".to_owned())),
            _ => {}
        }
        if call.read.as_deref() == Some("bounded(1ms)") {
            return Err(Error::Stale("kyiv was heard of 80 ms ago".to_owned()));
        }
        let before = here.journal.len();
        let mut reply = run(here, &call.words);
        let wrote = here.journal.len() > before;
        if let (true, Some("regions(3)")) = (wrote, call.ack.as_deref()) {
            reply = Reply::Error(Error::NoAck { have: 1, need: 3, ack: "regions(3)".into(), waited_ms: 50 });
        }
        let level = if wrote { call.ack.clone().unwrap_or("local".to_owned()) } else { String::new() };
        let read = if wrote { String::new() } else { call.read.clone().unwrap_or("local".to_owned()) };
        let receipt =
            Receipt { level, read, staleness_ms: Some(7), regions: vec!["oslo".to_owned()], ..Receipt::default() };
        Ok(Done { reply, session: Some(format!("seen-{}", seen(here))), receipt })
    }
}

impl Database for Node {
    fn call(&self, call: Call) -> BoxFuture<'_, Result<Done, Error>> {
        Box::pin(async move {
            let done = self.carry_out(&call);
            self.calls.lock().expect("no panic").push(call);
            done
        })
    }

    fn has_table(&self, name: &str) -> bool {
        self.operated.as_ref().map_or(name == "users", |operated| operated.node.has_table(name))
    }

    fn node(&self) -> Option<Arc<lc_node::Node>> {
        self.operated.as_ref().map(|operated| operated.node.clone())
    }
}

impl Inside for Node {
    fn left_unread(&self) {
        self.left_unread.fetch_add(1, Ordering::SeqCst);
    }
    fn health(&self) -> Result<(), String> {
        self.sick.map_or(Ok(()), |why| Err(why.to_owned()))
    }
    fn serves_reads(&self) -> Result<(), String> {
        self.sick.filter(|why| !why.contains("disk full")).map_or(Ok(()), |why| Err(why.to_owned()))
    }
    fn status(&self) -> Value {
        json!({ "region": "oslo", "keys": 3 })
    }
    fn samples(&self) -> Vec<Sample> {
        vec![Sample {
            name: "lightcone_keys",
            part: "",
            help: "Keys.",
            kind: SampleKind::Gauge,
            labels: vec![],
            value: 3.0,
        }]
    }
    fn watch(&self, request: WatchRequest) -> BoxFuture<'_, Result<Value, Problem>> {
        Box::pin(async { watched(request) })
    }
    fn emulation_allowed(&self) -> bool {
        self.emulation
    }
    fn emulate(&self, link: &LinkEmulation) -> Result<(), Problem> {
        if link.peer > 3 {
            return Err(Problem::invalid("node 4 is not a peer"));
        }
        self.links.lock().expect("no panic").push(link.clone());
        Ok(())
    }
}

fn watched(request: WatchRequest) -> Result<Value, Problem> {
    let recorded = |text| serde_json::from_str(text).expect("JSON");
    Ok(match request {
        WatchRequest::Overview => recorded(include_str!("../../../lc-api/tests/golden/current/overview.json")),
        WatchRequest::Alarms => json!({ "alarms": [] }),
        WatchRequest::Silence { id, for_ms } => json!({ "id": id, "silenced_until_ms": for_ms }),
        WatchRequest::Unsilence { id } if id == "disk" => return Err(Problem::not_found("it is not silenced")),
        WatchRequest::Unsilence { id } => json!({ "id": id, "silenced_until_ms": null }),
        WatchRequest::TestWebhooks => json!({ "webhooks": [] }),
        WatchRequest::Availability { .. } => json!({ "since_ms": 0, "now_ms": 0, "nodes": [], "tables": [] }),
        WatchRequest::Proxies => json!({ "gateways": [], "edges": [], "silent_nodes": [] }),
        WatchRequest::LatestBackups => json!({ "now_ms": 0, "regions": [], "nodes": [] }),
        WatchRequest::ReportBackup(report) => {
            json!({ "finished_ms": 0, "full": report.full, "bytes": report.bytes, "location": report.location })
        }
        WatchRequest::Figures => json!({ "step_ms": 60_000, "end_ms": 0, "figures": [] }),
        WatchRequest::Cost => recorded(include_str!("../../../lc-api/tests/golden/current/cost.json")),
        WatchRequest::Plan { text } => json!({ "plan": text, "page": [], "forecast": {} }),
        WatchRequest::World => json!({ "regions": [], "links": [] }),
        WatchRequest::Order { body } => json!({ "done": body["order"] }),
    })
}

/// Runs a command. Emulates the commands about contexts if the catalogue of commands does not have them.
fn run(here: &mut Replica, given: &[Bytes]) -> Reply {
    let refs: Vec<&[u8]> = given.iter().map(AsRef::as_ref).collect();
    let offered = |name: &str| lc_db::find(name.as_bytes()).is_some();
    match refs.as_slice() {
        [b"SIBLINGS", key] if !offered("siblings") => siblings(here, key),
        [b"RESOLVE", key, context, value] if !offered("resolve") => only_if(here, key, context, &[b"SET", key, value]),
        [b"SET", key, value, words @ .., b"IFCONTEXT", context] if !offered("siblings") => {
            only_if(here, key, context, &[&[b"SET".as_slice(), key, value][..], words].concat())
        }
        [b"DELEX", key, b"IFCONTEXT", context] if !offered("delex") => only_if(here, key, context, &[b"DEL", key]),
        refs => here.reply(refs),
    }
}

fn only_if(here: &mut Replica, key: &[u8], context: &[u8], words: &[&[u8]]) -> Reply {
    match siblings(here, key) {
        Reply::Array(parts) if parts[0] == Reply::bulk(context) => here.reply(words),
        Reply::Array(_) => Reply::Error(Error::Conflict("the key is not as the context says".to_owned())),
        other => other,
    }
}

fn siblings(here: &mut Replica, key: &[u8]) -> Reply {
    let outcome = here.read(&[key], &mut |view| {
        view.string(key)?;
        let siblings = view.head(key)?.map(|head| head.string.siblings).unwrap_or_default();
        let dots: Vec<String> = siblings.iter().map(|sibling| sibling.dot.to_string()).collect();
        let context = if dots.is_empty() { "-".to_owned() } else { dots.join("+") };
        let show = |(sibling, dot): (&lc_crdt::Sibling, &String)| {
            Reply::Array(vec![
                Reply::Bulk(sibling.value.clone()),
                Reply::bulk(dot),
                Reply::Int(sibling.hlc.ms() as i64),
            ])
        };
        Ok(Reply::Array(vec![Reply::bulk(context), Reply::Array(siblings.iter().zip(&dots).map(show).collect())]))
    });
    outcome.into()
}

/// A node with some records of each type in the table `users`.
pub fn furnished() -> Node {
    let node = Node::default();
    for line in [
        "SET users:42 ada",
        "SET greeting hello",
        "HSET users:plane tail N1 seats 2",
        "SADD users:tags a b",
        "ZADD users:busy 1 JFK 2.5 LGA",
        "SET users:visits 5",
    ] {
        assert!(!words(line).is_empty() && !node.run(line).starts_with("ERR"), "{line}");
    }
    node
}
