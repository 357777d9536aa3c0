//! `lightcone fault`: sends an order to the dev world and prints the result.

mod agreement;

use std::time::Duration;

use crate::Error;
use crate::cli::{Fault, FaultOptions};
use crate::client::http::Target;
use crate::dev::{Done, LinkView, Order, WorldView};
use crate::output::terminal;
use crate::output::text_table::TextTable;

/// Sends the order and prints the answer.
pub async fn run(options: FaultOptions) -> Result<(), Error> {
    let control = Control { port: options.control_port };
    let order = match options.fault {
        Fault::List { json } => return list(&control, json).await,
        Fault::Cut { a, b } => Order::Cut { a, b },
        Fault::Heal { a, b, no_wait } => return heal(&control, Order::Heal { a, b }, no_wait).await,
        Fault::Slow { a, b, rtt_ms } => Order::Slow { a, b, rtt_ms },
        Fault::Loss { a, b, percent } => Order::Loss { a, b, percent },
        Fault::Kill { region } => Order::Kill { region },
        Fault::Start { region } => Order::Start { region },
    };
    println!("{}", control.order(&order).await?);
    Ok(())
}

async fn heal(control: &Control, order: Order, no_wait: bool) -> Result<(), Error> {
    let done = control.order(&order).await?;
    let world: WorldView = serde_json::from_str(&control.ask("GET", "/world", None).await?).map_err(unreadable)?;
    if !no_wait && !agreement::reached(&world).await {
        eprintln!("the regions are still catching up; `lightcone status` shows their progress");
    }
    println!("{done}");
    Ok(())
}

async fn list(control: &Control, json: bool) -> Result<(), Error> {
    let answer = control.ask("GET", "/world", None).await?;
    if json {
        println!("{answer}");
        return Ok(());
    }
    let world: WorldView = serde_json::from_str(&answer).map_err(unreadable)?;
    let bold = terminal::bold();
    print!("{}\n{}", nodes(&world).text(bold), links(&world).text(bold));
    Ok(())
}

fn nodes(world: &WorldView) -> TextTable {
    let several = world.regions.iter().any(|node| node.node.is_some());
    let named: &[&str] = if several { &["node", "zone"] } else { &["region"] };
    let mut table = TextTable::new([named, &["process", "RESP", "HTTP", "pid"]].concat());
    for node in &world.regions {
        let pid = node.pid.map_or("-".to_owned(), |pid| pid.to_string());
        let more = [node.process.clone(), node.resp_port.to_string(), node.http_port.to_string(), pid];
        table.row(std::iter::once(node.name()).chain(node.zone.clone()).chain(more));
    }
    table
}

/// The links between two regions share a row while they are alike.
fn links(world: &WorldView) -> TextTable {
    let state = |link: &LinkView| (link.cut, link.rtt_ms, link.usual_rtt_ms, link.loss_percent);
    let mut table = TextTable::new(["link", "state", "RTT ms", "usual", "loss %"]);
    let mut shared = Vec::new();
    for link in &world.links {
        let mut beside = world.links.iter().filter(|other| (&other.a, &other.b) == (&link.a, &link.b));
        let alike = link.a != link.b && beside.all(|other| state(other) == state(link));
        let ends = if alike { [link.a.clone(), link.b.clone()] } else { link.ends() };
        if shared.contains(&ends) {
            continue;
        }
        let number = |value: f64| format!("{value:.1}");
        table.row([
            ends.join(" - "),
            if link.cut { "cut" } else { "open" }.to_owned(),
            number(link.rtt_ms),
            number(link.usual_rtt_ms),
            number(link.loss_percent),
        ]);
        shared.push(ends);
    }
    table
}

struct Control {
    port: u16,
}

impl Control {
    async fn order(&self, order: &Order) -> Result<String, Error> {
        let body = serde_json::to_string(order).map_err(unreadable)?;
        let answer = self.ask("POST", "/orders", Some(&body)).await?;
        let done: Done = serde_json::from_str(&answer).map_err(unreadable)?;
        Ok(done.done)
    }

    async fn ask(&self, method: &str, path: &str, body: Option<&str>) -> Result<String, Error> {
        let answer = Target::local(self.port).ask(method, path, body, TIMEOUT).await.map_err(|error| {
            Error::Asked(format!(
                "{error}\nno dev cluster on this port; start one with `lightcone dev`, or pass its --control-port"
            ))
        })?;
        Ok(answer.ok()?)
    }
}

fn unreadable(error: serde_json::Error) -> Error {
    Error::Asked(format!("invalid response from the dev cluster ({error}); check that it runs the same version"))
}

/// Time limit for an answer: a starting region may replay a long journal before it is healthy.
const TIMEOUT: Duration = Duration::from_secs(90);

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{links, nodes};
    use crate::dev::WorldView;

    fn world(cut: bool) -> WorldView {
        let node = |region: &str, node: u16| {
            let zone = if node == 1 { "a" } else { "b" };
            json!({ "region": region, "node": node, "zone": zone, "place": "", "node_id": 1, "process": "killed", "pid": null, "resp_port": 7001, "http_port": 8001, "directory": "" })
        };
        let link = |a: &str, a_node: u16, b: &str, b_node: u16, cut: bool| json!({ "a": a, "a_node": a_node, "b": b, "b_node": b_node, "rtt_ms": 9.0, "usual_rtt_ms": 9.0, "floor_ms": 8.0, "loss_percent": 0.0, "cut": cut });
        let links =
            [link("oslo", 1, "oslo", 2, false), link("oslo", 1, "rome", 1, false), link("oslo", 2, "rome", 1, cut)];
        serde_json::from_value(
            json!({ "regions": [node("oslo", 1), node("oslo", 2), node("rome", 1)], "links": links }),
        )
        .expect("a world")
    }

    #[test]
    fn every_node_has_a_row() {
        let text = nodes(&world(false)).text(false);
        assert!(
            text.starts_with("node    zone  process  RESP  HTTP  pid\noslo/1  a     killed   7001  8001    -\n"),
            "{text}"
        );
        assert_eq!(text.lines().count(), 4, "{text}");
    }

    #[test]
    fn links_between_two_regions_have_one_row_while_they_are_alike() {
        let names = |cut: bool| -> Vec<String> {
            let text = links(&world(cut)).text(false);
            text.lines().skip(1).map(|line| line.split("  ").next().unwrap_or_default().to_owned()).collect()
        };
        assert_eq!(names(false), ["oslo/1 - oslo/2", "oslo - rome"]);
        assert_eq!(names(true), ["oslo/1 - oslo/2", "oslo/1 - rome/1", "oslo/2 - rome/1"]);
    }
}
