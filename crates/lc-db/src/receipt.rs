//! The consistency that one command really got, reported with its reply.

use lc_policy::Ack;

use crate::Reply;

/// How a command was answered.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Receipt {
    /// For a write: the `ack` setting that applied.
    pub ack: Option<Ack>,
    /// For a write: the number of regions known to hold it durably, including the one that executed it; with `ack=zones(n)` the number of zones.
    pub held_by: usize,
    /// For a write that another region executed: its name.
    pub decided_by: Option<String>,
    /// For a read: the source of its answer.
    pub read: Source,
    /// The greatest possible staleness of the answer, ms; `None`: unknown.
    pub staleness_ms: Option<u64>,
    /// Regions that took part, this one first.
    pub regions: Vec<String>,
    /// Bytes sent between regions because of this command, or still to be sent, before compression.
    pub wan_bytes: u64,
    /// The time spent waiting for other regions, ms.
    pub waited_ms: u64,
    /// Why the command was not answered in the ordinary way.
    pub fallback: Option<String>,
}

/// The source of an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Source {
    /// The records of this region.
    #[default]
    Local,
    /// Another region ran the command.
    Forwarded,
    /// The merged records of this many regions.
    Quorum(usize),
}

impl Source {
    /// The text form: `local`, `forwarded`, `quorum(2)`.
    pub fn text(self) -> String {
        match self {
            Source::Local => "local".to_owned(),
            Source::Forwarded => "forwarded".to_owned(),
            Source::Quorum(regions) => format!("quorum({regions})"),
        }
    }
}

impl Receipt {
    /// The copies that a write had before its reply: `local`, `regions(2), held by 3`; empty for a read.
    pub fn level(&self) -> String {
        let held = if self.held_by > 1 { format!(", held by {}", self.held_by) } else { String::new() };
        self.ack.map_or_else(String::new, |ack| format!("{ack}{held}"))
    }

    /// The source of a read's answer; empty for a write. A write reads as well, but that says nothing about its guarantees.
    pub fn source(&self) -> String {
        if self.ack.is_some() { String::new() } else { self.read.text() }
    }

    /// The receipt as a reply: a map from names to values; nil where a value is unknown.
    pub fn reply(&self) -> Reply {
        let name = |name: &'static str| Reply::bulk(name);
        let count = |count: u64| Reply::Int(count.min(i64::MAX as u64) as i64);
        let ack = self.ack.map_or(Reply::Nil, |ack| Reply::bulk(ack.to_string()));
        let decided_by = self.decided_by.iter().map(|region| (name("decided-by"), Reply::bulk(region)));
        let all = vec![
            (name("ack"), ack),
            (name("held-by"), count(self.held_by as u64)),
            (name("read"), Reply::bulk(self.read.text())),
            (name("staleness-ms"), self.staleness_ms.map_or(Reply::Nil, count)),
            (name("regions"), Reply::Array(self.regions.iter().map(Reply::bulk).collect())),
            (name("wan-bytes"), count(self.wan_bytes)),
            (name("waited-ms"), count(self.waited_ms)),
            (name("fallback"), self.fallback.as_ref().map_or(Reply::Nil, Reply::bulk)),
        ];
        Reply::Map(all.into_iter().chain(decided_by).collect())
    }
}
