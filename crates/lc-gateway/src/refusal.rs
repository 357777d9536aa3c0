//! The responses that the gateway makes itself. Each names its code in the header `Lightcone-Gateway-Error`.

use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::{HeaderMap, Response, StatusCode};

use crate::body::Body;
use crate::headers::GATEWAY_ERROR;

/// Why a request has no response from the application.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Refusal {
    BadRequest,
    BadHop,
    Loop,
    ForbiddenRegion,
    UnknownService,
    Unavailable,
    SessionBehind,
    OutcomeUnknown,
    Timeout,
    BadResponse,
    TooManyRequests,
}

impl Refusal {
    pub(crate) const ALL: [Refusal; 11] = [
        Refusal::BadRequest,
        Refusal::BadHop,
        Refusal::Loop,
        Refusal::ForbiddenRegion,
        Refusal::UnknownService,
        Refusal::Unavailable,
        Refusal::SessionBehind,
        Refusal::OutcomeUnknown,
        Refusal::Timeout,
        Refusal::BadResponse,
        Refusal::TooManyRequests,
    ];

    /// The refusal in another gateway's response.
    pub(crate) fn of_response(headers: &HeaderMap) -> Option<Refusal> {
        let code = headers.get(GATEWAY_ERROR)?;
        // A newer gateway may have more codes, and nothing is known about their effect.
        Some(Refusal::ALL.into_iter().find(|known| code == known.code()).unwrap_or(Refusal::OutcomeUnknown))
    }

    pub(crate) fn code(self) -> &'static str {
        self.describe().1
    }

    /// Whether the application certainly has not received the request, and another destination might accept it.
    pub(crate) fn is_undelivered(self) -> bool {
        !matches!(
            self,
            Refusal::BadRequest
                | Refusal::TooManyRequests
                | Refusal::OutcomeUnknown
                | Refusal::Timeout
                | Refusal::BadResponse
        )
    }

    /// Whether a canary holds this against the application.
    pub(crate) fn is_server_failure(self) -> bool {
        matches!(self, Refusal::Unavailable | Refusal::OutcomeUnknown | Refusal::Timeout | Refusal::BadResponse)
    }

    /// The refusal to report after a later attempt has failed too. `Unavailable` says least about the problem.
    pub(crate) fn or_more_telling(self, later: Refusal) -> Refusal {
        if later == Refusal::Unavailable { self } else { later }
    }

    pub(crate) fn response(self) -> Response<Body> {
        let (status, code, text) = self.describe();
        let mut response = Response::new(Body::Full(format!("{text}\n").into()));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.insert(GATEWAY_ERROR, HeaderValue::from_static(code));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        if status == StatusCode::SERVICE_UNAVAILABLE || status == StatusCode::TOO_MANY_REQUESTS {
            headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }

    fn describe(self) -> (StatusCode, &'static str, &'static str) {
        let unavailable = StatusCode::SERVICE_UNAVAILABLE;
        match self {
            Refusal::BadRequest => (
                StatusCode::BAD_REQUEST,
                "bad_request",
                "The request needs a path, one valid Host header, and a complete body that is plain or chunked.",
            ),
            Refusal::TooManyRequests => (
                StatusCode::TOO_MANY_REQUESTS,
                "too_many_requests",
                "Too many requests or uploads are running. The request was not processed; retry.",
            ),
            Refusal::BadResponse => (
                StatusCode::BAD_GATEWAY,
                "bad_response",
                "The application's response is invalid or has too many headers. The request may have been processed.",
            ),
            Refusal::BadHop => (
                StatusCode::FORBIDDEN,
                "bad_hop",
                "The Lightcone-Hop header is invalid. All gateways need the same secret and correct clocks.",
            ),
            Refusal::Loop => (
                StatusCode::LOOP_DETECTED,
                "loop",
                "The request reached the wrong gateway. Check --upstream and the service's addresses.",
            ),
            Refusal::ForbiddenRegion => (
                StatusCode::MISDIRECTED_REQUEST,
                "forbidden_region",
                "The placement of the data or the service does not permit this request here. It was not processed.",
            ),
            Refusal::UnknownService => {
                (unavailable, "unknown_service", "The service is no longer declared. The request was not processed.")
            }
            Refusal::Unavailable => {
                (unavailable, "unavailable", "No permitted region is reachable. The request was not processed; retry.")
            }
            Refusal::SessionBehind => (
                unavailable,
                "session_behind",
                "Your earlier changes have not reached this region yet. The request was not processed; retry.",
            ),
            Refusal::OutcomeUnknown => (
                StatusCode::BAD_GATEWAY,
                "outcome_unknown",
                "The connection to the application failed. The request may have been processed.",
            ),
            Refusal::Timeout => (
                StatusCode::GATEWAY_TIMEOUT,
                "timeout",
                "The application did not respond in time. The request may have been processed.",
            ),
        }
    }
}
