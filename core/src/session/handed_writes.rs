//! The last write that each client of another engine has sent to this one.
//!
//! A deposed leader repeats a read only if no later write of its client may have been applied.

use alloc::vec::Vec;

use crate::ids::EngineId;
use crate::message::Ticket;
use crate::session::ENGINE;

/// By engine and client.
#[derive(Debug, Default)]
pub(crate) struct HandedWrites(Vec<Vec<Place>>);

/// The order of commands with the same client id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    generation: u32,
    sequence: u64,
}

impl HandedWrites {
    #[inline]
    pub(crate) fn note(&mut self, engine: EngineId, ticket: Ticket) {
        if ticket.client != ENGINE {
            let last = grown(grown(&mut self.0, engine.0.into()), ticket.client.0 as usize);
            *last = Place::of(ticket).max(*last);
        }
    }

    /// Whether the client of a command may have sent a write after it.
    pub(crate) fn has_later(&self, engine: EngineId, ticket: Ticket) -> bool {
        let clients = self.0.get(usize::from(engine.0));
        let last = clients.and_then(|clients| clients.get(ticket.client.0 as usize));
        ticket.client == ENGINE || last.is_some_and(|last| *last > Place::of(ticket))
    }
}

impl Place {
    fn of(Ticket { generation, sequence, .. }: Ticket) -> Self {
        Self { generation, sequence }
    }
}

fn grown<T: Default>(items: &mut Vec<T>, at: usize) -> &mut T {
    if items.len() <= at {
        items.resize_with(at + 1, T::default);
    }
    &mut items[at]
}
