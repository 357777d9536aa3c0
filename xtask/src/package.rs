//! `cargo xtask package`: the tarball, the Debian package, the container image, the Helm chart and the Compose file.
//! Their fixed files are in `packaging/`.

mod debian_package;
mod image;
mod tree;

use std::path::{Path, PathBuf};

use self::tree::Tree;
use crate::failure::{Failure, While};
use crate::setup::{conda, debian, python};
use crate::tally::{Tally, counted};
use crate::{optimize, process, programs, workspace};

/// Builds one kind of package from the program's files, and returns its path.
type Builder = fn(&Release) -> Result<PathBuf, Failure>;

const KINDS: &[(&str, Builder)] = &[
    ("tarball", tarball),
    ("deb", debian_package::build),
    ("image", image::build),
    ("helm", chart),
    ("compose", compose),
];

/// The program that is being packaged.
struct Release {
    version: String,
    commit: String,
    /// The commit's time in Unix seconds, or 0 if this repository lacks the commit. Every packaged file has this time,
    /// so that the same binary gives the same packages.
    committed_s: u64,
    /// `bin/` and `share/`, as they are installed under a prefix.
    prefix: Tree,
    /// A directory for intermediate files.
    scratch: PathBuf,
    out: PathBuf,
}

/// Builds the packages, and prints the path of each.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    let (mut binary, mut out, mut kinds) = (None, workspace::target().join("packages"), KINDS.to_vec());
    for pair in arguments.chunks(2) {
        match pair {
            [option, file] if option == "--binary" => binary = Some(absolute(file)?),
            [option, directory] if option == "--out" => out = absolute(directory)?,
            [option, names] if option == "--only" => kinds = names.split(',').map(kind).collect::<Result<_, _>>()?,
            _ => return Err(Failure::new("usage: package [--binary FILE] [--out DIR] [--only KIND,…]")),
        }
    }
    let binary = match binary {
        Some(binary) => binary,
        None => optimize::build()?,
    };
    build(&binary, &out, &kinds)
}

/// The step `packages`: packages a build with the check's profile, and runs `tests/packages` on the results.
pub fn check() -> Result<Tally, Failure> {
    let out = workspace::target().join("worlds/packages-check");
    let _ = std::fs::remove_dir_all(&out);
    build(&programs::server(), &out, KINDS)?;
    debian::redis()?;
    debian::psql()?;
    debian::package_test_tools()?;
    let mut command = process::command("unshare");
    // The tests mount file systems and use fixed ports. Their processes and mounts end with these namespaces.
    command.args(["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]).arg(python::environment()?);
    command.args(["-u", "-m", "pytest", "-q", "--tb=short", "--color=no", "-rfEs", "tests/packages"]);
    if conda::is_available() {
        command.env("LIGHTCONE_KUBERNETES_TOOLS", conda::kubernetes_tools()?);
    }
    counted(command.env("LIGHTCONE_PACKAGES", &out))
}

/// Packs the check's own binary into a tarball, for a test that installs it.
pub fn tarball_for_tests() -> Result<PathBuf, Failure> {
    let out = workspace::target().join("worlds/tarball");
    let _ = std::fs::remove_dir_all(&out);
    tarball(&Release::of(&programs::server(), &out, &out.join("scratch"))?)
}

fn absolute(path: &str) -> Result<PathBuf, Failure> {
    std::path::absolute(path).during(format!("resolve the path {path:?}"))
}

fn kind(name: &str) -> Result<(&'static str, Builder), Failure> {
    KINDS.iter().copied().find(|(known, _)| *known == name).ok_or_else(|| {
        let known: Vec<&str> = KINDS.iter().map(|(known, _)| *known).collect();
        Failure::new(format!("--only {name}: the kinds are {}", known.join(", ")))
    })
}

fn build(binary: &Path, out: &Path, kinds: &[(&str, Builder)]) -> Result<(), Failure> {
    let scratch = out.join(format!(".scratch-{}", std::process::id()));
    let built = Release::of(binary, out, &scratch).and_then(|release| {
        kinds.iter().try_for_each(|(_, builder)| builder(&release).map(|path| println!("{}", path.display())))
    });
    let _ = std::fs::remove_dir_all(scratch);
    built
}

impl Release {
    fn of(binary: &Path, out: &Path, scratch: &Path) -> Result<Release, Failure> {
        let printed = |arguments: &[&str]| process::output(process::command(binary).args(arguments));
        let line = printed(&["--version"])?;
        let (version, commit) = parse_version(&line).ok_or_else(|| {
            Failure::new(format!("{} is not a current lightcone: --version printed {line:?}", binary.display()))
        })?;
        let time = process::output(process::command("git").args(["show", "--no-patch", "--format=%ct", commit, "--"]));
        let prefix = Tree::new(scratch.join("prefix"))?;
        let stripped = prefix.file("bin/lightcone")?;
        process::output(process::command("strip").arg("-o").arg(stripped).arg(binary))?;
        process::output(process::command(binary).args(["man", "--out"]).arg(prefix.path("share/man/man1")))?;
        process::output(process::command("gzip").args(["-9", "--no-name", "-r"]).arg(prefix.path("share/man")))?;
        for (shell, path) in COMPLETIONS {
            prefix.write(path, &printed(&["completions", shell])?)?;
        }
        prefix.copy(&workspace::root().join("LICENSE"), "share/doc/lightcone/copyright")?;
        prefix.copy(&workspace::root().join("CHANGELOG.md"), "share/doc/lightcone/CHANGELOG.md")?;
        Ok(Release {
            version: version.to_owned(),
            commit: commit.to_owned(),
            committed_s: time.ok().and_then(|time| time.trim().parse().ok()).unwrap_or(0),
            prefix,
            scratch: scratch.to_owned(),
            out: out.to_owned(),
        })
    }

    /// Moves a finished file to the output directory, which therefore never has a partial package.
    fn publish(&self, file: &Path, name: &str) -> Result<PathBuf, Failure> {
        let path = self.out.join(name);
        std::fs::rename(file, &path).during(format!("write {}", path.display()))?;
        Ok(path)
    }

    /// Publishes a compressed archive of `contents`, under the top folder `folder`.
    fn archive(&self, contents: &Path, folder: &str, name: &str) -> Result<PathBuf, Failure> {
        let (tree, file) = (Tree::new(self.scratch.join(format!("{name}.d")))?, self.scratch.join(name));
        tree.copy(contents, folder)?;
        process::output(tree.tar(self.committed_s, 0)?.args(["--gzip", "--create", "--file"]).arg(&file).arg(folder))?;
        self.publish(&file, name)
    }
}

/// The version and the commit in `lightcone 0.1.0 (52fc4a67)`.
fn parse_version(line: &str) -> Option<(&str, &str)> {
    line.trim().strip_prefix("lightcone ")?.strip_suffix(')')?.split_once(" (")
}

fn source(path: &str) -> PathBuf {
    workspace::root().join("packaging").join(path)
}

fn tarball(release: &Release) -> Result<PathBuf, Failure> {
    let folder = format!("lightcone-{}-{}-{}", release.version, std::env::consts::OS, std::env::consts::ARCH);
    release.archive(&release.prefix.path(""), &folder, &format!("{folder}.tar.gz"))
}

fn chart(release: &Release) -> Result<PathBuf, Failure> {
    release.archive(&source("helm/lightcone"), "lightcone", &format!("lightcone-{}.tgz", release.version))
}

fn compose(release: &Release) -> Result<PathBuf, Failure> {
    let file = release.scratch.join("compose.yaml");
    std::fs::copy(source("compose.yaml"), &file).during("copy compose.yaml")?;
    release.publish(&file, "compose.yaml")
}

/// Where each shell looks for completions, under a prefix.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/lightcone"),
    ("zsh", "share/zsh/site-functions/_lightcone"),
    ("fish", "share/fish/vendor_completions.d/lightcone.fish"),
];

#[cfg(test)]
mod tests {
    use super::{parse_version, source};

    #[test]
    fn a_binary_that_names_no_commit_is_not_packaged() {
        assert_eq!(parse_version("lightcone 0.1.0 (52fc4a67)\n"), Some(("0.1.0", "52fc4a67")));
        assert_eq!(parse_version("lightcone 0.1.0\n"), None);
    }

    #[test]
    fn the_chart_and_the_compose_file_name_this_version() {
        let (read, version) = (|path| std::fs::read_to_string(source(path)).expect(path), env!("CARGO_PKG_VERSION"));
        assert!(read("helm/lightcone/Chart.yaml").contains(&format!("version: {version}\nappVersion: \"{version}\"")));
        assert!(read("compose.yaml").contains(&format!("lightcone:{version}}}")));
    }
}
