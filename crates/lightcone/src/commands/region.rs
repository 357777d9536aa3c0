//! `lightcone region`: lists, invites, drains and removes regions.

mod drain;
pub(crate) mod options;
pub(crate) mod remote_tables;

use std::path::Path;

use lc_api::regions::ContinuedAlone;
use lc_api::residency::{NewJurisdictions, RegionJurisdictions};
use lc_net::Fingerprint;
use lc_node::admin::Invitation;
use serde_json::{Value, json};

use crate::Error;
use crate::cli::{EndpointOptions, RegionAction, RegionOptions};
use crate::client::endpoint::{Body, NextSteps, NodeEndpoint};
use crate::client::http::segment;
use crate::output::shown::{UNKNOWN, shown};
use crate::output::text_table::TextTable;
use crate::output::{terminal, utc};

/// Sends the request and prints the answer.
pub async fn run(options: RegionOptions) -> Result<(), Error> {
    terminal::print(&said(options, terminal::bold()).await?)
}

async fn said(options: RegionOptions, bold: bool) -> Result<String, Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let (body, text) = match &options.action {
        RegionAction::List => {
            let body = endpoint.ask("GET", "/v1/regions", None, &[]).await?;
            let mut text = list(&body.list("regions")?, bold);
            if let Some(names) = body.json()?.get("remote_regions") {
                text += &format!("\nremote regions: {} (see `lightcone bundle status`)\n", shown(names));
            }
            (body, text)
        }
        RegionAction::Invite { region, expires_s, remote, delay, absence_max, table } => {
            if let Some(table) = table {
                remote_tables::create(&endpoint, table).await?;
            }
            let remote =
                remote.then_some(lc_api::bundles::NewRemote { delay_ms: *delay, absence_max_ms: *absence_max });
            let body = invite(&endpoint, region, *expires_s, remote).await?;
            let text = invited(&endpoint, &body.json()?, (region, remote.is_some()), &options.endpoint).await?;
            (body, text)
        }
        RegionAction::Drain { region, timeout, no_wait } => {
            drain::run(&endpoint, region, (!no_wait).then_some(*timeout)).await?
        }
        RegionAction::Set { region, jurisdictions } => set_jurisdictions(&endpoint, region, jurisdictions).await?,
        RegionAction::Undrain { region } => drain::end(&endpoint, region).await?,
        RegionAction::Weight { region, weight } => drain::set_weight(&endpoint, region, *weight).await?,
        RegionAction::ContinueAlone => continue_alone(&endpoint).await?,
        RegionAction::Invitations => {
            let body = endpoint.ask("GET", "/v1/invitations", None, &[]).await?;
            let text = invitations(&body.list("invitations")?, bold);
            (body, text)
        }
        RegionAction::Uninvite { invitation } => {
            let path = format!("/v1/invitations/{}", segment(invitation));
            let body = endpoint.ask("DELETE", &path, None, NEXT_STEPS_INVITATION).await?;
            (body, format!("invitation {invitation} is revoked; its token is no longer valid\n"))
        }
        RegionAction::RemoveNode { node, without_majority: true, cluster } => {
            let region = region_of(&endpoint, *node).await?;
            lose(&endpoint, &Lost { region: &region, node: Some(*node), anew_in: None }, cluster.as_deref()).await?
        }
        RegionAction::RemoveNode { node, .. } => {
            let body = endpoint.ask("DELETE", &format!("/v1/nodes/{node}"), None, NEXT_STEPS).await?;
            let region = shown(&body.json()?["region"]);
            let next = after_removal(&body.json()?, "stop it");
            (body, format!("node {node} in {region} is no longer part of the cluster; {next}\n"))
        }
        RegionAction::ReinitializeNode { node } => {
            let body = endpoint.ask("POST", &format!("/v1/nodes/{node}/renewals"), None, NEXT_STEPS).await?;
            let incarnation = shown(&body.json()?["incarnation"]);
            let text = format!(
                "node {node} is reinitialized as incarnation {incarnation}; start it on the data directory \
                     that it should use. If it alone stored a restricted table, restore its newest backup there first\n"
            );
            (body, text)
        }
        RegionAction::Remove { region, anew_in, without_majority: true, cluster } => {
            lose(&endpoint, &Lost { region, node: None, anew_in: anew_in.as_deref() }, cluster.as_deref()).await?
        }
        RegionAction::Remove { region, anew_in, .. } => {
            let anew_in = anew_in.as_deref().map_or(String::new(), |anew_in| format!("?anew_in={}", segment(anew_in)));
            let path = format!("/v1/regions/{}{anew_in}", segment(region));
            let body = endpoint.ask("DELETE", &path, None, NEXT_STEPS).await?;
            let next = after_removal(&body.json()?, "stop its nodes");
            (body, format!("region {region} is no longer part of the cluster; {next}\n"))
        }
    };
    Ok(if options.endpoint.json { format!("{}\n", body.text) } else { body.in_cluster(text) })
}

/// The command that uses an invitation, and what the operator should know before running it.
async fn invited(
    endpoint: &NodeEndpoint,
    answer: &Value,
    (region, is_remote): (&str, bool),
    options: &EndpointOptions,
) -> Result<String, Error> {
    let advice = if is_remote { remote_tables::advice(endpoint, region).await } else { advice(endpoint, region).await };
    Ok(invitation(answer, region, options)? + &advice + &overlap_lost(&answer["overlap_lost"], region))
}

async fn continue_alone(endpoint: &NodeEndpoint) -> Result<(Body, String), Error> {
    let body = endpoint.ask("POST", "/v1/continue-alone", None, &[]).await?;
    let ContinuedAlone { left_behind, without_primary, .. } = body.parse()?;
    let nodes = left_behind.iter().map(|node| format!("node {node}")).collect::<Vec<_>>().join(", ");
    let mut text = format!("writes continue without {nodes}; a node that returns counts again once it has caught up\n");
    if !without_primary.is_empty() {
        text += &format!(
            "these tables still have their primary there: {}; `lightcone home failover TABLE --to REGION` moves one\n",
            without_primary.join(", ")
        );
    }
    Ok((body, text))
}

/// The operator's next step: `stop`, unless the control plane still needs a removed node.
fn after_removal(answer: &Value, stop: &str) -> String {
    match &answer["still_voting"] {
        Value::Null => stop.to_owned(),
        nodes => format!(
            "keep node {} running, because its vote is needed until most of the remaining nodes are reachable. \
             `lightcone status` on a remaining node warns of this until then",
            shown(nodes)
        ),
    }
}

async fn set_jurisdictions(node: &NodeEndpoint, region: &str, names: &str) -> Result<(Body, String), Error> {
    let jurisdictions = names.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect();
    let path = format!("/v1/regions/{}/jurisdictions", segment(region));
    let body = node.ask("PUT", &path, Some(&lc_api::to_json(&NewJurisdictions { jurisdictions })), &[]).await?;
    let names = body.parse::<RegionJurisdictions>()?.jurisdictions.join(", ");
    Ok((body, format!("the jurisdictions of {region} are: {}\n", if names.is_empty() { "none" } else { &names })))
}

/// A region, or one node of it, that is lost together with most of the nodes that vote.
struct Lost<'a> {
    region: &'a str,
    node: Option<u16>,
    anew_in: Option<&'a str>,
}

impl Lost<'_> {
    fn name(&self) -> String {
        self.node.map_or_else(|| format!("region {}", self.region), |node| format!("node {node} in {}", self.region))
    }

    /// The command that removes it while there is a majority.
    fn removal(&self) -> String {
        self.node.map_or_else(
            || format!("lightcone region remove {}", self.region),
            |node| format!("lightcone region remove-node {node}"),
        )
    }

    fn wish(&self) -> Value {
        let mut wish = json!({ "anew_in": self.anew_in });
        if let Some(node) = self.node {
            wish["node"] = json!(node);
        }
        wish
    }
}

/// The name of a node's region.
async fn region_of(endpoint: &NodeEndpoint, node: u16) -> Result<String, Error> {
    let regions = endpoint.ask("GET", "/v1/regions", None, NEXT_STEPS).await?.list("regions")?;
    let has = |region: &&Value| region["nodes"].as_array().into_iter().flatten().any(|known| known["node_id"] == node);
    let region = regions.iter().find(has).and_then(|region| region["name"].as_str());
    region
        .map(str::to_owned)
        .ok_or_else(|| Error::Asked(format!("no node has the id {node}: see `lightcone region list`")))
}

/// Removes what is lost together with most of the nodes that vote, after the operator has seen the possible losses and has named the cluster.
async fn lose(endpoint: &NodeEndpoint, lost: &Lost<'_>, cluster: Option<&str>) -> Result<(Body, String), Error> {
    let path = format!("/v1/regions/{}/loss", segment(lost.region));
    let mut wish = lost.wish();
    let asked = endpoint.ask("POST", &path, Some(&wish), NEXT_STEPS_LOSS).await?.json()?;
    eprint!("{}", losses(lost, &asked));
    let named = match cluster {
        Some(named) => named.to_owned(),
        None => terminal::ask(&format!("Type the cluster's name ({}) to continue: ", shown(&asked["cluster"])))?,
    };
    wish["cluster"] = json!(named);
    let body = endpoint.ask("POST", &path, Some(&wish), NEXT_STEPS_LOSS).await?;
    let answer = body.json()?;
    if answer["removed"] != true {
        let why = shown(&answer["in_the_way"]);
        return Err(Error::Asked(format!(
            "the control plane was reinitialized and is available again, but {} is still part of the cluster: \
             {why}\nfix that, then run `{}`",
            lost.name(),
            lost.removal()
        )));
    }
    let refused =
        if lost.node.is_some() { "it is rejected if it comes" } else { "its nodes are rejected if they come" };
    Ok((
        body,
        format!(
            "the control plane was reinitialized, and {} is no longer part of the cluster; {refused} back\n",
            lost.name()
        ),
    ))
}

fn losses(lost: &Lost<'_>, asked: &Value) -> String {
    let (name, part) = match lost.node {
        Some(_) => (lost.name(), "node"),
        None => (lost.region.to_owned(), "region"),
    };
    let mut text = format!("Removing {name} without a majority. The following may be lost:\n");
    for loss in asked["may_be_lost"].as_array().into_iter().flatten() {
        text += &format!("  - {}\n", shown(loss));
    }
    if !asked["in_the_way"].is_null() {
        text += &format!(
            "The {part} cannot be removed yet, so only the control plane will be reinitialized: {}\n",
            shown(&asked["in_the_way"])
        );
    }
    text
}

async fn invite(
    endpoint: &NodeEndpoint,
    region: &str,
    expires_s: Option<u64>,
    remote: Option<lc_api::bundles::NewRemote>,
) -> Result<Body, Error> {
    let mut wish = json!({ "region": region });
    if let Some(remote) = remote {
        wish["remote"] = lc_api::to_json(&remote);
    }
    if let Some(expires_s) = expires_s {
        wish["expires_s"] = json!(expires_s);
    }
    Ok(endpoint.ask("POST", "/v1/invitations", Some(&wish), NEXT_STEPS).await?)
}

/// Advice for an operator whose region will have another node, or whose cluster will have two regions.
async fn advice(endpoint: &NodeEndpoint, invited: &str) -> String {
    let asked = endpoint.ask("GET", "/v1/regions", None, &[]).await;
    // The invitation is valid even if this request fails.
    let regions = asked.and_then(|body| body.list("regions")).unwrap_or_default();
    let others = regions.iter().filter(|region| region["name"] != invited).count();
    let witness = if others == 1 { WITNESS } else { "" };
    regions.iter().find(|region| region["name"] == invited).map_or(String::new(), beside) + witness
}

/// Says that an invitation is for another node of a region that exists.
fn beside(region: &Value) -> String {
    let nodes = region["nodes"].as_array().into_iter().flatten().filter(|node| node["state"] != "left");
    let node = |node: &Value| match node["zone"].as_str() {
        Some(zone) if !zone.starts_with("node ") => format!("node {} in zone {zone}", shown(&node["node_id"])),
        _ => format!("node {}", shown(&node["node_id"])),
    };
    let nodes: Vec<String> = nodes.map(node).collect();
    if nodes.is_empty() {
        return String::new();
    }
    format!(
        "\nRegion {} already exists, with {}, so the new node will be added to it. If the new machine can fail \
         independently, for example in another building or availability zone, add --zone NAME with a new zone \
         name.\n",
        shown(&region["name"]),
        nodes.join(", ")
    )
}

/// Tables whose quorums do not overlap any more with the additional region, and the command that corrects each of them.
pub fn overlap_lost(tables: &Value, region: &str) -> String {
    let tables = tables.as_array().map(Vec::as_slice).unwrap_or_default();
    if tables.is_empty() {
        return String::new();
    }
    let mut text = format!(
        "\nOnce {region} has joined, reads of these tables may miss an acknowledged write, because W + R no \
         longer exceeds N. To fix that, run after the join:\n\n\
         "
    );
    for table in tables {
        let (name, read) = (shown(&table["table"]), shown(&table["read"]));
        let [regions, acks, answers] = ["regions", "write_acks", "read_answers"].map(|name| shown(&table[name]));
        text += &format!("    lightcone table alter {name} --read '{read}'    # N={regions}, W={acks}, R={answers}\n");
    }
    text
}

fn list(regions: &[Value], bold: bool) -> String {
    let mut table = TextTable::new(["region", "node", "link address", "state", "zone", "location", "jurisdictions"]);
    for region in regions {
        let nodes = region["nodes"].as_array().map(Vec::as_slice).unwrap_or_default();
        let nobody = [Value::Null];
        for node in if nodes.is_empty() { &nobody } else { nodes } {
            let of_node = |name: &str| if node.is_null() { "-".to_owned() } else { shown(&node[name]) };
            let state = [&node["state"], &region["state"]].into_iter().find(|state| !state.is_null());
            let waits = node["started"] == false && node["state"] != "left";
            table.row([
                shown(&region["name"]),
                of_node("node_id"),
                of_node("address"),
                if waits { "never started".to_owned() } else { state.map_or("-".to_owned(), shown) },
                node["zone"].as_str().map_or("-".to_owned(), str::to_owned),
                place(region),
                jurisdictions(region),
            ]);
        }
    }
    table.text(bold)
}

fn place(region: &Value) -> String {
    let degrees = |value: f64, ends: [&str; 2]| format!("{:.1} {}", value.abs(), ends[usize::from(value < 0.0)]);
    match (region["latitude"].as_f64(), region["longitude"].as_f64()) {
        (Some(north), Some(east)) => format!("{}, {}", degrees(north, ["N", "S"]), degrees(east, ["E", "W"])),
        _ => UNKNOWN.to_owned(),
    }
}

fn jurisdictions(region: &Value) -> String {
    match region["jurisdictions"].as_array() {
        Some(names) if !names.is_empty() => shown(&region["jurisdictions"]),
        _ => UNKNOWN.to_owned(),
    }
}

fn invitations(invitations: &[Value], bold: bool) -> String {
    let mut table = TextTable::new(["invitation", "region", "node", "state", "created (UTC)", "expires (UTC)"]);
    for invitation in invitations {
        let time = |name: &str| invitation[name].as_u64().map_or(UNKNOWN.to_owned(), utc::utc);
        table.row([
            shown(&invitation["id"]),
            shown(&invitation["region"]),
            shown(&invitation["node_id"]),
            shown(&invitation["state"]).replace('_', " "),
            time("invited_ms"),
            time("expires_ms"),
        ]);
    }
    table.text(bold)
}

/// The token, and the command that uses it.
fn invitation(answer: &Value, region: &str, endpoint: &EndpointOptions) -> Result<String, Error> {
    let token = answer["token"].as_str().ok_or_else(|| {
        Error::Asked("the node's response has no token; check that it runs a compatible version".to_owned())
    })?;
    let good_for = answer["expires_s"].as_u64().map_or(String::new(), |s| format!(" within {}", duration(s)));
    let authority = match &endpoint.authority {
        Some(file) if !knows(token, file) => format!(" --authority {}", file.display()),
        _ => String::new(),
    };
    let undo = answer["id"].as_str().map_or(String::new(), |id| {
        format!("\nTo revoke the invitation before it is used:\n\n    lightcone region uninvite {id}\n")
    });
    Ok(format!(
        "This token lets one node join as region {region}, once{good_for}. Anyone who has the token can use \
         it, so keep it secret.\n\n    {token}\n\n\
         On the new machine:\n\n    lightcone join --to {}{authority} --token {token} --data DIR \
         --link-address IP:PORT\n\n\
         DIR is the directory for its configuration and data. IP:PORT is the address at which other nodes \
         reach it (UDP); a hostname also works.\n\
         For clients and operators on other machines, add --sql 0.0.0.0:5432 --resp 0.0.0.0:6379 --http 0.0.0.0:8379.\n\
         {undo}",
        endpoint.at
    ))
}

/// Whether the token identifies the authority in this file, so that the new machine does not need the file.
fn knows(token: &str, authority: &Path) -> bool {
    let read = lc_env::read_text(authority).ok();
    let fingerprint = read.and_then(|pem| Fingerprint::of_certificate(&pem).ok());
    fingerprint
        .is_some_and(|fingerprint| Invitation::parse(token).is_ok_and(|invitation| invitation.is_of(&fingerprint)))
}

fn duration(s: u64) -> String {
    match s {
        0..120 => format!("{s} s"),
        120..7200 => format!("{} min", s / 60),
        7200..172_800 => format!("{} h", s / 3600),
        _ => format!("{} days", s / 86_400),
    }
}

const NEXT_STEPS_INVITATION: NextSteps<'static> = &[
    ("not_found", "`lightcone region invitations` lists the known invitations"),
    ("conflict", "`lightcone region list` shows the node"),
];
const WITNESS: &str = "\nWith two regions, tables and regions cannot be changed while either region is down. Invite a third region \
    as well. It can be a small\n\
    witness, which votes but stores no table whose placement excludes it (`lightcone table alter NAME --placement \
    REGION,REGION`, also for `default`).\n\
    ";
const NEXT_STEPS_LOSS: NextSteps<'static> = &[
    ("not_found", "`lightcone region list` shows the regions"),
    ("conflict", "nothing was changed; `lightcone status` shows which regions this node can reach"),
];
const NEXT_STEPS: NextSteps<'static> = &[
    ("not_found", "`lightcone region list` shows the regions and nodes"),
    ("already_exists", "`lightcone region list` shows the regions; remove it first, or choose another name"),
    (
        "not_offered",
        "a single server uses its CA key only after `lightcone cluster init`; in a cluster, use --at to select a node \
            that has the CA key ([link] authority_key_file)",
    ),
    (
        "conflict",
        "`lightcone table list` shows which tables depend on the region. To leave a consensus table with two regions, \
            first run `lightcone table alter TABLE --writers home --failover manual --ack in-sync`",
    ),
];

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::{Value, json};

    use super::{Error, invitation, list, said};
    use crate::cli::{Cli, Command, RegionOptions};
    use crate::client::test_endpoint::{TestEndpoint, problem};

    fn options(words: &[&str]) -> RegionOptions {
        match Cli::parse_from(["lightcone", "region"].iter().chain(words)).command {
            Command::Region(options) => options,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn regions_stand_in_a_table_with_what_is_known_of_them() {
        let regions = [
            json!({ "name": "us-east", "latitude": 37.37, "longitude": -79.8, "jurisdictions": ["us"],
                    "nodes": [{ "node_id": 1, "address": "10.0.0.1:7379" }, { "node_id": 4, "address": "10.0.0.4:7379" }] }),
            json!({ "name": "oslo", "latitude": null, "longitude": null, "jurisdictions": [], "nodes": [] }),
            json!({ "name": "rome", "nodes": [
                { "node_id": 2, "address": "10.0.0.2:7379", "state": "active", "started": true, "zone": "a" },
                { "node_id": 3, "address": "10.0.0.3:7379", "state": "active", "started": false, "zone": null },
            ] }),
        ];
        let expected = "\
region   node  link address   state          zone  location        jurisdictions
us-east     1  10.0.0.1:7379  -              -     37.4 N, 79.8 W  us
us-east     4  10.0.0.4:7379  -              -     37.4 N, 79.8 W  us
oslo        -  -              -              -     unknown         unknown
rome        2  10.0.0.2:7379  active         a     unknown         unknown
rome        3  10.0.0.3:7379  never started  -     unknown         unknown
";
        assert_eq!(list(&regions, false), expected);
    }

    async fn answer(words: &[&str], status: u16, body: Value) -> (Result<String, Error>, String) {
        let endpoint = TestEndpoint::open(move |_, _| (status, body.clone())).await;
        let said = said(options(&[words, &["--at", &endpoint.url()]].concat()), false).await;
        (said, endpoint.asked()[0].0.clone())
    }

    #[tokio::test]
    async fn invitations_are_listed_and_taken_back_by_their_ids() {
        let listed = json!({ "invitations": [
            { "id": "0123456789abcdef", "region": "oslo", "node_id": 4, "state": "taken_back", "invited_ms": 0, "expires_ms": 86_400_000 },
        ] });
        let (text, asked) = answer(&["invitations"], 200, listed).await;
        let expected = "\
invitation        region  node  state       created (UTC)            expires (UTC)
0123456789abcdef  oslo       4  taken back  1970-01-01 00:00:00.000  1970-01-02 00:00:00.000
";
        assert_eq!((text.expect("a list").as_str(), asked.as_str()), (expected, "GET /v1/invitations"));
        let (text, asked) = answer(&["uninvite", "0123456789abcdef"], 200, json!({})).await;
        assert_eq!(text.expect("done"), "invitation 0123456789abcdef is revoked; its token is no longer valid\n");
        assert_eq!(asked, "DELETE /v1/invitations/0123456789abcdef");
        let (status, used) = problem(409, "conflict", "it was used, by who is now node 4");
        let (error, _) = answer(&["uninvite", "ab/cd"], status, used).await;
        let error = error.expect_err("used").to_string();
        assert_eq!(error, "it was used, by who is now node 4\n`lightcone region list` shows the node");
    }

    #[tokio::test]
    async fn one_node_is_taken_out_by_its_id() {
        let (text, asked) = answer(&["remove-node", "4"], 200, json!({ "node_id": 4, "region": "oslo" })).await;
        assert_eq!(text.expect("done"), "node 4 in oslo is no longer part of the cluster; stop it\n");
        assert_eq!(asked, "DELETE /v1/nodes/4");
        assert!(Cli::try_parse_from(["lightcone", "region", "remove-node", "oslo"]).is_err());
        let (_, asked) = answer(&["remove", "oslo", "--anew-in", "new york"], 200, json!({ "region": "oslo" })).await;
        assert_eq!(asked, "DELETE /v1/regions/oslo?anew_in=new%20york");
        let renewed = json!({ "node_id": 4, "region": "oslo", "incarnation": 1 });
        let (text, asked) = answer(&["reinitialize-node", "4"], 200, renewed).await;
        assert!(text.expect("renewed").contains("incarnation 1"));
        assert_eq!(asked, "POST /v1/nodes/4/renewals");
    }

    #[tokio::test]
    async fn a_region_is_removed_without_a_majority_only_by_who_names_the_cluster() {
        let endpoint = TestEndpoint::open(|_, body| {
            let removed = body["cluster"] == "shop";
            (200, json!({ "region": "oslo", "cluster": "shop", "may_be_lost": ["writes"], "removed": removed, "in_the_way": "a table" }))
        })
        .await;
        let ask =
            |cluster| options(&["remove", "oslo", "--without-majority", "--cluster", cluster, "--at", &endpoint.url()]);
        let done = said(ask("shop"), false).await.expect("named");
        assert!(done.contains("region oslo is no longer part of the cluster"), "{done}");
        let asked = endpoint.asked();
        assert_eq!(asked[0], ("POST /v1/regions/oslo/loss".to_owned(), json!({ "anew_in": null })));
        assert_eq!(asked[1].1, json!({ "cluster": "shop", "anew_in": null }));
        let error = said(ask("another"), false).await.expect_err("it is still there").to_string();
        assert!(error.contains("still part of the cluster: a table"), "{error}");
        assert!(Cli::try_parse_from(["lightcone", "region", "remove", "oslo", "--cluster", "shop"]).is_err());
    }

    #[tokio::test]
    async fn a_lost_node_is_removed_without_a_majority_by_its_region() {
        let endpoint = TestEndpoint::open(|question, body| match question {
            "GET /v1/regions" => (200, json!({ "regions": [{ "name": "rome", "nodes": [{ "node_id": 3 }] }] })),
            _ => (200, json!({ "cluster": "shop", "may_be_lost": ["writes"], "removed": body["cluster"] == "shop" })),
        })
        .await;
        let ask =
            |node| options(&["remove-node", node, "--without-majority", "--cluster", "shop", "--at", &endpoint.url()]);
        let done = said(ask("3"), false).await.expect("named");
        assert!(done.contains("node 3 in rome is no longer part of the cluster"), "{done}");
        let asked = endpoint.asked();
        assert_eq!(
            asked[2],
            ("POST /v1/regions/rome/loss".to_owned(), json!({ "anew_in": null, "node": 3, "cluster": "shop" }))
        );
        let error = said(ask("4"), false).await.expect_err("unknown").to_string();
        assert!(error.contains("no node has the id 4"), "{error}");
    }

    #[tokio::test]
    async fn an_invitation_to_a_region_that_exists_says_so() {
        let node = |id, state, zone| json!({ "node_id": id, "state": state, "zone": zone });
        let nodes = [node(1, "active", "a"), node(2, "left", "b"), node(5, "active", "node 5")];
        let regions = json!([{ "name": "oslo", "nodes": nodes }]);
        let (text, _) = answer(&["invite", "oslo"], 200, json!({ "token": "01ab", "regions": regions })).await;
        let text = text.expect("a token");
        assert!(
            text.contains("Region oslo already exists, with node 1 in zone a, node 5, so the new node will be added"),
            "{text}"
        );
        assert!(text.contains("--zone NAME"), "{text}");
    }

    #[tokio::test]
    async fn a_second_region_comes_with_the_advice_to_invite_a_third() {
        for (regions, advised) in
            [(json!([{ "name": "rome" }]), true), (json!([{ "name": "rome" }, { "name": "lima" }]), false)]
        {
            let (text, _) = answer(&["invite", "oslo"], 200, json!({ "token": "01ab", "regions": regions })).await;
            assert_eq!(text.expect("a token").contains("witness, which votes"), advised);
        }
    }

    #[tokio::test]
    async fn an_invitation_names_the_tables_whose_quorums_it_parts() {
        let table = json!({ "table": "stock", "regions": 4, "write_acks": 2, "read_answers": 2, "read": "quorum(3)" });
        let (text, _) = answer(&["invite", "oslo"], 200, json!({ "token": "01ab", "overlap_lost": [table] })).await;
        let line = "\n    lightcone table alter stock --read 'quorum(3)'    # N=4, W=2, R=2\n";
        assert!(text.expect("a token").ends_with(line));
        let (text, _) = answer(&["invite", "oslo"], 200, json!({ "token": "01ab", "overlap_lost": [] })).await;
        assert!(!text.expect("a token").contains("W + R"));
    }

    #[test]
    fn an_invitation_comes_with_the_command_that_uses_it() {
        let options = options(&["invite", "oslo", "--at", "https://10.0.0.1:8001", "--authority", "ca.pem"]);
        let answer = json!({ "token": "01ab", "expires_s": 3600 });
        let text = invitation(&answer, "oslo", &options.endpoint).expect("a token");
        assert!(text.starts_with("This token lets one node join as region oslo, once within 60 min."), "{text}");
        let command = "    lightcone join --to https://10.0.0.1:8001 --authority ca.pem --token 01ab --data DIR --link-address IP:PORT\n";
        assert!(text.contains(command), "{text}");
        assert!(!text.contains("uninvite"), "{text}");
        let answer = json!({ "token": "01ab", "id": "77" });
        let text = invitation(&answer, "oslo", &options.endpoint).expect("a token");
        assert!(text.ends_with("\n    lightcone region uninvite 77\n"), "{text}");
        assert!(invitation(&json!({}), "oslo", &options.endpoint).is_err());
    }
}
