"""The client with real nodes."""

import ssl
import struct
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import quote

import pytest
import trustme

from driftless import Client, Page, RefusedError, UnavailableError
from driftless._transport import Transport
from kvstore_service import KVStoreClient
from nodes import GATEWAYS, HOST, STORES, Nodes, until

GATEWAY = GATEWAYS[0]
PATIENT = {"connect_timeout": 60, "timeout": 60, "retry_for": 60}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Nodes(tmp_path_factory.mktemp("node")) as nodes:
        nodes.start(GATEWAY, "--mixed-port", "--partitions=4", "--fsync=never")
        until(lambda: nodes.ask(GATEWAY, "/health")["status"] == "ok")
        yield nodes


@pytest.fixture
def client(node):
    with Client(node.address(GATEWAY), **PATIENT) as client:
        yield client


@pytest.fixture
def cluster(tmp_path):
    with Nodes(tmp_path) as nodes:
        nodes.start_all()
        yield nodes


@pytest.mark.parametrize("number", [1, 3])
def test_the_examples_of_the_readme_run(node, number):
    readme = (Path(__file__).parents[1] / "README.md").read_text()
    example = readme.split("```python\n")[number].split("```")[0]
    exec(example.replace("localhost:8000", node.address(GATEWAY)))  # noqa: S102


@pytest.mark.parametrize(
    "key",
    [
        "",
        ".",
        "..",
        "a/../b//",
        "?a=b&c#d",
        "%41 +",
        "\r\n\0",
        "*[",
        "é🔑",
        "\udcff%41",
        "k" * 99_000,
    ],
    ids=lambda key: ascii(key[:12]),
)
def test_any_text_is_a_key(client, key):
    client.put(key, 1)
    assert client.get(key) == 1
    assert key in client.keys(key[:20])
    assert client.delete(key)
    assert not client.delete(key)
    assert client.get(key, "missing") == "missing"


@pytest.mark.parametrize(
    "value",
    [None, True, 0, 2**70, 9.99, "", " é ", "123", '"a"', "null", "NaN", [], {"percent": "%41"}],
    ids=ascii,
)
def test_values_are_those_of_the_http_routes(node, client, value):
    client.put("ours", value)
    node.ask(GATEWAY, "/put", {"key": "theirs", "value": value})
    assert repr(client.get("ours", "missing")) == repr(value)
    assert repr(client.get("theirs", "missing")) == repr(value)
    assert repr(node.ask(GATEWAY, "/get/ours")["value"]) == repr(value)


def test_a_prefix_that_fits_no_url_is_refused(client):
    with pytest.raises(RefusedError, match="too long"):
        list(client.keys("k" * 70_000))


def test_a_ttl_is_in_seconds(node, client):
    client.put("session", 1, ttl=1_000)
    assert 900 < node.ask(GATEWAY, "/get/session")["ttl"] <= 1_001


def test_threads_share_a_client_and_keys_come_in_pages(client, monkeypatch):
    monkeypatch.setattr("driftless._client.KEYS_PER_PAGE", 20)
    keys = [f"page:{number:04}" for number in range(200)]
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(client.put, keys, keys))
        assert list(threads.map(client.get, keys)) == keys
    assert sorted(client.keys("page:")) == keys


def test_a_password_and_tls_are_checked(tmp_path):
    authority, tls = trustme.CA(), ssl.create_default_context()
    authority.configure_trust(tls)
    certificate = authority.issue_cert(HOST)
    certificate.cert_chain_pems[0].write_to_path(tmp_path / "node.pem")
    certificate.private_key_pem.write_to_path(tmp_path / "node.key")
    with Nodes(tmp_path) as nodes:
        files = ["--tls-cert=node.pem", "--tls-key=node.key"]
        nodes.start(GATEWAY, "--mixed-port", "--password=sé:🔑", "--tls-doors", *files)
        address = nodes.address(GATEWAY)
        client = Client(address, password="sé:🔑", tls=tls, **PATIENT)
        until(lambda: client.get("a") is None)
        client.put("a", 1)
        with pytest.raises(RefusedError, match="401"):
            Client(address, password="wrong", tls=tls, **PATIENT).put("a", 2)
        with pytest.raises(UnavailableError, match="CERTIFICATE_VERIFY_FAILED"):
            Client(f"https://{address}", discover=False, **PATIENT).put("a", 3)
        assert client.get("a") == 1


def test_requests_go_straight_to_a_store_of_their_key(cluster, monkeypatch):
    first_asked, send = {}, Transport.send

    def record(transport, node, request):
        first_asked.setdefault(request.key, str(node))
        return send(transport, node, request)

    monkeypatch.setattr(Transport, "send", record)
    for key in ["{a}b", "{}a", "a{b", "}a{b}{c}", *(f"user:{number}" for number in range(40))]:
        Client(cluster.address(GATEWAY), **PATIENT).get(key)
        replicas = cluster.ask(GATEWAY, f"/nodes/{quote(key)}")["replicas"]
        assert first_asked[key.encode()] == cluster.address(replicas[0])
    assert set(first_asked.values()) >= set(map(cluster.address, STORES))


def test_the_client_outlives_its_only_gateway_and_a_store(cluster, monkeypatch):
    # Each call rereads the ring, so each needs a substitute for the dead gateway.
    monkeypatch.setattr("driftless._router.REFRESH_EVERY_S", 0)
    client = KVStoreClient(cluster.address(GATEWAY), **PATIENT)
    stored = {}

    def write_and_read(stage):
        for number in range(20):
            key = f"{stage}:{number}"
            stored[key] = {"number": number}
            client.put(key, stored[key])
        until(lambda: has_all(client))

    def has_all(reader):
        return all(reader.get(key) == value for key, value in stored.items())

    write_and_read("healthy")
    cluster.kill(GATEWAY)
    write_and_read("no gateway")
    # Eventual keys reach their second store after the reply.
    readers = [Client(cluster.address(name), discover=False) for name in STORES]
    until(lambda: all(map(has_all, readers)))
    cluster.kill(STORES[1])
    write_and_read("no store")

    newcomer = KVStoreClient(map(cluster.address, GATEWAYS), **PATIENT)
    until(lambda: set(newcomer.keys()) == set(stored))
    assert all(map(newcomer.delete, stored))


def test_a_search_pages_sorts_and_takes_vectors(client):
    vector = "v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"
    client.call(*f"FT.CREATE points PREFIX 1 point: SCHEMA n NUMERIC {vector}".split())
    for number in range(12):
        client.call("HSET", f"point:{number}", "n", number, "v", struct.pack("<f", number))

    page = client.search("points", sort_by="n", descending=True, offset=1, limit=2)
    assert (page.total, [hit.document["n"] for hit in page.hits]) == (12, ["10", "9"])
    assert client.search("points", "@n>=$n", params={"n": 8.5}, limit=0) == Page(3, [])
    near = {"q": struct.pack("<f", 6.75)}
    [hit] = client.search("points", "*=>[KNN 1 @v $q AS distance]", params=near).hits
    assert (hit.key, hit.fields["distance"]) == ("point:7", "0.0625")
    assert hit.fields["v"].encode(errors="surrogateescape") == struct.pack("<f", 7)
    with pytest.raises(RefusedError, match="no such index"):
        client.search("absent")
    with pytest.raises(RefusedError, match="WRONGTYPE"):
        client.get("point:7")
