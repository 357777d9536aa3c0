//! How long the removal of a long list holds up a node, beside that of a hash with as many fields.

use std::time::Instant;

use super::plan::Plan;
use super::probe;
use super::table::{Row, Spread};
use crate::failure::Failure;
use crate::process;
use crate::world::World;

/// Takes turns. A node does one write after the other, so other clients wait as long as the one that removes.
pub fn removal(world: &World, plan: &Plan) -> Result<Row, Failure> {
    let (mut of_list, mut of_hash) = (Vec::new(), Vec::new());
    for repetition in 1..=plan.repetitions {
        println!("removal: repetition {repetition} of {}", plan.repetitions);
        of_hash.push(seconds_of_del(world, plan, "'HSET', KEYS[1], redis.call('HLEN', KEYS[1])")?);
        of_list.push(seconds_of_del(world, plan, "'RPUSH', KEYS[1]")?);
    }
    let (of_list, of_hash) = (Spread::of(of_list), Spread::of(of_hash));
    let ratio = of_list.median / of_hash.median;
    let shown = |Spread { median, least, most }: &Spread| format!("{median:.2} s ({least:.2} to {most:.2})");
    Ok(Row {
        work: format!("DEL of a list of {} elements, during which other clients wait", plan.keys),
        lightcone: shown(&of_list),
        redis: String::new(),
        result: format!("{ratio:.2}x"),
        target: "<= 1x of a hash with as many fields".to_owned(),
        met: ratio <= 1.0,
        note: format!("the hash: {}", shown(&of_hash)),
    })
}

/// Fills a key, and removes it. `adds` are the words of the command that adds an element, as Lua and without the value.
fn seconds_of_del(world: &World, plan: &Plan, adds: &str) -> Result<f64, Failure> {
    let port = world.regions[0].resp_port.to_string();
    // With -e an error is a failure, and no line among the replies.
    let ask = |words: &[&str]| process::output(process::command("redis-cli").args(["-e", "-p", &port]).args(words));
    let script = format!("for _ = 1, {ADDED_AT_ONCE} do redis.call({adds}, 'element') end");
    ask(&["-r", &(plan.keys / ADDED_AT_ONCE).to_string(), "EVAL", &script, "1", "long"])?;
    probe::settle(world)?;
    let start = Instant::now();
    ask(&["DEL", "long"])?;
    let seconds = start.elapsed().as_secs_f64();
    probe::settle(world)?;
    Ok(seconds)
}

const ADDED_AT_ONCE: u64 = 1000;
