//! The Debian package: the program under `/usr`, a systemd unit, and scripts that create its user.

use std::path::PathBuf;

use super::tree::Tree;
use super::{Release, source};
use crate::failure::{Failure, While};
use crate::process;
use crate::setup::debian;

pub(super) fn build(release: &Release) -> Result<PathBuf, Failure> {
    debian::dpkg_dev()?;
    let tree = Tree::new(release.scratch.join("deb"))?;
    tree.copy(&release.prefix.path(""), "usr")?;
    // Debian's zsh searches site-functions only under /usr/local.
    std::fs::rename(tree.path("usr/share/zsh/site-functions"), tree.path("usr/share/zsh/vendor-completions"))
        .during("move the zsh completions")?;
    tree.copy(&source("debian/lightcone.service"), "lib/systemd/system/lightcone.service")?;
    for script in ["postinst", "prerm", "postrm"] {
        tree.copy(&source("debian").join(script), &format!("DEBIAN/{script}"))?;
    }
    // The time orders the builds of one version, so that apt sees a later commit as an upgrade.
    let version = format!("{}+{}.{}", release.version, release.committed_s, release.commit);
    let architecture = architecture()?;
    let size = process::output(process::command("du").args(["-sk", "--apparent-size"]).arg(tree.path("")))?;
    let control = format!(
        "Package: lightcone\n\
         Version: {version}\n\
         Architecture: {architecture}\n\
         Maintainer: The Lightcone project\n\
         Installed-Size: {}\n\
         Depends: {}, passwd\n\
         Recommends: ca-certificates\n\
         Suggests: redis-tools\n\
         Section: database\n\
         Priority: optional\n\
         Description: multi-region database for Redis and PostgreSQL clients\n \
         Each table is active-active, has a primary with automatic failover, or\n \
         commits by consensus, and can be restricted to some regions.\n",
        size.split_whitespace().next().unwrap_or("0"),
        library_packages(release)?
    );
    tree.write("DEBIAN/control", &control)?;
    tree.normalize_modes()?;
    let file = release.scratch.join("lightcone.deb");
    let mut command = process::command("dpkg-deb");
    command.env("SOURCE_DATE_EPOCH", release.committed_s.to_string());
    process::output(command.args(["--root-owner-group", "-Zgzip", "-z6", "--build"]).arg(tree.path("")).arg(&file))?;
    release.publish(&file, &format!("lightcone_{version}_{architecture}.deb"))
}

/// Debian's name for this machine's architecture. Container images use the same names for amd64 and arm64.
pub(super) fn architecture() -> Result<String, Failure> {
    Ok(process::output(process::command("dpkg").arg("--print-architecture"))?.trim().to_owned())
}

/// The packages of the shared libraries that the program needs, each with its minimum version.
fn library_packages(release: &Release) -> Result<String, Failure> {
    // dpkg-shlibdeps runs only in a source package.
    let source = Tree::new(release.scratch.join("shlibdeps"))?;
    source.write("debian/control", "Source: lightcone\n\nPackage: lightcone\nArchitecture: any\n")?;
    let mut command = process::command("dpkg-shlibdeps");
    let line =
        process::output(command.current_dir(source.path("")).arg("-O").arg(release.prefix.path("bin/lightcone")))?;
    let packages = line.trim().strip_prefix("shlibs:Depends=").map(str::to_owned);
    packages.ok_or_else(|| Failure::new(format!("dpkg-shlibdeps printed {line:?}")))
}
