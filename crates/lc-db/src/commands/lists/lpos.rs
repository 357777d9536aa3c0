//! `LPOS`: where elements are.

use crate::arguments::{Args, int, is};
use crate::lists::End;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static COMMAND: Command = Command {
    name: "lpos",
    arity: Arity::AtLeast(2),
    group: Group::Lists,
    keys: KeySpec::FIRST,
    syntax: "key element [RANK rank] [COUNT num-matches] [MAXLEN len]",
    summary: "Returns the positions of matching elements in a list.",
    concurrent: "",
    run: Run::Read(run),
};

#[derive(Default)]
struct Options {
    /// How many matches are passed over.
    skipped: u64,
    from_right: bool,
    /// `None`: the reply is a single position.
    count: Option<u64>,
    /// How many elements are compared; 0: all.
    compared: u64,
}

fn run(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let options = parse(&args[2..])?;
    let length = view.length(args[0], lc_crdt::Kind::List)?;
    let (mut found, mut matches, mut position) = (Vec::new(), 0, 0);
    let wanted = match options.count {
        None => 1,
        Some(0) => u64::MAX,
        Some(count) => count,
    };
    let end = if options.from_right { End::Right } else { End::Left };
    view.each_listed(args[0], end, 0, &mut |_, value| {
        if value.as_ref() == args[1] {
            matches += 1;
            if matches > options.skipped {
                let from_left = if options.from_right { length - 1 - position } else { position };
                found.push(Reply::Int(from_left as i64));
            }
        }
        position += 1;
        (found.len() as u64) < wanted && (options.compared == 0 || position < options.compared)
    })?;
    Ok(match options.count {
        None => found.pop().unwrap_or(Reply::Nil),
        Some(_) => Reply::Array(found),
    })
}

fn parse(mut words: Args<'_>) -> Result<Options, Error> {
    let mut options = Options::default();
    let positive = |text: &[u8], refusal: &'static str| {
        int(text).ok().and_then(|number| u64::try_from(number).ok()).ok_or(Error::caller(refusal))
    };
    while let Some((word, rest)) = words.split_first() {
        let Some((number, rest)) = rest.split_first() else { return Err(Error::Syntax) };
        match word {
            _ if is(word, "rank") => {
                let rank = int(number)?;
                if rank == i64::MIN {
                    return Err(Error::caller(
                        "value is out of range, value must between -9223372036854775807 and 9223372036854775807",
                    ));
                }
                (options.skipped, options.from_right) =
                    (rank.unsigned_abs().checked_sub(1).ok_or(Error::caller(RANK_ZERO))?, rank < 0);
            }
            _ if is(word, "count") => options.count = Some(positive(number, "COUNT can't be negative")?),
            _ if is(word, "maxlen") => options.compared = positive(number, "MAXLEN can't be negative")?,
            _ => return Err(Error::Syntax),
        }
        words = rest;
    }
    Ok(options)
}

const RANK_ZERO: &str = "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn positions_of_equal_elements() {
        let mut paris = Replica::new(1);
        paris.run("RPUSH jobs a b c 1 2 3 c c");
        for (options, right) in [
            ("c", "2"),
            ("x", "nil"),
            ("c RANK 2", "6"),
            ("c RANK -1", "7"),
            ("c COUNT 2", "[2 6]"),
            ("c COUNT 0 RANK -2", "[6 2]"),
            ("x COUNT 1", "[]"),
            ("c MAXLEN 2", "nil"),
            ("c COUNT -1", "ERR COUNT can't be negative"),
            ("c RANK", "ERR syntax error"),
        ] {
            assert_eq!(paris.run(&format!("LPOS jobs {options}")), right, "{options}");
        }
        assert!(paris.run("LPOS jobs c RANK 0").starts_with("ERR RANK can't be zero"));
    }
}
