//! Remote regions, and the export and import of bundles.

use lc_acl::Right;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::parameter::{Parameter, ParameterKind};
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::Scope;

use super::actions::{change, look};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/remote-regions",
        group: Group::Regions,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Lists the remote regions and their confirmations. A remote node lists all other nodes.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The nodes.", body: Body::Json("RemoteRegions") }],
        problems: &[],
        answer: |asked| Box::pin(look(asked, async |node| Ok(node.remote_regions()))),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/bundles/exports",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Starts a bundle. `lightcone bundle export` uses this route and the next two.",
        query: &[],
        headers: &[],
        takes: Takes::Json("NewExport"),
        gives: &[Gives { status: 200, meaning: "The export has started.", body: Body::Json("BundleTransfer") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(begin_export(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/bundles/exports/{export}",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Returns the next piece of the file.",
        query: &[OFFSET],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The piece; empty at the end.", body: Body::Bytes }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(piece(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/bundles/exports/{export}/end",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Confirms that the file is stored, so that `since_last` continues after it.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The result.", body: Body::Json("Exported") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(finish_export(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/bundles/imports",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Verifies the envelope of a bundle. `lightcone bundle import` uses this route and the next two.",
        query: &[ACCEPT_FUTURE],
        headers: &[],
        takes: Takes::Bytes,
        gives: &[Gives { status: 200, meaning: "The import has started.", body: Body::Json("BundleTransfer") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(begin_import(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/bundles/imports/{import}",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Applies the next chunk.",
        query: &[],
        headers: &[],
        takes: Takes::Bytes,
        gives: &[Gives { status: 200, meaning: "The progress.", body: Body::Json("Imported") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(chunk(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/bundles/imports/{import}/end",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Waits until the bundle is durable, and takes its confirmations.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The result.", body: Body::Json("Imported") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(finish_import(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/bundles/accept-clock",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Tells a remote node that its machine's clock is correct.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The node uses the clock.", body: Body::Json("AcceptedClock") }],
        problems: &[Kind::CONFLICT],
        answer: |asked| Box::pin(change(asked, StatusCode::OK, async |node| node.accept_clock().await)),
    },
];

async fn begin_export(asked: &mut Asked) -> Result<Response, Problem> {
    let request = asked.order_json().await?;
    change(asked, StatusCode::OK, async move |node| node.begin_export(request)).await
}

async fn piece(asked: &mut Asked) -> Result<Response, Problem> {
    let (id, offset) = (asked.place_text("export")?, asked.number("offset", 0, u64::MAX)?.unwrap_or(0));
    let piece = asked.exchange.node()?.export_piece(&id, offset).await?;
    asked.answer_octets(piece)
}

async fn finish_export(asked: &mut Asked) -> Result<Response, Problem> {
    let id = asked.place_text("export")?;
    change(asked, StatusCode::OK, async move |node| node.finish_export(&id).await).await
}

async fn begin_import(asked: &mut Asked) -> Result<Response, Problem> {
    let (accepts_future, envelope) = (asked.flag(ACCEPT_FUTURE.name)?, asked.large_bytes().await?);
    change(asked, StatusCode::OK, async move |node| node.begin_import(envelope, accepts_future).await).await
}

async fn chunk(asked: &mut Asked) -> Result<Response, Problem> {
    let (id, chunk) = (asked.place_text("import")?, asked.large_bytes().await?);
    look(asked, async move |node| node.import_chunk(&id, chunk).await).await
}

async fn finish_import(asked: &mut Asked) -> Result<Response, Problem> {
    let id = asked.place_text("import")?;
    change(asked, StatusCode::OK, async move |node| node.finish_import(&id).await).await
}

const OFFSET: Parameter =
    Parameter { name: "offset", kind: ParameterKind::Whole, meaning: "The number of bytes received so far." };
const ACCEPT_FUTURE: Parameter = Parameter {
    name: "accept_future_timestamps",
    kind: ParameterKind::Flag,
    meaning: "Also import the writes that a remote node made while its clock was ahead.",
};
