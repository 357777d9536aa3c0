//! The format level rises once every node can read a newer format. From then on nodes write it, and no node can go back to an earlier release.

use lc_core::{Level, NodeId};

use super::{Catalogue, Done};
use crate::{Command, Outcome, Refused};

impl Catalogue {
    /// Raises the level if `nodes`, which the proposer knows to read it, include all active nodes: a node that was added meanwhile may not read it.
    pub(super) fn raise_level(&mut self, command: &Command, level: u32, nodes: &[NodeId]) -> Done {
        let all_read_it = self.storing_nodes().all(|node| nodes.contains(&node.id));
        let rises = Level(level) > self.level() && all_read_it;
        if rises {
            if self.level() < Level::SAFE_DEFAULTS && Level(level) >= Level::SAFE_DEFAULTS {
                self.follow_after_upgrade(command);
            }
            self.level = level;
        }
        Done { changed: rises, outcome: Outcome::Level { level: self.level().0 } }
    }
}

/// Refuses the catalogue of a cluster whose records this release cannot read.
pub(super) fn check_known(level: Level) -> Result<(), Refused> {
    let (version, known) = (u8::try_from(level.0).unwrap_or(u8::MAX), Level::NEWEST.0 as u8);
    if level <= Level::NEWEST { Ok(()) } else { Err(Refused::Newer { what: "cluster".to_owned(), version, known }) }
}

/// Omits the level from the snapshot while it is the first one, so that earlier releases can read the snapshot.
#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde gives a reference")]
pub(super) fn is_first(level: &u32) -> bool {
    *level == 0
}

#[cfg(test)]
mod tests {
    use lc_core::{Level, NodeId};

    use super::Catalogue;
    use crate::catalogue::testing::{apply, claim, three_regions};
    use crate::{Answer, Change, Outcome, Refused};

    fn raise(catalogue: &mut Catalogue, level: u32, nodes: &[u16]) -> Answer {
        let nodes = nodes.iter().copied().map(NodeId).collect();
        apply(catalogue, 20, Change::Level { level, nodes }).expect("it is never refused")
    }

    #[test]
    fn the_level_rises_once_and_survives_a_snapshot() {
        let mut catalogue = three_regions();
        assert_eq!((catalogue.level(), catalogue.snapshot()[0]), (Level::FIRST, 2), "as the first release writes it");
        let answer = raise(&mut catalogue, 5, &[1, 2, 3]);
        assert_eq!((answer.changed, answer.outcome), (true, Outcome::Level { level: 5 }));
        assert_eq!((catalogue.level(), catalogue.tables().level()), (Level(5), Level(5)));
        for level in [5, 4, 0] {
            let answer = raise(&mut catalogue, level, &[1, 2, 3]);
            assert_eq!((answer.changed, answer.outcome), (false, Outcome::Level { level: 5 }));
        }
        assert_eq!(catalogue.snapshot()[0], 5);
        assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue.clone()));
        assert_eq!(catalogue.reinitialized().level(), Level(5), "records are as they were");
    }

    #[test]
    fn a_node_that_came_meanwhile_holds_the_level_back() {
        let mut catalogue = three_regions();
        apply(&mut catalogue, 11, Change::RegisterNode(claim(4, "rome"))).expect("an id that is free");
        assert!(!raise(&mut catalogue, 5, &[1, 2, 3]).changed);
        assert_eq!(catalogue.level(), Level::FIRST);
        // A removed node does not count.
        apply(&mut catalogue, 12, Change::RemoveNode { node: NodeId(4) }).expect("another one is left");
        assert!(raise(&mut catalogue, 5, &[1, 2, 3]).changed);
    }

    #[test]
    fn the_catalogue_of_a_cluster_with_a_later_level_is_refused() {
        let mut catalogue = three_regions();
        let later = Level::NEWEST.0 + 1;
        raise(&mut catalogue, later, &[1, 2, 3]);
        let refused = Catalogue::restore(&catalogue.snapshot()).expect_err("its records cannot be read");
        assert!(matches!(refused, Refused::Newer { known, .. } if u32::from(known) == Level::NEWEST.0), "{refused}");
    }
}
