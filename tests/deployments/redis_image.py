"""The image for users of Redis: its Dockerfile and its scripts, with real servers in a sandbox."""

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from programs import PACKAGING, expect, expect_refusal
from sandbox import OUTSIDE, Image, Running, Service

REDIS = 999
STRANGER = 1234
PROTECTED = "protected-mode yes\n"
# Files in the volume of each service below.
FILES = {"plain.conf": "maxmemory 64mb\n", "protected.conf": PROTECTED, 'a "b\\.conf': PROTECTED}
# Commands, their standard input, and how the reply to another host's PING begins.
ACCESS = [
    (["--appendonly", "yes"], "", "PONG"),
    (["plain.conf"], "", "PONG"),
    (["valkey-server", "--save", ""], "", "PONG"),
    (["sh", "-c", "redis-server --save 60 1"], "", "PONG"),
    (["redis-server", "-"], "save 60 1\n", "PONG"),
    (["protected.conf", "--protected-mode", "no"], "", "PONG"),
    (["--protected-mode", "yes"], "", "DENIED"),
    (["/usr/local/bin/redis-server", "/data/protected.conf"], "", "DENIED"),
    (['a "b\\.conf'], "", "DENIED"),
    (["-", "--save", ""], PROTECTED, "DENIED"),
    (["plain.conf", "-"], PROTECTED, "DENIED"),
    (["--requirepass", "two words"], "", "NOAUTH"),
    (["sh", "-c", "redis-server /dev/fd/3 3<protected.conf"], "", "DENIED"),
]


def build(program: Path, store: Path) -> Image:
    authorities = store / "authorities"
    authorities.touch()
    of_main = {
        "/usr/local/bin/driftless": program,
        "/etc/ssl/certs/ca-certificates.crt": authorities,
    }
    return Image(PACKAGING / "redis/Dockerfile", store, of_main)


def new_volume(store: Path, owner: int = 0) -> Path:
    volume = Path(tempfile.mkdtemp(dir=store))
    os.chown(volume, owner, owner)
    return volume


@contextmanager
def serving(image: Image, service: Service) -> Iterator[Running]:
    with image.running(service) as container:
        # Until its mounts are ready, a command would run the programs of this machine.
        container.await_line("Ready to accept")
        yield container


def owners(volume: Path) -> set[int]:
    return {path.lstat().st_uid for path in [volume, *volume.rglob("*")]}


def the_image_for_redis_drops_root_and_keeps_the_keys(program: Path, store: Path) -> None:
    image = build(program, store)
    expect(image.settings["VOLUME"] == "/data", "the keys are not on the volume")
    expect((image.root / "data").stat().st_uid == REDIS, "a new volume would belong to root")
    first, second = new_volume(store), new_volume(store)
    (first / "link").symlink_to("/etc/passwd")
    with serving(image, Service(first)) as container:
        found = [container.status(name) for name in ("Name", "Uid", "Gid", "CapEff")]
        expect(found == ["driftless", str(REDIS), str(REDIS), "0" * 16], f"process 1 is {found}")
        container.execute("redis-cli ping | grep PONG")
        container.execute(f"valkey-cli -e -h {OUTSIDE} -p {image.settings['EXPOSE']} set a saved")
        container.execute("redis-cli -e save && redis-cli -e set a later")
        expect(container.stop() == 0, "SIGTERM gives an error")
    expect(owners(first) == {REDIS}, f"the files belong to {owners(first)}")
    expect((image.root / "etc/passwd").stat().st_uid == 0, "a link has led out of the volume")
    expect((first / "dump.rdb").stat().st_mode & 0o077 == 0, "others may read the keys")
    # An operator has copied this file as root.
    (second / "dump.rdb").write_bytes((first / "dump.rdb").read_bytes())
    (second / "dump.rdb").chmod(0o600)
    for volume in (first, second):
        with serving(image, Service(volume)) as container:
            value = container.execute("redis-cli get a")
            expect(value == "later", f"the key has {value!r}, and not its last value")


def the_image_for_redis_is_as_open_as_its_command_says(program: Path, store: Path) -> None:
    image = build(program, store)
    for command, lines, wanted in ACCESS:
        volume = new_volume(store)
        for name, text in FILES.items():
            (volume / name).write_text(text)
        with serving(image, Service(volume, command, input=lines)) as container:
            reply = container.execute(f"redis-cli -h {OUTSIDE} ping")
            expect(reply.startswith(wanted), f"with {command}, another host gets {reply}")
    flags = {"VALKEY_EXTRA_FLAGS": "--requirepass * --maxmemory 64mb"}
    with serving(image, Service(volume, environment=flags)) as container:
        expect_refusal(lambda: container.execute("redis-cli -e ping"), "NOAUTH")
        container.execute("REDISCLI_AUTH='*' redis-cli ping | grep PONG")
    expect_refusal(lambda: image.output(Service(volume, ["missing.conf"])), "missing.conf")


def the_image_for_redis_keeps_another_user(program: Path, store: Path) -> None:
    image = build(program, store)
    for user, service in [
        (STRANGER, Service(image.new_volume(), user=STRANGER)),
        (0, Service(image.new_volume(), drops_capabilities=True)),
        (0, Service(new_volume(store), environment={"SKIP_DROP_PRIVS": "1"})),
    ]:
        with serving(image, service) as container:
            container.execute("redis-cli -e set a 1")
            expect(container.status("Uid") == str(user), f"{service} changes the user")
        expect(owners(service.volume / "driftless") == {user}, f"{service} changes the owner")
    of_redis = Service(new_volume(store, REDIS), drops_capabilities=True)
    of_redis.volume.chmod(0o755)
    for words in "this process has uid 0", f"dir of uid {REDIS}", "`user:`":
        expect_refusal(lambda: image.output(of_redis), words)
    volume = new_volume(store)
    unmended = Service(volume, environment={"SKIP_FIX_PERMS": "1"})
    expect_refusal(lambda: image.output(unmended), "Permission denied")
    expect(image.output(Service(volume, ["id", "-u"])) == "0", "another command loses root")
    expect(owners(volume) == {0}, "the volume has another owner")
    version = image.output(Service(volume, ["--version"]))
    expect(version.startswith("Redis server v="), version)


def the_image_for_redis_gives_the_server_only_its_own_files(program: Path, store: Path) -> None:
    image = build(program, store)
    folder, conf = new_volume(store), store / "private.conf"
    (folder / "notes.txt").touch()
    conf.write_text("requirepass swordfish\n")
    conf.chmod(0o600)
    mounts = {"/var/lib/redis": folder, "/etc/redis/redis.conf": conf}
    service = Service(
        image.new_volume(), ["/etc/redis/redis.conf"], mounts=mounts, working_dir="/var/lib/redis"
    )
    with serving(image, service) as container:
        container.execute("REDISCLI_AUTH=swordfish redis-cli -e save")
    expect(owners(folder / "dump.rdb") == {REDIS}, "the dump is not in the working directory")
    expect(owners(folder / "notes.txt") == {0}, "another file has a new owner")
    # Docker makes a folder if the mounted file is missing.
    service = Service(
        image.new_volume(), ["/redis.conf"], mounts={"/redis.conf": new_volume(store)}
    )
    with serving(image, service) as container:
        container.execute("redis-cli -e ping")


def the_image_for_redis_takes_the_settings_of_redis_stack(program: Path, store: Path) -> None:
    image = build(program, store)
    volume, conf = image.new_volume(), store / "stack.conf"
    dialect = Service(volume, environment={"REDISEARCH_ARGS": "TIMEOUT 0 DEFAULT_DIALECT 2"})
    expect_refusal(lambda: image.output(dialect), "DEFAULT_DIALECT: Driftless does not support")
    conf.write_text("daemonize yes\nrequirepass swordfish\n")
    variables = {
        "REDIS_ARGS": "--requirepass swordfish --save 60 1",
        "REDISEARCH_ARGS": "MAXSEARCHRESULTS 10000 MAXAGGREGATERESULTS 10000",
        "REDIS_DATA_DIR": "/other",
    }
    other = new_volume(store)
    for service, folder in [
        (Service(volume, environment=variables, mounts={"/other": other}), other),
        (Service(volume, mounts={"/redis-stack.conf": conf}), volume),
    ]:
        with serving(image, service) as container:
            expect_refusal(partial(container.execute, "redis-cli -e ping"), "NOAUTH")
            container.execute("REDISCLI_AUTH=swordfish redis-cli -e save")
        expect((folder / "dump.rdb").exists(), f"{service} has saved elsewhere")


def the_image_for_redis_saves_at_a_stop_behind_a_shell(program: Path, store: Path) -> None:
    image = build(program, store)
    for command in [
        ["sh", "-c", 'redis-server --maxmemory "$LIMIT"'],
        ["/bin/sh", "-c", "echo hz 20 >own.conf &&\n  redis-server own.conf\n"],
    ]:
        service = Service(image.new_volume(), command, {"LIMIT": "64mb"})
        with serving(image, service) as container:
            container.execute("redis-cli -e set a 1")
            expect(container.stop() == 0, f"with {command}, SIGTERM gives an error")
        expect((service.volume / "dump.rdb").exists(), f"with {command}, nothing is saved")


CHECKS = [
    the_image_for_redis_drops_root_and_keeps_the_keys,
    the_image_for_redis_is_as_open_as_its_command_says,
    the_image_for_redis_keeps_another_user,
    the_image_for_redis_gives_the_server_only_its_own_files,
    the_image_for_redis_takes_the_settings_of_redis_stack,
    the_image_for_redis_saves_at_a_stop_behind_a_shell,
]
