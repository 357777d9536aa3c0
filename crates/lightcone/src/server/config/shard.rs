//! The section `[shard]`, and the listener for cluster clients.

use std::net::SocketAddr;

use lc_node::{Shard, ShardConfig, SlotSet};

use super::Error;
use super::reading::Reading;

pub(super) fn shard(section: &Reading<'_>) -> Result<ShardConfig, Error> {
    let slots = section.text_if_any("slots")?.map(|text| text.parse::<SlotSet>());
    let slots = slots.transpose().map_err(|why| section.together("slots", why))?;
    let founds = match (section.whole_if_any("number")?, slots) {
        (Some(number), Some(slots)) => Some(Shard { number: number as u16, slots }),
        (None, None) => None,
        (Some(_), None) => return Err(section.together("number", "requires slots")),
        (None, Some(_)) => return Err(section.together("slots", "requires number")),
    };
    let seed = |text: &str| text.trim().parse().map_err(|why| section.together("seeds", format!("'{text}' {why}")));
    let seeds = section.text_if_any("seeds")?;
    let seeds: Vec<_> = seeds.iter().flat_map(|list| list.split(',')).map(seed).collect::<Result<_, _>>()?;
    match founds {
        Some(shard) if shard.number != 0 && seeds.is_empty() => {
            Err(section.together("number", "requires seeds, with the link address of a node of shard 0"))
        }
        _ => Ok(ShardConfig { founds, seeds }),
    }
}

/// The second listener has the TLS and the password of the first, so it must not be more exposed.
pub(super) fn cluster_listen(resp: &Reading<'_>) -> Result<Option<SocketAddr>, Error> {
    if resp.text_if_any("cluster_listen")?.is_none() {
        return Ok(None);
    }
    let (main, cluster) = (resp.address("listen")?, resp.address("cluster_listen")?);
    match cluster.ip() == main.ip() && cluster.port() != main.port() {
        true => Ok(Some(cluster)),
        false => Err(resp.together("cluster_listen", "must have the IP address of listen, and another port")),
    }
}
