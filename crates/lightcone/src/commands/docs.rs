//! `lightcone documents`: serves collaborative documents, creates tickets, and shows or deletes a document.

use std::path::Path;

use lc_docs::{Access, Listener, Nodes, Secret, Settings, Ticket};
use lc_edge::Address;
use lc_env::{Clock, RealClock};
use lc_net::VisitorTls;
use serde_json::{Map, Value, json};

use super::edge::read_password;
use crate::Error;
use crate::output::shown::printable;
use crate::output::terminal;
use crate::server::{logging, stop_signal};

pub(crate) mod options;

use options::{DocsAction, DocsOptions, NodeOptions};

/// Dropping the future loses no edit that another editor has seen.
pub async fn run(mut options: DocsOptions) -> Result<(), Error> {
    let failed = |key: &str, error: lc_docs::Error| Error::Asked(format!("{key}: {error}"));
    let text = match options.action.take() {
        None => return serve(options).await,
        Some(DocsAction::Ticket { key, write, for_ms, secret_file, json }) => {
            let access = if write { Access::Write } else { Access::Read };
            let claims =
                Ticket { doc: key, access, exp: RealClock::new().wall_ms().saturating_add(for_ms).div_ceil(1000) };
            let ticket = secret(&secret_file)?.sign(&claims);
            if json { json!({ "ticket": ticket, "claims": claims }).to_string() } else { ticket }
        }
        Some(DocsAction::Show { key, nodes: given, json }) => {
            let content = lc_docs::show(&nodes(&given)?, &key).await.map_err(|error| failed(&key, error))?;
            only_text(&content).filter(|_| !json).unwrap_or(content)
        }
        Some(DocsAction::Delete { key, nodes: given, json }) => {
            lc_docs::delete(&nodes(&given)?, &key).await.map_err(|error| failed(&key, error))?;
            if json { json!({ "deleted": key }).to_string() } else { format!("document {key} was deleted") }
        }
    };
    terminal::print(&format!("{text}\n"))
}

async fn serve(options: DocsOptions) -> Result<(), Error> {
    let stop = stop_signal::of_node(options.serving.exit_with_stdin)?;
    if !options.listen.ip().is_loopback() && (options.serving.key_file.is_none() || options.secret_file.is_none()) {
        let why = "a non-loopback --listen address requires --certificate-file, --key-file and --secret-file";
        return Err(Error::Usage(why.to_owned()));
    }
    let table = options.table.filter(|table| !table.is_empty());
    let settings = Settings {
        listen: options.listen,
        tls: options.serving.tls()?,
        nodes: nodes(&options.nodes)?,
        table: table.ok_or_else(|| Error::Usage("--table needs the name of a table".to_owned()))?,
        secret: options.secret_file.as_deref().map(secret).transpose()?,
    };
    // Unlike a node, this process survives a panic: yrs can panic on an editor's update.
    logging::start("info")?;
    lc_env::raise_open_files_max();
    let listener = Listener::open(settings).await.map_err(|error| Error::Asked(error.to_string()))?;
    let address = listener.address().map_err(Error::system("read the document server's address"))?;
    tracing::info!(%address, "the document server is listening");
    tokio::select! {
        never = listener.serve() => match never {},
        _ = stop => Ok(()),
    }
}

fn nodes(options: &NodeOptions) -> Result<Nodes, Error> {
    let authority = options.authority.as_deref().map(VisitorTls::load).transpose()?;
    let parse =
        |url: &String| Address::parse(url, authority.as_ref()).map_err(|why| Error::Usage(format!("--of: {why}")));
    let password = options.password_file.as_deref().map(read_password).transpose()?;
    let user = options.user.clone().unwrap_or_else(|| "default".to_owned());
    Ok(Nodes {
        addresses: options.of.iter().map(parse).collect::<Result<_, _>>()?,
        login: password.map(|it| (user, it)),
    })
}

fn secret(path: &Path) -> Result<Secret, Error> {
    let option = format!("--secret-file {}", path.display());
    let line = lc_env::read_first_line(path).map_err(Error::system(option.clone()))?;
    let too_short = || format!("{option}: the secret needs at least 32 bytes; create one with `openssl rand -hex 32`");
    Secret::new(line.as_bytes()).ok_or_else(|| Error::Usage(too_short()))
}

/// The text of a document that has nothing else, made safe for a terminal.
fn only_text(content: &str) -> Option<String> {
    let members = serde_json::from_str::<Map<String, Value>>(content).ok().filter(|members| members.len() == 1)?;
    let lines = members.values().next()?.as_str()?.lines();
    Some(lines.map(|line| printable(&line.replace('\t', "    "))).collect::<Vec<_>>().join("\n"))
}
