//! `ZSCAN`: a page of the members of a sorted set with their scores.

use lc_crdt::{Cell, Kind};

use crate::commands::element_scan;
use crate::commands::small_collections::{sort_by_score, sorted_page};
use crate::{Arity, Command, Group, KeySpec, Reply, Run};

pub(crate) static COMMAND: Command = Command {
    name: "zscan",
    arity: Arity::AtLeast(2),
    group: Group::SortedSets,
    keys: KeySpec::FIRST,
    syntax: "key cursor [MATCH pattern] [COUNT count]",
    summary: "Iterates over the members and scores of a sorted set.",
    concurrent: "",
    run: Run::Read(|view, args| {
        element_scan::run(view, args, Kind::Sorted, show).map(|page| sorted_page(page, sort_by_score))
    }),
};

fn show(member: &[u8], cell: &Cell, found: &mut Vec<Reply>) {
    // The score is text in both protocols, unlike that of ZSCORE.
    found.extend([Reply::bulk(member), Reply::float_text(cell.score().unwrap_or(0.0))]);
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn members_come_with_their_scores() {
        let mut paris = Replica::new(1);
        paris.run("ZADD busy 2.5 JFK 1 LGA");
        assert_eq!(paris.run("ZSCAN busy 0 MATCH J*"), "[0 [JFK 2.5]]");
        assert_eq!(paris.run("ZSCAN busy 0 MATCH x*"), "[0 []]");
    }
}
