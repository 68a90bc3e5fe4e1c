//! What a driver tells an engine about things that the simulator lacks: sockets, the time of turns,
//! and files of backups. Drills make these reports up.

use driftless_core::command::connection::{Measured, Saves};
use driftless_core::{ClientId, Turn};

/// One report.
#[derive(Debug)]
pub(crate) enum Report {
    /// The address of a client.
    Address(ClientId, &'static str),
    /// The bytes of the commands that a client has sent since the last such report.
    Sent(ClientId, Vec<u8>),
    /// A client has closed its side of the connection, and still reads.
    Ended(ClientId),
    Measured(Measured),
    Saves(Saves),
}

impl Report {
    pub(crate) fn play(&self, turn: &mut Turn<'_>) {
        match self {
            Self::Address(client, address) => turn.client_address(*client, address, "node:6379"),
            Self::Sent(client, bytes) => turn.client_sent(*client, bytes),
            Self::Ended(client) => turn.client_ended(*client, None),
            Self::Measured(measured) => turn.measured(measured),
            Self::Saves(saves) => turn.saves(saves),
        }
    }
}
