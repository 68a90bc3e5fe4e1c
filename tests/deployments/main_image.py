"""The main image: its Dockerfile and the services of the Compose file, in a sandbox."""

import re
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

import compose
from chart import Release
from programs import PACKAGING, expect, expect_refusal, run, until
from sandbox import Image, Running, Service, network

STRANGER = 1000
PASSWORD = {"DRIFTLESS_PASSWORD": "swordfish"}
SECRETS = PASSWORD | {"DRIFTLESS_CLUSTER_SECRET": "only for nodes"}
SUBNET = "198.51.100"


def build(program: Path, store: Path) -> Image:
    """Of the first stage, it takes only the folders."""
    dockerfile = PACKAGING / "Dockerfile"
    for step in re.findall(r"mkdir [^&]*", dockerfile.read_text()):
        run(*(str(store) + word if word.startswith("/") else word for word in step.split()))
    return Image(dockerfile, store, {"/out/driftless": program, "/out/root/": store / "out/root"})


@contextmanager
def serving(image: Image, service: Service) -> Iterator[Running]:
    with image.running(service) as container:
        container.await_line("is ready")
        yield container


@contextmanager
def composed(image: Image) -> Iterator[list[Running]]:
    """The services of the Compose file. A file of hosts stands in for the DNS of Docker."""
    services = compose.services(SECRETS)
    addresses = {name: f"{SUBNET}.{number}" for number, name in enumerate(services, 1)}
    hosts = image.store / "hosts"
    hosts.write_text("".join(f"{address} {name}\n" for name, address in addresses.items()))
    with network() as bridge, ExitStack() as stack:
        nodes = []
        for name, keys in services.items():
            volumes = {it["target"]: image.new_volume(it["target"]) for it in keys["volumes"]}
            service = Service(
                volumes.pop("/data"),
                environment=keys["environment"],
                drops_capabilities=keys["cap_drop"] == ["ALL"],
                mounts=volumes | {"/etc/hosts": hosts},
                is_read_only=keys["read_only"],
                network=(bridge, addresses[name]),
                name=name,
            )
            nodes.append(stack.enter_context(image.running(service)))
        for node in nodes:
            node.await_line("is ready")
        expect_health(nodes)
        yield nodes


def expect_health(nodes: Sequence[Running]) -> None:
    for node in nodes:
        until("all is well", partial(node.execute, "driftless health && driftless status"))


def expect_working_commands(node: Running) -> None:
    """The commands of the manual that write files."""
    node.execute("driftless cli set a old && driftless cli flushall")
    node.execute("driftless restore --last-flush --yes")
    expect(node.execute("driftless cli get a") == "old", "the flush is not undone")
    node.execute("driftless cli --save backup.resp && driftless cli del a")
    node.execute("driftless cli --load backup.resp")
    expect(node.execute("driftless cli get a") == "old", "the backup is not loaded")


def commands_work_in_a_container_of_the_main_image(program: Path, store: Path) -> None:
    with composed(build(program, store)) as nodes:
        expect_refusal(lambda: nodes[0].execute("touch /file"), "Read-only")
        expect_working_commands(nodes[0])


def commands_work_in_a_pod_of_the_main_image(program: Path, store: Path) -> None:
    image = build(program, store)
    node = Release("driftless", store).template.node
    volumes = {it["mountPath"]: image.new_volume(it["mountPath"]) for it in node["volumeMounts"]}
    is_read_only = node["securityContext"]["readOnlyRootFilesystem"]
    data = volumes.pop("/data")
    pod = Service(data, environment=PASSWORD, mounts=volumes, is_read_only=is_read_only)
    with serving(image, pod) as container:
        expect_working_commands(container)


def a_container_of_the_main_image_follows_its_new_address(program: Path, store: Path) -> None:
    with composed(build(program, store)) as nodes:
        # Node 1 is dialled by the others, and node 3 dials them.
        for number, address in (0, f"{SUBNET}.11"), (2, f"{SUBNET}.1"):
            nodes[number].change_address(address)
            nodes[number].await_line(f"new={address}:")
            until(
                "it takes a write", partial(nodes[number].execute, f"driftless cli set a {number}")
            )
            expect_health(nodes)
            for node in nodes:
                expect(node.execute("driftless cli get a") == str(number), "a write is lost")


def the_main_image_takes_flags_and_secrets_from_files(program: Path, store: Path) -> None:
    image = build(program, store)
    secret = store / "secret"
    secret.write_text("sword fish\n")
    service = Service(
        image.new_volume(),
        ["--maxmemory", "64mb"],
        {"DRIFTLESS_PASSWORD_FILE": "/run/secrets/password"},
        mounts={"/run/secrets/password": secret},
    )
    with serving(image, service) as container:
        container.execute("driftless health")
        limit = container.execute("driftless cli config get maxmemory").split()
        expect(limit == ["maxmemory", str(64 << 20)], f"the node has {limit}")
        container.execute("driftless redis-cli -e -a 'sword fish' ping")
        expect_refusal(lambda: container.execute("driftless redis-cli -e ping"), "NOAUTH")
        expect(container.stop() == 0, "SIGTERM gives an error")
    secret.chmod(0o600)
    expect_refusal(lambda: image.output(service), "uid 65532 cannot read it")


def the_main_image_runs_as_any_user(program: Path, store: Path) -> None:
    image = build(program, store)
    service = Service(image.new_volume(), environment=PASSWORD, user=STRANGER)
    with serving(image, service) as container:
        container.execute("driftless cli set a 1")
    # A folder of the host, as Docker makes it for a bind mount.
    folder = store / "folder"
    folder.mkdir()
    for words in f"has uid {STRANGER}", f"chown -R {STRANGER}":
        expect_refusal(lambda: image.output(replace(service, volume=folder)), words)


CHECKS = [
    commands_work_in_a_container_of_the_main_image,
    commands_work_in_a_pod_of_the_main_image,
    a_container_of_the_main_image_follows_its_new_address,
    the_main_image_takes_flags_and_secrets_from_files,
    the_main_image_runs_as_any_user,
]
