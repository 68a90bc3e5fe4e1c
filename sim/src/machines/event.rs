//! The events on the queue of a run.

use driftless_core::SyncToken;

/// An event of the simulation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SimEvent {
    /// A message arrives.
    Deliver { slot: u32 },
    /// The rest of a split message arrives.
    Tail { from: u8, to: u8, thread: u8, boot: u32, epoch: u32 },
    /// A datagram arrives.
    Datagram { slot: u32 },
    /// An engine's thread is free again.
    Turn { node: u8, thread: u8 },
    /// A wake-up of an engine.
    Wake { node: u8, thread: u8, boot: u32 },
    /// A wake-up of a membership machine.
    GossipWake { node: u8, boot: u32 },
    /// A sync returns.
    Synced { node: u8, thread: u8, boot: u32, token: SyncToken },
    /// The thread of a disk has been woken.
    Worker { node: u8, thread: u8, boot: u32 },
    /// A read returns.
    Read { node: u8, thread: u8, boot: u32 },
    /// A write or sync returns an error.
    DiskError { node: u8, thread: u8, boot: u32 },
    /// Passwords have been hashed.
    Secrets { node: u8, thread: u8, boot: u32 },
    /// A long command has run.
    Worked { node: u8, thread: u8, boot: u32, is_slow_query: bool },
    /// A client acts.
    Client { client: u32 },
    /// The next planned fault.
    Fault,
    /// The effect of a fault ends or changes.
    Effect { id: u32 },
    /// A step of a fault.
    FaultStep { id: u32 },
    /// A process stops because of a disk error, and starts again after this many milliseconds.
    GiveUp { node: u8, pause_ms: u32 },
    /// A process starts.
    Start { node: u8 },
}

impl SimEvent {
    /// Whether it names the thread of an engine.
    pub(crate) fn is_of_engine(&self) -> bool {
        matches!(
            self,
            Self::Tail { .. }
                | Self::Turn { .. }
                | Self::Wake { .. }
                | Self::Synced { .. }
                | Self::Worker { .. }
                | Self::Read { .. }
                | Self::DiskError { .. }
                | Self::Secrets { .. }
                | Self::Worked { .. }
        )
    }
}

// The queue holds and moves many of them.
const _: () = assert!(size_of::<SimEvent>() <= 16);
