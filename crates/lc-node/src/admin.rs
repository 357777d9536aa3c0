//! Operators' requests about tables, conflicts and regions. Requests and answers are JSON, as `docs/reference/http-api.md` says.

mod admission;
mod aggregates;
mod backups;
mod conflicts;
mod erasures;
mod homes;
mod invitation;
mod loss;
mod merge_functions;
pub(crate) mod moves;
mod overlap;
mod preparations;
pub(crate) mod record_moves;
mod refusal;
mod regions;
mod releases;
mod repairs;
mod residency;
mod rpo;
pub(crate) mod services;
pub(crate) mod sessions;
mod splits;
mod stamps;
pub(crate) mod stranded;
pub(crate) mod table_sizes;
mod tables;
mod traffic;
mod users;

pub(crate) use backups::Backups;
pub(crate) use conflicts::text_or_base64;
pub use invitation::Invitation;
pub use refusal::{Refusal, RefusalKind};
pub(crate) use rpo::{Told, ask_around};
pub use services::Declaration;
pub(crate) use stranded::removed_region::Witness;
