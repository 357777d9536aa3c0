//! Reloads certificates and secrets while the node runs: when their files change, and on SIGHUP.
//!
//! Files are compared by content, because a mounted secret is often replaced by changing a symbolic link, and modification times are unreliable then.
//! Unusable files are reported, and the previous content stays in force.

mod seen;
mod sources;

use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use lc_env::{Clock, RealClock};
use lc_node::Sample;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::signal::unix::Signal;

use self::seen::{Content, Seen};
pub use self::sources::{LinkCertificate, ListenerCertificate, Secret};
use super::metrics::{CERTIFICATE_DAYS_LEFT, FILE_NOT_TAKEN, Metric};
use crate::Error;

/// A credential in use that was read from files.
pub trait Source: Send + Sync {
    /// The credential's name for operators.
    fn name(&self) -> &'static str;

    /// The files from which the credential is read.
    fn files(&self) -> Vec<&Path>;

    /// Reads the files and uses their content from now on.
    ///
    /// # Errors
    /// Why the content cannot be used; the previous content then stays in use.
    fn renew(&self) -> Result<(), Error>;

    /// When the certificate expires, Unix ms; `None`: the credential is no certificate.
    fn ends_ms(&self) -> Option<u64>;
}

/// All credentials that a node reloads.
#[derive(Clone)]
pub struct Reloads {
    sources: Arc<Vec<Watched>>,
}

struct Watched {
    source: Box<dyn Source>,
    seen: Mutex<Seen>,
    not_taken: Mutex<Option<String>>,
}

/// The state of one credential, as `/status` shows it.
#[derive(Serialize)]
pub struct FileStatus {
    /// The credential's name.
    pub name: &'static str,
    /// When the certificate expires, Unix ms; null: the credential is no certificate.
    ends_ms: Option<u64>,
    /// Days until the expiry, negative afterwards.
    pub days_left: Option<f64>,
    /// Why the files' present content is not in use; null: it is.
    pub not_taken: Option<String>,
}

enum Outcome {
    Unchanged,
    Taken,
    NotTaken(String),
}

impl Reloads {
    pub fn new(sources: Vec<Box<dyn Source>>) -> Reloads {
        let watched = |source| Watched { source, seen: Mutex::default(), not_taken: Mutex::default() };
        Reloads { sources: Arc::new(sources.into_iter().map(watched).collect()) }
    }

    /// Reloads files for as long as the process lives.
    pub async fn run(self, mut hangups: Signal) {
        let mut every = tokio::time::interval(LOOK_EVERY);
        every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let asked = tokio::select! {
                Some(()) = hangups.recv() => true,
                _ = every.tick() => false,
            };
            let reloads = self.clone();
            // Runs on a blocking thread, because a file may lie on an unresponsive network disk.
            if let Err(error) = tokio::task::spawn_blocking(move || reloads.look(asked)).await {
                tracing::error!(%error, "cannot reload certificates and secrets");
            }
        }
    }

    fn look(&self, asked: bool) {
        let mut told = String::new();
        for watched in self.sources.iter() {
            let name = watched.source.name();
            let outcome = match watched.look(asked) {
                Outcome::Unchanged => "unchanged",
                Outcome::Taken => "reloaded",
                Outcome::NotTaken(why) => {
                    tracing::error!(
                        what = name,
                        why,
                        "cannot load the changed files; the previous version is still in use"
                    );
                    "NOT reloaded"
                }
            };
            // Writing to a String cannot fail.
            let _ = write!(told, "{}{name} {outcome}", if told.is_empty() { "" } else { ", " });
        }
        if asked {
            tracing::info!("SIGHUP: {told}; node.toml is read only at startup");
        }
    }

    /// The credentials' state for `/status`.
    pub fn status(&self) -> Vec<FileStatus> {
        let now_ms = wall_ms();
        let status = |watched: &Watched| {
            let ends_ms = watched.source.ends_ms();
            FileStatus {
                name: watched.source.name(),
                ends_ms,
                days_left: ends_ms.map(|ends_ms| (days_between(now_ms, ends_ms) * 10.0).floor() / 10.0),
                not_taken: watched.not_taken.lock().clone(),
            }
        };
        self.sources.iter().map(status).collect()
    }

    /// The credentials' state for `/metrics`.
    pub fn samples(&self) -> Vec<Sample> {
        let status = self.status();
        let sample =
            |metric: Metric, file: &FileStatus, value| metric.sample(&[("file", &file.name.replace(' ', "_"))], value);
        let days = status.iter().filter_map(|file| Some(sample(CERTIFICATE_DAYS_LEFT, file, file.days_left?)));
        let not_taken =
            status.iter().map(|file| sample(FILE_NOT_TAKEN, file, f64::from(u8::from(file.not_taken.is_some()))));
        days.chain(not_taken).collect()
    }
}

impl Watched {
    fn look(&self, asked: bool) -> Outcome {
        let content = Content::of(&self.source.files());
        let first = match self.seen.lock().look(content, asked) {
            seen::Look::Leave => {
                return Outcome::Unchanged;
            }
            seen::Look::Back => {
                *self.not_taken.lock() = None;
                return Outcome::Unchanged;
            }
            seen::Look::Take { first } => first,
        };
        let renewed = self.source.renew().map_err(|error| error.to_string());
        self.seen.lock().took(content, renewed.is_ok());
        *self.not_taken.lock() = renewed.as_ref().err().cloned();
        match renewed {
            Err(why) => Outcome::NotTaken(why),
            // Usually nothing has changed since the start.
            Ok(()) if first => Outcome::Unchanged,
            Ok(()) => {
                let days = self.source.ends_ms().map(|ends_ms| days_between(wall_ms(), ends_ms));
                tracing::info!(what = self.source.name(), days_left = days.map(f64::floor), "reloaded");
                Outcome::Taken
            }
        }
    }
}

fn wall_ms() -> u64 {
    RealClock::default().wall_ms()
}

fn days_between(now_ms: u64, then_ms: u64) -> f64 {
    (then_ms as f64 - now_ms as f64) / DAY_MS
}

/// A node's files have only a few kilobytes. A change is applied when a second check finds it unchanged.
const LOOK_EVERY: Duration = Duration::from_secs(2);
const DAY_MS: f64 = 24.0 * 60.0 * 60.0 * 1000.0;
