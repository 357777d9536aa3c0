//! SQL transactions: the locks and commits of docs/internals/sql-regions.md and sql-storage.md, as small models.
//!
//! They assume the results of the failover model: a failover keeps a prefix of a partition's entries that includes
//! all committed ones, and a replaced primary has no lease.

mod backdating;
mod commit;
mod deadlocks;
mod hot_rows;
mod mistake;
mod overlays;
mod parents;
mod validation;

use crate::explorer::{Seen, explore};
use crate::protocol::Parameters;
pub use mistake::Mistake;

/// For `--help`.
pub const HELP: &str = "\
PARAMETERS of --model sql:
  part=commit|validation|hot-rows|parents|deadlocks|backdating|overlays  faults=2
  transactions=3                   for backdating: at most 4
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
        "overlays" => Ok(explore(&overlays::Overlays(rules), &overlays::State::new(faults), parameters.into_bounds()?)),
        "parents" => Ok(explore(&parents::Parents(rules), &parents::State::new(faults), parameters.into_bounds()?)),
        "deadlocks" => {
            Ok(explore(&deadlocks::Deadlocks(rules), &deadlocks::State::new(faults), parameters.into_bounds()?))
        }
        "backdating" => {
            let model = backdating::Backdating { rules, transactions: parameters.number("transactions", 3)? };
            Ok(explore(&model, &backdating::State::default(), parameters.into_bounds()?))
        }
        "validation" => {
            let model = validation::Validation::parse(rules, &mut parameters)?;
            Ok(explore(&model, &validation::State::new(faults), parameters.into_bounds()?))
        }
        other => Err(format!("there is no part {other}; --help lists them")),
    }
}
