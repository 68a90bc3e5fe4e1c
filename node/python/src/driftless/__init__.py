"""A client for Driftless over HTTP. It repeats a write only if that was certainly not applied."""

from ._client import Client
from ._errors import DriftlessError, RefusedError, UnavailableError, UnknownOutcomeError
from ._search import Hit, Page

__all__ = [
    "Client",
    "DriftlessError",
    "Hit",
    "Page",
    "RefusedError",
    "UnavailableError",
    "UnknownOutcomeError",
]
