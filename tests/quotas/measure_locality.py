"""Measures how many reservations succeed at the first attempt, until the stock is gone. Run it by name, with `-s`."""

import time

from harness import Cluster
from selling import Seller, create, total, wait_sold_out

# The units, and the pause after each sale in us-east, eu-west and ap-northeast; None: no demand.
LOADS = {
    "even": (1000, (0.02, 0.02, 0.02)),
    "skewed": (1000, (0.008, 0.05, 0.2)),
    "one-region": (1000, (None, None, 0.005)),
    "large-skewed": (10_000, (0, 0.005, 0.03)),
}


def test_locality(cluster: Cluster) -> None:
    for key, (units, pauses) in LOADS.items():
        create(cluster, units, key)
        began = time.monotonic()
        sellers = [Seller(cluster, node, pause, key) for node, pause in zip(cluster.nodes, pauses, strict=True) if pause is not None]
        wait_sold_out(sellers)
        assert total(sellers, "sold") == units
        delayed = sum(seller.delayed for seller in sellers)
        print(
            f"\n{key}: {units} units in {time.monotonic() - began:.1f} s, {100 - 100 * delayed / units:.2f} % sold at the "
            f"first attempt, {total(sellers, 'NOSHARE')} NOSHARE replies with retries"
        )
