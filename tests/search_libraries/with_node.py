"""LangChain.js and LangGraph.js. Their checks are in the folder `node`, and run in Node.js."""

import json
import os
import sys
from collections.abc import Callable
from functools import cache
from pathlib import Path
from subprocess import PIPE, Popen
from tempfile import NamedTemporaryFile
from threading import Lock
from typing import Any
from urllib.parse import parse_qs, urlsplit

from common import Ledger, Place

# search_libraries.sh copies the folder there, and installs its packages.
MAIN = Path(sys.prefix) / "node/main.js"


@cache
def program(authorities: str) -> tuple[Popen[str], Lock]:
    """One process for each cluster, because Node.js reads its authorities at the start."""
    with NamedTemporaryFile("w") as file:
        print(authorities, file=file, flush=True)
        settings = os.environ | {"NODE_EXTRA_CA_CERTS": file.name}
        process = Popen(["node", MAIN], stdin=PIPE, stdout=PIPE, text=True, env=settings)
        assert process.stdout and process.stdout.readline() == "ready\n"
    return process, Lock()


def call(place: Place, **request: object) -> Any:
    url = urlsplit(place.url)
    process, lock = program(parse_qs(url.query).get("ssl_ca_data", [""])[0])
    request["place"] = {"url": url._replace(query="").geturl(), "name": place.name}
    assert process.stdin and process.stdout
    with lock:
        print(json.dumps(request), file=process.stdin, flush=True)
        line = process.stdout.readline()
    assert line, "Node.js has ended"
    reply = json.loads(line)
    assert "error" not in reply, f"{request['library']}.js, {request['name']}: {reply['error']}"
    return reply.get("result")


class Library:
    """Has the lists of a module like `with_redisvl`, for the functions of a module in `node`."""

    def __init__(self, library: str, checks: list[str], ledgers: list[str]) -> None:
        self._library = library
        self.CHECKS = [self._check(name) for name in checks]
        self.LEDGERS = [self._ledger(name) for name in ledgers]

    def _check(self, name: str) -> Callable[[Place], object]:
        return lambda place: call(place, library=self._library, name=name, step="check")

    def _ledger(self, name: str) -> Callable[[Place], Ledger]:
        def begin(place: Place) -> Ledger:
            def run(step: str, number: int = 0) -> Any:
                return call(place, library=self._library, name=name, step=step, number=number)

            run("begin")
            return Ledger(lambda number: run("write", number), lambda: run("read"))

        begin.__name__ = f"{self._library}.{name}"
        return begin


LANGCHAIN = Library(
    "langchain", ["store", "storeWithSchema", "fluentStore", "chatHistory"], ["storeLedger"]
)
LANGGRAPH = Library(
    "langgraph",
    ["checkpointer", "shallowCheckpointer", "store"],
    ["checkpointerLedger", "storeLedger"],
)
