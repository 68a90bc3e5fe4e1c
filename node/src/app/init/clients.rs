//! The files for all who connect to the cluster: operators, applications, the load balancer and
//! Prometheus.

use std::net::IpAddr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;

use super::authority::TRUSTED;
use super::folder::{Access, Folder};
use super::founding::APPLICATION_USER;
use super::host::bracketed;
use super::plan::{Node, Plan};
use crate::app::Failure;

pub(crate) const CONNECTION: &str = "connection.toml";
const ALERTS: &str = include_str!("../../../packaging/alerts.yaml");

/// Where Node.js finds the authorities. A file of variables cannot name its own folder, and a
/// fixed path stays right wherever the file is copied.
const INSTALLED_AUTHORITIES: &str = "/etc/driftless/ca.pem";
/// The bytes of PEM text that a URL has to escape.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-');

/// Writes the files that have changed.
pub(crate) fn write(folder: &mut Folder, plan: &Plan) -> Result<(), Failure> {
    let trusted = folder.read(TRUSTED)?.ok_or_else(|| format!("the folder lacks {TRUSTED}"))?;
    folder.put(CONNECTION, connection(plan, trusted.clone()), Access::Owner)?;
    folder.put("application.env", application(plan, &trusted), Access::Owner)?;
    folder.put("haproxy.cfg", haproxy(plan), Access::Anybody)?;
    folder.put("prometheus.yaml", prometheus(plan), Access::Owner)?;
    if folder.is_applied() || !folder.has("alerts.yaml") {
        folder.put("alerts.yaml", ALERTS.to_owned(), Access::Anybody)?;
    }
    Ok(())
}

/// It holds the authorities itself, so it works wherever it is copied.
fn connection(plan: &Plan, trusted: String) -> String {
    let addresses = toml::Value::from(addresses(plan, plan.ports().redis));
    let password = toml::Value::from(plan.secrets.password.as_str());
    let trusted = toml::Value::from(trusted);
    format!(
        r#"# For operators, with all rights. Give its path as --url, or in DRIFTLESS_URL.
addresses = {addresses}
user = "default"
password = {password}
tls = true
cacert = {trusted}
"#
    )
}

/// A shell, systemd and Docker Compose all take text in single quotes as it is.
fn application(plan: &Plan, trusted: &str) -> String {
    let password = utf8_percent_encode(&plan.secrets.application_password, NON_ALPHANUMERIC);
    let host = bracketed(plan.proxies().first().map_or("127.0.0.1", String::as_str));
    let port = plan.proxy_port();
    let url = format!("rediss://{APPLICATION_USER}:{password}@{host}:{port}");
    let trusted = utf8_percent_encode(trusted, ESCAPED);
    // Celery demands the first option. Without the second, redis-py 5 checks no name.
    let checked =
        format!("{url}?ssl_cert_reqs=required&ssl_check_hostname=true&ssl_ca_data={trusted}");
    format!(
        "# For applications, through HAProxy. This user can neither flush nor configure.

# For Redis.from_url of redis-py, and for `driftless -u`. It contains {TRUSTED}.
REDIS_PY_URL='{checked}'

# Celery reads these by itself, and prefers them to the settings in its code.
CELERY_BROKER_URL='{checked}'
CELERY_RESULT_BACKEND='{checked}'

# For ioredis and other clients, which must trust {TRUSTED}. For Node.js, copy it to this path.
NODE_EXTRA_CA_CERTS={INSTALLED_AUTHORITIES}
REDIS_URL={url}
"
    )
}

fn haproxy(plan: &Plan) -> String {
    let ports = plan.ports();
    let port = plan.proxy_port();
    let mut names = plan.nodes().iter().map(|it| it.host.name());
    let has_ipv6 =
        names.any(|it| it.contains(':')) || plan.proxies().iter().any(|it| it.contains(':'));
    let bind = if plan.proxies().is_empty() {
        format!("127.0.0.1:{port}")
    } else if has_ipv6 {
        format!("[::]:{port} v4v6")
    } else {
        format!(":{port}")
    };
    let servers = servers(plan);
    let http = ports.http;
    format!(
        "# For HAProxy 2.4 or newer, with {TRUSTED} beside this file. TLS passes through to the nodes,
# so clients must dial localhost, or a name from the list `proxies` of init.toml.
global
    default-path config
    # After a reload, the old process checks no node, so its clients must move to the new one.
    hard-stop-after 10s

listen driftless
    mode tcp
    bind {bind}
    balance leastconn
    # A connection that one node refuses goes to another one.
    timeout connect 1s
    retries 3
    option redispatch 1
    # Subscribers and blocked clients are silent for long, so these are the longest timeouts that
    # HAProxy takes. Keepalives find the dead connections.
    timeout client 24d
    timeout server 24d
    option tcpka
    # A node is down after three failed checks, which take longer than an election.
    option httpchk GET /health/ready
    timeout check 2s
    default-server check port {http} check-ssl verify required ca-file {TRUSTED}
    default-server inter 1s fastinter 500ms downinter 500ms fall 3 rise 2
    # The clients of a dead machine would otherwise wait for their own timeouts.
    default-server on-marked-down shutdown-sessions
    # HAProxy starts even if the name of one node is unknown.
    default-server init-addr libc,none
{servers}"
    )
}

/// The proxy tries only one address of a name, and prefers IPv6. But unless the plan has an IPv6
/// address, a node listens on IPv6 only if its name has nothing else.
fn servers(plan: &Plan) -> String {
    let port = plan.ports().redis;
    let listen_on_both =
        plan.nodes().iter().filter_map(|it| it.host.address()).any(|it| it.is_ipv6());
    let mut lines = Vec::new();
    let mut backups = Vec::new();
    for Node { number, host, .. } in plan.nodes() {
        let address = host.for_clients(port);
        if listen_on_both || host.name().parse::<IpAddr>().is_ok() {
            lines.push(format!("    server node{number} {address}\n"));
        } else {
            lines.push(format!("    server node{number} ipv4@{address}\n"));
            backups.push(format!("    server node{number}-any {address} backup\n"));
        }
    }
    if !backups.is_empty() {
        let why = "    # Nodes listen on IPv4 if their names have such an address. These are for IPv6 alone.\n";
        lines.push(format!("{why}    option allbackups\n"));
    }
    lines.concat() + &backups.concat()
}

/// JSON values are YAML too.
fn prometheus(plan: &Plan) -> String {
    let token = json!(plan.secrets.metrics_token);
    let targets = json!(addresses(plan, plan.ports().http));
    format!(
        "# A job for Prometheus, with {TRUSTED} and alerts.yaml beside this file.
scrape_configs:
  - job_name: driftless
    scheme: https
    tls_config:
      ca_file: {TRUSTED}
    authorization:
      credentials: {token}
    static_configs:
      - targets: {targets}
rule_files: [alerts.yaml]
"
    )
}

fn addresses(plan: &Plan, port: u16) -> Vec<String> {
    plan.nodes().iter().map(|node| node.host.for_clients(port)).collect()
}
