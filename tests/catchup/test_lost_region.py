"""A region is lost that had the only whole copy of some writes. The others continue without them."""

from regions import Scene

WRITES = 40


def test_the_last_holder_of_a_table_is_removed(scene: Scene) -> None:
    us, eu, ap = scene.nodes
    at_us, at_eu, at_ap = (node.redis() for node in scene.nodes)
    scene.start()
    us.commit("table", "create", "shared", "--placement", f"{eu.region},{ap.region}")
    us.commit("table", "create", "alone", "--placement", eu.region)
    for node in scene.nodes:
        scene.book(node).write(300)
    scene.wait_until(lambda: eu.run("table", "show", "alone").returncode == 0, "eu-west knows both tables")
    scene.wait_until(lambda: at_eu.set("alone:1", "here") and at_eu.set("shared:1", "both"), "both tables accept writes")
    scene.wait_until(lambda: at_ap.get("shared:1") == "both", "the other holder has the write")

    # Only us-east gets these writes, and it may not store the table `shared`.
    eu.cut_off(ap)
    for number in range(WRITES):
        at_eu.pipeline().set(f"shared:late:{number}", "only here").set(f"open:{number}", "everywhere").execute()
    scene.wait_until(lambda: at_us.get(f"open:{WRITES - 1}") == "everywhere", "us-east has its part of the writes")
    eu.kill()
    assert at_us.set("open:after", "1")

    def is_refused() -> bool:
        done = us.run("region", "remove", eu.region, "--json")
        return done.returncode != 0 and '"alone"' in done.stderr and "--anew-in" in done.stderr

    # The node may have led the control plane, which commits nothing until it has a new leader.
    scene.wait_until(is_refused, "the refusal names the table without another holder, and the option")
    us.commit("region", "remove", eu.region, "--anew-in", ap.region)
    scene.nodes.remove(eu)
    scene.wait_until(lambda: at_ap.get("open:after") == "1", "the later write arrives")
    assert at_ap.get(f"open:{WRITES - 1}") == "everywhere"
    assert ap.status()["counters"]["entries_incomplete"] == ap.metric("lightcone_entries_incomplete_total") == WRITES
    assert (at_ap.get("shared:1"), at_ap.get("shared:late:1")) == ("both", None)

    assert at_ap.get("alone:1") is None and at_ap.set("alone:2", "fresh")
    notes = " ".join(version["note"] for version in us.commit("table", "history", "alone")["history"])
    assert f"region {eu.region} was lost" in notes
    for table in ("alone", "shared"):
        us.commit("table", "alter", table, "--placement", "everywhere")
    scene.wait_until(lambda: (at_us.get("alone:2"), at_us.get("shared:1")) == ("fresh", "both"), "the tables move")
    for book in scene.books:
        if book.node is not eu:
            book.write(300)
    scene.assert_healthy()
    scene.wait_until(lambda: us.status()["digest"] == ap.status()["digest"], "both regions are equal")
