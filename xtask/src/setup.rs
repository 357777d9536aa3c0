//! Installs the tools of the tasks, on a machine that has cargo, gcc, Python 3 with pip, and Debian's apt as root.
//! Everything but Debian packages goes under the target directory, and nothing is installed twice.

pub mod conda;
pub mod debian;
pub mod node;
pub mod python;

use crate::failure::Failure;

/// Installs all of it; each task otherwise installs only what it uses.
pub fn run(_arguments: &[String]) -> Result<(), Failure> {
    debian::redis()?;
    python::environment()?;
    python::redis_py_sources()?;
    node::modules()?;
    node::console()?;
    conda::cargo_deny()?;
    conda::mdbook()?;
    if conda::has_seaweedfs() {
        conda::seaweedfs()?;
    }
    println!("setup: everything is installed");
    Ok(())
}
