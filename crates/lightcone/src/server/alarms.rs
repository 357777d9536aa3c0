//! Watches the node while it runs: alarms, the last day of each figure, and what each table has sent this month.

mod answers;
mod backups;
mod locations;
mod month;
mod reading;
mod survey;
mod webhook;

use std::fs;
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use lc_api::alarms::{Alarm, Alarms, Silenced};
use lc_api::availability::Availability;
use lc_api::cost::{Cost, LinkTraffic, TableTraffic};
use lc_api::webhooks::WebhookTests;
use lc_http::Problem;
use lc_node::{Node, Sample};
use lc_pg_server::SqlServer;
use lc_watch::{FIGURES, FILE_BYTES, Figures, News, ROW_BYTES, Reading, Thresholds, Watch};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::OwnedMutexGuard;
use tokio::task::JoinHandle;

pub use self::answers::answer;
use self::month::Month;
use self::survey::Survey;
pub use self::webhook::{Sender, Webhook, test_all};
use super::archiver::Archiver;
use super::config::{AlarmsConfig, Budget};
use super::metrics::{ALARM_ACTIVE, WEBHOOK_DELIVERED, WEBHOOK_DROPPED, WEBHOOK_FAILURES, WEBHOOK_PENDING};
use super::reload::Reloads;

/// A node under watch.
pub struct Watcher {
    node: Arc<Node>,
    sql: Arc<SqlServer>,
    reloads: Reloads,
    archiver: Option<Arc<Archiver>>,
    budgets: Vec<Budget>,
    thresholds: Thresholds,
    webhooks: Vec<Arc<Webhook>>,
    survey: Arc<Survey>,
    state: Mutex<State>,
    /// Held while the files are written.
    saving: Arc<tokio::sync::Mutex<()>>,
}

struct State {
    watch: Watch,
    figures: Figures,
    month: Month,
    /// The reading with which the present minute began.
    minute: Option<Reading>,
    /// The row of figures that the disk does not have yet, with its place.
    row: Option<(u64, [u8; ROW_BYTES])>,
}

impl Watcher {
    /// Takes up what an earlier process has left in the data directory. Missing or damaged files are no obstacle: then there is nothing to take up.
    pub fn new(
        node: Arc<Node>,
        sql: Arc<SqlServer>,
        reloads: Reloads,
        archiver: Option<Arc<Archiver>>,
        budgets: Vec<Budget>,
        config: AlarmsConfig,
        webhooks: Vec<Arc<Webhook>>,
    ) -> Arc<Watcher> {
        let directory = &node.config().data_dir;
        let figures = Figures::read(&fs::read(directory.join(FIGURES_FILE)).unwrap_or_default());
        let kept = fs::read(directory.join(STATE_FILE)).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let kept: Value = kept.unwrap_or_default();
        let mut watch = Watch::default();
        for (id, until_ms) in kept["silenced"].as_object().into_iter().flatten() {
            watch.silence(id, until_ms.as_u64().unwrap_or_default());
        }
        watch.resume(serde_json::from_value(kept["alarms"].clone()).unwrap_or_default(), node.right_ms());
        let month = serde_json::from_value(kept["month"].clone()).unwrap_or_default();
        let state = Mutex::new(State { watch, figures, month, minute: None, row: None });
        webhooks.iter().for_each(|webhook| webhook.resume(&kept["webhooks"]));
        let survey = Survey::open(&node, archiver.as_ref(), config.shared_settings, &kept);
        let (thresholds, saving) = (config.thresholds, Arc::default());
        Arc::new(Watcher { node, sql, reloads, archiver, budgets, thresholds, webhooks, survey, state, saving })
    }

    /// Watches for as long as the process lives.
    pub async fn run(self: Arc<Watcher>) {
        tokio::spawn(self.survey.clone().run(self.node.clone()));
        let mut is_unsaved = false;
        loop {
            is_unsaved |= self.look();
            // The loop does not wait for the files, because a disk that hangs must still raise its alarm.
            if is_unsaved && let Ok(turn) = self.saving.clone().try_lock_owned() {
                drop(self.save(turn));
                is_unsaved = false;
            }
            self.node.next_tick(EVERY).await;
        }
    }

    /// Takes a reading, logs the news and notifies the webhooks. Returns whether something has to be saved.
    fn look(&self) -> bool {
        self.survey.record_commands(&self.node);
        let mut state = self.state.lock();
        state.month.note(self.node.right_ms(), &self.node.traffic());
        let mut reading = reading::of(&self.node, &self.reloads, &self.budgets, &state.month);
        let failing = self.webhooks.iter().filter_map(|webhook| Some((webhook.name().to_owned(), webhook.failure()?)));
        (reading.thresholds, reading.failing_webhooks) = (self.thresholds, failing.collect());
        self.survey.complete(&mut reading);
        reading.archive = self.archiver.as_deref().map(Archiver::reading);
        reading.databases = super::sql::readings(&self.sql);
        reading.deleting_ms = deleting_ms(&self.node);
        reading.invalid_indexes = self.sql.invalid_indexes();
        let news = state.watch.step(&reading);
        news.iter().for_each(log);
        let (alarms, mut has_changed) = (state.watch.alarms(), !news.is_empty());
        for webhook in &self.webhooks {
            has_changed |= webhook.notify(&self.node, &alarms);
        }
        let is_over = state.minute.as_ref().is_none_or(|began| began.now_ms / MINUTE_MS != reading.now_ms / MINUTE_MS);
        if !is_over {
            return has_changed;
        }
        let began = state.minute.replace(reading.clone());
        state.row = began.map(|began| state.figures.put(&began, &reading));
        true
    }

    /// Starts to write the files. If the disk is full, only their changes are lost.
    fn save(&self, turn: OwnedMutexGuard<()>) -> JoinHandle<()> {
        let directory = self.node.config().data_dir.clone();
        let (row, mut kept) = {
            let mut state = self.state.lock();
            (state.row.take(), state.kept())
        };
        kept["webhooks"] = Value::Object(self.webhooks.iter().map(|webhook| webhook.saved()).collect());
        self.survey.save(&mut kept);
        tokio::task::spawn_blocking(move || {
            if let Err(error) = write(&directory, row, &kept.to_string()) {
                tracing::debug!(%error, "cannot save the alarms and the metric history");
            }
            drop(turn);
        })
    }

    /// Writes the files and waits for that.
    async fn keep(&self) {
        // The task fails only by a panic, which stops the process.
        let _ = self.save(self.saving.clone().lock_owned().await).await;
    }

    /// Saves the last commands and deliveries, unless the disk hangs.
    pub async fn save_at_stop(&self) {
        self.survey.record_commands(&self.node);
        let _ = tokio::time::timeout(EVERY, self.keep()).await;
    }

    /// Sends a test alarm to each webhook.
    pub async fn test_webhooks(&self) -> WebhookTests {
        test_all(&self.webhooks, self.node.right_ms()).await
    }

    /// The commands of each table on all nodes, within the last `window_ms`.
    pub async fn availability(&self, window_ms: u64) -> Availability {
        self.survey.availability(&self.node, window_ms).await
    }

    /// The alarms and the webhooks' counts, for `/metrics`.
    pub fn samples(&self) -> Vec<Sample> {
        let active = |alarm: &lc_watch::Alarm| {
            let labels = [("alarm", alarm.id.as_str()), ("kind", alarm.kind.name())];
            ALARM_ACTIVE.sample(&labels, f64::from(u8::from(alarm.silenced_until_ms.is_none())))
        };
        let mut samples: Vec<Sample> = self.state.lock().watch.alarms().iter().map(active).collect();
        for webhook in &self.webhooks {
            let (counts, pending) = webhook.counts();
            let values = [
                (WEBHOOK_DELIVERED, counts.delivered),
                (WEBHOOK_FAILURES, counts.failed),
                (WEBHOOK_DROPPED, counts.dropped),
                (WEBHOOK_PENDING, pending as u64),
            ];
            samples.extend(values.map(|(metric, value)| metric.sample(&[("webhook", webhook.name())], value as f64)));
        }
        // The samples of one metric must be adjacent.
        samples.sort_by_key(|sample| sample.name);
        samples
    }

    /// The active alarms, the most severe first.
    pub fn alarms(&self) -> Alarms {
        Alarms { alarms: self.state.lock().watch.alarms().into_iter().map(api_alarm).collect() }
    }

    /// Tells nobody of an alarm for some time.
    pub async fn silence(&self, id: &str, for_ms: u64) -> Silenced {
        let until_ms = self.node.right_ms().saturating_add(for_ms.min(SILENCE_MS_MAX));
        self.state.lock().watch.silence(id, until_ms);
        self.keep().await;
        Silenced { id: id.to_owned(), silenced_until_ms: Some(until_ms) }
    }

    /// Tells of an alarm again.
    pub async fn unsilence(&self, id: &str) -> Result<Silenced, Problem> {
        if !self.state.lock().watch.unsilence(id) {
            return Err(Problem::not_found(format!("alarm {id} is not silenced on this node")));
        }
        self.keep().await;
        Ok(Silenced { id: id.to_owned(), silenced_until_ms: None })
    }

    /// The last 24 hours of each figure, a value for each minute.
    pub fn figures(&self) -> Value {
        let (now_ms, status) = (self.node.right_ms(), self.node.status());
        let state = self.state.lock();
        let own = FIGURES.iter().enumerate().map(|(at, figure)| {
            json!({ "name": figure.name, "unit": figure.unit, "labels": {}, "values": state.figures.values(at, now_ms) })
        });
        let lags = status.peers.iter().map(|peer| {
            let labels = json!({ "region": peer.region, "node": peer.node_id });
            json!({ "name": "lag_seconds", "unit": "s", "labels": labels, "values": state.figures.lag_s(peer.node_id, now_ms) })
        });
        json!({ "step_ms": MINUTE_MS, "end_ms": now_ms / MINUTE_MS * MINUTE_MS, "figures": own.chain(lags).collect::<Vec<_>>() })
    }

    /// Bytes that went to other regions: by link since the start, by table in this month.
    pub fn cost(&self) -> Cost {
        let (now_ms, status) = (self.node.right_ms(), self.node.status());
        let other = status.peers.iter().filter(|peer| peer.region != status.region);
        let links =
            other.map(|peer| LinkTraffic { to: peer.region.clone(), node: peer.node_id, bytes: peer.wire_sent_bytes });
        let state = self.state.lock();
        let tables = state.month.tables().map(|(table, sent)| {
            let budget = self.budgets.iter().find(|budget| budget.table == table);
            TableTraffic {
                table: table.to_owned(),
                writes: sent.writes,
                bytes: sent.bytes,
                budget_bytes_per_month: budget.map(|budget| budget.bytes_per_month),
            }
        });
        Cost {
            region: status.region.clone(),
            node: status.node_id,
            now_ms,
            links_since_ms: now_ms.saturating_sub(status.uptime_s * 1000),
            links: links.collect(),
            month: state.month.name().to_owned(),
            tables: tables.collect(),
        }
    }
}

/// The age of the oldest erasure that has yet to delete its keys. A remote region can delay that for weeks by design.
fn deleting_ms(node: &Arc<Node>) -> u64 {
    let catalogue = lc_node::SqlNode(node.clone()).catalogue();
    let is_connected = catalogue.active_nodes().all(|it| it.remote.is_none());
    let deleting = catalogue.erasures().iter().filter(|it| is_connected && it.is_fenced() && it.ended_ms.is_none());
    // An automatic purge has no keys, and waits until it is due.
    let began_ms = deleting.map(|it| if it.is_automatic { it.purge_due_ms } else { it.requested_ms });
    began_ms.map(|began_ms| node.right_ms().saturating_sub(began_ms)).max().unwrap_or(0)
}

fn log(news: &News) {
    match news {
        // Errors in the log are the node's own; an alarm may be about another region.
        News::Begins(alarm) => tracing::warn!(id = alarm.id, severity = ?alarm.severity, text = alarm.text, "alarm"),
        News::Ends(alarm) => tracing::info!(id = alarm.id, text = alarm.text, "alarm resolved"),
    }
}

fn api_alarm(alarm: lc_watch::Alarm) -> Alarm {
    let lc_watch::Alarm { id, kind, severity, state, subject, since_ms, text, action, silenced_until_ms } = alarm;
    let state = match state {
        lc_watch::State::Firing => "firing",
        lc_watch::State::Unknown => "unknown",
    };
    let (kind, severity, state) = (kind.name().to_owned(), severity.name().to_owned(), state.to_owned());
    Alarm { id, kind, severity, state, subject, since_ms, text, action, silenced_until_ms }
}

impl State {
    fn kept(&self) -> Value {
        let silenced: serde_json::Map<String, Value> =
            self.watch.silences().map(|(id, until_ms)| (id.to_owned(), until_ms.into())).collect();
        json!({ "silenced": silenced, "alarms": self.watch.alarms(), "month": self.month })
    }
}

fn write(directory: &Path, row: Option<(u64, [u8; ROW_BYTES])>, kept: &str) -> io::Result<()> {
    // Replaced whole, so that a crash leaves the old file or the new one.
    let (new, file): (PathBuf, PathBuf) = (directory.join(NEW_STATE_FILE), directory.join(STATE_FILE));
    fs::write(&new, kept)?;
    fs::rename(&new, &file)?;
    let Some((at, row)) = row else { return Ok(()) };
    let mut figures =
        fs::OpenOptions::new().write(true).create(true).truncate(false).open(directory.join(FIGURES_FILE))?;
    if figures.metadata()?.len() != FILE_BYTES as u64 {
        figures.set_len(FILE_BYTES as u64)?;
    }
    figures.seek(SeekFrom::Start(at))?;
    figures.write_all(&row)
}

const FIGURES_FILE: &str = "figures";
const STATE_FILE: &str = "watch.json";
const NEW_STATE_FILE: &str = "watch.json.new";
const EVERY: Duration = Duration::from_secs(1);
const MINUTE_MS: u64 = 60_000;
/// A month. An alarm that lasts longer needs its cause fixed.
const SILENCE_MS_MAX: u64 = 31 * 24 * 60 * 60 * 1000;

#[cfg(test)]
mod tests {
    use super::api_alarm;

    #[test]
    fn the_api_shows_an_alarm_as_webhooks_receive_it() {
        let golden: serde_json::Value =
            serde_json::from_str(include_str!("../../../lc-api/tests/golden/current/alarms.json")).expect("JSON");
        let critical = golden["alarms"][0].to_string();
        for text in [critical.replace("critical", "warning").replace("firing", "unknown"), critical] {
            let alarm: lc_watch::Alarm = serde_json::from_str(&text).expect("an alarm");
            assert_eq!(lc_api::to_json(&api_alarm(alarm)).to_string(), text);
        }
    }
}
