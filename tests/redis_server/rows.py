"""The command lines and files that both servers get. `{D}` is the working directory."""

import re
from dataclasses import dataclass, field
from pathlib import Path


@dataclass
class Row:
    name: str
    line: str
    files: dict[str, str] = field(default_factory=dict)
    """`-` is the standard input."""
    login: str = ""
    commands: str = ""
    """Further commands of the local client, with `;` between them."""
    earlier: str | None = None
    """The line of a real Redis that has written keys in this directory before."""
    differs: str = ""
    """The observations that may differ, a colon, and why."""


TLS = "--tls-port 6380 --tls-cert-file cert.pem --tls-key-file key.pem"
CLEAN = "port 6390\nbind 127.0.0.1\nrequirepass p\nmaxmemory 100mb\nappendonly yes\n"
QUOTED = 'port "6390"\nbind \'127.0.0.1\'\nrequirepass "\\x70"\nmaxmemory "100mb"\nappendonly "yes"'
CAPITALS = "PORT 6390\nBind 127.0.0.1\nREQUIREPASS p\nMaxMemory 100MB\nAPPENDONLY YES\n"
SAME_AS_CLEAN = {
    "CRLF": CLEAN.replace("\n", "\r\n"),
    "quotes": QUOTED,
    "capitals": CAPITALS,
    "byte order mark": "\ufeff" + CLEAN,
}
REFUSED = "all: the start ends, and names the way out"

ROWS = [
    Row("no arguments", ""),
    Row("password", "--requirepass p", login="auth p"),
    Row("empty password", "--requirepass ''"),
    Row("unprotected", "--protected-mode no"),
    Row("loopback", "--bind 127.0.0.1 --protected-mode no"),
    Row("all addresses", "--bind 0.0.0.0"),
    Row("two addresses", "--bind 127.0.0.1 192.0.2.1 --requirepass p", login="auth p"),
    Row("optional address", "--bind 127.0.0.1 -192.0.2.9"),
    Row("missing address", "--bind 127.0.0.1 192.0.2.9"),
    Row("password at runtime", "", commands="config set requirepass p"),
    Row("unprotected at runtime", "", commands="config set protected-mode no"),
    Row("Unix socket only", "--port 0 --unixsocket {D}/sock --unixsocketperm 770"),
    Row("no socket", "--port 0"),
    Row("TLS beside plain text", f"{TLS} --tls-ca-cert-file cert.pem --protected-mode no"),
    Row("TLS only", f"{TLS} --port 0 --tls-auth-clients no"),
    Row("TLS without an authority", TLS),
    Row("TLS 1.3 only", f"{TLS} --tls-auth-clients no --tls-protocols TLSv1.3", differs=REFUSED),
    Row(
        "users",
        "--user default off --user ann on '>a' '~k*' +@all -flushall",
        login="auth ann a",
        commands="get other; flushall; publish c m",
    ),
    Row("user over password", "--requirepass p --user default on nopass '~*' +@all"),
    Row(
        "ACL file",
        "--aclfile {D}/users.acl",
        {"users.acl": "user default on >p ~* +@all\nuser ann on >a ~* +get\n"},
        login="auth p",
        commands="auth ann a; get k; del k",
    ),
    Row(
        "ACL file and password",
        "--aclfile {D}/users.acl --requirepass p",
        {"users.acl": "user ann on >a ~* +get\n"},
        login="auth p",
        differs="local stranger restart: Redis drops requirepass, and Driftless keeps it",
    ),
    Row("cache", "--save '' --appendonly no --maxmemory 256mb --maxmemory-policy allkeys-lru"),
    Row("cache with SAVE", "--save ''", commands="save; set later 1"),
    Row("snapshots", "--save 60 1 --save 20 100 --loglevel warning"),
    Row("one word", "'--save 60 1' '--port 6400'"),
    Row("append-only", "--appendonly yes --appendfsync everysec"),
    Row("limits", "--timeout 300 --tcp-keepalive 60 --maxclients 500 --hz 50 --io-threads 2"),
    Row("notifications", "--notify-keyspace-events Ex"),
    Row("daemon", "--daemonize yes --pidfile {D}/pid --logfile {D}/log"),
    Row("standard input", "--timeout 5 -", {"-": "port 6400\ntimeout 9\n"}),
    Row("include", "a.conf --port 6401", {"a.conf": "include b.conf\n", "b.conf": CLEAN}, "auth p"),
    Row("misspelt", "--requirepas p"),
    Row("comment behind a value", "a.conf", {"a.conf": "requirepass p # secret\n"}),
    Row("missing directory", "--dir absent"),
    Row("unknown module", "--loadmodule /absent.so"),
    Row("replica", "--replicaof 127.0.0.1 6400", differs=REFUSED),
    Row("cluster", "--cluster-enabled yes", differs=REFUSED),
    Row("renamed command", "--rename-command flushall ''", differs=REFUSED),
    Row("4 databases", "--databases 4", commands="select 5", differs="local: there are always 16"),
    Row("dump", "", earlier=""),
    Row("dump of another name", "--dbfilename other.rdb", earlier=""),
    Row("dump for a cache", "--save ''", earlier=""),
    Row("dump beside append-only", "--appendonly yes", earlier=""),
    Row("append-only files", "--appendonly yes", earlier="--appendonly yes --save ''"),
    Row("unused append-only files", "", earlier="--appendonly yes --save ''"),
    Row("damaged dump", "", {"dump.rdb": "REDIS0009\u00fe"}),
    Row("clean file", "a.conf", {"a.conf": CLEAN}, "auth p"),
    *(
        Row(name, "a.conf", {"a.conf": text}, "auth p", differs="all: Redis refuses the file")
        if name == "byte order mark"
        else Row(name, "a.conf", {"a.conf": text}, "auth p")
        for name, text in SAME_AS_CLEAN.items()
    ),
]


def of_debian() -> list[Row]:
    """The file and the unit that Debian's package has installed, with their paths moved to `{D}`."""
    conf = Path("/etc/redis/redis.conf").read_text()
    files = {"redis.conf": re.sub(r"(/var/lib|/var/log|/run)/redis\b", "{D}", conf)}
    unit = Path("/lib/systemd/system/redis-server.service").read_text()
    (line,) = re.findall(r"^ExecStart=\S+ /etc/redis/(.*)", unit, re.MULTILINE)
    return [Row("Debian's unit", line, files, earlier=""), Row("Debian's file", "redis.conf", files)]
