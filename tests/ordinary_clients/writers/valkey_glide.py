"""valkey-glide with its defaults. See ../writer.py for the protocol."""

import sys
from importlib.metadata import version
from typing import TypeVar

import glide_sync as glide
from replies import show

Batch = TypeVar("Batch", glide.Batch, glide.ClusterBatch)


def connect(mode: str, ports: list[int]) -> glide.GlideClient | glide.GlideClusterClient:
    nodes = [glide.NodeAddress("127.0.0.1", port) for port in ports]
    if mode == "cluster":
        return glide.GlideClusterClient.create(glide.GlideClusterClientConfiguration(nodes))
    if mode == "cluster-replicas":
        replicas = glide.ReadFrom.PREFER_REPLICA
        configuration = glide.GlideClusterClientConfiguration(nodes, read_from=replicas)
        return glide.GlideClusterClient.create(configuration)
    return glide.GlideClient.create(glide.GlideClientConfiguration(nodes))


def run(client: glide.GlideClient | glide.GlideClusterClient, request: str, *keys: str) -> object:
    if request == "write":
        return client.hset(keys[0], {"name": keys[0]})
    if request == "read":
        return client.hmget(keys[0], ["name"])
    if isinstance(client, glide.GlideClusterClient):
        return client.exec(with_reads(glide.ClusterBatch(is_atomic=False), keys), False)
    return client.exec(with_reads(glide.Batch(is_atomic=False), keys), False)


def with_reads(batch: Batch, keys: tuple[str, ...]) -> Batch:
    for key in keys:
        batch.hmget(key, ["name"])
    return batch


# It would log to the standard output.
glide.Logger.set_logger_config(glide.LogLevel.OFF)
client = connect(sys.argv[1], [int(port) for port in sys.argv[2:]])
print(version("valkey-glide-sync"), flush=True)
for line in sys.stdin:
    try:
        show(run(client, *line.split()))
    except glide.GlideError as error:
        show(error)
