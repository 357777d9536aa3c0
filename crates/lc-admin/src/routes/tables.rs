//! Tables and their policies.

use lc_acl::Right;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::routes::parameters::DRY_RUN;
use lc_http::shard_scope::{Merge, Scope};
use serde_json::Value;

use super::actions::{change, look};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/tables",
        group: Group::Tables,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Lists tables with their policies.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Every table.", body: Body::Json("Tables") }],
        problems: &[],
        answer: |asked| Box::pin(list(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/tables",
        group: Group::Tables,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Declares a table from a preset, from dials, or from a preset with some dials overridden.",
        query: &[DRY_RUN],
        headers: &[],
        takes: Takes::Json("NewTable"),
        gives: &[
            Gives {
                status: 201,
                meaning: "The table is declared in every reachable region.",
                body: Body::Json("Table"),
            },
            Gives { status: 200, meaning: "Dry run: the table that would be declared.", body: Body::Json("Table") },
        ],
        problems: &[Kind::ALREADY_EXISTS, Kind::CONFLICT, Kind::REFUSED, Kind::NOT_YET],
        answer: |asked| Box::pin(create(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/tables/{table}",
        group: Group::Tables,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Shows a table's policy, its guarantees, costs and restrictions, and measurements.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The table.", body: Body::Json("Table") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(show(asked)),
    },
    Route {
        verb: Verb::Patch,
        path: "/v1/tables/{table}",
        group: Group::Tables,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Changes a table's dials. Writes in flight finish under the policy they started with. Regions added to the placement are listed as `arriving` until they have the records.",
        query: &[DRY_RUN],
        headers: &[],
        takes: Takes::Json("TableChange"),
        gives: &[Gives {
            status: 200,
            meaning: "The table. For a dry run, the resulting table and the number of records that would be collapsed.",
            body: Body::Json("Table"),
        }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT, Kind::REFUSED, Kind::NOT_YET],
        answer: |asked| Box::pin(alter(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/tables/{table}",
        group: Group::Tables,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Removes a table's declaration. Its records remain and then belong to `default`, which must have the same placement.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The declaration was removed.", body: Body::Json("Table") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT, Kind::REFUSED],
        answer: |asked| Box::pin(remove(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/tables/{table}/history",
        group: Group::Tables,
        right: Needs::Right(Right::Monitor),
        scope: Scope::First,
        summary: "Lists the versions of a table's policy.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Every version.", body: Body::Json("History") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(history(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/table-sizes",
        group: Group::Tables,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Every(Merge::Sizes),
        summary: "Shows the records and bytes of each table that this region stores. If the last count is old, starts a new one in the background and waits up to 2 s for it.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The sizes from the last count.", body: Body::Json("TableSizes") }],
        problems: &[],
        answer: |asked| Box::pin(sizes(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/presets",
        group: Group::Tables,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Lists presets, each with its dials.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Every preset.", body: Body::Json("Presets") }],
        problems: &[],
        answer: |asked| Box::pin(presets(asked)),
    },
];

async fn list(asked: &mut Asked) -> Result<Response, Problem> {
    look(asked, async |node| Ok(node.list_tables())).await
}

async fn create(asked: &mut Asked) -> Result<Response, Problem> {
    let (body, dry_run): (Value, bool) = (asked.order_json().await?, asked.flag("dry_run")?);
    let status = if dry_run { StatusCode::OK } else { StatusCode::CREATED };
    change(asked, status, async move |node| node.create_table(&body, dry_run).await).await
}

async fn show(asked: &mut Asked) -> Result<Response, Problem> {
    let name = asked.place_text("table")?;
    look(asked, async move |node| node.show_table(&name)).await
}

async fn alter(asked: &mut Asked) -> Result<Response, Problem> {
    let (name, dry_run) = (asked.place_text("table")?, asked.flag("dry_run")?);
    let body: Value = asked.order_json().await?;
    change(asked, StatusCode::OK, async move |node| node.alter_table(&name, &body, dry_run).await).await
}

async fn remove(asked: &mut Asked) -> Result<Response, Problem> {
    let name = asked.place_text("table")?;
    change(asked, StatusCode::OK, async move |node| node.drop_table(&name).await).await
}

async fn history(asked: &mut Asked) -> Result<Response, Problem> {
    let name = asked.place_text("table")?;
    look(asked, async move |node| node.table_history(&name)).await
}

async fn sizes(asked: &mut Asked) -> Result<Response, Problem> {
    look(asked, async |node| node.table_sizes().await).await
}

async fn presets(asked: &mut Asked) -> Result<Response, Problem> {
    look(asked, async |node| Ok(node.presets())).await
}
