//! Sorts objects by their dependencies, and leaves out those that need an excluded one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::Object;

/// A row of `dependencies.sql`.
#[derive(Deserialize)]
pub(super) struct Dependency {
    id: String,
    needs: String,
    is_part: bool,
}

/// Returns the objects to create, and the labels of those that are left out for the sake of another.
pub(super) fn arrange(
    mut objects: Vec<Object>,
    dependencies: &[Dependency],
    is_selected: impl Fn(&Object) -> bool,
) -> (Vec<Object>, Vec<String>) {
    // The order must not depend on oids, because a resumed import counts the objects that it has created.
    objects.sort_by_cached_key(|it| (it.kind, Reverse(it.depth), it.name.clone(), it.sql.clone()));
    let needs = edges(&objects, dependencies);
    let (mut kept, mut left_out, mut excluded) = (Vec::new(), Vec::new(), BTreeSet::new());
    let mut is_visited = vec![false; objects.len()];
    for first in 0..objects.len() {
        for at in in_order(first, &needs, &mut is_visited) {
            let object = &objects[at];
            let is_lacking = needs[at].iter().any(|other| excluded.contains(other));
            let is_part =
                needs[at].iter().any(|it| excluded.contains(it) && object.relation.as_ref() == Some(&objects[*it].id));
            if is_selected(object) && !is_lacking {
                let needs = needs[at].iter().map(|other| objects[*other].id.clone()).collect();
                kept.push(Object { needs, stage: objects[first].kind.entry().0, ..object.clone() });
            } else {
                left_out.extend((is_selected(object) && !is_part).then(|| object.label()));
                excluded.insert(at);
            }
        }
    }
    (kept, left_out)
}

/// For each object, the positions of those that it needs.
fn edges(objects: &[Object], dependencies: &[Dependency]) -> Vec<BTreeSet<usize>> {
    let places: BTreeMap<&str, usize> = objects.iter().enumerate().map(|(at, it)| (&*it.id, at)).collect();
    let wholes: BTreeMap<_, _> = dependencies.iter().filter(|it| it.is_part).map(|it| (&*it.id, &*it.needs)).collect();
    let place = |id: &str| {
        let chain = std::iter::successors(Some(id), |id| wholes.get(id).copied());
        chain.take(PART_DEPTH_MAX).find_map(|id| places.get(id).copied())
    };
    let mut needs = vec![BTreeSet::new(); objects.len()];
    let parts = objects.iter().filter_map(|it| Some((&it.id, it.relation.as_ref()?)));
    for (from, to) in dependencies.iter().map(|it| (&it.id, &it.needs)).chain(parts) {
        if let Some((from, to)) = place(from).zip(place(to)).filter(|(from, to)| from != to) {
            needs[from].insert(to);
        }
    }
    // A materialized view is filled after those that it reads, also through other views.
    let refreshes = objects.iter().enumerate().filter(|(_, it)| it.is("refresh"));
    let refreshes: BTreeMap<_, _> =
        refreshes.filter_map(|(at, it)| Some((place(it.relation.as_ref()?)?, at))).collect();
    for (&view, &refresh) in &refreshes {
        let read = in_order(view, &needs, &mut vec![false; objects.len()]);
        needs[refresh].extend(read.iter().filter(|it| **it != view).filter_map(|it| refreshes.get(it)));
    }
    needs
}

/// An object after all that it needs, without those that were visited before. A cycle is cut where it closes.
fn in_order(first: usize, needs: &[BTreeSet<usize>], is_visited: &mut [bool]) -> Vec<usize> {
    let (mut order, mut stack) = (Vec::new(), vec![(first, false)]);
    while let Some((at, is_complete)) = stack.pop() {
        if is_complete {
            order.push(at);
        } else if !std::mem::replace(&mut is_visited[at], true) {
            stack.push((at, true));
            stack.extend(needs[at].iter().rev().map(|other| (*other, false)));
        }
    }
    order
}

/// The longest chain is an array type, its element, the table of that row type, and the table's extension.
const PART_DEPTH_MAX: usize = 8;

#[cfg(test)]
mod tests {
    use super::{Dependency, Object, arrange};
    use crate::schema::Stage;

    fn arranged(excluded: &str) -> (Vec<(String, Stage)>, Vec<String>) {
        let object = |(kind, id, relation): (&str, &str, Option<&str>)| Object {
            id: id.to_owned(),
            name: id.to_owned(),
            kind: kind.to_owned().try_into().expect("a kind"),
            relation: relation.map(str::to_owned),
            ..Object::default()
        };
        let objects = [("index", "i", Some("t")), ("view", "v", None), ("function", "f", None), ("table", "t", None)];
        let dependencies =
            [("f", "row of v", false), ("row of v", "v", true), ("rule", "v", true), ("rule", "t", false)];
        let dependencies =
            dependencies.map(|(id, needs, is_part)| Dependency { id: id.into(), needs: needs.into(), is_part });
        let (kept, left_out) = arrange(objects.map(object).into(), &dependencies, |it| it.name != excluded);
        (kept.into_iter().map(|it| (it.name, it.stage)).collect(), left_out)
    }

    #[test]
    fn a_view_comes_before_the_rows_if_a_function_returns_its_type() {
        let expected =
            [("t", Stage::BeforeRows), ("v", Stage::BeforeRows), ("f", Stage::BeforeRows), ("i", Stage::AfterRows)];
        assert_eq!(arranged("").0, expected.map(|(name, stage)| (name.to_owned(), stage)));
    }

    #[test]
    fn an_excluded_table_takes_its_dependents_along_and_names_those_that_are_not_its_parts() {
        assert_eq!(arranged("t"), (vec![], vec!["view v".to_owned(), "function f".to_owned()]));
    }
}
