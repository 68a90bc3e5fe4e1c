"""Libraries with default settings send pipelines to a node that stays up, while leaders are killed.

No counter may exceed the increments that were sent, or lack one that was acknowledged.

Arguments: the program built from pipelines_go, the port of the first node, and the command that
starts the nodes. Each client takes a port and a key. It counts until its input ends, then prints
its version and the numbers of sent and acknowledged increments.
"""

import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import redis

from nodes import HOST, PATIENCE, Nodes, until

HERE = Path(__file__).parent
KILLS = 10


def counter(port: int, key: str) -> int:
    with redis.Redis(HOST, port) as client:
        return int(client.get(key) or 0)


def await_progress(port: int, keys: list[str]) -> None:
    goals = {key: counter(port, key) + 20 for key in keys}
    until("all clients count", lambda: all(counter(port, key) >= goals[key] for key in keys))


def kill_leaders(nodes: Nodes, port: int, keys: list[str]) -> None:
    for _ in range(KILLS):
        # If the node of the clients has won the election, it hands the partition back.
        until("another node leads", lambda: nodes.leader() != port)
        await_progress(port, keys)
        leader = nodes.leader()
        assert leader != port, "the node of the clients leads again"
        nodes.kill(leader)
        await_progress(port, keys)
        nodes.restart()


def main(go_program: str, nodes: Nodes) -> None:
    commands = {
        "go-redis": [go_program],
        "redis-py": [sys.executable, str(HERE / "pipelines.py")],
        "ioredis": ["node", str(HERE / "pipelines.cjs")],
    }
    # The cluster is new, so no follower is the preferred leader.
    port = nodes.follower()
    clients = {}
    wrong = []
    with ExitStack() as stack:
        for name, command in commands.items():
            pipe = subprocess.PIPE
            client = subprocess.Popen([*command, str(port), name], stdin=pipe, stdout=pipe)
            stack.callback(client.kill)
            clients[name] = client
        kill_leaders(nodes, port, list(clients))
        for name, client in clients.items():
            version, sent, acknowledged = client.communicate(timeout=PATIENCE)[0].decode().split()
            value = counter(port, name)
            print(f"{name} {version}: {sent} sent, {acknowledged} acknowledged, counter {value}")
            if not int(acknowledged) <= value <= int(sent):
                wrong.append(name)
    assert not wrong, f"wrong counters: {wrong}"
    print(f"pipelines: no increment is lost or repeated across {KILLS} killed leaders")


if __name__ == "__main__":
    main(sys.argv[1], Nodes(int(sys.argv[2]), sys.argv[3:]))
