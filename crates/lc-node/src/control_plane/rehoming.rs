//! Moves the homes of tables with `rehome=auto` to the regions that write them. Each primary watches its own tables,
//! and [`Trend`] chooses when to move.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::Version;
use lc_policy::{Table, Trend, Verdict};

use crate::Node;
use crate::admin::moves::{home_region, move_to};

/// One version of a table of which this node is the primary.
struct Watched {
    table: Arc<Table>,
    trend: Trend,
    verdict: Verdict,
    period_ends: Duration,
}

/// Runs until the node stops.
pub(super) async fn follow(node: Arc<Node>) {
    let mut watched = BTreeMap::new();
    while !node.is_stopping() {
        node.activity.next_poll(node.now(), PAUSE).await;
        for name in end_periods(&node, &mut watched) {
            let status = act(&node, &name, &watched).await;
            node.control_plane.rehoming.lock().insert(name, status);
        }
    }
}

/// Records the periods that have ended, and returns their tables.
fn end_periods(node: &Node, watched: &mut BTreeMap<String, Watched>) -> Vec<String> {
    let (tables, now) = (node.tables(), node.now());
    if watched.is_empty() && tables.iter().all(|table| table.policy.rehome.window().is_none()) {
        return Vec::new();
    }
    // A temporary primary that will return the table has no say.
    let returns = |table: &Table| tables.homes().temporary.iter().any(|it| it.table == table.name && it.returns);
    let own: Vec<Arc<Table>> = node.member.read().primary_tables().filter(|table| !returns(table)).cloned().collect();
    watched.retain(|name, it| own.iter().any(|table| table.name == *name && table.version == it.table.version));
    node.control_plane.rehoming.lock().retain(|name, _| watched.contains_key(name));
    let mut ended = Vec::new();
    for table in own {
        let Some(period) = table.policy.rehome.window().map(Trend::period) else { continue };
        if watched.get(&table.name).is_some_and(|it| now < it.period_ends) {
            continue;
        }
        let counts = node.member.write().take_write_counts(&table.name);
        let Some(it) = watched.get_mut(&table.name) else {
            let first = Watched { table, trend: Trend::default(), verdict: Verdict::Stay, period_ends: now + period };
            watched.insert(first.table.name.clone(), first);
            continue;
        };
        it.trend.record(counts);
        it.verdict = it.trend.verdict(&table, &node.config.region, &departures(node, &table.name));
        it.period_ends = now + period;
        ended.push(table.name.clone());
    }
    ended
}

/// The regions that a table's home has left, each with the time since then.
fn departures(node: &Node, table: &str) -> Vec<(String, Duration)> {
    let catalogue = node.control_plane.catalogue();
    let mut versions: Vec<&Version> = catalogue.history(table).into_iter().flat_map(|it| it.versions()).collect();
    versions.sort_by_key(|version| version.version);
    let home = |version: &Version| Some(home_region(&version.policy.as_ref()?.writers)?.to_owned());
    let departure = |pair: &[&Version]| {
        let ago = Duration::from_millis(node.right_ms().saturating_sub(pair[1].at_ms));
        Some((home(pair[0]).filter(|left| Some(left) != home(pair[1]).as_ref())?, ago))
    };
    versions.windows(2).filter_map(departure).collect()
}

/// Moves a table if it is due, together with the tables that share its transactions. Returns its state in words.
async fn act(node: &Node, name: &str, watched: &BTreeMap<String, Watched>) -> String {
    let Some(Watched { trend, verdict: Verdict::Leads { region, percent, remaining }, .. }) = watched.get(name) else {
        return "no other region has most of the writes".to_owned();
    };
    let leads = format!("{region} has {percent}% of the writes");
    if !remaining.is_zero() {
        return format!("{leads}; the home moves there in {} s if that continues", remaining.as_secs());
    }
    let (mut changes, note) = (Vec::new(), format!("{FOLLOWED} from {} to {region}", node.config.region));
    let group = trend.group(name, |other| watched.get(other).map(|it| &it.trend));
    let is_due = |it: &&Watched| matches!(&it.verdict, Verdict::Leads { region: to, remaining: Duration::ZERO, .. } if to == region);
    for table in &group {
        let Some(due) = watched.get(*table).filter(is_due) else {
            return format!("{leads}, but the home stays with table {table}, which shares its transactions");
        };
        changes.push(move_to(table, region, Some(due.table.version), &note));
    }
    // The table may have moved with another one of its group a moment ago.
    if node.tables().named(name).is_none_or(|table| table.version != watched[name].table.version) {
        return leads;
    }
    let tables = group.join(", ");
    match node.move_homes(changes).await {
        Ok(Some(_)) => tracing::info!(tables, to = region, percent, "moved the home to the region with most writes"),
        Ok(None) => return format!("{leads}; the home moves there once its node is healthy and has caught up"),
        Err(refusal) => {
            tracing::warn!(tables, to = region, %refusal, "cannot move the home to the region with most writes")
        }
    }
    leads
}

impl Node {
    /// For `table show`: the last automatic move of a table with `rehome=auto`, and the trend if this is its primary.
    pub(crate) fn rehoming_of(&self, table: &Table) -> Option<String> {
        let (window, home) = (table.policy.rehome.window()?, home_region(&table.policy.writers)?);
        let trend = self.control_plane.rehoming.lock().get(&table.name).cloned().unwrap_or_else(|| {
            format!(
                "{home} counts the writes, and moves the home to a region that has most of them for {} s",
                window.as_secs()
            )
        });
        let catalogue = self.control_plane.catalogue();
        let moves = catalogue.history(&table.name)?.versions().filter(|version| version.note.starts_with(FOLLOWED));
        Some(match moves.max_by_key(|version| version.version) {
            Some(last) => format!("{trend}; {} {} s ago", last.note, self.right_ms().saturating_sub(last.at_ms) / 1000),
            None => trend,
        })
    }
}

/// The beginning of the note in a table's history.
const FOLLOWED: &str = "the home followed the writes";
const PAUSE: Duration = Duration::from_millis(250);
