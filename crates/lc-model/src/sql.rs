//! SQL transactions: the sections "Commit" and "Hot rows" of docs/internals/sql-regions.md, as three small models.
//!
//! They assume the results of the failover model: a failover keeps a prefix of a partition's entries that includes
//! all committed ones, and a replaced primary has no lease.

mod commit;
mod hot_rows;
mod mistake;
mod validation;

use crate::explorer::{Seen, explore};
use crate::protocol::Parameters;
pub use mistake::Mistake;

/// For `--help`.
pub const HELP: &str = "\
PARAMETERS of --model sql:
  part=commit|validation|hot-rows  faults=2
  requests=aB,Ab  global=false     for validation: `a` reads a partition and `A` writes it; b can be the global one";

/// The rules, of which one may be left out.
#[derive(Clone, Copy)]
struct Rules(Option<Mistake>);

impl Rules {
    fn makes(self, mistake: Mistake) -> bool {
        self.0 == Some(mistake)
    }
}

/// What has become of an entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Fate {
    #[default]
    Unwritten,
    Pending,
    Committed,
    Discarded,
}

fn search(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
    let mut parameters = Parameters::parse(words)?;
    let (rules, faults) = (Rules(mistake), parameters.number("faults", 2)?);
    match parameters.text("part").unwrap_or("commit") {
        "commit" => Ok(explore(&commit::Commit(rules), &commit::State::new(faults), parameters.into_bounds()?)),
        "hot-rows" => Ok(explore(&hot_rows::HotRows(rules), &hot_rows::State::new(faults), parameters.into_bounds()?)),
        "validation" => {
            let model = validation::Validation::parse(rules, &mut parameters)?;
            Ok(explore(&model, &validation::State::new(faults), parameters.into_bounds()?))
        }
        other => Err(format!("there is no part {other}; --help lists them")),
    }
}
