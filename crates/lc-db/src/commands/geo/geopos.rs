//! `GEOPOS`, `GEOHASH`, `GEODIST`: the positions of members, and the distance between two.

use lc_crdt::Kind;

use crate::arguments::Args;
use crate::geo::{Point, unit};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static GEOPOS: Command = Command {
    name: "geopos",
    arity: Arity::AtLeast(1),
    group: Group::Geo,
    keys: KeySpec::FIRST,
    syntax: "key [member ...]",
    summary: "Returns the longitude and latitude of members, with nil for each missing member.",
    concurrent: "",
    run: Run::Read(|view, args| each(view, args, |point| point.map_or(Reply::NilArray, coordinates))),
};

pub(crate) static GEOHASH: Command = Command {
    name: "geohash",
    summary: "Returns the geohash strings of members, with nil for each missing member.",
    run: Run::Read(|view, args| each(view, args, |point| point.map_or(Reply::Nil, |it| Reply::bulk(it.geohash())))),
    ..GEOPOS
};

pub(crate) static GEODIST: Command = Command {
    name: "geodist",
    arity: Arity::AtLeast(3),
    syntax: "key member1 member2 [M | KM | FT | MI]",
    summary: "Returns the distance between two members, in metres by default, or nil if one is missing.",
    run: Run::Read(between),
    ..GEOPOS
};

fn each(view: &View<'_>, args: Args<'_>, show: fn(Option<Point>) -> Reply) -> Result<Reply, Error> {
    view.head_of_kind(args[0], Kind::Sorted)?;
    let replies = args[1..].iter().map(|member| position(view, args[0], member).map(show));
    replies.collect::<Result<_, _>>().map(Reply::Array)
}

fn between(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let metres = match &args[3..] {
        [] => 1.0,
        [name] => unit(name)?,
        _ => return Err(Error::Syntax),
    };
    let points = position(view, args[0], args[1])?.zip(position(view, args[0], args[2])?);
    Ok(points.map_or(Reply::Nil, |(one, other)| distance(one.distance(other) / metres)))
}

pub(super) fn position(view: &View<'_>, key: &[u8], member: &[u8]) -> Result<Option<Point>, Error> {
    Ok(view.score(key, member)?.map(Point::of_score))
}

pub(super) fn coordinates(point: Point) -> Reply {
    Reply::Array(vec![Reply::Double(point.longitude), Reply::Double(point.latitude)])
}

pub(super) fn distance(distance: f64) -> Reply {
    Reply::bulk(format!("{distance:.4}"))
}
