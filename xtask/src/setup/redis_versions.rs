//! The sources of the import's tests beside Debian's Redis 7.0, from conda-forge.

use std::process::Command;

use crate::failure::Failure;
use crate::{process, workspace};

/// The variable that names each program, its package and its version.
const SERVERS: [(&str, &str, &str); 4] = [
    ("REDIS_6_2", "redis-server", "6.2"),
    ("REDIS_7_4", "redis-server", "7.4"),
    ("REDIS_8_8", "redis-server", "8.8"),
    ("VALKEY_9", "valkey-server", "9.1"),
];

/// Installs the servers under the target directory, and names them in the environment of the tests.
pub fn provide(tests: &mut Command) -> Result<(), Failure> {
    for (variable, package, version) in SERVERS {
        let root = workspace::target().join(format!("{package}-{version}"));
        let binary = root.join("bin").join(package);
        if !binary.exists() {
            if !process::on_path("micromamba") {
                return Err(Failure::new("the tests of the import need `micromamba` on the path"));
            }
            println!("setup: {package} {version}");
            let mut command = process::command("micromamba");
            command.args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"]).arg(&root);
            process::output(command.arg(format!("{package}={version}")))?;
        }
        tests.env(variable, binary);
    }
    Ok(())
}
