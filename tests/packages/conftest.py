"""Fixtures of the package tests. `cargo xtask check --long packages` builds the packages and runs the tests as root."""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from containers import Runtime
from machine import set_up_loopback


@pytest.fixture(scope="session", autouse=True)
def isolated() -> None:
    """The tests mount file systems and use fixed ports, so they run only as the first process of new namespaces."""
    if os.getpid() != 1:
        pytest.exit("run these tests with `cargo xtask check --long packages`", returncode=2)
    set_up_loopback()


@pytest.fixture(scope="session")
def packages() -> Path:
    return Path(os.environ["LIGHTCONE_PACKAGES"])


@pytest.fixture(scope="session")
def kubernetes_tools() -> Path:
    if "LIGHTCONE_KUBERNETES_TOOLS" not in os.environ:
        pytest.skip("Helm, Kubernetes and Compose are installed with micromamba, which is missing")
    return Path(os.environ["LIGHTCONE_KUBERNETES_TOOLS"])


@pytest.fixture(scope="session")
def image(packages: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The image as a directory. skopeo verifies every digest, in both formats of the archive."""
    (archive,) = packages.glob("*-image.tar")
    directory = tmp_path_factory.mktemp("image")
    for kind in ("docker-archive", "oci-archive"):
        subprocess.run(["skopeo", "--insecure-policy", "copy", "-q", f"{kind}:{archive}", f"dir:{directory}"], check=True)
    return directory


@pytest.fixture
def runtime(image: Path, tmp_path: Path) -> Iterator[Runtime]:
    runtime = Runtime(image, tmp_path)
    yield runtime
    runtime.stop_all()
