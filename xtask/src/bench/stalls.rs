//! How long commands on a large collection delay other clients.

use super::plan::Plan;
use super::probe;
use super::table::Row;
use crate::failure::Failure;
use crate::world::World;

/// One row for each command. Leaves the cluster empty. Redis is otherwise idle, so its client's waits are the machine's.
pub fn stalls(world: &World, redis_port: u16, plan: &Plan) -> Result<Vec<Row>, Failure> {
    println!("commands on {} elements", plan.keys);
    let [here, there] = [0, 1].map(|region| u64::from(world.regions[region].resp_port));
    let options = [("port", here), ("other-port", there), ("control-port", redis_port.into()), ("keys", plan.keys)];
    let measured = probe::load("stalls", &options)?;
    let row = |measured: &serde_json::Value| {
        let [kind, command] = ["kind", "command"].map(|name| measured[name].as_str().unwrap_or_default());
        let [took, here, there, reader, control] = ["took_ms", "here_ms", "there_ms", "reader_ms", "control_ms"]
            .map(|name| measured[name].as_f64().unwrap_or(f64::NAN));
        let longest = here.max(there).max(reader);
        Row {
            work: format!("longest wait of another client during `{command}`, {kind} of {}", plan.keys),
            lightcone: format!("write {here:.0} ms, read {reader:.0} ms; {there:.0} ms in another region"),
            redis: format!("idle: write {control:.0} ms"),
            result: format!("{longest:.0} ms"),
            target: "<= 50 ms".to_owned(),
            met: [here, there, reader].iter().all(|ms| *ms <= 50.0),
            note: format!("the command took {took:.0} ms"),
        }
    };
    Ok(measured["commands"].as_array().into_iter().flatten().map(row).collect())
}
