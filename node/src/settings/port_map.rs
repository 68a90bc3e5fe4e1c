//! The ports at which clients reach a node behind `docker run -p` or NAT.

use super::{Settings, Value};
use crate::error::NodeError;
use crate::settings::value::Shape;

/// Pairs such as `16379:6379`: the port that clients dial, and the port of the node behind it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PortMap(Vec<Mapping>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mapping {
    outer: u16,
    inner: u16,
}

impl PortMap {
    /// The port that clients dial for one of this node.
    pub(crate) fn outer(&self, inner: u16) -> u16 {
        self.0.iter().find(|it| it.inner == inner).map_or(inner, |it| it.outer)
    }
}

impl Value for PortMap {
    const SHAPE: Shape = Shape::Many;

    fn read(text: &str) -> Result<Self, String> {
        let port = |text: &str| text.parse().ok().filter(|port| *port > 0);
        let mapping = |pair: &String| {
            let (outer, inner) = pair.split_once(':')?;
            Some(Mapping { outer: port(outer)?, inner: port(inner)? })
        };
        let wrong = |pair| format!("{pair:?} is not a pair of ports, such as 16379:6379");
        let pairs = Vec::<String>::read(text)?;
        pairs
            .iter()
            .map(|it| mapping(it).ok_or_else(|| wrong(it)))
            .collect::<Result<_, _>>()
            .map(Self)
    }

    fn show(&self) -> String {
        self.0.iter().map(|it| format!("{}:{}", it.outer, it.inner)).collect::<Vec<_>>().show()
    }

    fn and(mut self, further: Self) -> Self {
        self.0.extend(further.0);
        self
    }
}

impl Settings {
    /// Refuses a mapping that is ambiguous, or of a port that is not for clients alone.
    pub(super) fn check_port_map(&self) -> Result<(), NodeError> {
        let listeners = [Some(self.clients_at), self.cluster_at, self.lines_at, self.grpc_at];
        let mut ports: Vec<u16> = listeners.into_iter().flatten().map(|at| at.port()).collect();
        ports.push(self.own.sentinel_port);
        let mappings = &self.own.advertise_ports.0;
        for (at, Mapping { outer, inner }) in mappings.iter().enumerate() {
            let problem = if !ports.contains(inner) && outer != inner {
                format!(
                    "{inner} is not the value of port, cluster-port, sentinel-port, lines-port or \
                     grpc-port. Other ports must keep their numbers, because nodes use them"
                )
            } else if mappings[..at].iter().any(|it| it.inner == *inner || it.outer == *outer) {
                format!("{outer}:{inner} repeats a port of an earlier pair")
            } else {
                continue;
            };
            return Err(NodeError::setting("advertise-ports", problem));
        }
        Ok(())
    }
}
