"""redis-py with its defaults. See ../writer.py for the protocol."""

import sys

import redis
from redis.cluster import ClusterNode, LoadBalancingStrategy
from replies import show

HOST = "127.0.0.1"


def connect(mode: str, ports: list[int]) -> redis.Redis | redis.RedisCluster:
    nodes = [ClusterNode(HOST, port) for port in ports]
    if mode == "cluster":
        return redis.RedisCluster(startup_nodes=nodes)
    if mode == "cluster-replicas":
        strategy = LoadBalancingStrategy.ROUND_ROBIN_REPLICAS
        return redis.RedisCluster(startup_nodes=nodes, load_balancing_strategy=strategy)
    if mode == "sentinel":
        master: redis.Redis = redis.Sentinel([(HOST, it) for it in ports]).master_for("mymaster")
        return master
    return redis.Redis(HOST, ports[0])


def run(client: redis.Redis | redis.RedisCluster, request: str, *keys: str) -> object:
    if request == "write":
        return client.hset(keys[0], "name", keys[0])
    if request == "read":
        return client.hmget(keys[0], ["name"])
    with client.pipeline(transaction=False) as pipeline:
        for key in keys:
            pipeline.hmget(key, ["name"])
        return pipeline.execute(raise_on_error=False)


client = connect(sys.argv[1], [int(port) for port in sys.argv[2:]])
print(redis.__version__, flush=True)
for line in sys.stdin:
    try:
        show(run(client, *line.split()))
    except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
        show(error)
