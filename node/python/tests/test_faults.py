"""What the client repeats, with mock nodes that count their requests."""

import os
import socket
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest

from driftless import Client, RefusedError, UnavailableError, UnknownOutcomeError


def reply(status, body='{"detail": "why"}', header="server: mock"):
    return f"HTTP/1.1 {status} X\r\n{header}\r\ncontent-length: {len(body)}\r\n\r\n{body}"


OK = reply(200, '{"answer": "1"}')
NOT_DONE = reply(503, header="driftless-outcome: not-done")
SILENCE = None
DOUBTFUL = {
    "dropped": "",
    "cut short": OK[:-3],
    "not HTTP": "-ERR\r\n",
    "not JSON": reply(200, "<html>"),
    "unknown": reply(502, header="driftless-outcome: unknown"),
    "partial": reply(502, header="driftless-outcome: partial"),
    "from a proxy": reply(503, header="retry-after: 0"),
    "redirect": reply(307, header="location: /command"),
}
doubtful = pytest.mark.parametrize("fault", DOUBTFUL.values(), ids=list(DOUBTFUL))


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.server.requests.append(self.connection)
        text = next(self.server.replies, OK)
        self.wfile.write((text or "").encode())
        self.close_connection = text not in (OK, SILENCE)


class Mock(ThreadingHTTPServer):
    """Sends the given replies, and then OK. `requests` has the connection of each request."""

    def __init__(self, *replies):
        super().__init__(("127.0.0.1", 0), Handler)
        self.replies, self.requests = iter(replies), []
        Thread(target=self.serve_forever, args=[0.01]).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


def client_of(*mocks, **options):
    return Client([f"127.0.0.1:{it.server_port}" for it in mocks], discover=False, **options)


@doubtful
@pytest.mark.parametrize("earlier", [0, 1], ids=["new connection", "kept connection"])
@pytest.mark.parametrize(
    "write", [lambda it: it.put("a", 1), lambda it: it.delete("a"), lambda it: it.call("INCR", "a")]
)
def test_a_write_with_an_unknown_outcome_is_never_repeated(fault, earlier, write):
    with Mock(*[OK] * earlier, fault) as first, Mock() as second:
        client = client_of(first, second)
        for _ in range(earlier):
            write(client)
        with pytest.raises(UnknownOutcomeError):
            write(client)
        assert (len(first.requests), len(second.requests)) == (earlier + 1, 0)
        assert len(set(first.requests)) == 1
        write(client)
        assert len(second.requests) == 1, "the next write avoids the failed node"


def test_a_write_that_times_out_is_not_repeated():
    with Mock(SILENCE) as first, Mock() as second:
        with pytest.raises(UnknownOutcomeError, match="timed out"):
            client_of(first, second, timeout=0.1).put("a", 1)
        assert not second.requests


@doubtful
def test_a_read_goes_on_to_the_next_node(fault):
    with Mock(fault) as first, Mock() as second:
        assert client_of(first, second).get("a") == 1
        assert (len(first.requests), len(second.requests)) == (1, 1)


def test_a_write_that_was_not_done_goes_on_to_the_next_node():
    with Mock(NOT_DONE) as first, Mock() as second:
        client_of(first, second).put("a", 1)
        assert (len(first.requests), len(second.requests)) == (1, 1)


def test_retries_end_at_the_deadline():
    with Mock(NOT_DONE) as node, pytest.raises(UnavailableError, match="503: why"):
        client_of(node, retry_for=0).put("a", 1)


def test_a_refusal_is_final():
    full = reply(507, header="driftless-outcome: not-done")
    with Mock(full) as node, pytest.raises(RefusedError, match="507: why"):
        client_of(node).put("a", 1)


def test_no_write_uses_a_connection_that_the_node_has_closed_or_soon_will(monkeypatch):
    with Mock() as node, client_of(node) as client:
        client.put("a", 1)
        node.requests[0].shutdown(socket.SHUT_RDWR)
        client.put("a", 2)
        monkeypatch.setattr("driftless._transport.LONGEST_IDLE_S", 0)
        client.put("a", 3)
        assert len(node.requests) == len(set(node.requests)) == 3


def test_a_forked_process_opens_its_own_connection(monkeypatch):
    with Mock() as node, client_of(node) as client:
        client.get("a")
        monkeypatch.setattr(os, "getpid", lambda: -1)
        client.get("a")
        assert len(set(node.requests)) == 2


@pytest.mark.parametrize(
    "address", [[], "", "localhost", "redis://localhost:1", "localhost:1/a", "a:b@localhost:1"]
)
def test_a_bad_address_is_an_error(address):
    with pytest.raises(ValueError, match="address"):
        Client(address)


def test_bad_arguments_send_nothing():
    with Mock() as node, client_of(node) as client:
        with pytest.raises(TypeError, match="expected str, not int"):
            client.get(7)
        with pytest.raises(ValueError, match="JSON"):
            client.put("a", float("nan"))
        with pytest.raises(ValueError, match="ttl must be a positive"):
            client.put("a", 1, ttl=0)
        assert not node.requests
