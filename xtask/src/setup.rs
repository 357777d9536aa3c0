//! Installs the tools of the tasks, on a machine that has cargo, gcc, Python 3 with pip, and Debian's apt as root.
//! Everything but Debian packages and PostgreSQL goes under the target directory, and nothing is installed twice.

pub mod conda;
pub mod debian;
pub mod node;
pub mod python;

use std::path::PathBuf;

use crate::failure::Failure;

/// Installs all of it; each task otherwise installs only what it uses.
pub fn run(_arguments: &[String]) -> Result<(), Failure> {
    debian::redis()?;
    python::environment()?;
    for package in ["redis", "asyncpg", "pg8000"] {
        python::sources(package)?;
    }
    postgresql()?;
    node::modules()?;
    node::console()?;
    node::applications()?;
    conda::cargo_deny()?;
    conda::mdbook()?;
    if conda::has_seaweedfs() {
        conda::seaweedfs()?;
    }
    println!("setup: everything is installed");
    Ok(())
}

/// The folder with the server, psql and pgbench of PostgreSQL 15, the version that Lightcone reports.
pub fn postgresql() -> Result<PathBuf, Failure> {
    if let Some(folder) = std::env::var_os("LIGHTCONE_POSTGRESQL") {
        return Ok(folder.into());
    }
    debian::postgresql().or_else(|from_debian| {
        conda::postgresql(15).map_err(|from_conda| {
            Failure::new(format!(
                "install PostgreSQL 15, and set LIGHTCONE_POSTGRESQL to its programs' folder. {from_debian}; {from_conda}"
            ))
        })
    })
}
