//! SQL queries and their statistics, and the tables and sessions of a database.

use lc_acl::Right;
use lc_api::sql::SqlQuery;
use lc_http::access::Access;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::exchange::IDEMPOTENCY_KEY;
use lc_http::http::StatusCode;
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::Scope;
use lc_http::{Problem, SqlPart, SqlRequest};

/// PostgreSQL's limit for an `application_name`.
const ID_BYTES_MAX: usize = 63;

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/sql/databases",
        group: Group::Sql,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Cluster,
        summary: "Lists the SQL databases.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Their names.", body: Body::Json("SqlDatabases") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(databases(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/sql/databases/{database}/statements",
        group: Group::Sql,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Cluster,
        summary: "Lists the 100 statements with the longest mean time, from all nodes and without their values.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The statements.", body: Body::Json("SqlStatements") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(statements(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/sql/databases/{database}/tables",
        group: Group::Sql,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Cluster,
        summary: "Lists the tables, views and columns that the caller may read or write. Refuses the read-only token.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "One result, or an error of SQL.", body: Body::Json("SqlResults") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(list(asked, SqlPart::Tables)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/sql/databases/{database}/sizes",
        group: Group::Sql,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Cluster,
        summary: "Estimates the sizes of the tables that the caller may read, and of their indexes. Refuses the read-only token.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "One result, or an error of SQL.", body: Body::Json("SqlResults") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(list(asked, SqlPart::Sizes)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/sql/databases/{database}/sessions",
        group: Group::Sql,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Cluster,
        summary: "Lists the sessions on all nodes, as the caller sees them in `pg_stat_activity`. Refuses the read-only token.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The sessions.", body: Body::Json("SqlSessions") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(list(asked, SqlPart::Sessions)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/sql/queries",
        group: Group::Sql,
        right: Needs::AnyUser,
        scope: Scope::Cluster,
        summary: "Runs statements in a new session of the caller, with a timeout of 25 s each. Returns at most 1,000 rows of each statement, and 2 MiB in all.",
        query: &[],
        headers: &[],
        takes: Takes::Json("SqlQuery"),
        gives: &[Gives { status: 200, meaning: "The results, or an error of SQL.", body: Body::Json("SqlResults") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(query(asked)),
    },
];

/// The read-only token is no user, and must not get an operator's privileges.
fn has_read_token(asked: &Asked) -> bool {
    asked.exchange.user.is_none() && asked.access == Access::Read
}

async fn databases(asked: &mut Asked) -> Result<Response, Problem> {
    let (inside, user) = (asked.behind.inside.clone(), asked.exchange.user.clone());
    let mut body = inside.sql(SqlRequest::Databases { user }).await?;
    if has_read_token(asked) {
        body["usable"] = serde_json::json!([]);
    }
    asked.answer(StatusCode::OK, &body)
}

async fn list(asked: &mut Asked, part: SqlPart) -> Result<Response, Problem> {
    let (user, database) = (asked.exchange.user.clone(), asked.place_text("database")?);
    if has_read_token(asked) {
        return Err(Problem::new(Kind::FORBIDDEN, "the read-only token has no privileges in SQL databases"));
    }
    if database.contains('\0') {
        return Err(Problem::invalid("database must not contain NUL"));
    }
    answer(asked, SqlRequest::List { user, database, part }).await
}

async fn statements(asked: &mut Asked) -> Result<Response, Problem> {
    let database = asked.place_text("database")?;
    answer(asked, SqlRequest::Statements(database)).await
}

async fn query(asked: &mut Asked) -> Result<Response, Problem> {
    let query: SqlQuery = asked.order_json().await?;
    if query.database.is_empty() || query.database.contains('\0') || query.sql.contains('\0') {
        return Err(Problem::invalid("database must not be empty, and neither database nor sql may contain NUL"));
    }
    if query.id.as_ref().is_some_and(|id| !(1..=ID_BYTES_MAX).contains(&id.len()) || id.contains('\0')) {
        return Err(Problem::invalid(format!("id: must have 1 to {ID_BYTES_MAX} bytes, and no NUL")));
    }
    if asked.headers.contains_key(IDEMPOTENCY_KEY) {
        return Err(Problem::invalid("Idempotency-Key: SQL statements cannot have one; a retry would run them again"));
    }
    let user = asked.exchange.user.clone();
    answer(asked, SqlRequest::Query { user, query }).await
}

async fn answer(asked: &mut Asked, request: SqlRequest) -> Result<Response, Problem> {
    let inside = asked.behind.inside.clone();
    let body = inside.sql(request).await?;
    asked.answer(StatusCode::OK, &body)
}
