"""Changing services and their DNS records, and draining a region."""

from context import Run
from data import routes

from .registry import step


@step(weight=0.7, under_load=False)
def change_services(run: Run) -> None:
    """Adds a service, and often deletes an earlier one, which no restore may bring back by mistake."""
    if run.model.services and run.random.random() < 0.5:
        routes.delete_service(run, run.random.choice(sorted(run.model.services)))
    routes.add_service(run)


@step(when=lambda run: len(run.cluster.regions) > 1, weight=0.7)
def drain_region(run: Run) -> None:
    """The region's primaries leave and return under load. Its clients stay, so the drain would never complete."""
    region = run.random.choice(run.cluster.regions[1:])

    def wait_until_drained(expected: bool) -> None:
        run.until(
            f"every node knows that {region} is {'drained' if expected else 'back'}",
            lambda: [it for it in run.cluster.nodes if bool(it.get("/v1/routes")["regions"][region].get("drained")) != expected],
        )

    run.random.choice(run.cluster.nodes).cli("region", "drain", region, "--no-wait")
    wait_until_drained(True)
    run.random.choice(run.cluster.nodes).cli("region", "undrain", region)
    wait_until_drained(False)
