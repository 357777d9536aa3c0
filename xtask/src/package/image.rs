//! The container image, built without a container engine or a registry. Its one layer has the program, BusyBox for the
//! start script, and this machine's copies of their shared libraries. The archive is valid in the OCI and Docker formats.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::tree::Tree;
use super::{Release, debian_package, source};
use crate::failure::{Failure, While};
use crate::process;
use crate::setup::debian;

pub(super) fn build(release: &Release) -> Result<PathBuf, Failure> {
    let (root, layer) = (root_file_system(release)?, release.scratch.join("layer.tar"));
    let mut system = root.tar(release.committed_s, 0)?;
    process::output(system.args(["--create", "--file"]).arg(&layer).arg("."))?;
    // A new volume takes the owner of its mount point.
    VOLUMES.iter().try_for_each(|volume| root.directory(volume))?;
    let mut volumes = root.tar(release.committed_s, USER)?;
    process::output(volumes.args(["--append", "--file"]).arg(&layer).args(VOLUMES))?;
    let config = config(release, &sha256(&layer)?)?;
    process::output(process::command("gzip").arg("--no-name").arg(&layer))?;

    let archive = Tree::new(release.scratch.join("image"))?;
    let json_blob = |value: &Value, kind: &str| {
        archive.write("blob", &value.to_string())?;
        add_blob(&archive, &archive.path("blob"), kind)
    };
    let (layer, layer_path) = add_blob(&archive, &layer.with_extension("tar.gz"), "layer.v1.tar+gzip")?;
    let (config, config_path) = json_blob(&config, "config.v1+json")?;
    let kind = "application/vnd.oci.image.manifest.v1+json";
    let manifest = json!({ "schemaVersion": 2, "mediaType": kind, "config": config, "layers": [layer] });
    let (mut manifest, _) = json_blob(&manifest, "manifest.v1+json")?;
    let tag = format!("lightcone:{}", release.version);
    let name = format!("docker.io/library/{tag}");
    manifest["annotations"] = json!({ "io.containerd.image.name": name, "org.opencontainers.image.ref.name": name });
    archive.write("index.json", &json!({ "schemaVersion": 2, "manifests": [manifest] }).to_string())?;
    archive.write("oci-layout", r#"{"imageLayoutVersion":"1.0.0"}"#)?;
    let docker = json!([{ "Config": config_path, "RepoTags": [tag], "Layers": [layer_path] }]);
    archive.write("manifest.json", &docker.to_string())?;

    let file = release.scratch.join("image.tar");
    let mut tar = archive.tar(release.committed_s, 0)?;
    tar.args(["--create", "--file"]).arg(&file).args(["blobs", "index.json", "manifest.json", "oci-layout"]);
    process::output(&mut tar)?;
    release.publish(&file, &format!("lightcone-{}-image.tar", release.version))
}

fn root_file_system(release: &Release) -> Result<Tree, Failure> {
    let (root, busybox) = (Tree::new(release.scratch.join("root"))?, debian::unpacked("busybox")?);
    root.copy(&release.prefix.path("bin/lightcone"), "usr/bin/lightcone")?;
    root.copy(&source("image/lightcone-start"), "usr/bin/lightcone-start")?;
    // Debian 13 has moved it.
    let program = [busybox.join("bin/busybox"), busybox.join("usr/bin/busybox")].into_iter().find(|path| path.exists());
    root.copy(&program.ok_or_else(|| Failure::new("Debian's package busybox has no program"))?, "bin/busybox")?;
    let applets = process::output(process::command(root.path("bin/busybox")).arg("--list"))?;
    for applet in applets.lines().filter(|applet| *applet != "busybox") {
        std::os::unix::fs::symlink("busybox", root.path(&format!("bin/{applet}"))).during(format!("link {applet}"))?;
    }
    for program in ["usr/bin/lightcone", "bin/busybox"] {
        let libraries = process::output(process::command("ldd").arg(root.path(program)))?;
        for library in libraries.split_whitespace().filter(|word| word.starts_with('/')) {
            root.copy(Path::new(library), library)?;
        }
    }
    root.copy(&release.prefix.path("share/doc/lightcone"), "usr/share/doc/lightcone")?;
    root.copy(&busybox.join("usr/share/doc/busybox/copyright"), "usr/share/doc/busybox/copyright")?;
    for path in HOST_FILES {
        root.copy(Path::new(path), path)?;
    }
    root.write("etc/ssl/certs/ca-certificates.crt", &public_authorities()?)?;
    let users = format!("root:x:0:0::/:/bin/sh\nlightcone:x:{USER}:{USER}::/var/lib/lightcone:/bin/sh\n");
    root.write("etc/passwd", &users)?;
    root.write("etc/group", &format!("root:x:0:\nlightcone:x:{USER}:\n"))?;
    root.write("etc/nsswitch.conf", "hosts: files dns\n")?;
    ["dev", "proc", "sys", "etc/lightcone", "var/lib"].iter().try_for_each(|path| root.directory(path))?;
    Ok(root)
}

/// Mozilla's CAs, for webhooks and archives. This machine's own bundle may also trust private CAs.
fn public_authorities() -> Result<String, Failure> {
    let files = std::fs::read_dir("/usr/share/ca-certificates/mozilla").during("read Debian's ca-certificates")?;
    let mut paths: Vec<PathBuf> = files.flatten().map(|file| file.path()).collect();
    paths.sort();
    paths.iter().map(|path| std::fs::read_to_string(path).during(format!("read {}", path.display()))).collect()
}

fn config(release: &Release, layer_sha256: &str) -> Result<Value, Failure> {
    Ok(json!({
        "architecture": debian_package::architecture()?,
        "os": "linux",
        "config": {
            "User": format!("{USER}:{USER}"),
            "Cmd": ["lightcone-start"],
            "Env": [
                "PATH=/usr/bin:/bin",
                "LIGHTCONE_AUTHORITY=/var/lib/lightcone/node/authority.pem",
                "LIGHTCONE_TOKEN_FILE=/var/lib/lightcone/node/http.token",
            ],
            "WorkingDir": "/var/lib/lightcone",
            "Volumes": { "/var/lib/lightcone": {} },
            "ExposedPorts": { "5432/tcp": {}, "6379/tcp": {}, "7379/udp": {}, "8379/tcp": {} },
            "Labels": {
                "org.opencontainers.image.title": "Lightcone",
                "org.opencontainers.image.version": release.version,
                "org.opencontainers.image.revision": release.commit,
            },
        },
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{layer_sha256}")] },
    }))
}

/// Moves a file into the archive. Returns its descriptor and its path there.
fn add_blob(archive: &Tree, file: &Path, kind: &str) -> Result<(Value, String), Failure> {
    let (digest, size) = (sha256(file)?, file.metadata().during("measure a part of the image")?.len());
    let path = format!("blobs/sha256/{digest}");
    std::fs::rename(file, archive.file(&path)?).during("add a part of the image")?;
    let kind = format!("application/vnd.oci.image.{kind}");
    Ok((json!({ "mediaType": kind, "digest": format!("sha256:{digest}"), "size": size }), path))
}

fn sha256(file: &Path) -> Result<String, Failure> {
    Ok(process::output(process::command("sha256sum").arg("--zero").arg(file))?.chars().take(64).collect())
}

/// The user and group of the node. The Helm chart has the same number.
const USER: u32 = 10_001;
const VOLUMES: [&str; 2] = ["./secrets", "./var/lib/lightcone"];
/// The licences of the shared libraries and the CAs.
const HOST_FILES: [&str; 3] = [
    "/usr/share/doc/ca-certificates/copyright",
    "/usr/share/doc/libc6/copyright",
    "/usr/share/doc/libstdc++6/copyright",
];
