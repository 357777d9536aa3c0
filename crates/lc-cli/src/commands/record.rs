//! `lightcone record move`: moves records between the partitions of a table.

pub(crate) mod options;

use lc_api::erasures::{Erasure, Key, NewErasure};
use lc_api::residency::{NewRecordMove, RecordMove};

use self::options::{RecordAction, RecordOptions};
use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::output::shown::printable;
use crate::output::terminal;

/// Moves the records one by one, and prints a line for each. If the future is dropped, the current move continues.
pub async fn run(options: RecordOptions) -> Result<(), Error> {
    let node = NodeEndpoint::open(&options.endpoint)?;
    let RecordAction::Move { keys, to, replace, erase } = options.action;
    for (count, key) in keys.iter().enumerate() {
        let request = lc_api::to_json(&NewRecordMove { key: key.clone(), to: to.clone(), replace });
        let body = match node.ask("POST", "/v1/record-moves", Some(&request), &[]).await {
            Ok(body) => body,
            Err(error) => {
                eprintln!("cannot move {}", printable(key));
                if erase && count > 0 {
                    start_erasure(&node, &keys[..count], options.endpoint.json).await?;
                }
                return Err(error);
            }
        };
        let moved: RecordMove = body.parse()?;
        terminal::print(&match options.endpoint.json {
            true => format!("{}\n", body.text),
            false => body.in_cluster(format!("moved {} to {}\n", printable(&moved.from), printable(&moved.to))),
        })?;
    }
    if erase { start_erasure(&node, &keys, options.endpoint.json).await } else { Ok(()) }
}

async fn start_erasure(node: &NodeEndpoint, keys: &[String], is_json: bool) -> Result<(), Error> {
    let request =
        lc_api::to_json(&NewErasure { keys: keys.iter().cloned().map(Key::Text).collect(), purge_now: false });
    let body = node.ask("POST", "/v1/erasures", Some(&request), &[]).await;
    let body = body.inspect_err(|_| eprintln!("run `lightcone erase` on the old keys of the moved records"))?;
    let id = printable(&body.parse::<Erasure>()?.id);
    terminal::print(&match is_json {
        true => format!("{}\n", body.text),
        false => format!("started to erase the old keys; follow it with `lightcone erase status {id}`\n"),
    })
}
