//! The parts of an engine that send commands of their own, and so get replies as clients do.

use crate::ids::{ClientId, PartitionId};
use crate::message::Ticket;

/// The client in the tickets of all of them.
pub(crate) const ENGINE: ClientId = ClientId(u32::MAX);

// Their numbers, which stand in a ticket for the generation of a client. That of a copier is its
// partition, which is never partition 0.
const POP: u32 = 0;
const PUBLISHER: u32 = u32::MAX - 8;
const UNANSWERED: u32 = u32::MAX - 2;
const CENSUS: u32 = u32::MAX - 1;
const RESHARD_PAUSE: u32 = u32::MAX;

/// A part of an engine that sends commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sender {
    /// It takes an element on behalf of a blocked client, or puts one back.
    Pop,
    /// It sends messages on behalf of clients and their scripts.
    Publisher,
    /// It counts the keys of other nodes, for INFO.
    Census,
    /// The reply does not matter.
    Unanswered,
    /// It tells the new partitions of a resharding about the subscribers.
    ReshardPause,
    /// It copies the keys of this old partition to the new ones.
    Copier(PartitionId),
}

impl Sender {
    /// The sender of a command, unless that is a client.
    #[inline]
    pub(crate) fn of(ticket: Ticket) -> Option<Self> {
        (ticket.client == ENGINE).then_some(match ticket.generation {
            POP => Self::Pop,
            PUBLISHER => Self::Publisher,
            CENSUS => Self::Census,
            UNANSWERED => Self::Unanswered,
            RESHARD_PAUSE => Self::ReshardPause,
            partition => Self::Copier(PartitionId(partition)),
        })
    }

    /// The ticket for one of its commands. The sender chooses what `sequence` means.
    pub(crate) fn ticket(self, sequence: u64) -> Ticket {
        let generation = match self {
            Self::Pop => POP,
            Self::Publisher => PUBLISHER,
            Self::Census => CENSUS,
            Self::Unanswered => UNANSWERED,
            Self::ReshardPause => RESHARD_PAUSE,
            Self::Copier(partition) => partition.0,
        };
        let ticket = Ticket { client: ENGINE, generation, sequence, part: 0 };
        assert_eq!(Self::of(ticket), Some(self), "its reply would go to another sender");
        ticket
    }
}
