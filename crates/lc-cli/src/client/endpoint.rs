//! A client for a node's HTTP endpoint: operators' commands send a request, and get an answer or an error with the next step.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::Duration;

use lc_api::long_requests;
use lc_env::{Clock, RealClock};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::http::{Answer, Target, Trust};
use crate::Error;
use crate::client::options::{DEFAULT_AT, EndpointOptions};
use crate::output::shown::printable;

/// The endpoint of the node that is asked.
pub struct NodeEndpoint {
    target: Target,
    option: &'static str,
    token_file: Option<PathBuf>,
}

/// The body of a successful answer.
#[derive(Debug)]
pub struct Body {
    /// The unchanged text; `{}` if it was empty.
    pub text: String,
    /// The URL of the answering node, for messages.
    from: String,
}

/// The operator's next step for each code of a problem.
pub type NextSteps<'a> = &'a [(&'a str, &'a str)];

impl NodeEndpoint {
    /// Reads the files with the token and the authority. Does not connect yet.
    pub fn open(options: &EndpointOptions) -> Result<NodeEndpoint, Error> {
        let trust = options.authority.as_deref().map_or(Trust::Nobody, Trust::Signer);
        let is_typed = std::env::args().any(|word| word == "--at" || word.starts_with("--at="));
        let is_set = !is_typed && std::env::var("LIGHTCONE_AT").is_ok_and(|url| url == options.at);
        let option = if is_set { "LIGHTCONE_AT" } else { "--at" };
        let mut node = NodeEndpoint::at(option, &options.at, trust, options.token_file.as_deref())?;
        node.target.shard = options.shard;
        Ok(node)
    }

    /// The endpoint at a URL; messages name `option` as the source of the URL.
    pub fn at(
        option: &'static str,
        url: &str,
        trust: Trust<'_>,
        token_file: Option<&Path>,
    ) -> Result<NodeEndpoint, Error> {
        let token = token_file.map(first_line).transpose()?;
        let target = Target::parse(option, url, trust, token)?;
        Ok(NodeEndpoint { target, option, token_file: token_file.map(Path::to_owned) })
    }

    /// The endpoint's URL.
    pub fn shown(&self) -> String {
        self.target.shown()
    }

    /// Sends a request. A refusal becomes an error with the node's own text and the next step for its code, from `next` or from the usual ones.
    pub async fn ask(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
        next: NextSteps<'_>,
    ) -> Result<Body, Error> {
        let body = body.map(Value::to_string);
        let answer = match long_requests::is_long(method, path) {
            true => self.ask_long(method, path, body.as_deref()).await,
            false => self.target.ask(method, path, body.as_deref(), TIMEOUT).await,
        };
        let answer = answer.map_err(|error| self.unanswered(&error.to_string()))?;
        match answer.status {
            200..300 => Ok(Body {
                text: if answer.body.is_empty() { "{}".to_owned() } else { answer.body },
                from: self.shown(),
            }),
            _ => Err(self.refusal(&answer, next)),
        }
    }

    /// Waits for the response while the node is alive, and shows the elapsed time on a terminal.
    async fn ask_long(&self, method: &str, path: &str, body: Option<&str>) -> Result<Answer, Error> {
        let clock = RealClock::new();
        let began = clock.monotonic();
        let failure = async {
            loop {
                tokio::time::sleep(long_requests::PROBE_INTERVAL).await;
                // Any status will do: a drained node reports that it is unhealthy.
                if let Err(error) = self.target.ask("GET", "/health", None, long_requests::PROBE_LIMIT).await {
                    return Error::Asked(format!("the outcome of {method} {path} is unknown: {error}"));
                }
                if std::io::stderr().is_terminal() {
                    eprintln!("the node is still working after {} s", (clock.monotonic() - began).as_secs());
                }
            }
        };
        tokio::select! {
            biased;
            response = self.target.ask(method, path, body, long_requests::LIMIT) => response,
            failure = failure => Err(failure),
        }
    }

    /// Like [`NodeEndpoint::ask`] without a body; `None` if the node answers 404.
    pub async fn ask_if_found(&self, method: &str, path: &str) -> Result<Option<Body>, Error> {
        let answer = self.target.ask(method, path, None, TIMEOUT).await;
        let answer = answer.map_err(|error| self.unanswered(&error.to_string()))?;
        match answer.status {
            200..300 => Ok(Some(Body { text: answer.body, from: self.shown() })),
            404 => Ok(None),
            _ => Err(self.refusal(&answer, &[])),
        }
    }

    /// Posts raw bytes. Refusals are handled as in [`NodeEndpoint::ask`].
    pub async fn upload(&self, path: &str, body: bytes::Bytes, next: NextSteps<'_>) -> Result<Body, Error> {
        let answer = self.target.upload(path, body, TIMEOUT).await.map_err(|it| self.unanswered(&it.to_string()))?;
        match answer.status {
            200..300 => Ok(Body { text: answer.body, from: self.shown() }),
            _ => Err(self.refusal(&answer, next)),
        }
    }

    /// Downloads bytes. Refusals are handled as in [`NodeEndpoint::ask`].
    pub async fn fetch(&self, path: &str, next: NextSteps<'_>) -> Result<Vec<u8>, Error> {
        match self.target.fetch(path, TIMEOUT).await? {
            (200..300, bytes) => Ok(bytes),
            (status, bytes) => {
                Err(self.refusal(&Answer { status, body: String::from_utf8_lossy(&bytes).into_owned() }, next))
            }
        }
    }

    /// Adds the next step to an error, unless it has one.
    fn unanswered(&self, error: &str) -> Error {
        if error.contains('\n') {
            return Error::Asked(error.to_owned());
        }
        let for_all = if self.option == "--at" { ", or set LIGHTCONE_AT for all commands" } else { "" };
        let mut text = format!(
            "{error}\nis the node running? `lightcone fault list` shows the regions and ports of a dev \
             cluster; select another node with {}{for_all}",
            self.option
        );
        if self.shown() == DEFAULT_AT {
            text += "\nto connect to a standalone node, source the `operator.sh` in its directory, for example `. \
                /var/lib/lightcone/node/operator.sh`";
        }
        Error::Asked(text)
    }

    /// A refusal as an error. If the token was refused, the file that it came from is at fault.
    fn refusal(&self, answer: &Answer, next: NextSteps<'_>) -> Error {
        match self.token_file.as_deref().filter(|_| answer.status == 401) {
            Some(file) => Error::Asked(format!("{}: {}", file.display(), wrong_token(file, &self.shown()))),
            None => refusal(answer, next),
        }
    }
}

impl Body {
    /// A message about a change, preceded by the cluster's name, so that nobody changes the wrong cluster unawares. Nodes send the name only in answers to
    /// changes.
    pub fn in_cluster(&self, text: String) -> String {
        match self.cluster() {
            Some(cluster) => format!("cluster {cluster}: {text}"),
            None => text,
        }
    }

    /// The name of the changed cluster, if the answer contains it.
    pub fn cluster(&self) -> Option<String> {
        let answer: Value = serde_json::from_str(&self.text).unwrap_or_default();
        answer["cluster"].as_str().map(printable)
    }

    /// The answer parsed as JSON.
    pub fn json(&self) -> Result<Value, Error> {
        serde_json::from_str(&self.text).map_err(|error| {
            Error::Asked(format!("{} did not answer with JSON ({error}); is it a Lightcone node?", self.from))
        })
    }

    /// The response as a type of `lc-api`.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, Error> {
        serde_json::from_value(self.json()?).map_err(|error| {
            let why = printable(&error.to_string());
            Error::Asked(format!("{} sent an unexpected response ({why}); does it run another version?", self.from))
        })
    }

    /// The named list in the answer.
    pub fn list(&self, name: &str) -> Result<Vec<Value>, Error> {
        match self.json()?.get_mut(name).map(Value::take) {
            Some(Value::Array(items)) => Ok(items),
            _ => Err(Error::Asked(format!(
                "the response from {} has no {name}; check that the node runs a compatible version",
                self.from
            ))),
        }
    }
}

/// The first line of a file, without its line break.
pub fn first_line(path: &Path) -> Result<String, Error> {
    lc_env::read_first_line(path).map_err(Error::system(format!("read {}", path.display())))
}

/// Why a node has refused the token of this file.
fn wrong_token(file: &Path, node: &str) -> String {
    let line = lc_env::read_first_line(file).unwrap_or_default();
    if line.trim().is_empty() {
        return "the file's first line is empty; it must contain the node's token".to_owned();
    }
    lc_env::unseen_character(&line).unwrap_or_else(|| {
        if line.contains(':') {
            return format!("{node} rejected this NAME:PASSWORD; the password is wrong, or the user is disabled");
        }
        format!(
            "{node} rejected the token; the correct token is in the file that `http.token_file` names in that \
             node's node.toml, or else in operator.token in its data directory"
        )
    })
}

fn refusal(answer: &Answer, next: NextSteps<'_>) -> Error {
    let problem: Value = serde_json::from_str(&answer.body).unwrap_or_default();
    let said = problem["detail"].as_str().or_else(|| problem["title"].as_str()).map(printable);
    let said = said.unwrap_or_else(|| format!("HTTP status {}", answer.status));
    let code = problem["code"].as_str().unwrap_or_default();
    let step = next.iter().chain(USUAL_NEXT_STEPS).find(|(known, _)| *known == code).map(|(_, step)| *step);
    let text = step.map_or_else(|| said.clone(), |step| format!("{said}\n{step}"));
    Error::Refused { code: code.to_owned(), text }
}

/// Next steps that do not depend on the request.
const USUAL_NEXT_STEPS: NextSteps<'static> = &[
    ("unauthorized", "pass --token-file FILE, a file whose first line is the node's token"),
    ("foreign_host", "address the node by its IP address, or set http.token_file in its node.toml"),
    ("no_such_table", "`lightcone table list` shows the existing tables"),
    ("conflict", "nothing was changed; check the current state before you retry"),
    ("refused", "nothing was changed"),
    ("not_yet", "nothing was changed"),
    ("unavailable", "retry shortly; `lightcone status` shows which regions this node can reach"),
    ("retry", "retry shortly"),
    ("busy", "retry shortly"),
    ("timeout", "the request may have been applied; check before you retry"),
    ("stopped", "connect to another node with --at"),
];

/// Time limit for an answer. A change of the catalogue may need a few elections at the longest distances.
const TIMEOUT: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{Body, NodeEndpoint, refusal};
    use crate::client::http::{Answer, Trust};
    use crate::client::options::DEFAULT_AT;

    fn said(body: &str) -> String {
        let answer = Answer { status: 422, body: body.to_owned() };
        refusal(&answer, &[("refused", "try ack=majority"), ("mine", "do this")]).to_string()
    }

    #[test]
    fn a_refusal_is_the_nodes_word_and_the_next_step() {
        assert_eq!(said(r#"{"code":"mine","detail":"no"}"#), "no\ndo this");
        assert_eq!(
            said(r#"{"code":"refused","detail":"read=strong needs more"}"#),
            "read=strong needs more\ntry ack=majority"
        );
        assert_eq!(
            said(r#"{"code":"unauthorized","detail":"send the token"}"#),
            "send the token\npass --token-file FILE, a file whose first line is the node's token"
        );
        assert_eq!(said(r#"{"code":"new_one","title":"Strange"}"#), "Strange");
        assert_eq!(said("<html>"), "HTTP status 422");
        let error = refusal(&Answer { status: 409, body: r#"{"code":"mine","detail":"conflict"}"#.to_owned() }, &[]);
        assert!(error.has_code("mine") && !error.has_code("conflict"));
    }

    #[test]
    fn a_refused_token_is_told_by_its_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("http.token");
        let told = |token: &str| {
            fs::write(&file, token).expect("written");
            let endpoint =
                NodeEndpoint::at("--at", "http://127.0.0.1:1", Trust::Nobody, Some(&file)).expect("a right URL");
            let answer =
                Answer { status: 401, body: r#"{"code":"unauthorized","detail":"send the token"}"#.to_owned() };
            let error = endpoint.refusal(&answer, &[]).to_string();
            error.strip_prefix(&format!("{}: ", file.display())).expect("the file").to_owned()
        };
        assert_eq!(told(""), "the file's first line is empty; it must contain the node's token");
        assert_eq!(
            told("s3cret\u{a0}\n"),
            "line 1 has a no-break space (U+00A0): replace it with a space, or delete it"
        );
        assert!(told("s3cret\n").starts_with("http://127.0.0.1:1 rejected the token; "));
    }

    #[test]
    fn a_node_that_does_not_answer_is_looked_for_where_it_may_be() {
        let unanswered = |url: &str, error: &str| {
            NodeEndpoint::at("--at", url, Trust::Nobody, None).expect("a right URL").unanswered(error).to_string()
        };
        let at_default = unanswered(DEFAULT_AT, "refused");
        assert!(at_default.contains("LIGHTCONE_AT") && at_default.contains("operator.sh"), "{at_default}");
        assert!(!unanswered("http://127.0.0.1:8379", "refused").contains("operator.sh"));
        assert_eq!(unanswered(DEFAULT_AT, "wrong\ndo this"), "wrong\ndo this");
    }

    #[test]
    fn an_answer_of_something_else_is_said_to_be_that() {
        let body = |text: &str| Body { text: text.to_owned(), from: "http://node".to_owned() };
        assert_eq!(body(r#"{"tables":[1]}"#).list("tables").expect("a list"), [1]);
        let error = body("[]").list("tables").expect_err("no list").to_string();
        assert_eq!(error, "the response from http://node has no tables; check that the node runs a compatible version");
        assert_eq!(body(r#"{"cluster":"shop"}"#).in_cluster("done".to_owned()), "cluster shop: done");
        let error = body("{}").parse::<lc_api::alarms::Alarms>().expect_err("no alarms").to_string();
        assert!(error.starts_with("http://node sent an unexpected response (missing field `alarms`)"), "{error}");
        assert_eq!(body("[]").in_cluster("listed".to_owned()), "listed");
        assert!(body("<html>").json().expect_err("no JSON").to_string().contains("is it a Lightcone node?"));
    }
}
