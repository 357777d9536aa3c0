"""The Debian package and the tarball, installed by the manual's commands on scratch copies of this system."""

import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from machine import NAMES, Machine, follow
from manual import CHECKOUT, START, blocks, readme_examples


class Host(Machine):
    """A root shell in an overlay of this system. Its changes stay in memory, and it does not see the checkout."""

    def __init__(self, name: str, directory: Path, packages: Path) -> None:
        self.name, self.number, self.root = name, NAMES.index(name), directory / "root"
        directory.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", directory], check=True)
        for folder in ("root", "upper", "work"):
            (directory / folder).mkdir()
        layers = f"lowerdir=/,upperdir={directory}/upper,workdir={directory}/work"
        subprocess.run(["mount", "-t", "overlay", "overlay", "-o", layers, self.root], check=True)
        for folder in (CHECKOUT, Path("/tmp"), Path("/run")):
            (self.root / folder.relative_to("/")).mkdir(parents=True, exist_ok=True)
            subprocess.run(["mount", "-t", "tmpfs", "tmpfs", self.root / folder.relative_to("/")], check=True)
        for folder in ("dev", "proc"):
            subprocess.run(["mount", "--rbind", f"/{folder}", self.root / folder], check=True)
        for package in [*packages.glob("*.deb"), *packages.glob("*.tar.gz")]:
            shutil.copy(package, self.root / "tmp")
        shutil.copy(Path(__file__).with_name("systemctl.py"), self.root / "usr/local/sbin/systemctl")
        (self.root / "etc/hosts").unlink(missing_ok=True)
        hosts = [f"127.0.0.{11 + number} {name}.example.org\n" for number, name in enumerate(NAMES)]
        (self.root / "etc/hosts").write_text("".join(["127.0.0.1 localhost\n", *hosts]))
        # Container images of Debian tell dpkg to leave out man pages.
        shutil.rmtree(self.root / "etc/dpkg/dpkg.cfg.d", ignore_errors=True)
        path = f"/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:{Path(sys.base_prefix, 'bin')}"
        self.shell = subprocess.Popen(
            ["chroot", self.root, "bash", "-c", "cd /tmp && exec bash --norc 2>&1"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={"PATH": path, "HOME": "/root", "LANG": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"},
        )

    def close(self) -> None:
        self.run("kill -KILL $(cat /tmp/pid) && while ps -o stat= -p $(cat /tmp/pid) | grep -q -v Z; do sleep 0.1; done")
        self.shell.communicate()
        subprocess.run(["umount", "--lazy", self.root.parent], check=True)


@pytest.fixture
def hosts(packages: Path, tmp_path: Path) -> Iterator[dict[str, Host]]:
    hosts = {name: Host(name, tmp_path / name, packages) for name in NAMES}
    yield hosts
    for host in hosts.values():
        host.close()


def install(host: Host, kind: str) -> None:
    assert host.run("command -v lightcone")[0] != 0
    for line in blocks("install.md", kind)[0].splitlines():
        printed = host.must(line)
    assert re.fullmatch(r"lightcone \d+\.\d+\.\d+ \(\w+\)", printed)


@pytest.mark.parametrize("kind", ["tarball", "deb"])
def test_the_examples_of_the_readme_run(hosts: dict[str, Host], kind: str) -> None:
    host = hosts["db1"]
    install(host, kind)
    host.must("lightcone dev > dev.log 2>&1 & dev=$!")
    try:
        host.must("grep -c '^ready' dev.log", "1")
        for commands, expected in readme_examples():
            printed = [line for command in commands.splitlines() for line in host.must(command).splitlines()]
            assert [line for line in printed if line in expected] == expected, printed
    finally:
        host.run("kill $dev; wait $dev")


def install_and_form_a_cluster(hosts: dict[str, Host], kind: str, page: str) -> None:
    for host in hosts.values():
        install(host, kind)
    assert follow(page, hosts) > 10
    first = hosts["db1"]
    assert first.must("ps -o user:20= -p $(cat /tmp/pid)") == "lightcone"
    assert "--preset" in first.must("man lightcone-table-create")
    share = "/usr/share" if kind == "deb" else "/usr/local/share"
    complete = 'COMP_WORDS=(lightcone table cr) COMP_CWORD=2; _lightcone lightcone cr table; echo "${COMPREPLY[@]}"'
    assert first.must(f". {share}/bash-completion/completions/lightcone; {complete}") == "create"
    first.must(f"test -s {share}/zsh/*/_lightcone -a -s {share}/fish/vendor_completions.d/lightcone.fish")


def test_a_cluster_runs_from_the_tarball(hosts: dict[str, Host]) -> None:
    install_and_form_a_cluster(hosts, "tarball", (START / "first-cluster.md").read_text())
    assert ".symtab" not in hosts["db1"].must("readelf --sections /usr/local/bin/lightcone")


def test_a_cluster_runs_from_the_debian_package_and_its_data_outlives_the_package(hosts: dict[str, Host]) -> None:
    # The page tells users of the package to skip these commands.
    page = re.sub(r"^(useradd|cp .*lightcone\.service) .*\n", "", (START / "first-cluster.md").read_text(), flags=re.MULTILINE)
    install_and_form_a_cluster(hosts, "deb", page)
    first = hosts["db1"]
    assert "lightcone.service" not in first.must("systemd-analyze verify /lib/systemd/system/lightcone.service")
    # The name server needs this for port 53.
    first.must("grep -x AmbientCapabilities=CAP_NET_BIND_SERVICE /lib/systemd/system/lightcone.service")
    assert "systemctl restart lightcone" in first.must("dpkg --install lightcone_*.deb")
    first.must("lightcone status")
    first.must("dpkg --purge lightcone")
    first.must("test ! -e /usr/bin/lightcone -a -s /var/lib/lightcone/node/authority.key")
