//! Finds the clients behind memory that the accounts miss, once the heap is critical.
//!
//! No list says what such memory is. But a client can only make a node hold it by sending commands.
//! So the *weight* of a client is what it has sent, plus what the accounts know of it. Recent
//! commands count first, or the busy connections of a pool would always be the heaviest.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::budget::Holder;
use crate::context::Context;
use crate::session::Client;
use crate::time::{Instant, Span};

/// The time after which more clients are closed, if the heap is still critical.
const RETRY_AFTER: Span = Span::millis(500);
/// They are closed sooner if the heap grows by this part of its reserve.
const GROWTH_PART: usize = 16;
/// All clients that are no suspects together weigh less than this part of the missed memory.
const INNOCENT_PART: usize = 8;
/// The half-life of recent commands, while the accounts explain the heap.
const HALF_LIFE: Span = Span::millis(10_000);

/// The suspects among the clients of an engine.
#[derive(Debug, Default)]
pub(super) struct Suspects {
    /// The weight above which a client is one. `None` while the accounts explain the heap.
    floor: Option<usize>,
    /// The next ones are closed at this time, or at this size of the heap.
    due: (Instant, usize),
    ages_at: Instant,
}

impl Suspects {
    /// Whether the commands of a client have to wait.
    pub(super) fn include(&self, client: &Client, context: &Context<'_>) -> bool {
        self.floor.is_some_and(|floor| weights(client, context)[0] > floor)
    }

    /// Closes the heaviest ones, if that is due. Returns their number.
    pub(in crate::engine::clients) fn close(&mut self, context: &mut Context<'_>) -> u64 {
        let heap = context.accounts.heap();
        let now = context.now.mono;
        // Other causes get the benefit of the doubt until a quarter of the reserve is left.
        let has_time = heap.overdraft() < heap.reserve() / 4 * 3;
        let blames_keys =
            heap.accounted.by(Holder::Keys) > context.accounts.budget().share(Holder::Keys);
        if !heap.is_critical() || heap.unaccounted() <= heap.reserve() || has_time && blames_keys {
            (self.floor, self.due) = Default::default();
            self.age(context);
            return 0;
        } else if now < self.due.0 && heap.held < self.due.1 {
            return 0;
        }
        self.due = (now.plus(RETRY_AFTER), heap.held + heap.reserve() / GROWTH_PART);
        let closable = context.sessions.iter().filter(|(_, it)| !it.connection.is_of_node);
        let mut clients: Vec<_> = closable
            .map(|(id, it)| (it.connection.no_evict, Reverse(weights(it, context)), id))
            .collect();
        let engines = usize::from(context.config.engines);
        let floor = heap.unaccounted() / INNOCENT_PART / engines / clients.len().max(1);
        self.floor = Some(floor);
        if has_time && context.accounts.is_defragmenting() {
            // Gaps between values may explain the heap, so the suspects only wait.
            return 0;
        }
        clients.retain(|(_, Reverse([_, whole]), _)| *whole > floor);
        clients.sort_unstable();
        // A command with a permit ends by itself, and no sooner if its client is closed.
        let permitted: BTreeMap<_, _> =
            context.peers.headrooms.permits.running_commands().collect();
        clients.retain(|(_, _, id)| !permitted.contains_key(id));
        let mut wanted = (heap.overdraft() / engines).saturating_sub(permitted.values().sum());
        let mut closed = 0;
        for (_, Reverse([recent, whole]), id) in clients {
            if wanted == 0 {
                break;
            }
            context.evict(id);
            let weight = if recent > floor { recent } else { whole };
            wanted = wanted.saturating_sub(weight);
            closed += 1;
        }
        closed
    }

    fn age(&mut self, context: &mut Context<'_>) {
        if self.ages_at <= context.now.mono {
            self.ages_at = context.now.mono.plus(HALF_LIFE);
            context.sessions.iter_mut().for_each(|(_, client)| client.age_traffic());
        }
    }
}

/// The weight of a client by its recent commands, and by all.
fn weights(client: &Client, context: &Context<'_>) -> [usize; 2] {
    let held = client.holding(&context.out.replies).total();
    [client.recent_traffic(), client.traffic()].map(|traffic| held.saturating_add(traffic))
}
