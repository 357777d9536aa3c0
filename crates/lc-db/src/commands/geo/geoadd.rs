//! `GEOADD`: adds positions to a sorted set.

use crate::arguments::{Args, is};
use crate::geo::Point;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static COMMAND: Command = Command {
    name: "geoadd",
    arity: Arity::AtLeast(4),
    group: Group::Geo,
    keys: KeySpec::FIRST,
    syntax: "key [NX | XX] [CH] longitude latitude member [longitude latitude member ...]",
    summary: "Adds members with positions to a sorted set; returns the number of new members, or with CH of changed ones.",
    concurrent: "Like ZADD. Members merge independently. For the same member, the position with the highest timestamp \
        (hybrid logical clock, replica) wins.",
    run: Run::Write(run),
};

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let options = args[1..].iter().take_while(|word| ["nx", "xx", "ch"].iter().any(|option| is(word, option))).count();
    let (start, places) = args.split_at(1 + options);
    let has = |option: &str| start[1..].iter().any(|word| is(word, option));
    let (places, []) = places.as_chunks::<3>() else { return Err(Error::Syntax) };
    if has("nx") && has("xx") {
        return Err(Error::Syntax);
    }
    let score = |[longitude, latitude, _]: &[&[u8]; 3]| Ok(Point::parse(longitude, latitude)?.score().to_string());
    let scores: Vec<String> = places.iter().map(score).collect::<Result<_, Error>>()?;
    let pairs = scores.iter().zip(places).flat_map(|(score, place)| [score.as_bytes(), place[2]]);
    crate::commands::sorted_sets::zadd::run(txn, &start.iter().copied().chain(pairs).collect::<Vec<_>>())
}
