//! The files for all who connect to the cluster: operators, applications, the load balancer and
//! Prometheus.

use std::net::IpAddr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;

use super::authority::{CLIENT, TRUSTED};
use super::folder::{Access, Folder};
use super::host::bracketed;
use super::plan::{Node, Plan};
use super::secrets::Kind;
use super::users::APPLICATION_USER;
use crate::app::connect::own_node::parse_variables;
use crate::app::process::Failure;

pub(crate) const CONNECTION: &str = "connection.toml";
const ALERTS: &str = include_str!("../../../../packaging/alerts.yaml");

/// Where Node.js finds the authorities. A file of variables cannot name its own folder, and a
/// fixed path stays right wherever the file is copied.
const INSTALLED_AUTHORITIES: &str = "/etc/driftless/ca.pem";
/// A section of `haproxy.cfg`, for a cluster with a certificate for clients.
const PRELOAD: &str = "
# Only `bind` looks for a certificate beside this file. The servers below then find it loaded.
frontend certificate
    disabled
    bind abns@unused ssl{identity}
";
/// The bytes of PEM text that a URL has to escape.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-');

/// Writes the files that have changed.
pub(crate) fn write(folder: &mut Folder, plan: &Plan) -> Result<(), Failure> {
    let trusted = folder.read(TRUSTED)?.ok_or_else(|| format!("the folder lacks {TRUSTED}"))?;
    let identity = folder.read(CLIENT)?;
    let has_identity = identity.is_some();
    folder.put(CONNECTION, connection(plan, trusted.clone(), identity), Access::Owner)?;
    for user in plan.application_users() {
        let name = variables_of(user);
        let earlier = folder.read_stored(&name)?.unwrap_or_default();
        folder.put(&name, application(plan, user, &trusted, &earlier), Access::Owner)?;
    }
    folder.put("haproxy.cfg", haproxy(plan, has_identity), Access::Anybody)?;
    folder.put("prometheus.yaml", prometheus(plan, has_identity), Access::Owner)?;
    if folder.is_applied() || !folder.has("alerts.yaml") {
        folder.put("alerts.yaml", ALERTS.to_owned(), Access::Anybody)?;
    }
    Ok(())
}

/// The name of the file with the URLs of a user.
pub(crate) fn variables_of(user: &str) -> String {
    format!("{}.env", if user == APPLICATION_USER { "application" } else { user })
}

/// It holds the certificates itself, so it works wherever it is copied.
fn connection(plan: &Plan, trusted: String, identity: Option<String>) -> String {
    let addresses = toml::Value::from(addresses(plan, plan.ports().redis));
    let password = toml::Value::from(plan.secrets.current(Kind::Password));
    let trusted = toml::Value::from(trusted);
    let identity = identity.map(toml::Value::from).map(|it| format!("cert = {it}\nkey = {it}\n"));
    let identity = identity.unwrap_or_default();
    format!(
        r#"# For operators, with all rights. Give its path as --url, or in DRIFTLESS_URL.
addresses = {addresses}
user = "default"
password = {password}
tls = true
cacert = {trusted}
{identity}"#
    )
}

/// No value has quotes, because `docker run --env-file` would keep them. Variables that override
/// an application's own are only for a folder whose `earlier` file has them.
fn application(plan: &Plan, user: &str, trusted: &str, earlier: &str) -> String {
    let password = utf8_percent_encode(plan.secrets.current(Kind::User(user)), NON_ALPHANUMERIC);
    let host = bracketed(plan.proxies().first().map_or("127.0.0.1", String::as_str));
    let port = plan.proxy_port();
    let url = format!("rediss://{user}:{password}@{host}:{port}");
    let trusted = utf8_percent_encode(trusted, ESCAPED);
    // Without the first option, redis-py 5 checks no name. Celery demands the last one. A shell
    // needs the backslashes, and where they stay, the first two options take them for padding.
    let checked =
        format!(r"{url}?ssl_check_hostname=true\&ssl_ca_data={trusted}\&ssl_cert_reqs=required");
    let mut text = format!(
        "# For applications, through HAProxy. It has the password of the user {user}.

# For redis-py, Celery and `driftless -u`. It contains {TRUSTED}.
REDIS_PY_URL={checked}

# For ioredis and other clients, which must trust {TRUSTED}.
REDIS_URL={url}
"
    );
    let earlier = parse_variables(earlier);
    for (name, value) in [
        ("CELERY_BROKER_URL", checked.as_str()),
        ("CELERY_RESULT_BACKEND", &checked),
        ("NODE_EXTRA_CA_CERTS", INSTALLED_AUTHORITIES),
    ] {
        if earlier.contains_key(name) {
            text.extend(["\n", name, "=", value, "\n"]);
        }
    }
    text
}

fn haproxy(plan: &Plan, has_identity: bool) -> String {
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
    let identity = if has_identity { format!(" crt {CLIENT}") } else { String::new() };
    let preload =
        if has_identity { PRELOAD.replace("{identity}", &identity) } else { String::new() };
    format!(
        "# For HAProxy 2.4 or newer, with {TRUSTED} beside this file. TLS passes through to the nodes,
# so clients must dial localhost, or a name from the list `proxies` of init.toml.
global
    default-path config
    # After a reload, the old process checks no node, so its clients must move to the new one.
    hard-stop-after 10s
{preload}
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
    default-server check port {http} check-ssl verify required ca-file {TRUSTED}{identity}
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
fn prometheus(plan: &Plan, has_identity: bool) -> String {
    let token = json!(plan.secrets.current(Kind::MetricsToken));
    let identity = format!("\n      cert_file: {CLIENT}\n      key_file: {CLIENT}");
    let identity = if has_identity { identity.as_str() } else { "" };
    let targets = json!(addresses(plan, plan.ports().http));
    format!(
        "# A job for Prometheus, with {TRUSTED} and alerts.yaml beside this file.
scrape_configs:
  - job_name: driftless
    scheme: https
    tls_config:
      ca_file: {TRUSTED}{identity}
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
