//! Random faults in regions with several nodes: once they are over, every node has every entry.

use lc_core::VersionVector;

use super::world::World;

const NODES: &[&str] = &["paris/1", "paris/2", "oslo/1", "oslo/2", "oslo/3", "tokyo/1"];
const LONE_NODES: &[&str] = &["paris/1", "oslo/1", "rome/1", "tokyo/1"];

/// A generator of numbers that depend on a seed alone (SplitMix64).
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((mixed ^ (mixed >> 31)) % end as u64) as usize
    }
}

/// The state of the faults, so that each of them ends.
struct Faults {
    nodes: &'static [&'static str],
    cut: Vec<(usize, usize)>,
    /// Links that both ends believe to be down.
    down: Vec<(usize, usize)>,
    stuck: Vec<usize>,
    stopped: Vec<usize>,
}

impl Faults {
    fn of(nodes: &'static [&'static str]) -> Faults {
        Faults { nodes, cut: Vec::new(), down: Vec::new(), stuck: Vec::new(), stopped: Vec::new() }
    }

    /// The next command, drawn at random.
    fn next(&mut self, dice: &mut Dice) -> String {
        let nodes = self.nodes;
        let one = dice.below(self.nodes.len());
        let other = (one + 1 + dice.below(self.nodes.len() - 1)) % self.nodes.len();
        let (a, b) = (nodes[one], nodes[other]);
        match dice.below(12) {
            0 if !self.cut.contains(&(one, other)) => {
                self.cut.push((one, other));
                format!("cut {a} {b}")
            }
            1 => {
                self.down.push((one, other));
                format!("notice {a} {b}")
            }
            2 | 3 => self.cut.pop().map_or_else(String::new, |(one, other)| {
                format!("{} {} {}", ["heal", "reconnect"][dice.below(2)], nodes[one], nodes[other])
            }),
            4 if !self.stuck.contains(&one) => {
                self.stuck.push(one);
                format!("stick {a}")
            }
            5 => self.stuck.pop().map_or_else(String::new, |one| format!("free {}", nodes[one])),
            6 if !self.stopped.contains(&one) => {
                self.stopped.push(one);
                format!("stop {a}")
            }
            7 => self.stopped.pop().map_or_else(String::new, |one| format!("start {}", nodes[one])),
            _ if self.stopped.contains(&one) => String::new(),
            _ => format!("write {a} {}", 1 + dice.below(3)),
        }
    }

    /// Ends all faults. Only links that went down come up again: on the others nothing says that messages were lost.
    fn end(&mut self) -> String {
        let (nodes, mut script) = (self.nodes, String::new());
        self.stuck.drain(..).for_each(|one| script += &format!("free {}\n", nodes[one]));
        self.stopped.drain(..).for_each(|one| script += &format!("start {}\n", nodes[one]));
        let pairs = |pairs: &mut Vec<(usize, usize)>, how: &str| {
            let line = |(one, other): (usize, usize)| format!("{how} {} {}\n", nodes[one], nodes[other]);
            pairs.drain(..).map(line).collect::<String>()
        };
        script + &pairs(&mut self.cut, "reconnect") + &pairs(&mut self.down, "heal")
    }
}

/// A world after random faults, from which the nodes recover in the end.
fn after_faults(nodes: &'static [&'static str], shares: bool, seed: u64) -> World {
    let (mut world, mut dice, mut faults, names) = (World::new(), Dice(seed), Faults::of(nodes), nodes.join(" "));
    world.run(&format!("heartbeat 100\nregions {names}"));
    if shares {
        world.run(&format!("share {names}"));
    }
    world.run("connect\nwait 300");
    for _ in 0..80 {
        world.run(&faults.next(&mut dice));
        world.run(&format!("wait {}", 10 * dice.below(40)));
    }
    world.run(&faults.end());
    world.run("wait 40000");
    world
}

#[test]
fn after_any_faults_every_node_has_every_entry() {
    for seed in 0..10 {
        let world = after_faults(NODES, true, seed);
        let vectors = world.vectors();
        let mut all = VersionVector::new();
        vectors.iter().for_each(|vector| all.merge(vector));
        for (name, vector) in NODES.iter().zip(&vectors) {
            assert_eq!(*vector, all, "{name} lacks entries, seed {seed}");
        }
    }
}

#[test]
fn regions_with_one_node_exchange_the_same_messages_whether_or_not_they_know_their_regions() {
    for seed in 0..5 {
        let [knowing, unknowing] = [true, false].map(|shares| after_faults(LONE_NODES, shares, seed));
        assert!(knowing.told() == unknowing.told(), "seed {seed}");
    }
}
