//! `lightcone import` and `lightcone export`: runs their crates with this program's terminal and signals.

use lc_migration::{Error as Failure, ExportOptions, ImportOptions, Process};

use crate::Error;
use crate::output::terminal;
use crate::server::stop_signal;

pub async fn import(options: ImportOptions) -> Result<(), Error> {
    let import = if lc_pg_import::is_postgresql(&options.from) { lc_pg_import::import } else { lc_migration::import };
    import(options, PROCESS).await.map_err(from_failure)
}

pub async fn export(options: ExportOptions) -> Result<(), Error> {
    lc_migration::export(options, PROCESS).await.map_err(from_failure)
}

const PROCESS: Process = Process {
    print: |text| terminal::print(text).map_err(to_failure),
    stop_signal: || {
        let stop = stop_signal::of_node(false).map_err(to_failure)?;
        Ok(Box::pin(async { _ = stop.await }))
    },
};

fn to_failure(error: Error) -> Failure {
    Failure::Failed(error.to_string())
}

fn from_failure(failure: Failure) -> Error {
    match failure {
        Failure::Usage(text) => Error::Usage(text),
        Failure::Failed(text) => Error::Asked(text),
    }
}
