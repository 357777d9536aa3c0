//! Routes for watching: the cluster at a glance, alarms, figures and costs; and a command in a region of their choice.

use lc_acl::Right;
use lc_api::alarms::Silence;
use lc_api::backups::BackupReport;
use lc_api::commands::CommandOrder;
use lc_api::plans::Plan;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::json_bytes::Sent;
use lc_http::parameter::{Parameter, ParameterKind};
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::{Merge, Scope};
use lc_http::{Call, Problem, WatchRequest};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/overview",
        group: Group::Watching,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Shows an overview of the cluster: regions, nodes, links as measured from each end, rates and alarms. It is cheap enough to poll every half second.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The cluster as this node sees it.", body: Body::Json("Overview") }],
        problems: &[],
        answer: |asked| Box::pin(overview(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/alarms",
        group: Group::Watching,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Every(Merge::Alarms),
        summary: "Lists active alarms, the most severe first.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The alarms of this node.", body: Body::Json("Alarms") }],
        problems: &[],
        answer: |asked| Box::pin(watch(asked, WatchRequest::Alarms)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/alarms/{alarm}/silence",
        group: Group::Watching,
        right: Needs::Right(Right::Admin),
        scope: Scope::Every(Merge::WhereFound),
        summary: "Silences an alarm's notifications for an hour, or for the duration given in the body. The alarm is still listed.",
        query: &[],
        headers: &[],
        takes: Takes::MaybeJson("Silence"),
        gives: &[Gives { status: 200, meaning: "The alarm is silenced on this node.", body: Body::Json("Silenced") }],
        problems: &[],
        answer: |asked| Box::pin(silence(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/alarms/{alarm}/silence",
        group: Group::Watching,
        right: Needs::Right(Right::Admin),
        scope: Scope::Every(Merge::WhereFound),
        summary: "Resumes notifications for a silenced alarm.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The alarm is no longer silenced.", body: Body::Json("Silenced") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(unsilence(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/webhooks/test",
        group: Group::Watching,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Sends a test alarm to each webhook of this node, and reports whether the webhook accepted it.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The result for each webhook.", body: Body::Json("WebhookTests") }],
        problems: &[],
        answer: |asked| Box::pin(watch(asked, WatchRequest::TestWebhooks)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/availability",
        group: Group::Watching,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Every(Merge::Availability),
        summary: "Counts each table's successful and failed commands on all nodes. Client errors are not counted.",
        query: &[WINDOW],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "The sums over the nodes that responded.",
            body: Body::Json("Availability"),
        }],
        problems: &[],
        answer: |asked| Box::pin(availability(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/proxies",
        group: Group::Watching,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Every(Merge::Lists),
        summary: "Lists the gateways and edges of the whole cluster.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Those of the nodes that responded.", body: Body::Json("Proxies") }],
        problems: &[],
        answer: |asked| Box::pin(watch(asked, WatchRequest::Proxies)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/latest-backups",
        group: Group::Watching,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Every(Merge::Lists),
        summary: "Shows the newest backup of each region, even if the region is down, and the archive of each node.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The backups and archives.", body: Body::Json("LatestBackups") }],
        problems: &[],
        answer: |asked| Box::pin(watch(asked, WatchRequest::LatestBackups)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/latest-backups",
        group: Group::Watching,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Records that a backup of this region has been stored. `lightcone backup` sends this request last.",
        query: &[],
        headers: &[],
        takes: Takes::Json("BackupReport"),
        gives: &[Gives { status: 200, meaning: "The backup is recorded.", body: Body::Json("FinishedBackup") }],
        problems: &[],
        answer: |asked| Box::pin(report_backup(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/figures",
        group: Group::Watching,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Shows the last 24 hours of each metric, with one value per minute. Unknown values are null.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The metrics of this node.", body: Body::Json("Figures") }],
        problems: &[],
        answer: |asked| Box::pin(watch(asked, WatchRequest::Figures)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/cost",
        group: Group::Watching,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Shows the traffic that this node sent to other regions: per link since the node started, and per table in this calendar month. Bytes per table are estimates, before compression.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Bytes and writes.", body: Body::Json("Cost") }],
        problems: &[],
        answer: |asked| Box::pin(watch(asked, WatchRequest::Cost)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/commands",
        group: Group::Watching,
        right: Needs::AnyUser,
        scope: Scope::Cluster,
        summary: "Runs a command in a region through this node, and returns its reply and receipt. It is meant for interactive use: applications should connect to the region directly.",
        query: &[],
        headers: &[],
        takes: Takes::Json("CommandOrder"),
        gives: &[Gives { status: 200, meaning: "The reply, which may be an error.", body: Body::Json("CommandDone") }],
        problems: &[Kind::NOT_FOUND, Kind::UNREACHABLE, Kind::UNKNOWN, Kind::NOT_OFFERED],
        answer: |asked| Box::pin(run(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/plan",
        group: Group::Watching,
        right: Needs::Right(Right::Admin),
        scope: Scope::Cluster,
        summary: "Evaluates a plan, as `lightcone plan` does: dials for each table, latencies, capacity, outages and prices. It changes nothing.",
        query: &[],
        headers: &[],
        takes: Takes::Json("Plan"),
        gives: &[Gives {
            status: 200,
            meaning: "The forecast, as data and as a human-readable page.",
            body: Body::Json("Forecast"),
        }],
        problems: &[],
        answer: |asked| Box::pin(plan(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/world",
        group: Group::Watching,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Cluster,
        summary: "Shows the processes and links of a dev cluster. Available only in a dev cluster.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "As `lightcone fault list --json`.", body: Body::Json("World") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(watch(asked, WatchRequest::World)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/world/orders",
        group: Group::Watching,
        right: Needs::Right(Right::Admin),
        scope: Scope::Cluster,
        summary: "Partitions or slows links, kills nodes or heals faults, as `lightcone fault` does. Available only in a dev cluster.",
        query: &[],
        headers: &[],
        takes: Takes::Json("WorldOrder"),
        gives: &[Gives { status: 200, meaning: "The action was applied.", body: Body::Json("WorldDone") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(order(asked)),
    },
];

const WINDOW: Parameter = Parameter {
    name: "window_ms",
    kind: ParameterKind::Whole,
    meaning: "How far back commands are counted, from one minute to 31 days. Default: 30 days.",
};
/// The longest path on Linux.
const LOCATION_BYTES_MAX: usize = 4096;
const DAY_MS: u64 = 24 * 60 * 60 * 1000;

async fn watch(asked: &mut Asked, request: WatchRequest) -> Result<Response, Problem> {
    let answer = asked.behind.inside.clone().watch(request).await?;
    asked.answer(StatusCode::OK, &answer)
}

/// The overview, with what this caller may do.
async fn overview(asked: &mut Asked) -> Result<Response, Problem> {
    let mut answer = asked.behind.inside.clone().watch(WatchRequest::Overview).await?;
    answer["access"] = asked.access.name().into();
    asked.answer(StatusCode::OK, &answer)
}

async fn availability(asked: &mut Asked) -> Result<Response, Problem> {
    let window_ms = asked.number("window_ms", 60_000, 31 * DAY_MS)?.unwrap_or(30 * DAY_MS);
    watch(asked, WatchRequest::Availability { window_ms }).await
}

async fn report_backup(asked: &mut Asked) -> Result<Response, Problem> {
    let report: BackupReport = asked.order_json().await?;
    if report.location.len() > LOCATION_BYTES_MAX {
        return Err(Problem::invalid(format!("location: must have at most {LOCATION_BYTES_MAX} bytes")));
    }
    watch(asked, WatchRequest::ReportBackup(report)).await
}

async fn silence(asked: &mut Asked) -> Result<Response, Problem> {
    let id = asked.place_text("alarm")?;
    let Silence { for_ms } = asked.json_or_default().await?;
    watch(asked, WatchRequest::Silence { id, for_ms }).await
}

async fn unsilence(asked: &mut Asked) -> Result<Response, Problem> {
    let id = asked.place_text("alarm")?;
    watch(asked, WatchRequest::Unsilence { id }).await
}

async fn run(asked: &mut Asked) -> Result<Response, Problem> {
    let CommandOrder::<Sent> { words, region, session, ack, read } = asked.record_json().await?;
    if words.is_empty() {
        return Err(Problem::invalid("words: must contain at least the command name, as in [\"GET\", \"greeting\"]"));
    }
    let words = words.into_iter().map(|Sent(word)| word).collect();
    let (parent, user, node) = (asked.exchange.parent.clone(), asked.exchange.user.clone(), asked.exchange.node()?);
    let (words, options) = Call { words, session, ack, read, parent, user, has_same_key: false }.parse()?;
    if let Some(region) = region.as_ref().filter(|region| **region != node.config().region) {
        // The other region runs the command as an operator's.
        lc_http::rights::require(asked, Right::Admin, "a command for another region")?;
        let name = lc_db::find(&words[0]).map_or("an unknown command", |command| command.name);
        let region: String = region.chars().take(40).collect();
        node.audit(
            lc_node::AuditEvent::new("request", format!("send {name} to {region}")).user(asked.exchange.caller()),
        );
    }
    let done = node.run_command(region.as_deref(), words, options).await?;
    asked.answer(StatusCode::OK, &done)
}

async fn plan(asked: &mut Asked) -> Result<Response, Problem> {
    let Plan { plan: text } = asked.order_json().await?;
    watch(asked, WatchRequest::Plan { text }).await
}

async fn order(asked: &mut Asked) -> Result<Response, Problem> {
    let body = asked.order_json().await?;
    watch(asked, WatchRequest::Order { body }).await
}
