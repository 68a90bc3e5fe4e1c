//! The node at which a command asks for the state of a cluster.
//!
//! The user gives its port for Redis clients. With TLS, that port gives the report too, so it may
//! be that of a load balancer. Otherwise the node names its HTTP port. Behind a tunnel or
//! `docker run -p`, that number may lead nowhere, or to another cluster.

use std::io;

use driftless::status::overview::Report;

use super::hint::with_other_nodes;
use super::http::{Access, Exchange, NO_HTTP_PORT, http_port_in, is_denial};
use super::login::Login;
use super::naming::ClusterFlags;
use super::outage::{self, Outage};
use super::resp::{Connection, is_silence};
use super::server::Server;
use crate::app::connect::info::Info;
use crate::app::process::Failure;

const ADVICE: &str =
    "if ports are forwarded, forward the HTTP port too, and give it as --http-port";

#[derive(Debug, clap::Args)]
pub(crate) struct ContactFlags {
    #[command(flatten)]
    pub(crate) cluster: ClusterFlags,
    /// Port for HTTP, if it is forwarded under another number [default: the node's own]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) http_port: Option<u16>,
}

/// The chosen node.
pub(crate) struct Contact {
    pub(crate) server: Server,
    /// The number under which its HTTP port is forwarded.
    pub(crate) http_port: Option<u16>,
}

/// The reply to `GET /status`, and the port that gave it.
pub(crate) struct Reached {
    pub(crate) body: String,
    pub(crate) report: Report,
    pub(crate) http_port: HttpPort,
}

/// A port of the given host that serves HTTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HttpPort {
    /// The given port. Each connection may lead to another node.
    Redis,
    Http(u16),
}

impl Contact {
    /// The error is an [`Outage`] if the node tells why it gives no report.
    pub(crate) fn reach(&self, access: Access<'_>) -> Result<Reached, Failure> {
        let Server { host, port, .. } = &self.server;
        let mut connection = self
            .open(access)
            .map_err(|error| format!("{host}:{port}: {}", with_other_nodes(error, host, *port)))?;
        let info =
            match access.login.greet(&mut connection).and_then(|()| connection.info("server")) {
                Ok(info) => info,
                Err(error) => return self.reach_without_login(access, &error),
            };
        // It may have taken the last place for clients, which the report would call a problem.
        drop(connection);
        if let Some(reason) = info.get("driftless_unavailable") {
            return Err(Outage::of_lobby(reason).into());
        }
        let http = self.http_port(&info).ok_or_else(|| format!("{host}:{port}: {NO_HTTP_PORT}"))?;
        let (http_port, exchange) = self.connect(access, http);
        let refusal = |problem| match http_port {
            HttpPort::Redis => format!("{host}:{port} answers, but {problem}"),
            HttpPort::Http(http) => {
                format!("{host}:{port} answers, but HTTP port {http} {problem}")
            }
        };
        let error = match ask(http_port, exchange) {
            Ok(reached) if is_same_server(&info, &reached) => return Ok(reached),
            Ok(_) => return Err(refusal(format!("belongs to another node; {ADVICE}")).into()),
            Err(error) => error,
        };
        if let Some(problems) = outage::in_refusal(&error) {
            return Err(
                Outage { refusal: Some(format!("{host}:{port}: {error}")), problems }.into()
            );
        }
        if error.kind() == io::ErrorKind::PermissionDenied {
            return Err(self.explain(access, http, refusal(format!("denies access: {error}"))));
        }
        // A node that has just started lets a request wait for its users.
        if is_silence(&error)
            && let Some(problems) = self.probe(access, http)
        {
            return Err(Outage { refusal: None, problems }.into());
        }
        let advice =
            if http_port == HttpPort::Redis { String::new() } else { format!("; {ADVICE}") };
        Err(refusal(format!("gives no status: {error}{advice}")).into())
    }

    /// The login has failed, perhaps only because the cluster is down.
    fn reach_without_login(
        &self,
        access: Access<'_>,
        error: &io::Error,
    ) -> Result<Reached, Failure> {
        if let Some(outage) = Outage::in_error(error) {
            return Err(outage.into());
        }
        let Server { host, port, .. } = &self.server;
        let refusal = format!("{host}:{port}: {error}");
        let is_denied = is_denial(&error.to_string());
        let may_be_down =
            is_denied || is_silence(error) || error.to_string().starts_with("LOADING");
        let Some(info) = may_be_down.then(|| self.public_info(access)).flatten() else {
            return Err(refusal.into());
        };
        let Some(http) = self.http_port(&info) else { return Err(refusal.into()) };
        let connected = (!is_denied).then(|| self.connect(access, http));
        let problems = match connected.map(|(http_port, exchange)| ask(http_port, exchange)) {
            // The users have come meanwhile.
            Some(Ok(reached)) if is_same_server(&info, &reached) => return Ok(reached),
            Some(Err(error)) => outage::in_refusal(&error),
            _ => None,
        };
        let refusal = if is_silence(error) {
            format!("{host}:{port} has not checked the login in time")
        } else {
            refusal
        };
        Err(match problems {
            Some(problems) => Outage { refusal: Some(refusal), problems }.into(),
            None => self.explain(access, http, refusal),
        })
    }

    /// The part of INFO that the node tells without a login, if any.
    fn public_info(&self, access: Access<'_>) -> Option<Info> {
        match self.open(access).ok()?.info("server") {
            Ok(info) => Some(info),
            Err(error) => {
                let port = http_port_in(&error.to_string()).or(self.http_port)?;
                Some(Info::from([("http_port".to_owned(), port.to_string())]))
            }
        }
    }

    /// Adds to a refusal why the node is not ready, if it is not.
    fn explain(&self, access: Access<'_>, http: u16, refusal: String) -> Failure {
        match self.probe(access, http) {
            Some(problems) => Outage { refusal: Some(refusal), problems }.into(),
            None => refusal.into(),
        }
    }

    /// What the readiness probe tells anybody, unless it passes.
    fn probe(&self, access: Access<'_>, http: u16) -> Option<Vec<String>> {
        let (_, exchange) = self.connect(Access { login: &Login::default(), ..access }, http);
        outage::in_probe(&exchange.ok()?.get("/health/ready").err()?)
    }

    fn open(&self, access: Access<'_>) -> io::Result<Connection> {
        Access { login: &Login::default(), ..access }.probe(&self.server.host, self.server.port)
    }

    fn http_port(&self, info: &Info) -> Option<u16> {
        let port = |name: &str| info.get(name)?.parse::<u16>().ok().filter(|port| *port > 0);
        let own = port("http_port")?;
        // A mixed port serves HTTP under any number. The cluster and Sentinel ports do not.
        let is_mixed = port("tcp_port") == Some(own)
            && info.get("redis_mode").is_some_and(|mode| mode == "standalone");
        Some(self.http_port.unwrap_or(if is_mixed { self.server.port } else { own }))
    }

    /// Prefers the given port, unless the user has named the HTTP port.
    fn connect(&self, access: Access<'_>, http: u16) -> (HttpPort, io::Result<Exchange>) {
        let Server { host, port, .. } = &self.server;
        if self.http_port.is_none()
            && let Ok(exchange) = access.at_redis_port(host, *port)
        {
            return (HttpPort::Redis, Ok(exchange));
        }
        (HttpPort::Http(http), access.at_http_port(host, http))
    }
}

fn ask(http_port: HttpPort, exchange: io::Result<Exchange>) -> io::Result<Reached> {
    let body = io::read_to_string(exchange?.get("/status")?)?;
    Ok(Reached { report: serde_json::from_str(&body)?, body, http_port })
}

/// The `run_id` of a node, unless it is down.
pub(crate) fn run_id(report: &Report, node: u32) -> Option<&str> {
    report.details.iter().find(|it| it.node == node)?.run_id.as_deref()
}

/// Whether a report comes from the address that gave the INFO, or else from the same node.
fn is_same_server(info: &Info, Reached { report, http_port, .. }: &Reached) -> bool {
    if *http_port == HttpPort::Redis {
        return true;
    }
    let node = report.overview.seen_from;
    let agrees = |name: &str, value: &str| info.get(name).is_none_or(|it| it == value);
    agrees("node_id", &node.to_string())
        && run_id(report, node).is_none_or(|id| agrees("run_id", id))
}
