//! `lightcone erase`: starts erasures, and shows what they still wait for. The nodes do the work.

pub(crate) mod list;
pub(crate) mod options;
mod places;
mod remains;

use std::fmt::Write;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use lc_api::erasures::{Erasure, Erasures, Key, NewErasure, NodeProgress};
use lc_api::to_json;
use lc_env::{Clock, RealClock};

use self::options::{EraseAction, EraseOptions};
use self::places::Place;
use crate::Error;
use crate::client::endpoint::{Body, NodeEndpoint};
use crate::client::http::segment;
use crate::output::shown::printable;
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;
use crate::server::config::load_archive_access;

/// Sends the request and prints the response. If the future is dropped, the erasure continues.
pub async fn run(options: EraseOptions) -> Result<(), Error> {
    let node = NodeEndpoint::open(&options.endpoint)?;
    if options.action.is_some() && (!options.keys.is_empty() || options.keys_from.is_some()) {
        return Err(Error::Usage("pass either keys or an action; put `--` before a key with an action's name".into()));
    }
    let places = places_of(&node, &options).await?;
    match &options.action {
        None => erase(&node, &places, &options).await,
        Some(EraseAction::Status { id: Some(id) }) => print_one(&ask(&node, id).await?, None, &places, &options).await,
        Some(EraseAction::Status { id: None }) => print_all(&node, &options).await,
        Some(EraseAction::Purge) => {
            // `ERASE` cannot reach the backups itself.
            export(&node, &places).await?;
            let Erasures { erasures } = node.ask("POST", "/v1/erasures/purge", None, &[]).await?.parse()?;
            // An erasure that has failed in one shard is still unfinished in the others. Only a new one can replace it.
            let is_pending = |erasure: &&Erasure| erasure.ended_ms.is_none() && erasure.state != "failed";
            for erasure in erasures.iter().filter(|erasure| is_pending(erasure) && !options.no_wait) {
                check_reached(&follow(&node, &erasure.id, true, &options).await?.parse()?, true)?;
            }
            print_all(&node, &options).await
        }
        Some(EraseAction::Export) if options.backups.is_empty() => {
            terminal::print(&format!("{}\n", node.ask("GET", list::ROUTE, None, &[]).await?.text))
        }
        Some(EraseAction::Export) => export(&node, &places).await,
    }
}

/// The places of `--backups`. A directory that has other things, but no backups, is probably the wrong one.
async fn places_of(node: &NodeEndpoint, options: &EraseOptions) -> Result<Vec<Place>, Error> {
    if options.backups.is_empty() {
        return Ok(Vec::new());
    }
    let access = options.config.as_deref().map(load_archive_access).transpose()?.unwrap_or_default();
    // The name matters only for places of several clusters. An export must also work while another shard is down.
    let cluster = node.ask("GET", "/v1/erasures", None, &[]).await.ok().and_then(|body| body.cluster());
    let mut all = Vec::new();
    for at in &options.backups {
        let found = places::find(at, &access, cluster.as_deref()).await?;
        if found.is_empty() {
            let names = super::backup::manifest::names(Path::new(at))?;
            let is_export = matches!(options.action, Some(EraseAction::Export));
            if !is_export && !names.is_empty() && !names.iter().any(|name| name == list::FILE) {
                return Err(Error::Usage(format!("--backups {at}: there are no backups or archives in or below it")));
            }
            all.push(Place::empty(at));
        }
        all.extend(found);
    }
    Ok(all)
}

async fn erase(node: &NodeEndpoint, places: &[Place], options: &EraseOptions) -> Result<(), Error> {
    let request = to_json(&NewErasure { keys: keys_of(options)?, purge_now: options.now });
    let started = node.ask("POST", "/v1/erasures", Some(&request), &[]).await?;
    let Erasure { id, keys, found, .. } = started.parse()?;
    if !options.endpoint.json {
        eprintln!("{}", started.in_cluster(format!("started erasure {}", printable(&id))));
    }
    if let Some(found) = found.filter(|found| *found < keys) {
        eprintln!("warning: {} of the {keys} keys had no record; check their spelling", keys - found);
    }
    let unlisted =
        |_: &Error| eprintln!("the erasure continues; store its list with `lightcone erase export --backups DIR`");
    export(node, places).await.inspect_err(unlisted)?;
    if options.no_wait {
        return print_one(&started, found, places, options).await;
    }
    let body = follow(node, &id, options.now, options).await?;
    // The list now has the time of the deletion too.
    export(node, places).await.inspect_err(unlisted)?;
    print_one(&body, found, places, options).await?;
    check_reached(&body.parse()?, options.now)
}

fn keys_of(options: &EraseOptions) -> Result<Vec<Key>, Error> {
    let text = match &options.keys_from {
        None => Ok(String::new()),
        Some(path) if path == Path::new("-") => read_stdin(),
        Some(path) => lc_env::read_text(path),
    };
    let text = text.map_err(Error::system("read --keys-from"))?;
    let lines = lc_env::list_lines(&text).map(|(line, _)| line.to_owned());
    Ok(options.keys.iter().cloned().chain(lines).map(Key::Text).collect())
}

fn read_stdin() -> io::Result<String> {
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes)?;
    lc_env::text_of(&bytes).map_err(io::Error::other)
}

async fn export(node: &NodeEndpoint, places: &[Place]) -> Result<(), Error> {
    for place in places {
        place.update_list(node).await?;
        eprintln!("{}: updated the list of erased keys", printable(&place.name));
    }
    Ok(())
}

async fn ask(node: &NodeEndpoint, id: &str) -> Result<Body, Error> {
    Ok(node.ask("GET", &format!("/v1/erasures/{}", segment(id)), None, &[]).await?)
}

/// Shows the progress until the erasure is far enough, a node stays unreachable, or the time is up.
async fn follow(node: &NodeEndpoint, id: &str, until_purged: bool, options: &EraseOptions) -> Result<Body, Error> {
    let (clock, mut shown) = (RealClock::new(), String::new());
    let (began, mut reached_all) = (clock.monotonic(), clock.monotonic());
    loop {
        let body = ask(node, id).await?;
        let (erasure, now) = (body.parse::<Erasure>()?, clock.monotonic());
        if erasure.nodes.iter().all(|node| node.state != "unreachable") {
            reached_all = now;
        }
        let is_late = now >= began + Duration::from_millis(options.timeout) || now >= reached_all + UNREACHABLE_MAX;
        if is_late || erasure.ended_ms.is_some() || check_reached(&erasure, until_purged).is_ok() {
            return Ok(body);
        }
        let line = pending(&erasure);
        if line != shown && !options.endpoint.json {
            eprintln!("{line}");
            shown = line;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

fn check_reached(erasure: &Erasure, needs_purge: bool) -> Result<(), Error> {
    let id = printable(&erasure.id);
    match erasure.state.as_str() {
        "purged" => Ok(()),
        "deleted" | "purging" if !needs_purge => Ok(()),
        "failed" => Err(Error::Asked(format!("erasure {id} has failed; erase the keys again"))),
        _ => Err(Error::Asked(format!(
            "erasure {id} is pending: {}\nit continues in the background; see `lightcone erase status {id}`",
            pending(erasure)
        ))),
    }
}

/// The nodes that hold the erasure up.
fn pending(erasure: &Erasure) -> String {
    let is_pending = |node: &&NodeProgress| !["purged", "waiting", "deleted", "exempt"].contains(&node.state.as_str());
    // If no node is at work, the erasure waits for a remote region.
    let has_workers = erasure.nodes.iter().any(|node| is_pending(&node));
    let is_pending = |node: &&NodeProgress| if has_workers { is_pending(node) } else { node.awaits_remote_report() };
    let shown = |node: &NodeProgress| match node.why.as_str() {
        "" => format!("{} {}", node.region, node.state),
        why => format!("{} {} ({why})", node.region, node.state),
    };
    printable(&erasure.nodes.iter().filter(is_pending).map(shown).collect::<Vec<_>>().join("; "))
}

/// `found` is the number of keys that had a record at the request.
async fn print_one(body: &Body, found: Option<u32>, places: &[Place], options: &EraseOptions) -> Result<(), Error> {
    let erasure: Erasure = body.parse()?;
    let remains = remains::find(&erasure, places, options.backup_keys.as_deref()).await?;
    if options.endpoint.json {
        let mut json = body.json()?;
        if !options.backups.is_empty() {
            json["backups"] = to_json(&remains);
        }
        if let Some(found) = found {
            json["found"] = found.into();
        }
        return terminal::print(&format!("{json}\n"));
    }
    let Erasure { id, state, keys, tables, .. } = &erasure;
    let (tables, found) =
        (tables.join(", "), found.map(|found| format!("; records found: {found}")).unwrap_or_default());
    let mut text = printable(&format!("erasure {id} is {state}; keys: {keys}; tables: {tables}{found}")) + "\n";
    let mut table = TextTable::new(["node", "region", "state", ""]);
    for NodeProgress { shard, node, region, state, why } in &erasure.nodes {
        table.row([
            shard.map_or(node.to_string(), |shard| format!("{node} of shard {shard}")),
            printable(region),
            printable(state),
            printable(why),
        ]);
    }
    text += &table.text(terminal::bold());
    if erasure.state == "deleted" {
        // Writing to a String cannot fail.
        let _ =
            writeln!(text, "the purge is due at {} UTC; `lightcone erase purge` starts it", utc(erasure.purge_due_ms));
    }
    terminal::print(&(text + &remains::text(&remains, *keys > 0)))
}

async fn print_all(node: &NodeEndpoint, options: &EraseOptions) -> Result<(), Error> {
    let body = node.ask("GET", "/v1/erasures", None, &[]).await?;
    let Erasures { erasures } = body.parse()?;
    let mut table = TextTable::new(["id", "requested (UTC)", "keys", "tables", "state", "pending"]);
    for erasure in &erasures {
        let tables = erasure.tables.join(",");
        let keys = if erasure.keys == 0 { "(purge)".to_owned() } else { erasure.keys.to_string() };
        let cells = [&erasure.id, &utc(erasure.requested_ms), &keys, &tables, &erasure.state, &pending(erasure)];
        table.row(cells.map(|cell| printable(cell)));
    }
    terminal::print(&match (options.endpoint.json, erasures.is_empty()) {
        (true, _) => format!("{}\n", body.text),
        (false, true) => "no erasures\n".to_owned(),
        (false, false) => table.text(terminal::bold()),
    })
}

const INTERVAL: Duration = Duration::from_millis(200);
const UNREACHABLE_MAX: Duration = Duration::from_secs(10);
