//! The jurisdictions of regions, and moves of records between partitions.

use lc_acl::Right;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::{Merge, Scope};

use super::actions::change;

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Put,
        path: "/v1/regions/{region}/jurisdictions",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Every(Merge::Changes),
        summary: "Replaces a region's jurisdictions. Refused if the region stores a table whose `within` it would break.",
        query: &[],
        headers: &[],
        takes: Takes::Json("NewJurisdictions"),
        gives: &[Gives { status: 200, meaning: "The jurisdictions.", body: Body::Json("RegionJurisdictions") }],
        problems: &[Kind::NOT_FOUND, Kind::REFUSED],
        answer: |asked| Box::pin(set_jurisdictions(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/record-moves",
        group: Group::Tables,
        right: Needs::Right(Right::Admin),
        scope: Scope::Refused(WHY_NOT_SHARDED),
        summary: "Moves a record to another partition of its table. Send it to a region that stores the record.",
        query: &[],
        headers: &[],
        takes: Takes::Json("NewRecordMove"),
        gives: &[Gives { status: 200, meaning: "The record was moved.", body: Body::Json("RecordMove") }],
        problems: &[Kind::NOT_FOUND, Kind::NO_SUCH_TABLE, Kind::CONFLICT, Kind::NOT_OFFERED],
        answer: |asked| Box::pin(move_record(asked)),
    },
];

async fn set_jurisdictions(asked: &mut Asked) -> Result<Response, Problem> {
    let (region, new) = (asked.place_text("region")?, asked.order_json().await?);
    change(asked, StatusCode::OK, async move |node| node.set_jurisdictions(&region, new).await).await
}

async fn move_record(asked: &mut Asked) -> Result<Response, Problem> {
    let request = asked.order_json().await?;
    change(asked, StatusCode::OK, async move |node| node.move_record(request).await).await
}

const WHY_NOT_SHARDED: &str = "record moves are not supported with several shards, because the record's new key may \
    belong to another shard; copy the record in the application, and erase the old key";
