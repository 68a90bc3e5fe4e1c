//! The ports of a node whose port for Redis clients is not the default one.

use super::table::{CLUSTER_PORT, GRPC_PORT, HTTP_PORT, LINES_PORT, NODE_PORT, REDIS_PORT};
use super::{Flags, find};
use crate::error::NodeError;

/// All ports of a node, at the same distances from each other as the default ports. A port that
/// would lie beyond 65535 is 0, which closes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PortLayout {
    /// The port for Redis clients, which is the lowest.
    pub redis: u16,
    /// The port for clients of Redis Cluster.
    pub cluster: u16,
    /// The port for lines.
    pub lines: u16,
    /// The port for HTTP.
    pub http: u16,
    /// The port for gRPC.
    pub grpc: u16,
    /// The port for other nodes.
    pub gossip: u16,
}

impl PortLayout {
    /// The highest first port. It leaves room for the port for nodes, which cannot be closed.
    pub const HIGHEST_FIRST: u16 = 55_000;

    /// The ports that go with this port for Redis clients.
    pub fn starting_at(redis: u16) -> Self {
        let moved = |usual: u32| u16::try_from(usual - REDIS_PORT + u32::from(redis)).unwrap_or(0);
        Self {
            redis,
            cluster: moved(CLUSTER_PORT),
            lines: moved(LINES_PORT),
            http: moved(HTTP_PORT),
            grpc: moved(GRPC_PORT),
            gossip: moved(NODE_PORT),
        }
    }
}

impl Flags {
    /// Adds the defaults that `first-port` implies: all ports, and a directory of their own.
    pub fn with_first_port(self) -> Result<Self, NodeError> {
        let Some(first) = self.first_port else { return Ok(self) };
        find("first-port").check(&first)?;
        // The default peers are at the default ports, so they belong to another cluster.
        if self.peers.is_none() && self.total_nodes.is_some_and(|total| total > 1) {
            let problem = "with first-port, a node cannot guess the ports of the others: set their \
                           addresses, or use `driftless cluster start --first-port`";
            return Err(NodeError::setting("peers", problem));
        }
        let ports = PortLayout::starting_at(first);
        Ok(self.or(Self {
            port: Some(ports.redis),
            cluster_port: Some(ports.cluster),
            lines_port: Some(ports.lines),
            http_port: Some(ports.http),
            grpc_port: Some(ports.grpc),
            gossip_port: Some(ports.gossip),
            data_dir: Some(format!("data/port{first}").into()),
            ..Self::default()
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{Own, Settings};

    fn check(first_port: u16, flags: Flags) -> Result<Own, NodeError> {
        let flags = Flags { first_port: Some(first_port), ..flags };
        Ok(Settings::check(&flags.with_first_port()?)?.own)
    }

    fn ports(own: &Own) -> [u16; 6] {
        [own.port, own.lines_port, own.cluster_port, own.http_port, own.gossip_port, own.grpc_port]
    }

    #[test]
    fn the_first_port_moves_all_ports_that_are_not_given() {
        let usual = Settings::check(&Flags::default()).unwrap().own;
        let without_http = Flags { http_port: Some(0), ..Flags::default() };
        for (first, flags, wanted) in [
            (6_379, Flags::default(), ports(&usual)),
            (6_400, without_http, [6_400, 7_022, 7_400, 0, 16_400, 50_072]),
            (55_000, Flags::default(), [55_000, 55_622, 56_000, 56_622, 65_000, 0]),
        ] {
            let own = check(first, flags).unwrap();
            assert_eq!(ports(&own), wanted);
            assert_eq!(own.data_dir.to_str(), Some(&*format!("data/port{first}")));
        }
    }

    #[test]
    fn a_first_port_that_cannot_work_is_refused() {
        let founder = Flags { total_nodes: Some(3), ..Flags::default() };
        for (first, flags, begins) in [
            (0, Flags::default(), "setting first-port: 0 is less than 1"),
            (55_001, Flags::default(), "setting first-port: 55001 is more than 55000"),
            (6_400, founder, "setting peers: with first-port"),
        ] {
            let error = check(first, flags).unwrap_err().to_string();
            assert!(error.starts_with(begins), "{error}");
        }
    }
}
