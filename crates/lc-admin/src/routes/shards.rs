//! The shards of the cluster.

use lc_acl::Right;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::Scope;

use super::actions::{change, look};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/shards",
        group: Group::Regions,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Cluster,
        summary: "Lists the shards with their slots and nodes, as this node sees them. The header `Lightcone-Shard: N` \
            sends another admin request to shard N.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "The shards; none until they are enabled.",
            body: Body::Json("Shards"),
        }],
        problems: &[],
        answer: |asked| Box::pin(look(asked, async |node| Ok(node.list_shards()))),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/shards",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Cluster,
        summary: "Enables shards: the cluster becomes shard 0 with all slots. From then on the keys of a transaction, a \
            script or an atomic command must be in one slot. This cannot be undone.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Shards are enabled.", body: Body::Json("Shards") }],
        problems: &[Kind::CONFLICT],
        answer: |asked| Box::pin(change(asked, StatusCode::OK, async |node| node.enable_shards().await)),
    },
];
