"""Frameworks run their migrations and queries unchanged, as the ordinary owner of a database in another region.

Each prints what it has seen, which must be the same as on PostgreSQL.
"""

import os
import shutil
from dataclasses import replace
from pathlib import Path

import pytest
from databases import Database
from harness.ports import port_block
from sessions import EU, US, at

SOURCES, TARGET = Path(__file__).parent / "applications/frameworks", Path(__file__).parents[2] / "target"
# `cargo xtask check --long sql` installs them, and sets the variables.
NODE = Path(os.environ.get("FRAMEWORKS_NODE", TARGET / "frameworks"))
PYTHON = os.environ.get("FRAMEWORKS_PYTHON", TARGET / "frameworks-python/bin/python")
COMMANDS = {
    "active_record": ["ruby", "active_record.rb"],
    "jdbc": ["java", "-cp", "/usr/share/java/postgresql.jar", "Ledger.java"],
    "mlflow": [PYTHON, "tracking.py"],
    "wagtail": [PYTHON, "wagtail_site.py"],
    "synapse": [PYTHON, "synapse_server.py"],
    **{name: ["node", f"{name}.js"] for name in ("prisma", "drizzle", "sequelize", "typeorm", "graphile_worker", "pg_boss")},
}


@pytest.mark.parametrize("framework", COMMANDS)
def test_a_framework(postgresql, regional_cluster, tmp_path, framework):
    name = f"app_{framework}"

    def run(admin: Database, server: Database) -> str:
        with admin.connect() as client:
            client.execute(f"CREATE USER {name} PASSWORD 'secret'")
            client.execute(f"CREATE DATABASE {name} OWNER {name}" + " LOCALE 'C' TEMPLATE template0" * (framework == "synapse"))
        directory = shutil.copytree(SOURCES, tmp_path / str(server.port))
        (directory / "node_modules").symlink_to(NODE / "node_modules")
        database = replace(server, name=name, user=name)
        url = database.url.replace("@", ":secret@")
        quiet = {"CHECKPOINT_DISABLE": "1", "MLFLOW_DISABLE_TELEMETRY": "true"}
        with port_block() as port:
            settings = {"DATABASE_URL": url, "PGPASSWORD": "secret", "HTTP_PORT": str(port), **quiet}
            return database.run_client(*COMMANDS[framework], cwd=directory, **settings)

    expected = run(postgresql, postgresql)
    assert expected and run(at(regional_cluster, US, "postgres"), at(regional_cluster, EU)) == expected
