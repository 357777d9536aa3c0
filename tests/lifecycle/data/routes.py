"""Services, each with a DNS record of the operator's."""

from collections.abc import Iterator

from context import Run

from .kind import Kind


class Routes(Kind):
    def create(self, run: Run) -> None:
        add_service(run)

    def check(self, run: Run) -> None:
        expected = (run.model.services, {(dns_name(name), "TXT", name) for name in run.model.services})

        def differences() -> Iterator[str]:
            for node in run.cluster.serving:
                records = node.get("/v1/dns/records")["records"]
                found = (set(node.get("/v1/services")["services"]), {(it["name"], it["type"], it["value"]) for it in records})
                if found != expected:
                    yield f"{node} has {found}, expected {expected}"

        if run.cluster.is_healthy:
            run.until("every node has the services and DNS records", lambda: list(differences()))


def dns_name(service: str) -> str:
    return f"{service}.lightcone.test"


def add_service(run: Run) -> None:
    name, node = f"shop{next(run.numbers)}", run.random.choice(run.cluster.serving)
    node.cli("route", "create", name, "--name", dns_name(name))
    node.cli("route", "record", "add", dns_name(name), "TXT", name)
    run.model.services.add(name)


def delete_service(run: Run, name: str) -> None:
    node = run.random.choice(run.cluster.serving)
    node.cli("route", "record", "remove", dns_name(name), "TXT")
    node.cli("route", "delete", name)
    run.model.services.remove(name)
