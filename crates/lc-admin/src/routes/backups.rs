//! A backup of this region, downloaded piece by piece.

use bytes::Bytes;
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
use serde_json::Value;

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Post,
        path: "/v1/backups",
        group: Group::Backups,
        right: Needs::Right(Right::Admin),
        scope: Scope::Named,
        summary: "Starts a backup of this region. Only one backup runs at a time. `lightcone backup` uses all of these routes.",
        query: &[],
        headers: &[],
        takes: Takes::MaybeJson("NewBackup"),
        gives: &[Gives { status: 201, meaning: "The backup has started.", body: Body::Json("Backup") }],
        problems: &[Kind::CONFLICT],
        answer: |asked| Box::pin(begin(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/backups/{backup}/rows",
        group: Group::Backups,
        right: Needs::AllData,
        scope: Scope::Named,
        summary: "Returns the next rows of a full backup, about 4 MiB.",
        query: &[AFTER_ROW],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Records; none after the last row.", body: Body::Bytes }],
        problems: &[Kind::NOT_FOUND, Kind::BUSY],
        answer: |asked| Box::pin(rows(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/backups/{backup}/end",
        group: Group::Backups,
        right: Needs::Right(Right::Admin),
        scope: Scope::Named,
        summary: "Returns the end point of the backup: the state of the records at the first call of this route.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "The end point, which is durable on this node.",
            body: Body::Json("BackupEnd"),
        }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(end(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/backups/{backup}/entries",
        group: Group::Backups,
        right: Needs::AllData,
        scope: Scope::Named,
        summary: "Returns the next journal entries up to the end point, about 4 MiB.",
        query: &[AFTER_ENTRY],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Records; none after the last entry.", body: Body::Bytes }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT, Kind::BUSY],
        answer: |asked| Box::pin(entries(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/backups/{backup}",
        group: Group::Backups,
        right: Needs::Right(Right::Admin),
        scope: Scope::Named,
        summary: "Releases the resources that the node holds for a backup. The node also releases them after two minutes without a request.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The backup is closed.", body: Body::Json("BackupOver") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(finish(asked)),
    },
];

async fn begin(asked: &mut Asked) -> Result<Response, Problem> {
    let body: Value = asked.json_or_default().await?;
    let begun = asked.exchange.node()?.begin_backup(&body).await?;
    asked.answer(StatusCode::CREATED, &begun)
}

async fn rows(asked: &mut Asked) -> Result<Response, Problem> {
    let after = asked.parameter("after").unwrap_or_default();
    let after = bytes_of(after).ok_or_else(|| Problem::invalid("after: must be a row key in hexadecimal"))?;
    let id = asked.place_text("backup")?;
    let rows = asked.exchange.node()?.backup_rows(&id, after).await?;
    asked.answer_octets(rows)
}

async fn end(asked: &mut Asked) -> Result<Response, Problem> {
    let id = asked.place_text("backup")?;
    let end = asked.exchange.node()?.end_backup(&id).await?;
    asked.answer(StatusCode::OK, &end)
}

async fn entries(asked: &mut Asked) -> Result<Response, Problem> {
    let from = asked.number("after", 0, u64::MAX)?.unwrap_or(0);
    let id = asked.place_text("backup")?;
    let entries = asked.exchange.node()?.backup_entries(&id, from).await?;
    asked.answer_octets(entries)
}

async fn finish(asked: &mut Asked) -> Result<Response, Problem> {
    let id = asked.place_text("backup")?;
    let over = asked.exchange.node()?.finish_backup(&id)?;
    asked.answer(StatusCode::OK, &over)
}

fn bytes_of(hex: &str) -> Option<Bytes> {
    let (pairs, rest) = hex.as_bytes().as_chunks::<2>();
    let byte = |pair: &[u8; 2]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    if rest.is_empty() { pairs.iter().map(byte).collect() } else { None }
}

const AFTER_ROW: Parameter = Parameter {
    name: "after",
    kind: ParameterKind::Text,
    meaning: "The key of the last row received, in hexadecimal. Omit it to start at the first row.",
};
const AFTER_ENTRY: Parameter = Parameter {
    name: "after",
    kind: ParameterKind::Whole,
    meaning: "The position given in the record of the last entry received. Omit it to start at the first entry.",
};
