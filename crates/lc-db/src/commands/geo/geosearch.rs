//! `GEOSEARCH`, `GEOSEARCHSTORE` and the older `GEORADIUS` commands: the members within a circle or a box.

use bytes::Bytes;
use lc_crdt::Kind;

use super::geopos::{coordinates, distance, position};
use crate::arguments::{Args, float, int, is};
use crate::commands::sorted_sets::score_algebra;
use crate::geo::{Point, Shape, unit};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, ScoreSpan, Txn, View};

pub(crate) static GEOSEARCH: Command = Command {
    name: "geosearch",
    arity: Arity::AtLeast(6),
    group: Group::Geo,
    keys: KeySpec::FIRST,
    syntax: "key <FROMMEMBER member | FROMLONLAT longitude latitude> <BYRADIUS radius unit | BYBOX width height unit> [ASC | DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH]",
    summary: "Returns the members within a circle or a box. The unit is M, KM, FT or MI. Without ASC, DESC or COUNT, \
        the order is unspecified.",
    concurrent: "",
    run: Run::Read(|view, args| read(view, args, Form::Search)),
};

pub(crate) static GEOSEARCHSTORE: Command = Command {
    name: "geosearchstore",
    arity: Arity::AtLeast(7),
    keys: KeySpec::TWO,
    syntax: "destination source <FROMMEMBER member | FROMLONLAT longitude latitude> <BYRADIUS radius unit | BYBOX width height unit> [ASC | DESC] [COUNT count [ANY]] [STOREDIST]",
    summary: "Stores the result of GEOSEARCH in a key, overwriting it; returns the number of members.",
    concurrent: "Like ZRANGESTORE.",
    run: Run::Write(|txn, args| write(txn, &args[1..], Form::Search, Some(args[0]))),
    ..GEOSEARCH
};

pub(crate) static GEORADIUS: Command = Command {
    name: "georadius",
    arity: Arity::AtLeast(5),
    syntax: "key longitude latitude radius unit [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC] [STORE destination | STOREDIST destination]",
    summary: "The older form of GEOSEARCH and GEOSEARCHSTORE with FROMLONLAT and BYRADIUS. It counts as a write.",
    concurrent: "With STORE or STOREDIST, like ZRANGESTORE.",
    run: Run::Write(|txn, args| write(txn, args, Form::AroundPoint, None)),
    ..GEOSEARCH
};

pub(crate) static GEORADIUS_RO: Command = Command {
    name: "georadius_ro",
    arity: Arity::AtLeast(5),
    syntax: "key longitude latitude radius unit [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]",
    summary: "GEORADIUS without STORE and STOREDIST.",
    run: Run::Read(|view, args| read(view, args, Form::AroundPoint)),
    ..GEOSEARCH
};

pub(crate) static GEORADIUSBYMEMBER: Command = Command {
    name: "georadiusbymember",
    arity: Arity::AtLeast(4),
    syntax: "key member radius unit [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC] [STORE destination | STOREDIST destination]",
    summary: "GEORADIUS around a member.",
    run: Run::Write(|txn, args| write(txn, args, Form::AroundMember, None)),
    ..GEORADIUS
};

pub(crate) static GEORADIUSBYMEMBER_RO: Command = Command {
    name: "georadiusbymember_ro",
    arity: Arity::AtLeast(4),
    syntax: "key member radius unit [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]",
    summary: "GEORADIUSBYMEMBER without STORE and STOREDIST.",
    run: Run::Read(|view, args| read(view, args, Form::AroundMember)),
    ..GEOSEARCH
};

/// The position of the key that `STORE` or `STOREDIST` names; `None` for other commands.
pub(crate) fn destination_at(command: &Command, args: Args<'_>) -> Option<usize> {
    let mut at = match command.name {
        "georadius" => 5,
        "georadiusbymember" => 4,
        _ => return None,
    };
    let mut found = None;
    while at + 1 < args.len() {
        let stores = is(args[at], "store") || is(args[at], "storedist");
        found = stores.then_some(at + 1).or(found);
        at += 1 + usize::from(stores);
    }
    found
}

fn read(view: &View<'_>, args: Args<'_>, form: Form) -> Result<Reply, Error> {
    let search = Search::parse(view, args, form, Storing::Never)?;
    Ok(search.reply(search.run(view)?))
}

fn write(txn: &mut Txn<'_>, args: Args<'_>, form: Form, destination: Option<&[u8]>) -> Result<Reply, Error> {
    let storing = if destination.is_some() { Storing::Always } else { Storing::Optional };
    let search = Search::parse(&txn.view(), args, form, storing)?;
    let found = txn.look_up(|view| search.run(view))?;
    let Some(destination) = destination.or(search.destination) else { return Ok(search.reply(found)) };
    let scored = found.into_iter().map(|it| (it.member, if search.stores_distance { it.distance } else { it.score }));
    score_algebra::store(txn, destination, scored.collect())
}

#[derive(Clone, Copy, PartialEq)]
enum Form {
    Search,
    AroundPoint,
    AroundMember,
}

#[derive(Clone, Copy, PartialEq)]
enum Storing {
    Never,
    Optional,
    Always,
}

struct Found {
    member: Bytes,
    score: f64,
    /// In the unit of the search.
    distance: f64,
}

#[derive(Default)]
struct Search<'a> {
    key: &'a [u8],
    exists: bool,
    /// `None` also if the centre is a member of a key that does not exist.
    centre: Option<Point>,
    is_from_member: bool,
    /// With the metres in its unit.
    shape: Option<(Shape, f64)>,
    is_descending: Option<bool>,
    count: Option<usize>,
    takes_any: bool,
    with_distance: bool,
    with_hash: bool,
    with_coordinates: bool,
    destination: Option<&'a [u8]>,
    stores_distance: bool,
}

impl<'a> Search<'a> {
    fn parse(view: &View<'_>, args: Args<'a>, form: Form, storing: Storing) -> Result<Search<'a>, Error> {
        let exists = view.head_of_kind(args[0], Kind::Sorted)?.is_some();
        let mut search = Search { key: args[0], exists, ..Search::default() };
        let mut words = match form {
            Form::Search => &args[1..],
            Form::AroundPoint => {
                (search.centre, search.shape) =
                    (Some(Point::parse(args[1], args[2])?), Some(circle(args[3], args[4])?));
                &args[5..]
            }
            Form::AroundMember => {
                search.centre_on(view, args[1])?;
                search.shape = exists.then(|| circle(args[2], args[3])).transpose()?;
                &args[4..]
            }
        };
        while !words.is_empty() {
            let area = if form == Form::Search { search.take_area(view, words)? } else { None };
            words = area.map_or_else(|| search.take_option(words, storing), Ok)?;
        }
        search.check(form, storing).map(|()| search)
    }

    fn centre_on(&mut self, view: &View<'_>, member: &[u8]) -> Result<(), Error> {
        (self.centre, self.is_from_member) = (position(view, self.key, member)?, true);
        match self.exists && self.centre.is_none() {
            true => Err(Error::caller("could not decode requested zset member")),
            false => Ok(()),
        }
    }

    /// Reads a centre or a shape, and returns the remaining words; `None` if the next word is something else.
    fn take_area(&mut self, view: &View<'_>, words: Args<'a>) -> Result<Option<Args<'a>>, Error> {
        let is_box = self.shape.map(|(shape, _)| matches!(shape, Shape::Box { .. }));
        Ok(Some(match words {
            [word, member, rest @ ..] if is(word, "frommember") && (self.is_from_member || self.centre.is_none()) => {
                self.centre_on(view, member)?;
                rest
            }
            [word, longitude, latitude, rest @ ..] if is(word, "fromlonlat") && !self.is_from_member => {
                self.centre = Some(Point::parse(longitude, latitude)?);
                rest
            }
            [word, radius, unit, rest @ ..] if is(word, "byradius") && is_box != Some(true) => {
                self.shape = Some(circle(radius, unit)?);
                rest
            }
            [word, width, height, unit, rest @ ..] if is(word, "bybox") && is_box != Some(false) => {
                self.shape = Some(rectangle(width, height, unit)?);
                rest
            }
            _ => return Ok(None),
        }))
    }

    fn take_option(&mut self, words: Args<'a>, storing: Storing) -> Result<Args<'a>, Error> {
        let word = words[0].to_ascii_lowercase();
        match (word.as_slice(), &words[1..]) {
            (b"withdist", _) => self.with_distance = true,
            (b"withhash", _) => self.with_hash = true,
            (b"withcoord", _) => self.with_coordinates = true,
            (b"any", _) => self.takes_any = true,
            (b"asc" | b"desc", _) => self.is_descending = Some(word == b"desc"),
            (b"storedist", _) if storing == Storing::Always => self.stores_distance = true,
            (b"count", [count, rest @ ..]) => {
                let count = usize::try_from(int(count)?).ok().filter(|count| *count > 0);
                self.count = Some(count.ok_or(Error::caller("COUNT must be > 0"))?);
                return Ok(rest);
            }
            (b"store" | b"storedist", [destination, rest @ ..]) if storing == Storing::Optional => {
                (self.destination, self.stores_distance) = (Some(*destination), word == b"storedist");
                return Ok(rest);
            }
            _ => return Err(Error::Syntax),
        }
        Ok(&words[1..])
    }

    fn has_details(&self) -> bool {
        self.with_distance || self.with_hash || self.with_coordinates
    }

    fn check(&self, form: Form, storing: Storing) -> Result<(), Error> {
        let name = if storing == Storing::Always { "GEOSEARCHSTORE" } else { "GEOSEARCH" };
        let problem = if self.has_details() && (storing == Storing::Always || self.destination.is_some()) {
            let name = if storing == Storing::Always { name } else { "STORE option in GEORADIUS" };
            format!("{name} is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
        } else if self.centre.is_none() && !self.is_from_member {
            format!("exactly one of FROMMEMBER or FROMLONLAT can be specified for {name}")
        } else if self.shape.is_none() && form == Form::Search {
            format!("exactly one of BYRADIUS and BYBOX can be specified for {name}")
        } else if self.takes_any && self.count.is_none() {
            "the ANY argument requires COUNT argument".to_owned()
        } else {
            return Ok(());
        };
        Err(Error::caller(problem))
    }

    fn run(&self, view: &View<'_>) -> Result<Vec<Found>, Error> {
        let Some((centre, (shape, metres))) = self.centre.zip(self.shape) else { return Ok(Vec::new()) };
        let (count, mut found, mut full) = (self.count.unwrap_or(usize::MAX), Vec::new(), Ok(()));
        let (mut capacity_taken, enough) = (0, if self.takes_any { count } else { usize::MAX });
        for scores in shape.cover(centre) {
            if found.len() >= enough || full.is_err() {
                break;
            }
            let span = ScoreSpan { from: scores.start as f64, to: (scores.end as f64).next_down() };
            view.each_score(self.key, span, &mut |score, member| {
                let point = Point::of_score(score);
                if shape.contains(centre, point) {
                    let distance = centre.distance(point) / metres;
                    found.push(Found { member: Bytes::copy_from_slice(member), score, distance });
                    if capacity_taken < count {
                        (capacity_taken, full) = (capacity_taken + 1, view.take(member.len()));
                    }
                    // The nearest few of many members need little memory.
                    if found.len() > count.saturating_mul(2) {
                        self.keep_best(&mut found);
                    }
                }
                full.is_ok() && found.len() < enough
            })?;
        }
        self.keep_best(&mut found);
        full.map(|()| found)
    }

    fn keep_best(&self, found: &mut Vec<Found>) {
        match self.is_descending.or((self.count.is_some() && !self.takes_any).then_some(false)) {
            Some(false) => found.sort_by(|one, other| one.distance.total_cmp(&other.distance)),
            Some(true) => found.sort_by(|one, other| other.distance.total_cmp(&one.distance)),
            None => {}
        }
        found.truncate(self.count.unwrap_or(usize::MAX));
    }

    fn reply(&self, found: Vec<Found>) -> Reply {
        let show = |found: Found| {
            if !self.has_details() {
                return Reply::Bulk(found.member);
            }
            let mut details = vec![Reply::Bulk(found.member)];
            details.extend(self.with_distance.then(|| distance(found.distance)));
            details.extend(self.with_hash.then_some(Reply::Int(found.score as i64)));
            details.extend(self.with_coordinates.then(|| coordinates(Point::of_score(found.score))));
            Reply::Array(details)
        };
        Reply::Array(found.into_iter().map(show).collect())
    }
}

fn circle(radius: &[u8], unit_name: &[u8]) -> Result<(Shape, f64), Error> {
    let radius = float(radius).map_err(|_| Error::caller("need numeric radius"))?;
    if radius < 0.0 {
        return Err(Error::caller("radius cannot be negative"));
    }
    unit(unit_name).map(|metres| (Shape::Circle { radius: radius * metres }, metres))
}

fn rectangle(width: &[u8], height: &[u8], unit_name: &[u8]) -> Result<(Shape, f64), Error> {
    let width = float(width).map_err(|_| Error::caller("need numeric width"))?;
    let height = float(height).map_err(|_| Error::caller("need numeric height"))?;
    if width < 0.0 || height < 0.0 {
        return Err(Error::caller("height or width cannot be negative"));
    }
    unit(unit_name).map(|metres| (Shape::Box { width: width * metres, height: height * metres }, metres))
}
