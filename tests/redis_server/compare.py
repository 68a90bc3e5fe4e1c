"""Starts Redis and Driftless with each row, and compares what their clients and operators see."""

import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from rows import ROWS, SAME_AS_CLEAN, Row, of_debian
from server import PATIENCE, Server, Stranger, run, sockets, until

SETTINGS = (
    "port bind protected-mode save appendonly dir dbfilename maxmemory maxmemory-policy timeout "
    "tcp-keepalive loglevel notify-keyspace-events"
)
TLS_PORT = "6380"
Seen = dict[str, object]


class Bench:
    def __init__(self, redis: str, scratch: Path) -> None:
        self.redis = redis
        self.cli = Path(redis).with_name("redis-cli")
        self.stranger = Stranger()
        self.scratch = scratch
        self.folder = scratch / "dir"
        run(
            f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -keyout {scratch}/key.pem "
            f"-out {scratch}/cert.pem -addext basicConstraints=critical,CA:FALSE"
        )

    def observe(self, program: str, row: Row) -> Seen:
        self.prepare(row)
        line = row.line.replace("{D}", str(self.folder))
        server = Server(program, line, self.folder)
        try:
            seen = self.look_at(server, row)
        finally:
            code = server.stop()
        if server.has_failed():
            return {"exit": code}
        server = Server(program, line, self.folder)
        try:
            keys = self.ask(self.local(server), f"{row.login}; mget old k later")
        finally:
            server.stop()
        return {**seen, "exit": code, "restart": keys}

    def prepare(self, row: Row) -> None:
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir()
        for name in ("cert.pem", "key.pem"):
            shutil.copy(self.scratch / name, self.folder)
        if row.earlier is not None:
            earlier = Server(self.redis, row.earlier, self.folder)
            assert self.ask(self.local(earlier), "set old 1") == ["OK"]
            earlier.stop()
        for name, text in row.files.items():
            (self.folder / name).write_bytes(text.replace("{D}", str(self.folder)).encode())

    def look_at(self, server: Server, row: Row) -> Seen:
        local = self.local(server)
        if server.has_failed():
            return {}
        if "--supervised" in row.line:
            until("systemd is notified", server.has_notified)
        settings = "; ".join(f"config get {name}" for name in SETTINGS.split())
        unix = self.folder / "sock"
        return {
            "sockets": sockets(),
            "mode": oct(unix.stat().st_mode) if unix.exists() else None,
            "pidfile": [file.name for file in server.pid_files()],
            "settings": self.ask(local, f"{row.login}; {settings}")[bool(row.login) :],
            "local": self.ask(local, f"ping; {row.login}; get old; set k 1; {row.commands}"),
            "stranger": [
                self.ask(f"{self.stranger.enter} {self.cli} -h 192.0.2.1 {flags}", "get k")
                for flags in self.ways_in()
            ],
        }

    def ways_in(self) -> list[str]:
        """The flags of `redis-cli` for each port: with a certificate, without, and in plain text."""
        ways = []
        for port in sorted({name.rpartition(":")[2] for name in sockets()}, key=int):
            if port == TLS_PORT:
                tls = f"-p {port} --tls --insecure"
                ways += [f"{tls} --cert cert.pem --key key.pem", tls]
            ways.append(f"-p {port}")
        return ways

    def local(self, server: Server) -> str:
        """The command of a client on this host. Waits until the server has loaded, or has failed."""
        client = ""

        def has_loaded() -> bool:
            nonlocal client
            client = f"{self.cli} {(self.ways_in() or ['-s sock'])[0]}"
            return server.has_failed() or self.ask(client, "dbsize") not in ([], ["LOADING"])

        until("the server has loaded", has_loaded)
        return client

    def ask(self, client: str, commands: str) -> list[str]:
        """The lines of the answers, and of an error only its code. None without a connection."""
        text = "".join(f"{command}\n" for command in commands.split(";") if command.strip())
        done = subprocess.run(
            [*shlex.split(client), "--no-raw"],
            input=text,
            cwd=self.folder,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
            check=False,
        )
        # Both close a connection in plain text to their TLS port, but Driftless first says why.
        lines = [line for line in done.stdout.splitlines() if "requires TLS" not in line]
        return [re.sub(r"^\(error\) (\w+).*", r"\1", line) for line in lines]


def is_as_stated(row: Row, theirs: Seen, ours: Seen) -> bool:
    different = {name for name in theirs | ours if theirs.get(name) != ours.get(name)}
    stated = set(row.differs.partition(":")[0].split())
    is_good = theirs["exit"] != ours["exit"] if stated == {"all"} else different == stated
    outcome = "both refuse" if ours["exit"] else f"same, a stranger gets {ours['stranger']}"
    print(f"| {row.name} | {row.differs or outcome if is_good else 'FAILED'} |")
    for name in [] if is_good else sorted(different):
        print(f"  {name}:\n    Redis:     {theirs.get(name)}\n    Driftless: {ours.get(name)}")
    return is_good


def main(redis: str, driftless: str, *wanted: str) -> bool:
    rows = [row for row in ROWS + of_debian() if not wanted or any(it in row.name for it in wanted)]
    with tempfile.TemporaryDirectory() as scratch:
        bench, ours, failed = Bench(redis, Path(scratch).resolve()), {}, []
        for row in rows:
            ours[row.name] = bench.observe(driftless, row)
            if not is_as_stated(row, bench.observe(redis, row), ours[row.name]):
                failed.append(row.name)
        if not wanted:
            failed += [name for name in SAME_AS_CLEAN if ours[name] != ours["clean file"]]
    print(f"{len(rows)} rows, failed: {failed}")
    return not failed


if __name__ == "__main__":
    sys.exit(not main(*sys.argv[1:]))
