//! Promises that must hold in every world.

use crate::numbering::{bit, first_of, numbers};
use crate::rules::Rules;
use crate::world::World;

/// The first promise that this world breaks.
pub fn broken<const N: usize>(rules: &Rules, w: &World<N>) -> Option<&'static str> {
    let latest = w.latest();
    let settled = w.chain(latest.begin());
    // Writes of the current epoch may still come to every region.
    let closed = bit(first_of(latest.epoch)) - 1;
    let primaries = (0..N).filter(|region| rules.may_execute(w, *region).is_some()).count();
    let lost = rules.acknowledged(w) & closed & !settled;
    let forgotten = |number: u8| w.regions[w.primary(number) as usize].held() & bit(number) == 0;
    let checks = [
        (primaries > 1 && !rules.manual, "two regions may commit at the same time"),
        (lost != 0 && rules.ack > 1, "an acknowledged write is not on the chain"),
        (
            numbers(settled).any(|number| !latest.counts(number)),
            "a number on the chain is cut off, so no region sends it",
        ),
        (w.regions.iter().any(|region| region.rows != w.chain(region.last())), "equal vectors, other rows"),
        (numbers(w.executed()).any(forgotten), "a committed write is neither in the rows nor listed as stranded"),
        (w.regions.iter().any(|region| region.stranded & settled != 0), "a write on the chain is listed as stranded"),
        (w.regions.iter().any(|region| has_request_twice(w, region.rows)), "a request id is on the chain twice"),
    ];
    w.flaw.or(checks.into_iter().find(|(is_broken, _)| *is_broken).map(|(_, says)| says))
}

fn has_request_twice<const N: usize>(w: &World<N>, rows: u16) -> bool {
    let op = |number: u8| w.entries[number as usize].op;
    let writes = rows & w.writes();
    numbers(writes).any(|one| numbers(writes).any(|other| one < other && op(one) == op(other)))
}

#[cfg(test)]
mod tests {
    use super::broken;
    use crate::dials::Dials;
    use crate::numbering::bit;
    use crate::world::{Budget, Entry, Op, World};

    #[test]
    fn a_write_that_two_regions_list_as_stranded_while_it_is_on_the_chain_is_noticed() {
        let rules = Dials::default().rules(None);
        let start = World::<3>::new(Budget::default());
        assert_eq!(broken(&rules, &start), None);
        let stranded = start.with(|next| next.regions[1].stranded = bit(0));
        assert_eq!(broken(&rules, &stranded), Some("a write on the chain is listed as stranded"));
    }

    #[test]
    fn one_request_in_two_entries_is_noticed() {
        let rules = Dials::default().rules(None);
        let twice = World::<3>::new(Budget::default()).with(|next| {
            next.entries[1] = Entry { op: Op::Write(0), prev: 0 };
            next.entries[2] = Entry { op: Op::Write(0), prev: 1 };
            next.regions[0].rows = bit(0) | bit(1) | bit(2);
        });
        assert_eq!(broken(&rules, &twice), Some("a request id is on the chain twice"));
    }
}
