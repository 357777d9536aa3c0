//! `lightcone changes`: prints a table's change feed as JSON lines, and resumes it on another node after a failure.

pub(crate) mod options;
mod parser;

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use tokio::time::timeout;

use self::options::ChangesOptions;
use self::parser::{Event, Parser};
use crate::Error;
use crate::client::endpoint::first_line;
use crate::client::http::stream::Streamed;
use crate::client::http::{Target, Trust, segment};
use crate::output::shown::printable;
use crate::output::terminal;

/// Why a node's stream has ended early.
enum Failure {
    /// A retry may succeed.
    Temporary(String),
    /// This node will give the same answer again.
    Refused(String),
    /// The output or the cursor file cannot be written.
    Local(Error),
}

struct Consumer {
    options: ChangesOptions,
    /// The cursor of the last printed line.
    cursor: Option<String>,
    /// Whether the present stream has delivered more than checkpoints.
    has_progressed: bool,
}

/// Prints the feed. With `--follow` it ends only if every node refuses.
pub async fn run(options: ChangesOptions) -> Result<(), Error> {
    let targets = targets(&options)?;
    let stored = options.cursor_file.as_deref().map(stored_cursor).transpose()?.flatten();
    let mut consumer = Consumer { cursor: options.cursor.clone().or(stored), options, has_progressed: false };
    let (mut failures, mut refusals) = (0, 0);
    for target in targets.iter().cycle() {
        let outcome = consumer.read_from(target).await;
        if std::mem::take(&mut consumer.has_progressed) {
            (failures, refusals) = (0, 0);
        }
        let why = match outcome {
            Ok(()) => break,
            Err(Failure::Local(error)) => return Err(error),
            Err(Failure::Temporary(why)) => {
                refusals = 0;
                why
            }
            Err(Failure::Refused(why)) => {
                refusals += 1;
                why
            }
        };
        failures += 1;
        let why = format!("{}: {}", target.shown(), printable(&why));
        if refusals >= targets.len() || failures >= targets.len() && !consumer.options.follow {
            return Err(Error::Asked(why));
        }
        eprintln!("lightcone: {why}");
        let rounds = (failures / targets.len()).min(PAUSE_DOUBLINGS_MAX);
        tokio::time::sleep(PAUSE * (1 << rounds)).await;
    }
    Ok(())
}

fn targets(options: &ChangesOptions) -> Result<Vec<Target>, Error> {
    let trust = options.endpoint.authority.as_deref().map_or(Trust::Nobody, Trust::Signer);
    let token = options.endpoint.token_file.as_deref().map(first_line).transpose()?;
    let urls =
        [("--at", &options.endpoint.at)].into_iter().chain(options.fallback.iter().map(|url| ("--fallback", url)));
    urls.map(|(option, url)| Target::parse(option, url, trust, token.clone())).collect()
}

/// `None` if the file does not exist. An empty file is an error, because starting again could skip changes.
fn stored_cursor(file: &Path) -> Result<Option<String>, Error> {
    match lc_env::read_first_line(file) {
        Ok(line) if line.trim().is_empty() => {
            Err(Error::Usage(format!("--cursor-file {}: the file is empty; delete it to start again", file.display())))
        }
        Ok(line) => Ok(Some(line.trim().to_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::system(format!("read {}", file.display()))(error)),
    }
}

fn store_cursor(file: &Path, cursor: &str) -> Result<(), Error> {
    let mut draft = file.as_os_str().to_owned();
    draft.push(".new");
    let stored = std::fs::write(&draft, format!("{cursor}\n")).and_then(|()| std::fs::rename(&draft, file));
    stored.map_err(Error::system(format!("write {}", file.display())))
}

impl Consumer {
    fn path(&self) -> String {
        let ChangesOptions { table, follow, snapshot, records, endpoint, .. } = &self.options;
        let query = format!("follow={follow}&snapshot={snapshot}&records={records}");
        let mut path = format!("/v1/tables/{}/changes?{query}", segment(table));
        path.extend(self.options.all_shards.then_some("&all_shards"));
        path.extend(endpoint.shard.map(|shard| format!("&shard={shard}")));
        path.extend(self.cursor.as_deref().map(|cursor| format!("&cursor={}", segment(cursor))));
        path
    }

    /// Prints the events of one connection. Succeeds once a feed without `--follow` has caught up.
    async fn read_from(&mut self, target: &Target) -> Result<(), Failure> {
        let mut response = in_time(target.stream(&self.path())).await?;
        if response.status != 200 {
            return Err(refusal(response).await);
        }
        let mut parser = Parser::default();
        while let Some(bytes) = in_time(response.next()).await? {
            let events = parser.push(&bytes).map_err(Failure::Refused)?;
            let problem = events.iter().position(|event| event.name == "problem");
            let printed = &events[..problem.unwrap_or(events.len())];
            self.print(printed).map_err(Failure::Local)?;
            self.has_progressed |= printed.iter().any(|event| event.name != "checkpoint");
            if let Some(at) = problem {
                return Err(failure(0, events[at].data.as_bytes()));
            }
            if !self.options.follow && events.iter().any(|event| event.name == "caught_up") {
                return Ok(());
            }
        }
        Err(Failure::Temporary("the stream has ended".to_owned()))
    }

    /// Prints events with their cursors, and only then stores the last cursor.
    fn print(&mut self, events: &[Event]) -> Result<(), Error> {
        let (mut text, before) = (String::new(), self.cursor.clone());
        for event in events {
            if event.name == "checkpoint" && event.id == self.cursor {
                continue;
            }
            self.cursor = event.id.clone().or(self.cursor.take());
            let fields = event.data.strip_suffix('}').unwrap_or(&event.data);
            text.extend([fields, ",\"cursor\":\"", self.cursor.as_deref().unwrap_or_default(), "\"}\n"]);
        }
        terminal::print(&text)?;
        match (&self.options.cursor_file, &self.cursor) {
            (Some(file), Some(cursor)) if self.cursor != before => store_cursor(file, cursor),
            _ => Ok(()),
        }
    }
}

async fn in_time<T>(work: impl Future<Output = Result<T, String>>) -> Result<T, Failure> {
    let silent = |_| Err(format!("no response within {} s", SILENCE_MAX.as_secs()));
    timeout(SILENCE_MAX, work).await.unwrap_or_else(silent).map_err(Failure::Temporary)
}

async fn refusal(mut response: Streamed) -> Failure {
    let mut body = Vec::new();
    while body.len() < PROBLEM_BYTES_MAX
        && let Ok(Some(bytes)) = in_time(response.next()).await
    {
        body.extend_from_slice(&bytes);
    }
    failure(response.status, &body)
}

/// The failure that a problem document describes. `status` counts if the document has none.
fn failure(status: u16, problem: &[u8]) -> Failure {
    let problem: Value = serde_json::from_slice(problem).unwrap_or_default();
    let status = problem["status"].as_u64().unwrap_or(u64::from(status));
    let why = match (problem["code"].as_str(), problem["detail"].as_str()) {
        (Some("unauthorized"), _) => {
            "unauthorized: pass --token-file FILE with a valid token or NAME:PASSWORD".to_owned()
        }
        (Some("not_found"), _) => "this node runs a release without change feeds".to_owned(),
        (Some(code @ "cursor_expired"), Some(detail)) => {
            format!("{code}: {detail} (to start again, delete the --cursor-file or omit --cursor, and pass --snapshot)")
        }
        (Some(code), Some(detail)) => format!("{code}: {detail}"),
        _ => format!("HTTP status {status}"),
    };
    if status >= 500 || status == 429 { Failure::Temporary(why) } else { Failure::Refused(why) }
}

/// A node sends a checkpoint every two seconds.
const SILENCE_MAX: Duration = Duration::from_secs(8);
/// The pause before the next node doubles with each round of failures, up to 3.2 s.
const PAUSE: Duration = Duration::from_millis(100);
const PAUSE_DOUBLINGS_MAX: usize = 5;
const PROBLEM_BYTES_MAX: usize = 64 << 10;
