"""Where keys lie. This is only a hint, because every node forwards requests for any key."""

from binascii import crc_hqx
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Self

from ._transport import Address

SLOTS = 16_384


@dataclass(frozen=True)
class Ring:
    """The live nodes, and the replicas of each partition of keyspace 0 with the best one first."""

    nodes: Sequence[Address] = ()
    partitions: Sequence[Sequence[Address]] = ()

    @classmethod
    def parse(cls, listing: Any, status: Any) -> Self:
        """Takes the replies to `GET /nodes` and `GET /ring/status`."""
        nodes = {
            node["node_id"]: Address(node["host"], node["ports"]["http"])
            for node in listing["nodes"]
            if node["status"] == "alive" and node["host"] and node["ports"]["http"]
        }
        eventual = status.get("eventual")
        layout = eventual if eventual and 0 in eventual["keyspaces"] else status
        partitions = [
            [nodes[name] for name in (row.get("leader"), *row["replicas"]) if name in nodes]
            for row in layout["partitions"]
        ]
        return cls(list(nodes.values()), partitions)

    def replicas(self, key: bytes | None) -> Sequence[Address]:
        if key is None or not self.partitions:
            return ()
        return self.partitions[_slot(key) * len(self.partitions) // SLOTS]


def _slot(key: bytes) -> int:
    tag, closed, _ = key.partition(b"{")[2].partition(b"}")
    return crc_hqx(tag if tag and closed else key, 0) % SLOTS
