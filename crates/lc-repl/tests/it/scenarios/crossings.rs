//! Bytes between regions: a second node in each region hardly adds any.

use super::world::World;

/// The bytes that cross between three regions while one node of each takes writes: `per_tick` of them every 10 ms, for 2 s.
fn crossed_bytes(nodes: &str, per_tick: usize) -> usize {
    let mut world = World::new();
    world.run(&format!("terse\nheartbeat 100\nregions {nodes}\nshare {nodes}\nconnect\nwait 1000"));
    let before = world.crossed_bytes;
    let tick = format!("write paris/1 {per_tick}\nwrite oslo/1 {per_tick}\nwrite tokyo/1 {per_tick}\nwait 10\n");
    (0..200).for_each(|_| world.run(&tick));
    world.crossed_bytes - before
}

#[test]
fn a_second_node_in_each_region_adds_less_than_a_tenth_to_the_bytes_between_regions() {
    let mut ratios = Vec::new();
    for per_tick in [1, 5, 10] {
        let one = crossed_bytes("paris/1 oslo/1 tokyo/1", per_tick);
        let two = crossed_bytes("paris/1 paris/2 oslo/1 oslo/2 tokyo/1 tokyo/2", per_tick);
        let ratio = two as f64 / one as f64;
        println!(
            "{:>5} writes/s in each region: {one} bytes with one node, {two} with two: {ratio:.3}",
            per_tick * 100
        );
        ratios.push(ratio);
    }
    assert!(ratios[2] <= 1.1, "{ratios:?}");
}
