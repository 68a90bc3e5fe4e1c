"""The steps of routine work, and those with a company's network, repository and authority."""

import re
import secrets

from cluster import Cluster, certificate
from guide import description, edit
from laptop import home
from life import FOUNDERS, Life, begin_anew
from machines import LAPTOP, MACHINES
from shell import WORK, expect, shell, until

ISSUE = """
key='-newkey rsa:2048 -nodes -days 30'
openssl req -x509 $key -subj /CN=company -keyout ca.key -out company-ca.pem \
    -addext basicConstraints=critical,CA:true -addext keyUsage=critical,keyCertSign 2>/dev/null
for host in {hosts}; do
    openssl req -x509 $key -subj /CN=$host -CA company-ca.pem -CAkey ca.key -keyout $host.key \
        -out $host.pem -addext basicConstraints=CA:false \
        -addext subjectAltName=DNS:$host,DNS:localhost,IP:127.0.0.1 2>/dev/null
done"""
OLD_UNIT = """[Service]
ExecStart=/opt/driftless redis-server --dir /var/lib/redis --requirepass swordfish
[Install]
WantedBy=multi-user.target
"""


def routine(life: Life) -> None:
    [restart] = life.guide.blocks("Restart all nodes", "sh")
    [maintenance] = life.guide.blocks("Maintain a machine", "sh")
    take_out, take_in = maintenance.splitlines()
    before = life.cluster.processes()
    life.operator.follow(restart)
    expect(not before.items() & life.cluster.processes().items(), "a node has not restarted")
    life.operator.follow(take_out)
    life.cluster.expect_refusal("driftless apply --take-out db1", "no majority")
    db2 = MACHINES["db2"]
    db2.power_off()
    expect("--take-in db2" in life.operator.run("driftless apply"), "apply forgets the machine")
    db2.boot()
    expect(db2.node_process() == 0, "the node has started with its machine")
    life.operator.follow(take_in)


def users(life: Life) -> None:
    block, commands = life.guide.blocks("A user for each application", "toml", "sh")
    edit(block)
    life.operator.follow(commands)
    ask = 'set -a; . cluster/shop.env; driftless cli -u "$REDIS_PY_URL" set {} 1 || true'
    said = [life.operator.run(ask.format(key)) for key in ["shop:a", "other"]]
    expect("OK" in said[0] and "NOPERM" in said[1], f"the user gets {said}")
    life.operator.follow(f"sed -i /^shop/d cluster/init.toml\n{commands}")
    names = life.cluster.connect(life.cluster.hosts[0]).acl_users()
    expect("shop" not in names and not home("cluster/shop.env").exists(), "the user stays")


def git(life: Life) -> None:
    """A colleague has only the file and its sources, and changes a password."""
    [commands] = life.guide.blocks("Keep the file in git", "sh")
    cluster, operator = life.cluster, life.operator
    inline = home("cluster/init.toml").read_text()
    operator.run(commands)
    operator.run("mkdir clone; cp -R cluster/init.toml cluster/secrets clone")
    cluster.valid["password"].append(secrets.token_hex(16))
    home("clone/secrets/password").write_text(cluster.valid["password"][-1] + "\r\n")
    operator.run("driftless apply --dir clone")
    text = home("clone/init.toml").read_text()
    expect(not any(it in text for it in cluster.valid["password"]), "the file has a password")
    cluster.check_secrets(cluster.machines()[0])
    cluster.expect_refusal("driftless apply", "older copy")
    operator.run("cp -R clone/init.toml clone/secrets cluster; rm -r clone")
    operator.follow("sed -i /^previous-/d cluster/init.toml\ndriftless apply")
    old, new = cluster.valid["password"]
    cluster.revoke_previous("password")
    # The later steps edit the secrets in the file.
    runs = {name: description()[name] for name in ["revision", "ancestry"]}
    for name, value in runs.items():
        inline = re.sub(rf"(?m)^{name} = .*$", f"{name} = {value}", inline)
    home("cluster/init.toml").write_text(inline.replace(old, new))
    operator.follow("rm -r cluster/secrets\ndriftless apply")


def jump_host(life: Life) -> None:
    """`apply` gets to the machines only through another one, and to the first under an alias."""
    MACHINES["db9"].reinstall()
    first = life.cluster.hosts[0]
    config = home(".ssh/config")
    config.write_text(f"Host alias\n  HostName {first}\nHost * !db9\n  ProxyJump db9\n")
    path = home("cluster/init.toml")
    entry = f'host = "{first}"\n'
    path.write_text(path.read_text().replace(entry, f'{entry}ssh = "alias"\n'))
    life.cluster.applications.stop()
    rule = "type filter hook output priority 0; ip daddr 192.0.2.1-192.0.2.8 reject;"
    LAPTOP.run(f"nft 'table inet wall {{ chain output {{ {rule} }}; }}'")
    life.operator.follow("driftless apply --restart")
    LAPTOP.run("nft delete table inet wall")
    config.unlink()
    path.write_text(path.read_text().replace('ssh = "alias"\n', ""))
    life.operator.follow("driftless apply")
    MACHINES["db9"].power_off()
    life.cluster.applications.restart()


def own_certificates(life: Life) -> None:
    """The cluster moves to a company's authority, and demands certificates of clients for a while."""
    cluster, operator = life.cluster, life.operator
    operator.run("mkdir cluster/issued; cd cluster/issued" + ISSUE.format(hosts=" ".join(cluster.hosts)))
    edit('[tls]\nauthority = "issued/company-ca.pem"\ncertificates = "issued"')
    cluster.expect_refusal("driftless apply", "apply `authority` alone first")
    operator.follow("sed -i /^certificates/d cluster/init.toml\ndriftless apply")
    life.reload_haproxy()
    cluster.applications.restart()
    edit('[tls]\ncertificates = "issued"')
    operator.follow("driftless apply")
    expect(b"company" in (certificate(cluster.hosts[0]) or b""), "the node has its old certificate")
    cluster.applications.stop()
    edit('[settings]\ntls-clients = "require"')
    cluster.expect_refusal("driftless apply", "--allow outage")
    operator.follow("driftless apply --allow outage")
    life.reload_haproxy()
    tls = "--tls --cacert cluster/ca.pem --cert cluster/client.pem --key cluster/client.pem"
    through_proxy = f"driftless cli {tls} -h localhost -p 6380 ping 2>&1 | grep NOAUTH"
    until("HAProxy passes a client on to a node", lambda: operator.run(through_proxy))
    operator.follow("sed -i /^tls-clients/d cluster/init.toml\ndriftless apply")
    cluster.applications.restart()


def adopt(life: Life) -> None:
    [commands] = life.guide.blocks("Adopt a server", "sh")
    init, apply = commands.splitlines()
    if hasattr(life, "cluster"):
        life.cluster.applications.stop()
    begin_anew(FOUNDERS)
    db1 = MACHINES["db1"]
    shell(f"cp {WORK}/driftless {db1.file('/opt')}")
    db1.file("/etc/systemd/system/redis.service").write_text(OLD_UNIT)
    db1.run("mkdir /var/lib/redis; systemctl daemon-reload; systemctl enable --now redis")
    until("it serves", lambda: db1.run("/opt/driftless cli --password swordfish set old day"))
    life.operator.follow(init)
    life.cluster = Cluster(life.operator, list(FOUNDERS))
    life.operator.follow(f"export DRIFTLESS_URL=cluster/connection.toml\n{apply}")
    db1.run("! systemctl is-enabled redis")
    expect(life.cluster.connect("db3").get("old") == "day", "the key is lost")
    life.reload_haproxy()
    life.cluster.applications.restart()
