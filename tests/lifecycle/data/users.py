"""Users who may write people's records, but not read them. They may read the SQL database."""

import redis
from context import Run, password_of
from server import Server

from .kind import Kind


class Users(Kind):
    def create(self, run: Run) -> None:
        for _ in range(2):
            add_user(run)

    def check(self, run: Run) -> None:
        def differences() -> list[str]:
            return [
                f"{node} {'refuses the enabled' if is_enabled else 'admits the disabled'} user {user}"
                for node in run.cluster.serving
                for user, is_enabled in run.model.users.items()
                if can_sign_in(run, node, user) != is_enabled
            ]

        run.until("exactly the enabled users can sign in", differences)


def add_user(run: Run) -> None:
    set_user(run, f"clerk{len(run.model.users) + 1}", is_enabled=True)


def set_user(run: Run, user: str, is_enabled: bool) -> None:
    rules = f"reset {'on' if is_enabled else 'off'} >{password_of(user)} +ping +hset %W~people:* (+@read ~sql@bank:*)"
    run.random.choice(run.cluster.serving).cli("user", "set", user, rules)
    run.model.users[user] = is_enabled
    if run.cluster.is_healthy:
        late = [node for node in run.cluster.nodes if can_sign_in(run, node, user) != is_enabled]
        assert not late, f"{late} lack the change of {user} after its command"


def can_sign_in(run: Run, node: Server, user: str) -> bool:
    try:
        return run.send(node, [("PING",)], user) == ["PONG"]
    except redis.AuthenticationError:
        return False
