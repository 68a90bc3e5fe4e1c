//! What a driver tells an engine about things that the simulator lacks: sockets, the time of turns,
//! and files of backups. Scenarios make these reports up, and so does one workload.

use driftless_core::command::connection::{Buffered, Measured, Saves};
use driftless_core::{ClientId, NodeId, Standing, Turn, budget};

use crate::coverage::calls::call;

/// One report.
#[derive(Clone, Debug)]
pub(crate) enum Report {
    /// The address of a client.
    Address(String),
    /// The bytes of the commands that a client has sent since the last such report.
    Sent(Vec<u8>),
    /// A client has closed its side of the connection, and still reads.
    Ended,
    Buffered(Buffered),
    Measured(Measured),
    Saves(Saves),
    /// A connection serves another protocol of the node.
    Within,
    /// A connection does the node's own work.
    OfNode,
    Unreachable,
    WaitsNoLonger,
    /// A client has got the reply to `CLIENT NO-EVICT` with this value.
    Protected(bool),
    Memory(budget::Report),
    SentinelPorts(Vec<(NodeId, u16)>),
    Zone(String),
}

/// A report, and the client that it may concern.
#[derive(Debug)]
pub(crate) struct Reported(pub(crate) ClientId, pub(crate) Report);

impl Reported {
    pub(crate) fn play(&self, turn: &mut Turn<'_>) {
        match &self.1 {
            Report::Address(address) => {
                call!(Turn::client_address(turn, self.0, address, "node:6379"));
            }
            Report::Sent(bytes) => call!(Turn::client_sent(turn, self.0, bytes)),
            Report::Ended => call!(Turn::client_ended(turn, self.0, None)),
            Report::Buffered(buffered) => call!(Turn::client_buffered(turn, self.0, *buffered)),
            Report::Measured(measured) => call!(Turn::measured(turn, measured)),
            Report::Saves(saves) => call!(Turn::saves(turn, saves)),
            Report::Within => call!(Turn::client_within(turn, self.0)),
            Report::OfNode => call!(Turn::client_of_node(turn, self.0)),
            Report::Unreachable => call!(Turn::client_unreachable(turn, self.0)),
            Report::WaitsNoLonger => call!(Turn::client_waits_no_longer(turn, self.0)),
            Report::Protected(is_on) => {
                let is_gone = call!(Turn::standing(turn, self.0)) == Standing::Killed;
                let is_protected = call!(Turn::is_protected(turn, self.0));
                assert!(is_gone || is_protected == *is_on, "the driver sees CLIENT NO-EVICT");
            }
            Report::Memory(report) => call!(Turn::memory_report(turn, report)),
            Report::SentinelPorts(ports) => call!(Turn::sentinel_ports(turn, ports)),
            Report::Zone(zone) => call!(Turn::zone(turn, zone)),
        }
    }
}
