"""Locks, a rate limiter, a cache in the client, Sentinel, and the queues.

Arguments: the port of the first node, and the command that starts the nodes.
"""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import redis
from redis.cache import CacheConfig

import queues
from nodes import HOST, Nodes, until

# The name by which clients in Sentinel mode ask for the cluster.
MASTER = "mymaster"


def lock(nodes):
    def count(port):
        client = redis.Redis(HOST, port)
        for _ in range(20):
            with client.lock("lock", timeout=60, sleep=0.005) as held:
                before = int(client.get("lock:count") or 0)
                held.extend(1)
                client.set("lock:count", before + 1)

    with ThreadPoolExecutor() as threads:
        list(threads.map(count, nodes.ports))
    assert redis.Redis(HOST, nodes.ports[0]).get("lock:count") == b"60"
    print("Lock of redis-py: no increment under the lock is lost")


def locks_in_javascript(nodes):
    queues.run("node", "locks.cjs", *map(str, nodes.ports))


def client_side_cache(nodes):
    writer = redis.Redis(HOST, nodes.ports[0])
    for port in nodes.ports:
        key = f"cached:{port}"
        reader = redis.Redis(HOST, port, protocol=3, cache_config=CacheConfig())
        writer.set(key, "old")
        assert reader.get(key) == b"old"
        assert reader.get_cache().size == 1
        writer.set(key, "new")
        until("the cache forgets the key", lambda reader=reader, key=key: reader.get(key) == b"new")
    print("client-side cache of redis-py: a write reaches the caches at all nodes")


def sentinel(nodes):
    sentinels = redis.Sentinel([(HOST, port) for port in nodes.ports])
    client = sentinels.master_for(MASTER)

    def count():
        try:
            return client.incr("sentinel:redis-py")
        except redis.ConnectionError:
            return None

    assert [count() for _ in range(100)] == list(range(1, 101))
    nodes.kill(client.info()["tcp_port"])
    assert [until("redis-py finds a node", count) for _ in range(100)] == list(range(101, 201))
    nodes.restart()
    print("redis-py in Sentinel mode: goes on after its node is killed")


def sentinel_in_javascript(nodes):
    command = ["node", queues.HERE / "sentinel.cjs", MASTER, *map(str, nodes.ports)]
    client = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        nodes.kill(int(client.stdout.readline()))
        client.stdin.close()
        until("ioredis has counted", lambda: client.poll() is not None)
    finally:
        client.kill()
    assert client.returncode == 0
    nodes.restart()
    print("ioredis in Sentinel mode: goes on after its node is killed")


if __name__ == "__main__":
    cluster = Nodes(int(sys.argv[1]), sys.argv[2:])
    lock(cluster)
    locks_in_javascript(cluster)
    client_side_cache(cluster)
    sentinel(cluster)
    sentinel_in_javascript(cluster)
    queues.check_all(cluster)
