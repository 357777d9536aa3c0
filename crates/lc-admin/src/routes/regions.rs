//! Regions of the cluster: listing them, joining and leaving.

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

const ANEW_IN: Parameter = Parameter {
    name: "anew_in",
    kind: ParameterKind::Text,
    meaning: "For a region that has failed permanently: tables that only it held are reinitialized, empty, in the region named here. Without this parameter, such tables block the removal.",
};

const STRANDED_AFTER: Parameter = Parameter {
    name: "after",
    kind: ParameterKind::Text,
    meaning: "`next` of the previous page. Omit it for the first page.",
};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/regions",
        group: Group::Regions,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Lists regions with their nodes.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Every region.", body: Body::Json("Regions") }],
        problems: &[],
        answer: |asked| Box::pin(list(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/regions/{region}",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Every(Merge::WhereFound),
        summary: "Removes a region from the cluster.",
        query: &[ANEW_IN],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The region was removed.", body: Body::Json("Region") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT, Kind::REFUSED, Kind::NOT_YET],
        answer: |asked| Box::pin(remove(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/regions/{region}/loss",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Named,
        summary: "Recovers from quorum loss: removes a region that failed together with a majority of the cluster's nodes, and reinitializes the control plane from this node's copy of the catalogue. Without the cluster's name, the request changes nothing and reports what may be lost.",
        query: &[],
        headers: &[],
        takes: Takes::Json("Loss"),
        gives: &[Gives {
            status: 200,
            meaning: "What may be lost, and whether the region was removed.",
            body: Body::Json("LostRegion"),
        }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(lose(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/continue-alone",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Named,
        summary: "Lets this node commit without the unreachable half of the cluster, and take over its tables with `ack=in-sync`. The unreachable nodes stay in the cluster.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "The nodes that were left behind.",
            body: Body::Json("ContinuedAlone"),
        }],
        problems: &[Kind::CONFLICT],
        answer: |asked| Box::pin(continue_alone(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/stranded",
        group: Group::Regions,
        right: Needs::AllData,
        scope: Scope::Named,
        summary: "Lists the writes that this region has made or received and that no other region is known to have, in order of arrival.",
        query: &[STRANDED_AFTER],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "A page of operations. A page other than the last may be empty.",
            body: Body::Json("StrandedWrites"),
        }],
        problems: &[],
        answer: |asked| Box::pin(stranded(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/nodes/{node}",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Removes a node from the cluster permanently. Removing a region's last node removes the region.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "The node was removed, by this request or an earlier one.",
            body: Body::Json("Node"),
        }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT, Kind::REFUSED, Kind::NOT_YET],
        answer: |asked| Box::pin(remove_node(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/nodes/{node}/renewals",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Reinitializes a node: the next data directory that registers under the node's id becomes its new incarnation.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The node's new incarnation.", body: Body::Json("Renewed") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT, Kind::REFUSED],
        answer: |asked| Box::pin(renew_node(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/nodes/{node}/certificates",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Cluster,
        summary: "Signs a new certificate for a node of the cluster. `lightcone certificate renew` uses this route.",
        query: &[],
        headers: &[],
        takes: Takes::Json("SigningRequest"),
        gives: &[Gives {
            status: 200,
            meaning: "The certificate and the trusted CAs.",
            body: Body::Json("NodeCertificate"),
        }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT, Kind::NOT_OFFERED],
        answer: |asked| Box::pin(certify(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/invitations",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Lists open invitations, and the used, expired or revoked invitations that are still on record. Tokens are never shown again.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "Every invitation, the newest first.",
            body: Body::Json("Invitations"),
        }],
        problems: &[],
        answer: |asked| Box::pin(invitations(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/invitations/{invitation}",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Revokes an unused invitation, so that its token can no longer be used to join.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "The invitation is no longer valid.",
            body: Body::Json("KnownInvitation"),
        }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(uninvite(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/invitations",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Direct,
        summary: "Creates a one-time token with which one node of a new region can join.",
        query: &[],
        headers: &[],
        takes: Takes::Json("NewInvitation"),
        gives: &[Gives {
            status: 201,
            meaning: "The token. It is shown only this once.",
            body: Body::Json("Invitation"),
        }],
        problems: &[Kind::ALREADY_EXISTS, Kind::CONFLICT, Kind::REFUSED, Kind::NOT_OFFERED, Kind::NOT_YET],
        answer: |asked| Box::pin(invite(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/join",
        group: Group::Regions,
        right: Needs::Right(Right::Admin),
        scope: Scope::Direct,
        summary: "Admits a node that presents an invitation token. `lightcone join` uses this route. Needs no other token. The body is limited to 16 KiB.",
        query: &[],
        headers: &[],
        takes: Takes::Json("Join"),
        gives: &[Gives {
            status: 200,
            meaning: "The data that the node needs to join, including its certificate.",
            body: Body::Json("Joined"),
        }],
        problems: &[
            Kind::BAD_TOKEN,
            Kind::NOT_FOUND,
            Kind::ALREADY_EXISTS,
            Kind::CONFLICT,
            Kind::REFUSED,
            Kind::NOT_OFFERED,
            Kind::NOT_YET,
        ],
        answer: |asked| Box::pin(join(asked)),
    },
];

async fn list(asked: &mut Asked) -> Result<Response, Problem> {
    look(asked, async |node| Ok(node.regions())).await
}

async fn remove(asked: &mut Asked) -> Result<Response, Problem> {
    let (name, anew_in) = (asked.place_text("region")?, asked.parameter(ANEW_IN.name).map(str::to_owned));
    change(asked, StatusCode::OK, async move |node| node.remove_region(&name, anew_in.as_deref()).await).await
}

async fn lose(asked: &mut Asked) -> Result<Response, Problem> {
    let (name, body): (String, Value) = (asked.place_text("region")?, asked.order_json().await?);
    change(asked, StatusCode::OK, async move |node| node.lose_region(&name, &body).await).await
}

async fn continue_alone(asked: &mut Asked) -> Result<Response, Problem> {
    change(asked, StatusCode::OK, async move |node| node.continue_alone().await).await
}

async fn stranded(asked: &mut Asked) -> Result<Response, Problem> {
    let after = asked.parameter(STRANDED_AFTER.name).map(str::to_owned);
    look(asked, async move |node| node.stranded(after.as_deref()).await).await
}

async fn invite(asked: &mut Asked) -> Result<Response, Problem> {
    let body: Value = asked.order_json().await?;
    change(asked, StatusCode::CREATED, async move |node| node.invite(&body).await).await
}

async fn join(asked: &mut Asked) -> Result<Response, Problem> {
    let body: Value = asked.stranger_json().await?;
    change(asked, StatusCode::OK, async move |node| node.join(&body).await).await
}

async fn remove_node(asked: &mut Asked) -> Result<Response, Problem> {
    let id = node_id(asked)?;
    change(asked, StatusCode::OK, async move |node| node.remove_node(id).await).await
}

async fn renew_node(asked: &mut Asked) -> Result<Response, Problem> {
    let id = node_id(asked)?;
    change(asked, StatusCode::OK, async move |node| node.renew_node(id).await).await
}

async fn certify(asked: &mut Asked) -> Result<Response, Problem> {
    if asked.relayed.is_some() {
        return Err(Problem::new(Kind::NOT_OFFERED, "a certificate is not signed for a request that a node relays"));
    }
    let id = node_id(asked)?;
    let body: Value = asked.order_json().await?;
    change(asked, StatusCode::OK, async move |node| node.certify(id, &body).await).await
}

fn node_id(asked: &Asked) -> Result<u16, Problem> {
    let text = asked.place_text("node")?;
    text.parse().map_err(|_| Problem::invalid("a node id must be a number; see GET /v1/regions"))
}

async fn invitations(asked: &mut Asked) -> Result<Response, Problem> {
    look(asked, async |node| Ok(node.invitations())).await
}

async fn uninvite(asked: &mut Asked) -> Result<Response, Problem> {
    let id = asked.place_text("invitation")?;
    change(asked, StatusCode::OK, async move |node| node.uninvite(&id).await).await
}
