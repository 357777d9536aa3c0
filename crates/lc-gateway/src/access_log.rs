//! The access log: a line of JSON for each request. A slow or failed disk loses lines, and never delays a request.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hyper::header::{HOST, HeaderName, REFERER, USER_AGENT};
use hyper::{HeaderMap, Request, Response};
use parking_lot::Mutex;
use percent_encoding::{CONTROLS, percent_encode};
use serde::Serialize;

use crate::metrics::Counter;
use crate::{Error, headers};

/// The log's file, and the lines that wait for it.
pub(crate) struct AccessLog {
    path: PathBuf,
    queue: Mutex<Vec<u8>>,
    /// Whether the last write failed. The lock also keeps the batches in order.
    has_failed: Mutex<bool>,
    pub lines_dropped: Counter,
}

/// One line.
#[derive(Serialize)]
pub(crate) struct Entry {
    /// The time of arrival, in Unix ms.
    time_ms: u64,
    pub client: IpAddr,
    method: String,
    host: Option<String>,
    target: String,
    protocol: String,
    /// `None` if the client left before the response.
    status: Option<u16>,
    /// The length of the response's body.
    pub bytes: u64,
    duration_ms: u64,
    region: Option<String>,
    pub error: Option<String>,
    referer: Option<String>,
    user_agent: Option<String>,
    #[serde(skip)]
    began: Duration,
}

impl Entry {
    pub(crate) fn new<B>(request: &Request<B>, client: IpAddr, time_ms: u64, now: Duration) -> Entry {
        let (uri, headers) = (request.uri(), request.headers());
        Entry {
            time_ms,
            client,
            method: request.method().to_string(),
            host: uri.host().map(|host| printable(host.as_bytes())).or_else(|| text_of(headers, HOST)),
            target: printable(uri.path_and_query().map_or("", |target| target.as_str()).as_bytes()),
            protocol: format!("{:?}", request.version()),
            status: None,
            bytes: 0,
            duration_ms: 0,
            region: None,
            error: None,
            referer: text_of(headers, REFERER),
            user_agent: text_of(headers, USER_AGENT),
            began: now,
        }
    }

    pub(crate) fn on_response<B>(&mut self, response: &Response<B>) {
        self.status = Some(response.status().as_u16());
        self.region = text_of(response.headers(), headers::REGION);
        self.error = text_of(response.headers(), headers::GATEWAY_ERROR);
    }

    fn line(mut self, now: Duration) -> Vec<u8> {
        self.duration_ms = now.saturating_sub(self.began).as_millis() as u64;
        let mut line = serde_json::to_vec(&self).expect("an entry has only text and numbers");
        line.push(b'\n');
        line
    }
}

fn text_of(headers: &HeaderMap, name: HeaderName) -> Option<String> {
    headers.get(name).map(|value| printable(value.as_bytes()))
}

/// Percent-encodes all but printable ASCII, so that a client's text cannot control the terminal that shows it.
fn printable(bytes: &[u8]) -> String {
    percent_encode(&bytes[..bytes.len().min(FIELD_BYTES_MAX)], CONTROLS).to_string()
}

impl AccessLog {
    pub(crate) fn open(path: &Path) -> Result<Arc<AccessLog>, Error> {
        append(path, &[]).map_err(|error| Error::Invalid(format!("--access-log {}: {error}", path.display())))?;
        let (queue, has_failed, lines_dropped) = (Mutex::default(), Mutex::default(), Counter::default());
        Ok(Arc::new(AccessLog { path: path.to_owned(), queue, has_failed, lines_dropped }))
    }

    /// Queues the line of a request that has ended `now`.
    pub(crate) fn add(&self, entry: Entry, now: Duration) {
        let line = entry.line(now);
        let mut queue = self.queue.lock();
        match queue.len() + line.len() <= QUEUE_BYTES_MAX {
            true => queue.extend_from_slice(&line),
            false => self.lines_dropped.add(1),
        }
    }

    /// Writes the queued lines until it is cancelled.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            self.clone().flush().await;
        }
    }

    /// Writes the queued lines. The write continues if this is cancelled.
    pub(crate) async fn flush(self: Arc<Self>) {
        // The task fails only if the runtime is shutting down.
        let _ = tokio::task::spawn_blocking(move || self.write()).await;
    }

    fn write(&self) {
        let mut has_failed = self.has_failed.lock();
        let lines = std::mem::take(&mut *self.queue.lock());
        if lines.is_empty() {
            return;
        }
        let written = append(&self.path, &lines);
        if let Err(error) = &written {
            self.lines_dropped.add(lines.split_inclusive(|byte| *byte == b'\n').count() as u64);
            if !*has_failed {
                tracing::warn!(path = %self.path.display(), %error, "cannot write the access log");
            }
        }
        *has_failed = written.is_err();
    }
}

/// Opens the file each time, so that renaming it rotates the log. URLs can hold secrets, so others may not read it.
fn append(path: &Path, lines: &[u8]) -> io::Result<()> {
    if path == Path::new("-") {
        return io::stdout().write_all(lines);
    }
    OpenOptions::new().append(true).create(true).mode(0o640).open(path)?.write_all(lines)
}

const INTERVAL: Duration = Duration::from_millis(100);
/// About 25,000 lines.
const QUEUE_BYTES_MAX: usize = 8 * 1024 * 1024;
const FIELD_BYTES_MAX: usize = 2048;

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use hyper::Request;

    use super::{AccessLog, Entry, QUEUE_BYTES_MAX};

    fn entry(agent: &[u8]) -> Entry {
        let request = Request::get("/?a=b").header("user-agent", agent).body(()).expect("a request");
        Entry::new(&request, [192, 0, 2, 1].into(), 7, Duration::ZERO)
    }

    #[test]
    fn the_text_of_a_client_stays_one_printable_value() {
        let line = entry(b"\",\"status\":200\t\x9b\xff\\").line(Duration::from_millis(3));
        assert!(line[..line.len() - 1].iter().all(u8::is_ascii_graphic));
        let read: serde_json::Value = serde_json::from_slice(&line).expect("JSON");
        assert_eq!(read["user_agent"], "\",\"status\":200%09%9B%FF\\");
        assert!(read["status"].is_null() && read["duration_ms"] == 3 && read["target"] == "/?a=b");
    }

    #[test]
    fn a_full_queue_drops_lines() {
        let log = AccessLog::open(Path::new("-")).expect("standard output");
        (0..QUEUE_BYTES_MAX / 2000).for_each(|_| log.add(entry(&[b'x'; 2000]), Duration::ZERO));
        assert!(log.queue.lock().len() <= QUEUE_BYTES_MAX && log.lines_dropped.get() > 0);
    }
}
