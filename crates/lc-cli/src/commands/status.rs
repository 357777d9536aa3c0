//! `lightcone status`: a node's state, for people.

use std::fmt::Write;

use clap::Args;
use serde_json::Value;

use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::client::options::EndpointOptions;
use crate::output::shown::{UNKNOWN, printable, shown};
use crate::output::terminal;
use crate::output::text_table::TextTable;

/// `lightcone status`.
#[derive(Args, Debug)]
pub struct StatusOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
}

/// Requests the status and prints it.
pub async fn run(options: StatusOptions) -> Result<(), Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let body = endpoint.ask("GET", "/status", None, &[]).await?;
    if options.endpoint.json {
        return terminal::print(&format!("{}\n", body.text));
    }
    terminal::print(&text(&body.json()?, terminal::bold()))
}

/// The status as text. Every missing or null value is shown as unknown, never as 0.
fn text(status: &Value, bold: bool) -> String {
    let health = match (status["takes_writes"].as_bool(), status["trouble"].as_str()) {
        (Some(true), None | Some("")) => "accepts reads and writes".to_owned(),
        (Some(true), Some(trouble)) => format!("accepts reads and writes, but: {trouble}"),
        (_, trouble) => {
            format!("rejects writes: {}", trouble.unwrap_or(UNKNOWN).trim_start_matches("this node refuses writes: "))
        }
    };
    let mut out = format!(
        "{} (node {}, replica {}) of {}, up {}: {health}\n",
        shown(&status["region"]),
        shown(&status["node_id"]),
        shown(&status["replica"]),
        shown(&status["cluster"]),
        duration(&status["uptime_s"]),
    );
    let facts = [
        ("clients", shown(&status["clients"])),
        ("journal", journal(status)),
        ("records", format!("{} flushed to disk", bytes(&status["store_bytes"]))),
        ("disk", free_space(&status["disk"])),
        ("applied", vector(&status["applied"])),
        ("durable", vector(&status["durable"])),
        ("digest", shown(&status["digest"])),
        ("tables", catalogue(&status["control_plane"])),
        ("clock", clock(&status["clock"])),
    ];
    for (name, value) in contents(status)
        .chain(facts)
        .chain(certificates(&status["files"]))
        .chain(archive(&status["archive"]))
        .chain(arriving(&status["filling"]))
        .chain(homes(&status["homes"]))
    {
        // Writing to a String cannot fail.
        let _ = writeln!(out, "  {name:<8} {value}");
    }
    let peers = status["peers"].as_array().map(Vec::as_slice).unwrap_or_default();
    not_taken(&status["files"], &mut out);
    differing(status, &mut out);
    if !peers.is_empty() {
        let _ = write!(out, "\n{}", peer_table(peers).text(bold));
    }
    for peer in peers {
        if let (Some(false), Some(error)) = (peer["up"].as_bool(), peer["last_error"].as_str()) {
            let _ = writeln!(out, "{} (node {}): {error}", shown(&peer["region"]), shown(&peer["node_id"]));
        }
    }
    refused_links(&status["links_refused"], &mut out);
    out
}

/// A node that has only SQL databases shows no number of keys.
fn contents(status: &Value) -> impl Iterator<Item = (&'static str, String)> {
    let databases = status["databases"].as_array().filter(|names| !names.is_empty());
    let keys = (databases.is_none() || status["keys"] != 0).then(|| ("keys", shown(&status["keys"])));
    keys.into_iter().chain(databases.map(|_| ("sql", format!("databases {}", shown(&status["databases"])))))
}

/// The journal's size, its oldest entry, and the node for which it is kept.
fn journal(status: &Value) -> String {
    let mut text = bytes(&status["journal_bytes"]);
    if status["journal"]["oldest_s"].is_u64() {
        let _ = write!(text, ", covering the last {}", duration(&status["journal"]["oldest_s"]));
    }
    if let Some(kept_for) = status["journal"]["kept_for"].as_str() {
        let _ = write!(text, ", retained for {}", printable(kept_for));
    }
    text
}

fn free_space(disk: &Value) -> String {
    format!("{} free", bytes(&disk["free_bytes"]))
}

/// The state of continuous backup, if the node has it.
fn archive(archive: &Value) -> Option<(&'static str, String)> {
    let url = archive["url"].as_str()?;
    let lag = archive["lag_ms"].as_u64().map_or(UNKNOWN.to_owned(), |ms| format!("{:.1} s", ms as f64 / 1000.0));
    let error = archive["error"].as_str().map_or(String::new(), |error| format!("; {error}"));
    Some(("archive", printable(&format!("{url}, lag {lag}{error}"))))
}

/// The time until each certificate expires. Certificates that are valid for decades are left out.
fn certificates(files: &Value) -> Option<(&'static str, String)> {
    let ends = |file: &Value| {
        let days = file["days_left"].as_f64().filter(|days| *days < DAYS_LEFT_SHOWN)?;
        let left = if days < 0.0 {
            format!("expired {:.0} days ago", -days)
        } else {
            format!("{:.0} days left", days.floor())
        };
        Some(format!("{}: {left}", shown(&file["name"])))
    };
    let ends: Vec<String> = files.as_array()?.iter().filter_map(ends).collect();
    (!ends.is_empty()).then(|| ("files", ends.join(", ")))
}

/// Reports replaced files whose new content cannot be used.
fn not_taken(files: &Value, out: &mut String) {
    for file in files.as_array().map(Vec::as_slice).unwrap_or_default() {
        if let Some(why) = file["not_taken"].as_str() {
            let name = shown(&file["name"]);
            let _ =
                writeln!(out, "  NOT LOADED the new {name}; the previous version is still in use: {}", printable(why));
        }
    }
}

/// The running state transfer, if there is one.
fn arriving(filling: &Value) -> Option<(&'static str, String)> {
    let name = match filling["kind"].as_str()? {
        "catch_up" => "catch-up",
        "repair" => "repair",
        "comparison" => "compare",
        "mend" => "recovery",
        _ => "arriving",
    };
    Some((name, how_far(filling)))
}

/// The transfer's source, size, speed and remaining part; unknown values are left out.
pub fn how_far(filling: &Value) -> String {
    let mut text = filling["table"].as_str().map_or(String::new(), |table| format!("table {} ", printable(table)));
    let _ = write!(text, "from {}, {} so far", shown(&filling["from"]), bytes(&filling["bytes"]));
    let percent = |share: f64| format!("{:.0} %", 100.0 * share);
    match (filling["share_left"].as_f64(), filling["share_looked"].as_f64()) {
        (Some(left), _) => {
            let _ = write!(text, ", {} remaining", percent(left));
        }
        (None, Some(looked)) => {
            let _ = write!(text, ", {} of the local records compared", percent(looked));
        }
        (None, None) => text.push_str(", waiting for the comparison"),
    }
    if filling["bytes_per_second"].is_u64() {
        let _ = write!(text, ", {}/s", bytes(&filling["bytes_per_second"]));
    }
    if filling["seconds_left"].is_u64() {
        let _ = write!(text, ", about {} left", duration(&filling["seconds_left"]));
    }
    text
}

/// Regions with diverging records, the differences, and the next step; nothing if there are none.
fn differing(status: &Value, out: &mut String) {
    let diverged = status["diverged"].as_array().map(Vec::as_slice).unwrap_or_default();
    for region in diverged {
        let found = differences(&region["found"]);
        let _ = writeln!(
            out,
            "  DIFFERS  {} (node {}) has applied the same writes but has different records: {found}",
            shown(&region["region"]),
            shown(&region["node_id"])
        );
    }
    if !diverged.is_empty() {
        let peers = status["peers"].as_array().map(Vec::as_slice).unwrap_or_default();
        let alike = |alike: bool| peers.iter().filter(|peer| peer["agrees"].as_bool() == Some(alike)).count();
        let _ = writeln!(
            out,
            "           reachable regions: {} match this node, {} do not; in the region that is wrong, run \
             `lightcone repair --from REGION`",
            alike(true),
            alike(false)
        );
    }
}

/// The number of differing records, their tables, and an example.
pub fn differences(found: &Value) -> String {
    let Some(records) = found["records"].as_u64() else { return "the differences are not known yet".to_owned() };
    let least = if found["more"].as_bool() == Some(true) { "at least " } else { "" };
    let tables: Vec<String> =
        found["tables"].as_object().into_iter().flatten().map(|(name, _)| printable(name)).collect();
    let mut text = format!("{least}{records} {}", if records == 1 { "record" } else { "records" });
    if !tables.is_empty() {
        let _ = write!(text, " in {}", tables.join(", "));
    }
    if let Some(key) = found["examples"].get(0) {
        let key = key.get("base64").map_or_else(|| shown(key), |coded| format!("base64:{}", shown(coded)));
        let _ = write!(text, ", such as {key}");
    }
    text
}

/// Refused links; nothing if there were none. They matter because the refused process may be a second one of a peer.
fn refused_links(refused: &Value, out: &mut String) {
    if let (Some(count @ 1..), Some(last)) = (refused["count"].as_u64(), refused["last"].as_str()) {
        let _ = writeln!(out, "links refused: {count}, the last from {}", printable(last));
    }
}

fn peer_table(peers: &[Value]) -> TextTable {
    let mut table = TextTable::new([
        "peer",
        "node",
        "link",
        "RTT ms",
        "heard",
        "stale ms",
        "lag entries",
        "sent",
        "received",
        "queued",
        "clock ms",
        "has",
    ]);
    for peer in peers {
        let link = match peer["up"].as_bool() {
            Some(true) => "up",
            Some(false) => "down",
            None => UNKNOWN,
        };
        let heard =
            peer["silent_ms"].as_u64().map_or("never".to_owned(), |ms| format!("{:.1} s ago", ms as f64 / 1000.0));
        let rtt = peer["rtt_ms"].as_f64().map_or(UNKNOWN.to_owned(), |ms| format!("{ms:.1}"));
        table.row([
            shown(&peer["region"]),
            shown(&peer["node_id"]),
            link.to_owned(),
            rtt,
            heard,
            shown(&peer["staleness_ms"]),
            shown(&peer["unconfirmed_entries"]),
            bytes(&peer["wire_sent_bytes"]),
            bytes(&peer["wire_received_bytes"]),
            bytes(&peer["queued_bytes"]),
            clock_offset(peer),
            vector(&peer["have"]),
        ]);
    }
    table
}

/// Whether this node's clock agrees with those of its peers, and whether stamps lie in the future.
fn clock(clock: &Value) -> String {
    let mut text = match (clock["trouble"].as_str(), clock["apart_count"].as_u64()) {
        (Some(trouble), _) if !trouble.is_empty() => printable(trouble),
        (Some(_), Some(0)) => "in sync".to_owned(),
        (Some(_), Some(count)) => format!("in sync now; out of sync {count} times since startup"),
        _ => UNKNOWN.to_owned(),
    };
    if let Some(ms) = clock["stamps_ahead_ms"].as_u64().filter(|ms| *ms > STAMPS_AHEAD_SHOWN_MS) {
        let _ = write!(text, "; timestamps {ms} ms ahead of this clock were seen (`lightcone timestamps`)");
    }
    text
}

/// Whether the node may act as its region's primary; nothing if no table depends on that.
fn homes(homes: &Value) -> Option<(&'static str, String)> {
    let mut text = match homes["may_decide"].as_bool()? {
        true => "this node holds its lease".to_owned(),
        false => "this node has no lease: it executes only writes of tables with failover=manual".to_owned(),
    };
    if let Some(lost) = homes["lost"].as_array().filter(|lost| !lost.is_empty()) {
        text += &format!("; failed: {}", lost.iter().map(shown).collect::<Vec<_>>().join(", "));
    }
    if let Some(count @ 1..) = homes["take_overs"].as_u64() {
        text += &format!("; failovers so far: {count}");
    }
    Some(("homes", text))
}

/// The peer's clock minus this node's, and the error bound.
fn clock_offset(peer: &Value) -> String {
    match (peer["clock_offset_ms"].as_i64(), peer["clock_error_ms"].as_u64()) {
        (Some(offset), Some(error)) => format!("{offset:+} ±{error}"),
        _ => UNKNOWN.to_owned(),
    }
}

/// The catalogue's version on this node, and its leader. Tables are served without a leader.
fn catalogue(control_plane: &Value) -> String {
    let leader =
        control_plane["leader"].as_str().map_or("no leader known".to_owned(), |leader| format!("led by {leader}"));
    match control_plane["trouble"].as_str() {
        Some(trouble) if !trouble.is_empty() => format!("stopped on this node: {trouble}"),
        _ => {
            let warning =
                control_plane["warning"].as_str().map_or(String::new(), |text| format!("; {}", printable(text)));
            format!("catalogue version {}, {leader}{warning}", shown(&control_plane["catalogue_version"]))
        }
    }
}

fn vector(value: &Value) -> String {
    let Some(map) = value.as_object() else { return UNKNOWN.to_owned() };
    let seqs: Vec<String> = map.iter().map(|(replica, seq)| format!("{replica}:{seq}")).collect();
    if seqs.is_empty() { "nothing yet".to_owned() } else { seqs.join(" ") }
}

pub fn bytes(value: &Value) -> String {
    let Some(count) = value.as_f64() else { return UNKNOWN.to_owned() };
    let (unit, scale) =
        [("GB", 1e9), ("MB", 1e6), ("kB", 1e3)].into_iter().find(|(_, scale)| count >= *scale).unwrap_or(("B", 1.0));
    if scale == 1.0 { format!("{count} B") } else { format!("{:.1} {unit}", count / scale) }
}

pub fn duration(value: &Value) -> String {
    match value.as_u64() {
        None => UNKNOWN.to_owned(),
        Some(s) if s < 120 => format!("{s} s"),
        Some(s) if s < 7200 => format!("{} min", s / 60),
        Some(s) => format!("{} h", s / 3600),
    }
}

/// Ten years.
const DAYS_LEFT_SHOWN: f64 = 3650.0;
/// Smaller differences between clocks are normal.
const STAMPS_AHEAD_SHOWN_MS: u64 = 1000;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::text;

    #[test]
    fn a_status_is_a_page_for_people() {
        let status = json!({
            "cluster": "dev", "region": "us-east", "node_id": 1, "replica": "r1", "uptime_s": 75, "takes_writes": true, "trouble": "",
            "keys": 3, "clients": 2, "journal_bytes": 1_500_000, "store_bytes": 12, "applied": { "r1": 4, "r2": 1 }, "durable": {}, "digest": "00ff",
            "journal": { "oldest_s": 90, "kept_for": "eu-west (node 2), which has r1 up to 2 and needs 4" }, "disk": { "free_bytes": 2_000_000 },
            "control_plane": { "leader": "eu-west", "voters": [], "catalogue_version": 4, "trouble": "" },
            "clock": { "trouble": "", "apart_count": 0, "stamps_ahead_ms": 60_000 },
            "homes": { "may_decide": true, "lost": ["oslo (node 4)"], "take_overs": 1, "writes_stranded": 0 },
            "links_refused": { "count": 3, "last": "10.0.0.9:7379: node 2 in eu-west is connected already from 10.0.0.2:7379" },
            "peers": [
                { "region": "eu-west", "node_id": 2, "up": true, "rtt_ms": 82.04, "silent_ms": 120, "staleness_ms": 210, "unconfirmed_entries": 2, "wire_sent_bytes": 10, "wire_received_bytes": 2000, "queued_bytes": 0, "clock_offset_ms": 12, "clock_error_ms": 42, "have": { "r1": 2 } },
                { "region": "eu-west", "node_id": 3, "up": false, "rtt_ms": null, "silent_ms": null, "unconfirmed_entries": 4, "last_error": "no answer" },
            ],
        });
        let expected = "\
us-east (node 1, replica r1) of dev, up 75 s: accepts reads and writes
  keys     3
  clients  2
  journal  1.5 MB, covering the last 90 s, retained for eu-west (node 2), which has r1 up to 2 and needs 4
  records  12 B flushed to disk
  disk     2.0 MB free
  applied  r1:4 r2:1
  durable  nothing yet
  digest   00ff
  tables   catalogue version 4, led by eu-west
  clock    in sync; timestamps 60000 ms ahead of this clock were seen (`lightcone timestamps`)
  homes    this node holds its lease; failed: oslo (node 4); failovers so far: 1

peer     node  link  RTT ms   heard      stale ms  lag entries  sent     received  queued   clock ms  has
eu-west     2  up    82.0     0.1 s ago  210                 2  10 B     2.0 kB    0 B      +12 ±42   r1:2
eu-west     3  down  unknown  never      unknown             4  unknown  unknown   unknown  unknown   unknown
eu-west (node 3): no answer
links refused: 3, the last from 10.0.0.9:7379: node 2 in eu-west is connected already from 10.0.0.2:7379
";
        assert_eq!(text(&status, false), expected);
    }

    #[test]
    fn records_that_arrive_and_records_that_differ_are_told_with_what_is_known_of_them() {
        let begins =
            json!({ "kind": "catch_up", "from": "eu-west", "bytes": 0, "share_looked": 0.4, "share_left": null });
        assert_eq!(super::how_far(&begins), "from eu-west, 0 B so far, 40 % of the local records compared");
        let goes_on = json!({ "kind": "table", "table": "users", "from": "eu-west", "bytes": 12_400_000, "share_looked": null, "share_left": 0.31, "bytes_per_second": 2_000_000, "seconds_left": 4 });
        let status = json!({
            "filling": goes_on,
            "diverged": [{ "region": "oslo", "node_id": 2, "found": { "records": 2, "tables": { "users": 2 }, "examples": ["users:1"], "more": true } }],
            "peers": [{ "region": "oslo", "agrees": false }, { "region": "rome", "agrees": true }],
        });
        let page = text(&status, false);
        let line = "  arriving table users from eu-west, 12.4 MB so far, 31 % remaining, 2.0 MB/s, about 4 s left\n";
        assert!(page.contains(line), "{page}");
        let line = "  DIFFERS  oslo (node 2) has applied the same writes but has different records: at least 2 records in users, such as users:1\n";
        assert!(page.contains(line), "{page}");
        assert!(page.contains("1 match this node, 1 do not"), "{page}");
    }

    #[test]
    fn certificates_that_end_and_files_that_cannot_be_used_are_told() {
        let status = json!({ "files": [
            { "name": "link certificate", "days_left": 739_000.2, "not_taken": null },
            { "name": "resp certificate", "days_left": 12.7, "not_taken": "certificate: read key: nothing there" },
            { "name": "http certificate", "days_left": -3.0, "not_taken": null },
            { "name": "http token", "days_left": null, "not_taken": null },
        ] });
        let page = text(&status, false);
        assert!(
            page.contains("  files    resp certificate: 12 days left, http certificate: expired 3 days ago\n"),
            "{page}"
        );
        let line = "  NOT LOADED the new resp certificate; the previous version is still in use: certificate: read key: nothing there\n";
        assert!(page.contains(line), "{page}");
    }

    #[test]
    fn a_node_in_trouble_says_so_first() {
        let status = json!({ "region": "us-east", "takes_writes": false, "trouble": "the journal failed" });
        assert!(text(&status, false).starts_with(
            "us-east (node unknown, replica unknown) of unknown, up unknown: rejects writes: the journal failed\n"
        ));
    }
}
