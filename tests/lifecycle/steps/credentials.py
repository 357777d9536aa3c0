"""Changing users, certificates and keys."""

import secrets
import shutil

from context import Run
from data import users
from server import Server

from .registry import step


def enabled_users(run: Run) -> list[str]:
    return [user for user, is_enabled in run.model.users.items() if is_enabled]


@step(when=lambda run: run.cluster.accepts_changes, weight=0.5, during_faults=True, before_upgrade=True)
def add_user(run: Run) -> None:
    users.add_user(run)


@step(when=lambda run: run.cluster.accepts_changes and enabled_users(run), during_faults=True, before_upgrade=True)
def disable_user(run: Run) -> None:
    users.set_user(run, run.random.choice(enabled_users(run)), is_enabled=False)


@step()
def renew_certificate(run: Run) -> None:
    node = run.random.choice(run.cluster.nodes)
    renew(run, node, "--new-key")
    # Only new links use the new certificate.
    node.restart()


def renew(run: Run, node: Server, *options: str) -> None:
    signer = () if node.has_ca_key else ("--at", run.cluster.signer(run.cluster.nodes).url)
    node.local_cli("certificate", "renew", *options, *signer)


@step(when=lambda run: not run.cluster.remote, weight=0.5)
def replace_ca(run: Run) -> None:
    first, *other_signers = signers = [node for node in run.cluster.nodes if node.has_ca_key]
    for stage in ("add-authority", "switch-authority", "drop-authority"):
        first.local_cli("certificate", stage)
        for node in other_signers:
            run.shell.note(f"# copy authority.key and authority.pem from {first} to {node}")
            for name in ("authority.key", "authority.pem"):
                shutil.copy(first.directory / name, node.directory)
        # A restart, unlike a reload, shows when the node has read its new files.
        first.restart()
        for node in run.cluster.nodes:
            if node not in signers or stage == "switch-authority":
                renew(run, node)
    for node in other_signers:
        node.restart()


@step(when=lambda run: run.cluster.is_encrypted, weight=2, before_upgrade=True)
def rotate_encryption_keys(run: Run) -> None:
    region = run.random.choice(run.cluster.regions)
    key_file = run.cluster.region_key(region)
    run.shell.note(f"# add a new first line to {key_file}")
    key_file.write_text(f"{secrets.token_hex(32)}\n{key_file.read_text()}")
    for node in run.cluster.select(region):
        # Earlier releases know `encryption` only as `keys`.
        node.cli("keys", "rotate", "--data")


@step(weight=0.3)
def rotate_session_key(run: Run) -> None:
    run.random.choice(run.cluster.nodes).cli("session", "rotate-key")
