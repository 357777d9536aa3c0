//! Computes aggregate reports over the tables that this node holds, and publishes the results in the catalogue.

mod tally;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_catalogue::{Catalogue, Change, Report, ReportChange, ReportDefinition, ReportResult};
use lc_crdt::Kind;
use lc_db::{Caller, Error, Reply, View};
use lc_policy::{Table, Tables};
use serde_json::Value;

use self::tally::Tally;
use crate::admin::Refusal;
use crate::{ClientInfo, Node};

/// Computes the results that are due, until the node stops.
pub(crate) async fn follow(node: Arc<Node>) {
    while !node.is_stopping() {
        if !node.control_plane.wait_until(IDLE, |catalogue| !catalogue.reports().is_empty()).await {
            continue;
        }
        let (catalogue, tables) = (node.control_plane.catalogue(), node.tables());
        for (name, report) in catalogue.reports() {
            let sources: Vec<Arc<Table>> = sources(&report.definition, &tables).cloned().collect();
            for table in sources {
                if is_my_turn(&node, &catalogue, report, &table)
                    && let Err(refusal) = compute(&node, name, &table).await
                {
                    tracing::debug!(%refusal, report = name, "cannot compute a report; will retry");
                    tokio::time::sleep(IDLE).await;
                }
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// The tables and partitions whose records a report counts.
pub(crate) fn sources<'a>(
    definition: &'a ReportDefinition,
    tables: &'a Tables,
) -> impl Iterator<Item = &'a Arc<Table>> {
    tables.iter().filter(|table| definition.includes(&table.name))
}

/// The holder with the lowest id computes a result. Each further holder steps in a little later.
fn is_my_turn(node: &Node, catalogue: &Catalogue, report: &Report, table: &Table) -> bool {
    let mut holders = catalogue.active_nodes().filter(|holder| table.is_held_in(&holder.region));
    let rank = holders.position(|holder| holder.id.0 == node.config.node_id);
    rank.is_some_and(|rank| node.right_ms() >= report.due_ms(&table.name).saturating_add(rank as u64 * STEP_IN_MS))
}

async fn compute(node: &Arc<Node>, name: &str, table: &Table) -> Result<(), Refusal> {
    // An isolated node could not publish, and another node may have published meanwhile.
    node.control_plane.group().read_barrier().await.map_err(Refusal::of_group)?;
    let catalogue = node.control_plane.catalogue();
    let Some(report) = catalogue.reports().get(name).filter(|it| is_my_turn(node, &catalogue, it, table)) else {
        return Ok(());
    };
    catch_up(node, &table.name).await.map_err(|error| Refusal::unavailable(error.to_string()))?;
    let _counting = node.erasing.reports.lock().await;
    let tally = scan(node, &report.definition, &table.name).await?;
    let (requested_ms, region) = (report.requested_ms, node.config.region.clone());
    let empty = ReportResult { requested_ms, computed_ms: node.right_ms(), region, ..ReportResult::default() };
    let publish = |result| ReportChange::Publish { name: name.to_owned(), table: table.name.clone(), result };
    match node.change_reports(publish(tally.release(empty.clone()))).await {
        Err(refusal) if refusal.is_final() => {
            node.change_reports(publish(ReportResult { error: Some(refusal.text), ..empty })).await
        }
        outcome => outcome,
    }
}

/// Waits until this node has every acknowledged write of a table with strong reads.
async fn catch_up(node: &Arc<Node>, table: &str) -> Result<(), Error> {
    let mut connection = node.connect(ClientInfo { address: "report".to_owned(), ..ClientInfo::default() });
    connection.perform(&mut Caller::unaudited(), |caller, engine| caller.catch_up_on(engine, table)).await
}

/// Reads the table in short steps, so that clients are served in between. Each record is read once.
async fn scan<'a>(node: &Node, definition: &'a ReportDefinition, table: &str) -> Result<Tally<'a>, Refusal> {
    let (mut tally, mut from) = (Tally::new(definition), None);
    while !node.is_stopping() {
        match crate::run_blocking(|| scan_step(node, table, from.as_deref(), &mut tally)) {
            Ok(None) => return Ok(tally),
            Ok(next) => from = next,
            Err(error) if error.is_locked() => tokio::time::sleep(INTERVAL).await,
            Err(error) => return Err(Refusal::unavailable(error.to_string())),
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err(Refusal::unavailable("the node is stopping"))
}

/// Adds nothing if it fails. Returns the row at which the next step starts.
fn scan_step(node: &Node, table: &str, from: Option<&[u8]>, tally: &mut Tally<'_>) -> Result<Option<Vec<u8>>, Error> {
    let (tables, definition) = (node.tables(), tally.definition());
    let is_held = tables.named(table).is_some_and(|table| table.is_held_in(&node.config.region));
    let names = [definition.group_by.as_deref(), definition.sum.as_deref(), definition.person.as_deref()];
    let (next, mut records, unmerged) = node.read_records(|member| {
        if !is_held || member.is_being_filled().unwrap_or(true) {
            return Err(Error::Unavailable("this node does not have all records of the table".to_owned()));
        }
        let (mut keys, mut records, mut unmerged) = (Vec::new(), Vec::new(), Vec::new());
        let next = member.census(node.wall_ms(), false, from, &mut |key, _, is_record| {
            keys.extend((is_record && tables.of_key(key).name == table).then(|| key.to_vec()));
        });
        let next = next.map_err(|error| Error::Unavailable(error.to_string()))?;
        let (outcome, _) = member.read(node.wall_ms(), 0, &[], &mut |view| {
            let add = |key: &Vec<u8>| -> Result<(), Error> {
                let head = view.head(key)?.filter(|_| names != [None; 3]).unwrap_or_default();
                let kind = head.kind();
                match view.unmerged_string(key, head)? {
                    Some(string) => unmerged.push(string),
                    None => records.push(fields_of(view, key, kind, names)?),
                }
                Ok(())
            };
            // The keys after a failure are read too, so that their rows come from a bucket together.
            let outcomes: Vec<_> = keys.iter().map(add).collect();
            outcomes.into_iter().find_map(Result::err).map_or(Ok(Reply::OK), Err)
        });
        outcome.map(|_| (next, records, unmerged))
    })?;
    for string in unmerged {
        records.push(members_of(string.merge(&tables)?, names));
    }
    records
        .iter()
        .for_each(|[group, number, person]| tally.add(group.as_deref(), number.as_deref(), person.as_deref()));
    Ok(next)
}

/// Fields of a hash, or top-level members of a string that holds a JSON object.
fn fields_of(
    view: &View<'_>,
    key: &[u8],
    kind: Option<Kind>,
    names: [Option<&str>; 3],
) -> Result<[Option<Bytes>; 3], Error> {
    Ok(match kind {
        Some(Kind::Hash) => {
            let [group, number, person] =
                names.map(|name| name.map_or(Ok(None), |name| view.field(key, name.as_bytes())));
            [group?, number?, person?]
        }
        Some(Kind::String) => members_of(view.string(key)?, names),
        _ => [None, None, None],
    })
}

fn members_of(json: Option<Bytes>, names: [Option<&str>; 3]) -> [Option<Bytes>; 3] {
    let document: Value = json.and_then(|it| serde_json::from_slice(&it).ok()).unwrap_or_default();
    names.map(|name| match document.get(name?)? {
        Value::Null => None,
        Value::String(text) => Some(text.clone().into()),
        other => Some(other.to_string().into()),
    })
}

impl Node {
    /// Changes the catalogue. When this returns, this node's copy has the change.
    pub(crate) async fn change_reports(&self, change: ReportChange) -> Result<(), Refusal> {
        self.change_catalogue(Change::Report(change)).await.map(drop)
    }
}

const STEP_IN_MS: u64 = 5000;
const INTERVAL: Duration = Duration::from_millis(250);
const IDLE: Duration = Duration::from_secs(2);
/// Writers get the member's lock between two steps.
const PAUSE: Duration = Duration::from_millis(2);
