//! The settings that a node announces through gossip, so that all nodes can compare them. Gossip
//! still arrives if TLS keeps two nodes apart, and it outlasts the stop of a node.

use super::names::word;

/// The words of a member. Long names may leave no room for them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Announced {
    pub(crate) tls: Option<TlsUse>,
    pub(crate) backups: Option<Schedule>,
}

/// Where a node demands TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TlsUse {
    pub(crate) listeners: bool,
    pub(crate) clients: bool,
    pub(crate) nodes: bool,
}

/// Whether a node writes backups by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Schedule {
    On,
    Off,
    /// Off, and its operator wants none in the cluster.
    Waived,
}

impl Announced {
    /// The words of a node, each with its leading space.
    pub(crate) fn words(tls: TlsUse, backups: Schedule) -> [String; 2] {
        let uses = [(tls.listeners, 'd'), (tls.clients, 'c'), (tls.nodes, 'n')];
        let uses: String = uses.iter().filter(|(is_on, _)| *is_on).map(|(_, it)| it).collect();
        let backups = match backups {
            Schedule::On => "on",
            Schedule::Off => "off",
            Schedule::Waived => "waived",
        };
        [format!(" tls={uses}"), format!(" backups={backups}")]
    }

    pub(super) fn parse(about: &[u8]) -> Self {
        let tls = word(about, "tls=").map(|uses| TlsUse {
            listeners: uses.contains('d'),
            clients: uses.contains('c'),
            nodes: uses.contains('n'),
        });
        let backups = match word(about, "backups=").as_deref() {
            Some("on") => Some(Schedule::On),
            Some("off") => Some(Schedule::Off),
            Some("waived") => Some(Schedule::Waived),
            _ => None,
        };
        Self { tls, backups }
    }
}
