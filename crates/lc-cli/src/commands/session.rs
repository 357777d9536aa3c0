//! `lightcone session`: the key that signs session tokens.

pub(crate) mod options;

use lc_api::sessions::SessionKey;

use self::options::{SessionAction, SessionOptions};
use crate::Error;
use crate::client::endpoint::{NextSteps, NodeEndpoint};
use crate::output::terminal;

/// Sends the request and prints the answer.
pub async fn run(options: SessionOptions) -> Result<(), Error> {
    terminal::print(&said(&options).await?)
}

async fn said(options: &SessionOptions) -> Result<String, Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let SessionAction::RotateKey = options.action;
    let body = endpoint.ask("POST", "/v1/session-keys", None, NEXT_STEPS).await?;
    if options.endpoint.json {
        return Ok(format!("{}\n", body.text));
    }
    let id = body.parse::<SessionKey>()?.key_id;
    Ok(body.in_cluster(format!(
        "key {id} now signs session tokens. Tokens signed with the previous key stay valid until the next \
         rotation; older tokens are invalid.\n\
         "
    )))
}

const NEXT_STEPS: NextSteps<'static> =
    &[("conflict", "the key was just rotated by another request; retry only if you want a second rotation")];

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::said;
    use crate::client::test_endpoint::{TestEndpoint, problem};
    use crate::commands::parse;
    use crate::commands::session::options::SessionOptions;

    fn options(at: &str) -> SessionOptions {
        parse(&["rotate-key", "--at", at]).expect("right options")
    }

    #[tokio::test]
    async fn a_rotation_says_which_tokens_still_hold() {
        let endpoint = TestEndpoint::open(|_, _| (201, json!({ "key_id": 2, "cluster": "shop" }))).await;
        let text = said(&options(&endpoint.url())).await.expect("rotated");
        assert_eq!(
            text,
            "cluster shop: key 2 now signs session tokens. Tokens signed with the previous key stay valid until the next rotation; older tokens are invalid.\n"
        );
        assert_eq!(endpoint.asked(), [("POST /v1/session-keys".to_owned(), Value::Null)]);
        let endpoint = TestEndpoint::open(|_, _| problem(409, "conflict", "the session key is number 3, not 2")).await;
        let error = said(&options(&endpoint.url())).await.expect_err("another was first").to_string();
        assert!(error.contains("number 3, not 2\nthe key was just rotated by another request"), "{error}");
    }
}
