//! The web console: the files that browsers load, compiled into the program. Its data comes from the HTTP API's other routes, with their guard.

use axum::Router;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use crate::Problem;

/// A built file. `console/build.mjs` makes them all from the sources in `console/`.
struct File {
    path: &'static str,
    kind: &'static str,
    /// Compressed by gzip; every browser takes it that way.
    packed: &'static [u8],
}

static PAGE: File =
    File { path: "/", kind: "text/html; charset=utf-8", packed: include_bytes!("console/index.html.gz") };

static PARTS: &[File] = &[
    File {
        path: "/console.js",
        kind: "text/javascript; charset=utf-8",
        packed: include_bytes!("console/console.js.gz"),
    },
    File { path: "/console.css", kind: "text/css; charset=utf-8", packed: include_bytes!("console/console.css.gz") },
    File {
        path: "/licences.txt",
        kind: "text/plain; charset=utf-8",
        packed: include_bytes!("console/licences.txt.gz"),
    },
];

/// The routes of the files. They need no token: the page asks for it.
pub(crate) fn router() -> Router {
    let router = Router::new().route(PAGE.path, get(async |headers: HeaderMap| page(&headers)));
    PARTS.iter().fold(router, |router, file| {
        router.route(file.path, get(move |headers: HeaderMap| async move { file.answer(&headers) }))
    })
}

/// Only browsers get the page. Other programs that ask for `/` have taken the wrong path, and are told so.
fn page(headers: &HeaderMap) -> Response {
    let accepted = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    if accepted.into_iter().any(|kinds| kinds.contains("text/html")) {
        return PAGE.answer(headers);
    }
    Problem::not_found(
        "no such path; GET /v1/openapi.json lists all paths, and browsers get the console at this address",
    )
    .into_response()
}

impl File {
    fn answer(&self, headers: &HeaderMap) -> Response {
        let tag = self.tag();
        let is_known = headers.get(header::IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == tag.as_bytes());
        let mut response = match is_known {
            true => StatusCode::NOT_MODIFIED.into_response(),
            false => self.packed.into_response(),
        };
        let fixed = [
            (header::CONTENT_TYPE, self.kind),
            (header::CONTENT_ENCODING, "gzip"),
            // The next release has other files under the same names, so a browser asks each time whether its copy is still right.
            (header::CACHE_CONTROL, "no-cache"),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::REFERRER_POLICY, "no-referrer"),
        ];
        for (name, value) in fixed {
            // In place of the type that bytes have by themselves.
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        if let Ok(tag) = HeaderValue::from_str(&tag) {
            response.headers_mut().insert(header::ETAG, tag);
        }
        response
    }

    /// The checksum and the length with which gzip ends each file (RFC 1952, section 2.3.1).
    fn tag(&self) -> String {
        let end = &self.packed[self.packed.len().saturating_sub(8)..];
        format!("\"{}\"", end.iter().map(|byte| format!("{byte:02x}")).collect::<String>())
    }
}

/// The page loads, asks and sends nothing elsewhere, and no other page may frame it. The only picture in it is its icon.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

#[cfg(test)]
mod tests {
    use axum::http::{HeaderMap, HeaderValue, StatusCode, header};

    use super::{PAGE, PARTS, page};

    fn with(name: header::HeaderName, value: &str) -> HeaderMap {
        HeaderMap::from_iter([(name, HeaderValue::from_str(value).expect("a header value"))])
    }

    #[test]
    fn browsers_get_the_page_and_programs_a_problem() {
        let browser = page(&with(header::ACCEPT, "text/html,application/xhtml+xml,*/*;q=0.8"));
        assert_eq!(
            (browser.status(), &browser.headers()[header::CONTENT_ENCODING]),
            (StatusCode::OK, &HeaderValue::from_static("gzip"))
        );
        for program in [HeaderMap::new(), with(header::ACCEPT, "*/*"), with(header::ACCEPT, "application/json")] {
            assert_eq!(page(&program).status(), StatusCode::NOT_FOUND, "{program:?}");
        }
    }

    #[test]
    fn a_file_has_one_type() {
        for file in PARTS {
            let answer = file.answer(&HeaderMap::new());
            let kinds: Vec<_> = answer.headers().get_all(header::CONTENT_TYPE).iter().collect();
            assert_eq!(kinds, [file.kind], "browsers run no script whose type is in doubt");
        }
    }

    #[test]
    fn a_file_that_the_browser_has_is_not_sent_again() {
        for file in PARTS.iter().chain([&PAGE]) {
            assert_eq!(file.answer(&with(header::IF_NONE_MATCH, &file.tag())).status(), StatusCode::NOT_MODIFIED);
            assert_eq!(file.answer(&with(header::IF_NONE_MATCH, "\"0\"")).status(), StatusCode::OK);
        }
    }

    #[test]
    fn the_first_load_is_small() {
        let bytes: usize = PARTS.iter().chain([&PAGE]).map(|file| file.packed.len()).sum();
        assert!(bytes <= 150_000, "{bytes} bytes compressed");
    }
}
