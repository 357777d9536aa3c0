"""Starts a dev cluster with four regions, and the shop behind each region's gateway. Ctrl-C stops them.

Other options go to `lightcone dev`. `LIGHTCONE` names the program if it is not in the PATH.
"""

import argparse
import os
import secrets
import signal
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path

import psycopg
from shop.regions import EU, REGIONS

LIGHTCONE = os.environ.get("LIGHTCONE", "lightcone")
MANAGE = [sys.executable, Path(__file__).with_name("manage.py")]
PORTS = {"app-base": 3001, "resp-base": 7001, "http-base": 8001, "sql-base": 9001, "gateway-port": 8080}


def main(processes):
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    for name, port in PORTS.items():
        parser.add_argument(f"--{name}", type=int, default=port, metavar="PORT", help=f"default: {port}")
    ports, options = parser.parse_known_args()
    os.environ.setdefault("SHOP_SECRET", secrets.token_hex())

    apps = [f"127.0.0.1:{ports.app_base + number}" for number in range(len(REGIONS))]
    options += [f"--resp-base={ports.resp_base}", f"--http-base={ports.http_base}", f"--sql-base={ports.sql_base}"]
    options += ["--regions", ",".join(REGIONS), "--app", ",".join(apps), f"--gateway-port={ports.gateway_port}"]
    # A request goes only to the regions that may store its session, and so its customer.
    options += [f"--gateway-option=--key=/{region}=sessions:{region}:" for region in REGIONS]
    cluster = start(processes, [LIGHTCONE, "dev", *options], stdout=subprocess.PIPE, text=True)
    for line in cluster.stdout:
        print(line, end="", flush=True)
        if line.startswith("ready"):
            open_shop(processes, ports, apps)
    sys.exit(cluster.wait())


def open_shop(processes, ports, apps):
    create_session_tables(f"http://127.0.0.1:{ports.http_base}")
    create_database(f"postgresql://default@127.0.0.1:{ports.sql_base}")
    subprocess.run([*MANAGE, "migrate", "--verbosity=0"], env=environment(ports, 0), check=True)
    for number, (region, app) in enumerate(zip(REGIONS, apps, strict=True)):
        command = [*MANAGE, "runserver", "--noreload", app]
        start(processes, command, env=environment(ports, number), stdout=subprocess.DEVNULL)
        print(f"the shop in {region}: http://127.0.1.{number + 1}:{ports.gateway_port}/", flush=True)


def create_session_tables(node):
    tables = {"sessions": ["--partitioned"]}
    for region in REGIONS:
        placement = ",".join(EU) if region in EU else "everywhere"
        tables[f"sessions:{region}"] = ["--home", region, "--placement", placement]
    existing = subprocess.check_output([LIGHTCONE, "table", "list", "--at", node], text=True).split()
    for name, dials in tables.items():
        if name not in existing:
            subprocess.check_output([LIGHTCONE, "table", "create", name, *dials, "--at", node])


def create_database(server):
    """With `--data`, it may exist from an earlier start."""
    with psycopg.connect(f"{server}/postgres", autocommit=True) as session, suppress(psycopg.errors.DuplicateDatabase):
        session.execute('CREATE DATABASE shop PRIMARY REGION "us-east" REGIONS "eu-west", "eu-central", "eu-north"')
    with psycopg.connect(f"{server}/shop", autocommit=True) as session, suppress(psycopg.errors.DuplicateObject):
        session.execute('ALTER DATABASE shop ADD SUPER REGION eu VALUES "eu-west", "eu-central", "eu-north"')


def environment(ports, number):
    return os.environ | {
        "SHOP_SQL_PORT": str(ports.sql_base + number),
        "SHOP_REDIS_PORT": str(ports.resp_base + number),
    }


def start(processes, command, **options):
    process = subprocess.Popen(command, **options)
    processes.callback(process.communicate)
    processes.callback(process.terminate)
    return process


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt), ExitStack() as stack:
        main(stack)
