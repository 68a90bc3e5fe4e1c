//! What a driver tells an engine about things that the simulator lacks: sockets, the time of turns,
//! and files of backups. Scenarios make these reports up.

use driftless_core::command::connection::{Buffered, Measured, Saves};
use driftless_core::{ClientId, Turn};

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
}

/// A report, and the client that it may concern.
#[derive(Debug)]
pub(crate) struct Reported(pub(crate) ClientId, pub(crate) Report);

impl Reported {
    pub(crate) fn play(&self, turn: &mut Turn<'_>) {
        match &self.1 {
            Report::Address(address) => turn.client_address(self.0, address, "node:6379"),
            Report::Sent(bytes) => turn.client_sent(self.0, bytes),
            Report::Ended => turn.client_ended(self.0, None),
            Report::Buffered(buffered) => turn.client_buffered(self.0, *buffered),
            Report::Measured(measured) => turn.measured(measured),
            Report::Saves(saves) => turn.saves(saves),
        }
    }
}
