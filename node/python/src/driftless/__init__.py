"""A client for Driftless over HTTP. It repeats a write only if that was certainly not applied."""

from ._client import Client
from ._errors import DriftlessError, RefusedError, UnavailableError, UnknownOutcomeError

__all__ = ["Client", "DriftlessError", "RefusedError", "UnavailableError", "UnknownOutcomeError"]
