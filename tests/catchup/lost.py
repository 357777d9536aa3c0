"""A region is lost for good that had the only whole copy of some writes: the others go on without what nobody has any more."""

from typing import Any

import redis
from corrupt_block import AP, EU, US
from corrupt_record import scrape
from regions import status, url

WRITES = 40


def lost(run: Any) -> None:
    """Two of three regions hold a table, and one of them another one alone. It writes while only the third hears it, and never comes back."""
    scene = run.scene("lost")
    scene.begin()
    us, eu, ap = (scene.cluster.named(name) for name in (US, EU, AP))
    at = ["--at", url(us)]
    scene.commit("table", "create", "shared", "--placement", f"{EU},{AP}", *at)
    scene.commit("table", "create", "alone", "--placement", EU, *at)
    books = [scene.book(node) for node in scene.nodes]
    for book in books:
        book.write(300)
    with client(eu) as there:
        scene.wait(lambda: there.set("alone:1", "here") and there.set("shared:1", "both"), "both tables are written to", tell=False)
    scene.wait(lambda: read(ap, "shared:1") == "both", f"{AP} has what {EU} wrote")

    scene.links.cut(eu, ap)
    with client(eu) as there:
        for number in range(WRITES):
            pipe = there.pipeline(transaction=True)
            pipe.set(f"shared:late:{number}", "only here").set(f"open:{number}", "everywhere")
            pipe.execute()
    scene.wait(lambda: read(us, f"open:{WRITES - 1}") == "everywhere", f"{US} has what it may have of {WRITES} writes more")
    eu.kill()
    scene.hold(client(us).set("open:after", "1"), f"{US} writes on")

    def refused() -> bool:
        code, _, told = scene.lightcone.json("region", "remove", EU, *at)
        return code != 0 and '"alone"' in told and "--anew-in" in told

    # The node may have led the control plane, which commits nothing until it has a new leader.
    scene.wait(refused, "it is not taken out just like that: the table that it alone holds is named, and what to say")
    scene.commit("region", "remove", EU, "--anew-in", AP, *at)
    scene.nodes.remove(eu)
    scene.wait(lambda: read(ap, "open:after") == "1", f"{AP} gets what {US} wrote after it")
    scene.hold(read(ap, f"open:{WRITES - 1}") == "everywhere", "and of the last writes what is left of them")
    without = status(ap)["counters"]["entries_incomplete"]
    counted = scrape(ap)["lightcone_entries_incomplete_total"]
    scene.hold(without == counted == WRITES, f"it says that {without} writes came without records that nobody has")
    scene.hold(read(ap, "shared:1") == "both" and read(ap, "shared:late:1") is None, "what it had of the shared table stays")

    scene.hold(read(ap, "alone:1") is None and client(ap).set("alone:2", "fresh"), f"the other table is reinitialized in {AP}")
    notes = " ".join(version["note"] for version in scene.commit("table", "history", "alone", *at)["history"])
    scene.hold(f"region {EU} was lost" in notes, f"its history says so: {notes.strip()}")
    for table in ("alone", "shared"):
        scene.commit("table", "alter", table, "--placement", "everywhere", *at)
    scene.wait(lambda: (read(us, "alone:2"), read(us, "shared:1")) == ("fresh", "both"), "tables move again")
    scene.books = [book for book in scene.books if book.node is not eu]
    for book in scene.books:
        book.write(300)
    scene.nobody_complains("lost")
    scene.wait(lambda: status(us)["digest"] == status(ap)["digest"], "both regions are equal once they hold the same")
    scene.end()


def client(node: Any) -> redis.Redis:
    return redis.Redis(port=node.region.resp_port, decode_responses=True, socket_timeout=30, retry=None)


def read(node: Any, key: str) -> Any:
    try:
        return client(node).get(key)
    except redis.ResponseError as error:
        return str(error)
