//! The kinds of problems: status, code, title and meaning of each, in one list.

use axum::http::StatusCode;

/// A kind of problem. Its code is stable; its texts may change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Kind {
    /// The HTTP status.
    pub status: StatusCode,
    /// The name that programs match on.
    pub code: &'static str,
    /// A short description.
    pub title: &'static str,
    /// The meaning for the caller, for the description.
    pub meaning: &'static str,
    /// Seconds after which the same request may succeed.
    pub retry_after_s: Option<u8>,
}

const fn kind(status: StatusCode, code: &'static str, title: &'static str, meaning: &'static str) -> Kind {
    Kind { status, code, title, meaning, retry_after_s: None }
}

/// A kind for temporary problems.
const fn passing(status: StatusCode, code: &'static str, title: &'static str, meaning: &'static str) -> Kind {
    Kind { status, code, title, meaning, retry_after_s: Some(1) }
}

/// The request is wrong, or an object that it names does not exist.
#[allow(missing_docs, reason = "each has a meaning")]
impl Kind {
    pub const INVALID: Kind = kind(
        StatusCode::BAD_REQUEST,
        "invalid_request",
        "Invalid request",
        "The request is invalid. A retry will fail too.",
    );
    pub const BAD_TOKEN: Kind = kind(
        StatusCode::BAD_REQUEST,
        "bad_token",
        "Token not accepted",
        "The session or invitation token is forged, already used, from another cluster or from the future. Get a new token.",
    );
    pub const BAD_CURSOR: Kind = kind(
        StatusCode::BAD_REQUEST,
        "bad_cursor",
        "Cursor not accepted",
        "The cursor of a change feed is damaged or forged, or belongs to another table, shard or cluster.",
    );
    pub const UNAUTHORIZED: Kind = kind(
        StatusCode::UNAUTHORIZED,
        "unauthorized",
        "Unauthorized",
        "The token, or the user's password, is missing or wrong.",
    );
    pub const FORBIDDEN: Kind = kind(
        StatusCode::FORBIDDEN,
        "forbidden",
        "Forbidden",
        "The user lacks a permission. The detail names the rule.",
    );
    pub const READ_ONLY: Kind =
        kind(StatusCode::FORBIDDEN, "read_only", "Read-only token", "The token permits reads only.");
    pub const FOREIGN_HOST: Kind = kind(
        StatusCode::FORBIDDEN,
        "foreign_host",
        "Host name not allowed",
        "Without a token, the HTTP API accepts only IP addresses and `localhost` as the host.",
    );
    pub const FOREIGN_ORIGIN: Kind = kind(
        StatusCode::FORBIDDEN,
        "foreign_origin",
        "Origin not allowed",
        "Without a token, the HTTP API refuses requests from web pages served by other machines.",
    );
    pub const NOT_FOUND: Kind = kind(
        StatusCode::NOT_FOUND,
        "not_found",
        "Not found",
        "The path does not exist, or the object that it names does not exist.",
    );
    pub const NO_SUCH_TABLE: Kind =
        kind(StatusCode::NOT_FOUND, "no_such_table", "No such table", "No table of this name is declared here.");
    pub const NO_SUCH_RECORD: Kind =
        kind(StatusCode::NOT_FOUND, "no_such_record", "No such record", "No record has this key.");
    pub const NO_SUCH_ELEMENT: Kind = kind(
        StatusCode::NOT_FOUND,
        "no_such_element",
        "No such element",
        "The record has no such field or member, or there is no record.",
    );
    pub const METHOD: Kind = kind(
        StatusCode::METHOD_NOT_ALLOWED,
        "method_not_allowed",
        "Method not allowed",
        "The path does not support this method. `Allow` lists the supported methods.",
    );
    pub const WRONG_TYPE: Kind =
        kind(StatusCode::CONFLICT, "wrong_type", "Wrong type", "The record holds a value of another type.");
    pub const CONFLICT: Kind = kind(
        StatusCode::CONFLICT,
        "conflict",
        "Conflict",
        "Another change was made first. Read the current state before you retry.",
    );
    pub const ALREADY_EXISTS: Kind =
        kind(StatusCode::CONFLICT, "already_exists", "Already exists", "An object with this name already exists.");
    pub const REPAIR_UNDER_WAY: Kind = kind(
        StatusCode::CONFLICT,
        "repair_under_way",
        "Repair in progress",
        "This node is being repaired already: see GET /v1/repairs.",
    );
    pub const CATCHING_UP: Kind = kind(
        StatusCode::CONFLICT,
        "catching_up",
        "Catching up",
        "This node is already receiving records from other regions. That transfer includes the records that differ.",
    );
    pub const CURSOR_EXPIRED: Kind = kind(
        StatusCode::GONE,
        "cursor_expired",
        "Cursor expired",
        "This node does not have all changes after the cursor. Try another node, or start again with a snapshot.",
    );
    pub const CHANGED: Kind = kind(
        StatusCode::PRECONDITION_FAILED,
        "changed",
        "Precondition failed",
        "The If-Match or If-None-Match precondition failed. `context` and `ETag` give the record's current context.",
    );
    pub const TOO_LARGE: Kind = kind(
        StatusCode::PAYLOAD_TOO_LARGE,
        "too_large",
        "Too large",
        "A key, value, request body or response exceeds its size limit.",
    );
    pub const NOT_JSON: Kind = kind(
        StatusCode::UNSUPPORTED_MEDIA_TYPE,
        "not_json",
        "Unsupported body",
        "This path does not accept the body's Content-Type.",
    );
    pub const REFUSED: Kind = kind(
        StatusCode::UNPROCESSABLE_ENTITY,
        "refused",
        "Unsatisfiable policy",
        "The dials contradict each other or the cluster. `detail` names the nearest setting that can be satisfied.",
    );
    pub const TOO_MANY_TRIES: Kind = passing(
        StatusCode::TOO_MANY_REQUESTS,
        "too_many_tries",
        "Too many attempts",
        "Callers without the node's token exceeded their shared rate limit. Wait, or send the token.",
    );
    pub const ELSEWHERE: Kind = kind(
        StatusCode::MISDIRECTED_REQUEST,
        "elsewhere",
        "Stored in another region",
        "The table's placement excludes this region. `detail` names the regions to connect to.",
    );
    pub const NOT_YET: Kind = kind(
        StatusCode::NOT_IMPLEMENTED,
        "not_yet",
        "Not yet",
        "This setting is not implemented yet. `detail` names the nearest setting that is.",
    );
    pub const NOT_OFFERED: Kind =
        kind(StatusCode::NOT_IMPLEMENTED, "not_offered", "Not supported", "This node does not support the operation.");
}

/// The request may be right, but the node or the cluster cannot carry it out, at least not at the moment.
#[allow(missing_docs, reason = "each has a meaning")]
impl Kind {
    pub const STOPPED: Kind = kind(
        StatusCode::INTERNAL_SERVER_ERROR,
        "stopped",
        "The node must stop",
        "The node's data or disk can no longer be trusted. Use another node.",
    );
    pub const INTERNAL: Kind =
        kind(StatusCode::INTERNAL_SERVER_ERROR, "internal", "Internal error", "A bug in the node. Please report it.");
    pub const UNAVAILABLE: Kind = passing(
        StatusCode::SERVICE_UNAVAILABLE,
        "unavailable",
        "Unavailable",
        "The node cannot serve the request now.",
    );
    pub const UNREACHABLE: Kind = passing(
        StatusCode::SERVICE_UNAVAILABLE,
        "unreachable",
        "Region unreachable",
        "A region that the request needs is unreachable.",
    );
    pub const RETRY: Kind =
        passing(StatusCode::SERVICE_UNAVAILABLE, "retry", "Try again", "The same request may succeed in a moment.");
    pub const BUSY: Kind = passing(
        StatusCode::SERVICE_UNAVAILABLE,
        "busy",
        "Busy",
        "Bodies in flight use all the memory reserved for them.",
    );
    pub const NO_QUORUM: Kind = passing(
        StatusCode::SERVICE_UNAVAILABLE,
        "no_quorum",
        "Too few regions responded",
        "Fewer regions responded than the read requires. `detail` names them.",
    );
    pub const STALE: Kind = passing(
        StatusCode::SERVICE_UNAVAILABLE,
        "stale",
        "Too stale",
        "No reachable region is known to be fresh enough for the read.",
    );
    pub const BEHIND: Kind = passing(
        StatusCode::SERVICE_UNAVAILABLE,
        "behind",
        "Behind the session",
        "Neither this region nor any reachable region has all the writes that the session has seen. `detail` says what is missing.",
    );
    pub const NO_HOME: Kind = passing(
        StatusCode::SERVICE_UNAVAILABLE,
        "no_home",
        "Home region unavailable",
        "The record's home region is unreachable, or a failover is in progress. The request was not executed.",
    );
    pub const TIMEOUT: Kind = kind(
        StatusCode::GATEWAY_TIMEOUT,
        "timeout",
        "Timeout",
        "The request timed out. A write may still have been applied.",
    );
    pub const NO_ACK: Kind = kind(
        StatusCode::GATEWAY_TIMEOUT,
        "no_ack",
        "Too few regions have the write",
        "The detail says how many regions have the write. It is not undone and replication continues, but if its table has a home, a failover can discard it.",
    );

    pub const UNKNOWN: Kind = kind(
        StatusCode::GATEWAY_TIMEOUT,
        "unknown",
        "Outcome unknown",
        "The write was forwarded to the primary, but no reply confirmed the outcome. It may or may not have been applied.",
    );

    pub const SOLD_OUT: Kind = kind(
        StatusCode::CONFLICT,
        "sold_out",
        "Sold out",
        "All shares of the bounded counter together have fewer units than requested.",
    );
    pub const NO_SHARE: Kind = passing(
        StatusCode::SERVICE_UNAVAILABLE,
        "no_share",
        "No share at this node",
        "The bounded counter has enough units, but this node's share does not. The node has asked the others for units.",
    );

    /// Every kind, by status.
    pub const ALL: &[Kind] = &[
        Kind::INVALID,
        Kind::BAD_TOKEN,
        Kind::BAD_CURSOR,
        Kind::UNAUTHORIZED,
        Kind::FORBIDDEN,
        Kind::READ_ONLY,
        Kind::FOREIGN_HOST,
        Kind::FOREIGN_ORIGIN,
        Kind::NOT_FOUND,
        Kind::NO_SUCH_TABLE,
        Kind::NO_SUCH_RECORD,
        Kind::NO_SUCH_ELEMENT,
        Kind::METHOD,
        Kind::WRONG_TYPE,
        Kind::CONFLICT,
        Kind::ALREADY_EXISTS,
        Kind::REPAIR_UNDER_WAY,
        Kind::CATCHING_UP,
        Kind::SOLD_OUT,
        Kind::CURSOR_EXPIRED,
        Kind::CHANGED,
        Kind::TOO_LARGE,
        Kind::NOT_JSON,
        Kind::ELSEWHERE,
        Kind::REFUSED,
        Kind::TOO_MANY_TRIES,
        Kind::STOPPED,
        Kind::INTERNAL,
        Kind::NOT_YET,
        Kind::NOT_OFFERED,
        Kind::UNAVAILABLE,
        Kind::UNREACHABLE,
        Kind::RETRY,
        Kind::BUSY,
        Kind::NO_QUORUM,
        Kind::STALE,
        Kind::BEHIND,
        Kind::NO_HOME,
        Kind::NO_SHARE,
        Kind::TIMEOUT,
        Kind::NO_ACK,
        Kind::UNKNOWN,
    ];
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Kind;

    #[test]
    fn every_code_names_one_kind_and_the_list_is_by_status() {
        let codes: BTreeSet<&str> = Kind::ALL.iter().map(|kind| kind.code).collect();
        assert_eq!(codes.len(), Kind::ALL.len());
        assert!(Kind::ALL.is_sorted_by_key(|kind| kind.status));
    }
}
