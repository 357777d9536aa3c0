//! `lightcone join`: makes this machine a node of a cluster that invited it. Either completely or not at all.

pub(crate) mod answer;
mod attempt;
pub(crate) mod options;

use lc_env::{Clock, RealClock};
use lc_net::{CertificateFacts, SigningRequest};
use lc_node::admin::Invitation;
use serde_json::{Value, json};

use self::answer::Admitted;
use self::attempt::Attempt;
use super::new_node;
use super::new_node::{Credentials, NewDirectory, Settings};
use crate::Error;
use crate::cli::JoinOptions;
use crate::client::endpoint::{NextSteps, NodeEndpoint, first_line};
use crate::client::http::Trust;
use crate::output::terminal;
use crate::server::startup::TABLES_TO_RESTORE;

/// Joins and prints the next steps.
pub async fn run(options: JoinOptions) -> Result<(), Error> {
    terminal::print(&join(&options).await?)
}

/// Joins the cluster. The private key is generated here and never leaves the machine. The node's directory appears only when it is complete and
/// checked. If the future is dropped half-way, the same command can be run again.
async fn join(options: &JoinOptions) -> Result<String, Error> {
    let invitation = invitation(&options.token)?;
    let endpoint = endpoint(options, &invitation)?;
    let mut settings = Settings::of(&options.node)?;
    let directory = NewDirectory::prepare(&options.node.data)?;
    settings.can_link()?;
    settings.can_listen_for_sql()?;
    let request = SigningRequest::generate()?;
    // All checks that this machine can make are done by now: the next request uses up the token.
    let attempt = Attempt::open(directory.path())?;
    let body = asked(options, &invitation, &request, &attempt.instance);
    let answer = endpoint.ask("POST", "/v1/join", Some(&body), NEXT_STEPS).await.map_err(Error::from);
    let answer = answer.inspect_err(|error| attempt.failed(error))?.json()?;
    let admitted = Admitted::read(&answer, &endpoint.shown())
        .and_then(|admitted| admitted.check(&invitation, &request, RealClock::default().wall_ms()).map(|()| admitted))
        .inspect_err(|_| attempt.end())
        .map_err(after_admission)?;
    let credentials = Credentials {
        certificate: admitted.certificate.clone(),
        key: request.key_pem(),
        authority: admitted.authority.clone(),
    };
    let from = endpoint.shown();
    let key = admitted.remote.as_ref().map(|remote| (answer::BUNDLE_KEY, remote.key.as_str()));
    settings.more_toml =
        admitted.remote.as_ref().map(|remote| answer::remote_toml(remote.delay_ms)).unwrap_or_default();
    let tables = admitted.tables_to_restore.join(", ");
    let more =
        Vec::from_iter(key.into_iter().chain((!tables.is_empty()).then_some((TABLES_TO_RESTORE, tables.as_str()))));
    let path = new_node::fill(directory, &settings, &admitted.member(&from), &credentials, &more);
    attempt.end();
    let path = path.map_err(after_admission)?;
    if let Some(warning) = unnamed(&settings, &admitted.certificate)? {
        eprintln!("{warning}");
    }
    Ok(if options.json { admitted.json(&path, &settings) } else { admitted.text(&path, &settings) })
}

fn invitation(token: &str) -> Result<Invitation, Error> {
    let invitation = match token.strip_prefix('@') {
        Some(file) => Invitation::parse(&first_line(file.as_ref())?),
        None => Invitation::parse(token),
    };
    invitation.map_err(|refusal| Error::Usage(refusal.text))
}

/// The endpoint of the inviting node. Unless an authority file is given, the invitation determines which certificate to trust.
fn endpoint(options: &JoinOptions, invitation: &Invitation) -> Result<NodeEndpoint, Error> {
    let trust = options.authority.as_deref().map_or(Trust::Invitation(invitation.authority_bytes()), Trust::Signer);
    Ok(NodeEndpoint::at("--to", &options.to, trust, options.token_file.as_deref())?)
}

/// A hint for endpoints whose certificate is not valid for this machine's name.
fn unnamed(settings: &Settings, certificate: &str) -> Result<Option<String>, Error> {
    let host = settings.host();
    let is_open = settings.listeners.http_is_open() || settings.listeners.clients_are_remote();
    let is_named = CertificateFacts::of_each(certificate)?.iter().any(|facts| facts.names.contains(&host));
    Ok((is_open && !is_named).then(|| {
        format!(
            "warning: the certificate does not name {host}, so clients on other machines will not trust it. \
             Either another node has the same host, or the node at --to runs an earlier release; in that case, \
             upgrade it and run `lightcone certificate renew`"
        )
    }))
}

fn asked(options: &JoinOptions, invitation: &Invitation, request: &SigningRequest, instance: &str) -> Value {
    let mut body = json!({
        "token": invitation.text(),
        "csr": request.request_pem(),
        "link_address": options.node.link_address.to_string(),
        "instance": instance,
    });
    if let (Some(latitude), Some(longitude)) = (options.node.latitude, options.node.longitude) {
        body["latitude"] = json!(latitude);
        body["longitude"] = json!(longitude);
    }
    if options.spare {
        body["spare"] = true.into();
    }
    // A restored table with `within` can name this region already, and admits it only with that jurisdiction.
    if let Some(names) = &options.node.jurisdictions {
        body["jurisdictions"] = names.split(',').map(str::trim).collect();
    }
    body
}

/// Extends an error after the admission: the cluster then has a node that does not exist.
fn after_admission(error: Error) -> Error {
    Error::Asked(format!(
        "{error}\nthe cluster admitted this node and the token is used up, but no files were written here. \
         Find the node's id with `lightcone region list`, remove it with `lightcone region remove-node ID` \
         unless it is a spare, then invite it again"
    ))
}

const NEXT_STEPS: NextSteps<'static> = &[
    ("bad_token", "create a new token with `lightcone region invite REGION` on a node of the cluster"),
    ("invalid_request", "create a new token with `lightcone region invite REGION` on a node of the cluster"),
    ("not_found", "create a new token with `lightcone region invite REGION` on a node of the cluster"),
    ("conflict", "create a new token with `lightcone region invite REGION` on a node of the cluster"),
    ("already_exists", "`lightcone region list` shows the existing nodes; the token was not used"),
    (
        "too_many_tries",
        "the node is rate-limiting join attempts; retry shortly, or pass its HTTP token with --token-file",
    ),
    ("timeout", "the node may have been admitted; run the same command again"),
    ("not_offered", "join through a node that has the CA key ([link] authority_key_file)"),
];

#[cfg(test)]
mod tests;
