"""The client under the name that programs for gateways and stores import."""

from driftless import Client as KVStoreClient

__all__ = ["KVStoreClient"]
