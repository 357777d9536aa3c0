//! `RANDOMKEY`: a random key.

use crate::arguments::Args;
use crate::databases::is_listed;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static COMMAND: Command = Command {
    name: "randomkey",
    arity: Arity::Exactly(0),
    group: Group::Keys,
    keys: KeySpec::NONE,
    syntax: "",
    summary: "Returns a random key, or nil if there are no keys. It is the first key after a random position in hash order.",
    concurrent: "",
    run: Run::Read(run),
};

fn run(view: &View<'_>, _args: Args<'_>) -> Result<Reply, Error> {
    let place = view.random(1 << 32) as u32;
    match first_from(view, place)? {
        // After the last key the search continues at the first.
        None if place > 0 => first_from(view, 0).map(|key| key.unwrap_or(Reply::Nil)),
        key => Ok(key.unwrap_or(Reply::Nil)),
    }
}

fn first_from(view: &View<'_>, place: u32) -> Result<Option<Reply>, Error> {
    let mut first = None;
    view.each_listed_key(place, &mut |_, key, _| {
        first = is_listed(key, b"").then(|| Reply::bulk(key));
        first.is_none()
    })?;
    Ok(first)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use lc_crdt::Rows;

    use super::run;
    use crate::View;
    use crate::testing::{Replica, show};

    #[test]
    fn every_key_has_its_turn() {
        let mut paris = Replica::new(1);
        assert_eq!(paris.run("RANDOMKEY"), "nil");
        paris.run("MSET a 1 b 2 c 3 d 4");
        let rows: &dyn Rows = &paris.rows;
        let drawn: BTreeSet<String> =
            (0..200).map(|seed| show(&run(&View::new(rows, 0, seed), &[]).expect("rows are sound"))).collect();
        assert_eq!(drawn.into_iter().collect::<String>(), "abcd");
    }
}
