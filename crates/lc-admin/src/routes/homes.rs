//! Home regions that are lost: giving their place to another one, the writes that were stranded with them, and drills.

use lc_acl::Right;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::parameter::{Parameter, ParameterKind};
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::{Merge, Scope};
use serde_json::Value;

use super::actions::{change, look};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Post,
        path: "/v1/tables/{table}/take-over",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Every(Merge::Changes),
        summary: "Fails a table over manually: another region executes its writes instead of the failed home region.",
        query: &[],
        headers: &[],
        takes: Takes::Json("TakeOver"),
        gives: &[Gives {
            status: 200,
            meaning: "The new region now executes the writes.",
            body: Body::Json("TakenOver"),
        }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT, Kind::REFUSED],
        answer: |asked| Box::pin(take_over(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/stranded-writes",
        group: Group::Regions,
        right: Needs::AllData,
        scope: Scope::Named,
        summary: "Lists stranded writes: writes that a primary executed and a failover then discarded.",
        query: &[TABLE, LIMIT, AFTER],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "One page, oldest first; the whole list without `limit` and `after`.",
            body: Body::Json("WritesOfLostHomes"),
        }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(list(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/stranded-writes/{table}/{id}/replay",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Named,
        summary: "Executes a stranded write again, unless it would replace a later value.",
        query: &[],
        headers: &[],
        takes: Takes::MaybeJson("Replay"),
        gives: &[Gives {
            status: 200,
            meaning: "The write was applied and removed from the list, or `left_out` lists the operations that prevent this.",
            body: Body::Json("Replayed"),
        }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(replay(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/stranded-writes/{table}/{id}",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Named,
        summary: "Removes a stranded write from the list permanently.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The write was removed from the list.", body: Body::Json("Dropped") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(drop_write(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/rpo",
        group: Group::Regions,
        right: Needs::AllData,
        scope: Scope::Named,
        summary: "Reports the writes that would be lost if a region failed now, because no other region holds them.",
        query: &[REGION, KEYS],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "The report for one region or for all regions.",
            body: Body::Json("Rpo"),
        }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(rpo(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/drill",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Every(Merge::Drills),
        summary: "Starts a failover drill: simulates the failure of a region for some time and measures how the other regions react. Send the request to a node in another region.",
        query: &[],
        headers: &[],
        takes: Takes::Json("DrillOrder"),
        gives: &[Gives {
            status: 200,
            meaning: "The drill has started or, in a dry run, could start.",
            body: Body::Json("Drill"),
        }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(begin_drill(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/drill",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Every(Merge::Drills),
        summary: "Shows the drill that this node is running, or the last one that it ran.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The drill, or null if there is none.", body: Body::Json("Drill") }],
        problems: &[],
        answer: |asked| Box::pin(show_drill(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/drill",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Every(Merge::Drills),
        summary: "Ends a running drill early and brings its region back.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The region is returning.", body: Body::Json("Drill") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(end_drill(asked)),
    },
];

const REGION: Parameter = Parameter { name: "region", kind: ParameterKind::Text, meaning: "Only this region." };
const KEYS: Parameter =
    Parameter { name: "keys", kind: ParameterKind::Flag, meaning: "Also list the names of the keys." };
const TABLE: Parameter = Parameter { name: "table", kind: ParameterKind::Text, meaning: "Only writes to this table." };
const LIMIT: Parameter = Parameter {
    name: "limit",
    kind: ParameterKind::Whole,
    meaning: "The most writes in a page, 1 to 10000. A page also ends after about 2 MiB of writes.",
};
const AFTER: Parameter =
    Parameter { name: "after", kind: ParameterKind::Text, meaning: "`next` of the previous page." };

async fn take_over(asked: &mut Asked) -> Result<Response, Problem> {
    let (name, body): (String, Value) = (asked.place_text("table")?, asked.order_json().await?);
    change(asked, StatusCode::OK, async move |node| node.take_home(&name, &body).await).await
}

async fn list(asked: &mut Asked) -> Result<Response, Problem> {
    let table = asked.parameter(TABLE.name).map(str::to_owned);
    let (after, limit) = (asked.parameter(AFTER.name).map(str::to_owned), asked.number(LIMIT.name, 1, 10_000)?);
    look(asked, async move |node| node.stranded_writes(table.as_deref(), after.as_deref(), limit).await).await
}

async fn replay(asked: &mut Asked) -> Result<Response, Problem> {
    let (table, id) = (asked.place_text("table")?, asked.place_text("id")?);
    let body: Value = asked.json_or_default().await?;
    change(asked, StatusCode::OK, async move |node| node.replay_stranded(&table, &id, &body).await).await
}

async fn drop_write(asked: &mut Asked) -> Result<Response, Problem> {
    let (table, id) = (asked.place_text("table")?, asked.place_text("id")?);
    change(asked, StatusCode::OK, async move |node| node.drop_stranded(&table, &id).await).await
}

async fn begin_drill(asked: &mut Asked) -> Result<Response, Problem> {
    let body: Value = asked.order_json().await?;
    change(asked, StatusCode::OK, async move |node| node.begin_drill(&body).await).await
}

async fn show_drill(asked: &mut Asked) -> Result<Response, Problem> {
    look(asked, async |node| Ok(node.drill())).await
}

async fn end_drill(asked: &mut Asked) -> Result<Response, Problem> {
    change(asked, StatusCode::OK, async |node| node.end_drill()).await
}

async fn rpo(asked: &mut Asked) -> Result<Response, Problem> {
    let (region, keys) = (asked.parameter(REGION.name).map(str::to_owned), asked.flag(KEYS.name)?);
    look(asked, async move |node| node.rpo(region.as_deref(), keys).await).await
}
