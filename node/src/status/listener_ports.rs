//! The ports of the listeners, as gossip carries them.

/// The ports that a node announces to the others through gossip. 0 stands for a closed listener.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ListenerPorts {
    /// For Redis clients.
    pub clients: u16,
    /// For Redis clients in cluster mode.
    pub cluster: u16,
    /// For lines of JSON or text.
    pub lines: u16,
    /// For HTTP.
    pub http: u16,
    /// For gRPC.
    pub grpc: u16,
}

impl ListenerPorts {
    /// Encodes the ports for gossip.
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let Self { clients, cluster, lines, http, grpc } = self;
        format!("clients={clients} cluster={cluster} lines={lines} http={http} grpc={grpc}")
            .into_bytes()
    }

    /// Decodes the ports. Unknown names are ignored, because another version may send more.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Self {
        let text = String::from_utf8_lossy(bytes);
        let mut ports = Self::default();
        for (name, port) in text.split_whitespace().filter_map(|word| word.split_once('=')) {
            let port = port.parse().unwrap_or(0);
            match name {
                "clients" => ports.clients = port,
                "cluster" => ports.cluster = port,
                "lines" => ports.lines = port,
                "http" => ports.http = port,
                "grpc" => ports.grpc = port,
                _ => (),
            }
        }
        ports
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announced_ports_are_decoded_and_unknown_names_ignored() {
        let ports =
            ListenerPorts { clients: 6379, cluster: 7379, lines: 7001, http: 8001, grpc: 0 };
        assert_eq!(ListenerPorts::from_bytes(&ports.to_bytes()), ports);
        let other = ListenerPorts { clients: 6379, ..ListenerPorts::default() };
        assert_eq!(ListenerPorts::from_bytes(b"clients=6379 carrier=pigeon http=x \xff"), other);
    }
}
