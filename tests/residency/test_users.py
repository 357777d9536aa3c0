"""Users and roles: one set of rules on every path to the data, in every region."""

import base64
import hashlib
import json
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import permutations
from pathlib import Path

import pytest
import redis
from harness import Cluster, Node, running_cluster, wait_until
from harness.ports import port_block
from redis.exceptions import AuthenticationError, NoPermissionError

US, EU, ASIA = "us-east", "eu-west", "ap-northeast"
FAST = ("--rtt-scale", "0.1")


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """One cluster for the tests that inject no faults. `orders` has its primary in eu-west."""
    with running_cluster(tmp_path_factory.mktemp("users"), options=FAST) as cluster:
        cluster.create_table("orders", "--writers", f"home({EU})")
        yield cluster


def set_user(cluster: Cluster, name: str, rules: str) -> None:
    """The password is the name."""
    cluster.cli("user", "set", name, f"on >{name} {rules}")


def wait_for_users(cluster: Cluster) -> None:
    users = cluster.http("GET", "/v1/users")[1]
    for node in cluster.nodes:
        wait_until(lambda node=node: cluster.http("GET", "/v1/users", node=node)[1] == users, f"{node} has the users")


def client(cluster: Cluster, name: str, node: str = US) -> redis.Redis:
    return cluster.redis(node, username=name, password=name, single_connection_client=True)


def basic(name: str, password: str | None = None) -> dict[str, str]:
    return {"Authorization": "Basic " + base64.b64encode(f"{name}:{password or name}".encode()).decode()}


def test_acl_commands_work_with_redis_py(shared: Cluster) -> None:
    admin, password = shared.redis(US), shared.redis(US).acl_genpass()
    assert admin.acl_setuser("py", enabled=True, passwords=[f"+{password}"], categories=["+@read"], keys=["py:*"])
    user = admin.acl_getuser("py")
    assert (user["enabled"], user["keys"]) == (True, ["~py:*"])
    assert [stored.startswith("scram.") for stored in user["passwords"]] == [True]
    assert "py" in admin.acl_users() and "user default on nopass ~* &* +@all" in admin.acl_list()
    connection = shared.redis(US, username="py", password=password, protocol=3, single_connection_client=True)
    assert connection.get("py:1") is None and "py" in [line["user"] for line in admin.client_list()]
    assert admin.client_kill_filter(user="py") == 1 and admin.acl_whoami() == "default"
    assert admin.acl_deluser("py", "nobody") == 1 and admin.acl_getuser("py") is None
    files = [path for path in shared.data.rglob("*") if path.is_file()]
    unsalted = hashlib.sha256(password.encode()).hexdigest()
    assert not [path for path in files for secret in (password, unsalted) if secret.encode() in path.read_bytes()]


def test_a_new_user_signs_in_at_once_in_distant_regions(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        for number, (origin, other) in enumerate(permutations(cluster.regions, 2)):
            name = f"user{number}"
            cluster.redis(origin).execute_command("ACL", "SETUSER", name, "on", f">{name}", "+ping")
            assert client(cluster, name, other).ping()


def test_decisions_and_categories_equal_those_of_redis(shared: Cluster, tmp_path: Path) -> None:
    rules = ["+@all -@dangerous ~a* &n*", "+@read ~*", "+@write %W~a* %R~b*", "+@all -@write +set %R~* %W~a*"]
    rules += ["+@list +@hash -@slow ~a* ~b*", "+config|get +@pubsub &n* (+get ~b*)", "+@all -@admin %W~*"]
    lines = """GET a,GET b,SET a 1,SET a 1 GET,SET b 1,INCR a,MGET a b,MSET a 1 b 2,DEL a,GETDEL a,APPEND a 1,COPY b a,COPY a b,
        RENAME a a2,LPUSH a 1,LPOP a,LMOVE a b LEFT LEFT,BLPOP a 1,LRANGE b 0 1,HSET a f 1,HINCRBY a f 1,HGETALL b,SADD a 1,
        SUNIONSTORE a b,SPOP a,ZADD a 1 m,ZUNIONSTORE a 1 b,ZUNIONSTORE b 1 a,XADD a * f 1,XREAD STREAMS b 0,EXPIRE a 1,
        EVAL s 1 a,EVAL s 1 b,EVAL_RO s 1 b,PUBLISH n1 m,PUBLISH x m,SUBSCRIBE n1 x,PSUBSCRIBE n*,PSUBSCRIBE n1*,KEYS *,
        CONFIG GET a,CONFIG SET a b,CLIENT LIST,CLIENT ID,INFO,MULTI,PING,ACL WHOAMI,ACL LIST,DBSIZE,FUNCTION FLUSH"""
    socket = tmp_path / "redis.sock"
    command = ["redis-server", "--port", "0", "--unixsocket", str(socket), "--save", ""]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, cwd=tmp_path) as server:
        try:
            wait_until(socket.exists, "redis-server starts")
            both = [shared.redis(US), redis.Redis(unix_socket_path=str(socket), decode_responses=True)]
            differences, allowed = [], 0
            for text in rules:
                for one in both:
                    one.execute_command("ACL", "SETUSER", "same", "reset", "on", *text.split())
                for words in map(str.split, lines.split(",")):
                    ours, theirs = (one.execute_command("ACL", "DRYRUN", "same", *words) == "OK" for one in both)
                    differences += [(text, words, ours)] * (ours != theirs)
                    allowed += theirs
            ours, theirs = ({name: set(one.acl_cat(name)) for name in both[1].acl_cat()} for one in both)
            # Redis added this after 7.0.
            theirs["blocking"].add("wait")
            common = set().union(*ours.values()) & set().union(*theirs.values())
            differences += [(name, odd) for name in ours if (odd := (ours[name] ^ theirs[name]) & common)]
            assert differences == [] and allowed > 50 and len(common) > 200
        finally:
            server.terminate()


def test_added_categories_only_allow_and_alldbs_is_accepted(shared: Cluster) -> None:
    admin = shared.redis(US)
    for rules, line, is_allowed in [
        ("alldbs +@string ~a", "DELEX a", True),
        ("(alldbs +@fast ~a)", "DELEX a", True),
        ("+@blocking", "WAITAOF 0 0 0", True),
        ("+@slow -@string -@fast ~a", "DELEX a", True),
        ("+@all -@blocking", "WAIT 0 0", True),
        ("+@all -@slow ~a", "DELEX a", False),
        ("+@all %W~a", "XCLAIM a g c 0 1-1", False),
        ("+@all %R~a", "XREADGROUP GROUP g c STREAMS a >", False),
    ]:
        admin.execute_command("ACL", "SETUSER", "added", "reset", "on", *rules.split())
        assert (admin.execute_command("ACL", "DRYRUN", "added", *line.split()) == "OK") == is_allowed, rules


def test_forwarded_writes_pipelines_and_transactions_are_checked(shared: Cluster) -> None:
    set_user(shared, "shop", "+@all -del ~orders:mine:*")
    shop, admin = client(shared, "shop"), shared.redis(EU)
    pipeline = shop.pipeline(transaction=False)
    pipeline.incr("orders:mine:1").incr("orders:mine:1").incr("orders:other").delete("orders:mine:1")
    replies = pipeline.incr("orders:mine:1").execute(raise_on_error=False)
    assert [reply if isinstance(reply, int) else type(reply) for reply in replies] == [
        1,
        2,
        *[NoPermissionError] * 2,
        3,
    ]
    assert "allows only ~orders:mine:*" in str(replies[2]) and "rule -del" in str(replies[3])
    with pytest.raises(NoPermissionError):
        shop.pipeline().incr("orders:mine:1").incr("orders:other").execute()
    for words in ("WITH ID 1 INCR orders:other", "FLUSHALL", "MOVE orders:mine:1 1", "db:eval 0 return 0"):
        with pytest.raises(NoPermissionError):
            shop.execute_command(*words.split())
    assert admin.mget("orders:mine:1", "orders:other") == ["3", None]
    shared.redis(US).set("orders:hidden", 1)
    assert shop.keys() == list(shop.scan_iter()) == ["orders:mine:1"]


def test_a_script_keeps_its_users_rules_on_the_primary(shared: Cluster) -> None:
    set_user(shared, "lua", "+@all ~orders:lua:*")
    script = "redis.call('incr', KEYS[1]) return redis.call('incr', ARGV[1])"
    library = "#!lua name=l\nredis.register_function('f', function(k, a) return redis.call('incr', a[1]) end)"
    shared.redis(US).function_load(library)
    shared.wait_converged()
    for number, node in enumerate((US, EU)):
        lua, key = client(shared, "lua", node), f"orders:lua:{number}"
        sha = lua.script_load(script)
        assert lua.evalsha(sha, 1, key, key) == 2
        for words in (("EVAL", script), ("EVALSHA", sha), ("FCALL", "f")):
            with pytest.raises(NoPermissionError, match="allows only"):
                lua.execute_command(*words, 1, key, "orders:taken")
        replies = lua.pipeline().eval(script, 1, key, key).eval("return redis.call('get', 'x')", 0).execute(False)
        assert replies[0] == 4 and isinstance(replies[1], NoPermissionError)
    assert shared.redis(EU).get("orders:taken") is None


def test_rules_apply_only_in_their_regions(shared: Cluster) -> None:
    shared.cli("role", "set", "support", f"+@read ~crm:* region:{EU}")
    set_user(shared, "sam", "role:support +ping")
    set_user(shared, "eva", f"+@all ~* region:{EU}")
    assert client(shared, "sam", EU).get("crm:1") is None and client(shared, "eva", EU).ping()
    with pytest.raises(NoPermissionError, match=f"role support is limited to region:{EU}, and this node is in {US}"):
        client(shared, "sam").get("crm:1")
    with pytest.raises(NoPermissionError, match=f"eva is limited to region:{EU}"):
        client(shared, "eva")
    with pytest.raises(NoPermissionError, match="change users"):
        client(shared, "eva", EU).execute_command("ACL", "SETUSER", "eva", "anywhere")
    assert "sam has role support" in shared.run("role", "delete", "support").stderr


def test_revocation_reaches_open_connections(shared: Cluster) -> None:
    set_user(shared, "rev", "+@all ~rev:* &news")
    plain, queued, blocked, subscribed = (client(shared, "rev", ASIA) for _ in range(4))
    subscriber = subscribed.pubsub()
    subscriber.subscribe("news")
    assert subscriber.get_message(timeout=60)["type"] == "subscribe"
    queued.execute_command("MULTI"), queued.execute_command("INCR", "rev:1")
    with ThreadPoolExecutor() as threads:
        popped = threads.submit(blocked.blpop, "rev:list", 20)
        wait_until(lambda: shared.redis(ASIA).info()["blocked_clients"], "the client blocks")
        set_user(shared, "rev", "+@all ~more:*")
        assert not popped.done() and subscriber.get_message(timeout=0.1) is None, "a further permission closes nothing"
        set_user(shared, "rev", "resetkeys resetchannels ~more:*")
        assert isinstance(popped.exception(), redis.ConnectionError)
    with pytest.raises(redis.ConnectionError):
        subscriber.get_message(timeout=60)
    with pytest.raises(NoPermissionError, match=r"allows only ~more:\*"):
        plain.get("rev:1")
    with pytest.raises(NoPermissionError, match="since MULTI"):
        queued.execute_command("EXEC")
    with pytest.raises(NoPermissionError, match="channel"):
        plain.publish("news", "x")
    assert shared.redis(ASIA).get("rev:1") is None and plain.get("more:1") is None
    shared.cli("user", "delete", "rev")
    wait_until(lambda: "rev" not in [line["user"] for line in shared.redis(ASIA).client_list()], "connections end")


def test_http_checks_commands_and_rights(shared: Cluster, tmp_path: Path) -> None:
    set_user(shared, "web", "+@read +@write ~orders:web*")
    set_user(shared, "watch", "right:monitor")
    records = "/v1/tables/orders/records"

    def status(name: str, method: str, path: str, body: object = None) -> int:
        return shared.http(method, path, body, headers=basic(name))[0]

    assert (
        status("web", "PUT", f"{records}/web1", {"value": "v"}) < 300 and status("web", "GET", f"{records}/web1") == 200
    )
    shared.redis(US).set("orders:not-web", "v")
    assert status("web", "GET", f"{records}/not-web") == status("watch", "GET", f"{records}/web1") == 403
    assert "not-web" not in json.dumps(shared.http("GET", records, headers=basic("web"))[1])
    assert status("web", "POST", "/v1/transactions", {"then": [["INCR", "orders:web2"]]}) == 200
    assert status("web", "POST", "/v1/transactions", {"then": [["INCR", "orders:web2"], ["INCR", "orders:x"]]}) == 403
    reply = shared.http("POST", "/v1/commands", {"words": ["GET", "orders:not-web"]}, headers=basic("web"))[1]["reply"]
    assert reply["error"].startswith("NOPERM")
    assert status("web", "POST", "/v1/commands", {"words": ["GET", "orders:not-web"], "region": EU}) == 403
    assert [status("watch", "GET", path) for path in ("/v1/overview", "/metrics", "/v1/conflicts")] == [200, 200, 403]
    assert status("watch", "GET", "/status") == 200 and status("watch", "GET", "/v1/reports") == 200
    answer = shared.http("POST", "/v1/sql/queries", {"database": "postgres", "sql": "SELECT 1"}, headers=basic("web"))
    assert answer[1]["error"]["code"] == "42501"
    public = {"/health", "/v1/join", "/v1/openapi.json", "/v1/commands", "/v1/transactions", "/v1/sql/queries"}
    for path, methods in shared.http("GET", "/v1/openapi.json")[1]["paths"].items():
        if path not in public and not path.startswith(("/v1/sessions", "/v1/bdbs", "/v1/tables/{table}/records")):
            for method in set(methods) - {"parameters"}:
                assert status("web", method.upper(), path.replace("{", "").replace("}", "")) == 403, (method, path)
    assert shared.http("GET", "/status", headers=basic("watch", "wrong"))[0] == 401
    (tmp_path / "login").write_text("watch:watch\n")
    assert shared.run("table", "list", "--token-file", str(tmp_path / "login")).returncode == 0
    assert "needs right:admin" in shared.run("user", "list", "--token-file", str(tmp_path / "login")).stderr


@pytest.mark.parametrize(
    ("rules", "message"),
    [
        ("within:mars", "'within:mars': unknown jurisdiction"),
        ("region:mars", "'region:mars': unknown region"),
        ("+gett", "'+gett': Unknown command"),
        ("-@nothing", "'-@nothing': Unknown command or category"),
        ("role:none", "'role:none': there is no such role"),
        ("~* ~a", "'~a': all keys are allowed"),
        ("(+get >hunter2)", "a password must be a rule of its own"),
        ("right:root", "the rights are"),
    ],
)
def test_a_bad_rule_is_named_and_changes_nothing(shared: Cluster, rules: str, message: str) -> None:
    done = shared.run("user", "set", "bad", f"{rules} on >hunter2")
    assert done.returncode == 1 and message in done.stderr and "hunter2" not in done.stderr, done.stderr
    assert shared.redis(US).acl_getuser("bad") is None


@pytest.mark.short
def test_sign_in_works_in_an_isolated_region_and_after_its_restart(start_cluster: Callable[..., Cluster]) -> None:
    cluster = start_cluster(options=FAST)
    set_user(cluster, "ann", "+@all ~* &*")
    set_user(cluster, "bob", "+@all ~*")
    cluster.cli("user", "set", "default", "off")

    def has_users(node: str, *names: str) -> bool:
        token = {"Authorization": f"Bearer {cluster.token_file(node).read_text().strip()}"}
        users = cluster.http("GET", "/v1/users", node=node, headers=token)[1]["users"]
        return [user["name"] for user in users if user["enabled"]] == list(names)

    wait_until(lambda: has_users(ASIA, "ann", "bob"), "the third region has the users")
    assert cluster.http("GET", "/v1/users", node=ASIA)[0] == 401
    cluster.fault("cut", ASIA)
    cluster.fault("kill", ASIA)
    cluster.fault("start", ASIA)
    assert client(cluster, "bob", ASIA).incr("n") == 1
    with pytest.raises(AuthenticationError):
        cluster.redis(ASIA).get("n")
    with pytest.raises(redis.ResponseError, match="UNAVAILABLE"):
        client(cluster, "ann", ASIA).acl_deluser("nobody")
    denied = next(cluster.directory(ASIA).rglob("identity")).with_name("denied-users")
    denied.write_text("bob\n")
    wait_until(lambda: "denied-users" in client(cluster, "ann", ASIA).acl_dryrun("bob", "get", "n"), "bob is denied")
    with pytest.raises(NoPermissionError, match="denied-users"):
        client(cluster, "bob", ASIA)
    cluster.cli("user", "delete", "ann", "--token-file", str(cluster.token_file(US)))
    cluster.fault("heal")
    wait_until(lambda: has_users(ASIA, "bob"), "the third region has the deletion")
    with pytest.raises(AuthenticationError):
        client(cluster, "ann", ASIA)


def test_passwords_and_tokens_keep_working_beside_users(node: Node) -> None:
    node.write_secret("password", "old-password")
    node.write_secret("token", "old-token-of-some-length")
    settings = node.config.read_text().replace("[resp]", '[resp]\npassword_file = "password"')
    node.config.write_text('jurisdictions = "us"\n' + settings)
    node.configure('token_file = "token"')
    node.start()
    token = ("--token-file", str(node.directory / "token"))
    created = node.run("user", "set", "ops", "on right:admin within:us", "--generate-password", "--json", *token)
    password = json.loads(created.stdout)["password"]
    assert node.http("GET", "/v1/users", basic("ops", password))[0] == 200
    assert node.http("GET", "/v1/overview", {"Authorization": f"Bearer ops:{password}"})[1]["access"] == "full"
    for headers in ({}, basic("ops"), basic("default", "old-password")):
        assert node.http("GET", "/status", headers)[0] == 401
    old = redis.Redis(port=node.port, password="old-password", decode_responses=True)
    assert old.set("a", 1) and old.acl_getuser("ops")["passwords"] == []
    for rules in ("ops >mine", "new on >mine right:admin"):
        with pytest.raises(redis.ResponseError, match="needs right:admin"):
            old.execute_command("ACL", "SETUSER", *rules.split())
    old.execute_command("ACL", "SETUSER", "open", "on", "nopass", "+@all")
    with pytest.raises(AuthenticationError):
        redis.Redis(port=node.port, username="open", password="any", retry=None).ping()


def test_an_edge_never_serves_a_user_another_users_cached_key(shared: Cluster) -> None:
    set_user(shared, "edgar", "+@all ~edge:mine")
    shared.redis(US).mset({"edge:mine": "1", "edge:other": "2"})
    with port_block() as port:
        command = [shared.program, "edge", "--of", f"redis://127.0.0.1:{shared.resp_port(US)}"]
        with subprocess.Popen([*command, "--listen", f"127.0.0.1:{port}"], stderr=subprocess.DEVNULL) as edge:
            try:
                options = {"port": port, "decode_responses": True, "retry": None, "socket_timeout": 30}
                ping = ["redis-cli", "-p", str(port), "GET", "edge:other"]
                wait_until(lambda: subprocess.run(ping, capture_output=True, check=False).stdout == b"2\n", "it caches")
                for protocol in (2, 3):
                    edgar = redis.Redis(username="edgar", password="edgar", protocol=protocol, **options)
                    assert edgar.get("edge:mine") == "1" and edgar.acl_whoami() == "edgar"
                    with pytest.raises(NoPermissionError):
                        edgar.get("edge:other")
                shared.cli("user", "set", "edgar", "-select")
                with pytest.raises(redis.exceptions.NoPermissionError):
                    redis.Redis(username="edgar", password="edgar", db=1, **options).get("edge:mine")
                with pytest.raises(AuthenticationError):
                    redis.Redis(username="edgar", password="wrong", **options).ping()
                shared.cli("user", "set", "edgar", "off")

                def is_disconnected() -> bool:
                    try:
                        edgar.get("edge:mine")
                    except redis.ConnectionError:
                        return True
                    return False

                wait_until(is_disconnected, "the edge learns that the user is disabled")
            finally:
                edge.terminate()
