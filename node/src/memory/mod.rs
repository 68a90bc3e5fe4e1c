//! The node's part of the memory budget: the shares of its own buffers, and the sum of all
//! accounts.

mod messages;
mod meter;
mod pool;
mod recovery;
mod watch;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use driftless_core::EngineId;
use driftless_core::budget::{Budget, Held, Holder, Report};

pub(crate) use messages::Messages;
pub(crate) use meter::{Kept, Meter, Metered};
pub(crate) use pool::{Claim, MODEST_BYTES, Need, Owner, Pool};
pub(crate) use recovery::{KeyHeadroom, LargeReplay};
pub(crate) use watch::HeapWatch;

/// The process has this much memory for each connection at a port for HTTP, gRPC or lines. The
/// buffers of one take up to an eighth of that.
const PROCESS_BYTES_A_CONNECTION: usize = 192 << 10;

/// The memory of a node, shared by its threads.
#[derive(Debug)]
pub(crate) struct Memory {
    budget: Budget,
    /// For requests at all ports.
    pub(crate) input: Arc<Pool>,
    /// For the responses of HTTP, gRPC and the line protocol.
    responses: Arc<Pool>,
    /// `maxmemory-clients`.
    client_limit: AtomicU64,
    /// By engine: what it holds, and the clients that it has closed.
    engines: Mutex<Vec<(Held, u64)>>,
}

impl Memory {
    /// The memory of a node whose requests have at most `request_bytes`.
    pub(crate) fn new(budget: Budget, engines: usize, request_bytes: usize) -> Self {
        let share = budget.share(Holder::Input);
        // The concurrent requests of a gRPC connection have one claim, so that needs a bound.
        let max = share.saturating_add(meter::COPIES * request_bytes);
        Self {
            budget,
            input: Pool::new(share, max),
            responses: Pool::new(budget.share(Holder::Responses), usize::MAX),
            client_limit: AtomicU64::new(0),
            engines: Mutex::new(vec![<_>::default(); engines]),
        }
    }

    /// The most connections at a port for HTTP, gRPC or lines, if the process has a limit.
    pub(crate) fn max_connections(&self) -> Option<usize> {
        self.budget.process().map(|bytes| bytes / PROCESS_BYTES_A_CONNECTION)
    }

    /// Applies `maxmemory-clients`; 0: the shares of the budget.
    pub(crate) fn limit_clients(&self, bytes: u64) {
        self.client_limit.store(bytes, Ordering::Relaxed);
        let max = usize::try_from(bytes).ok().filter(|bytes| *bytes > 0).unwrap_or(usize::MAX);
        for (holder, pool) in self.pools() {
            pool.set_share(self.budget.share(holder).min(max));
        }
    }

    /// The setting `maxmemory-clients`.
    pub(crate) fn client_limit(&self) -> u64 {
        self.client_limit.load(Ordering::Relaxed)
    }

    /// Takes the accounts of an engine.
    pub(crate) fn note_engine(&self, engine: EngineId, held: Held, evicted_clients: u64) {
        lock(&self.engines)[usize::from(engine.0)] = (held, evicted_clients);
    }

    /// What the whole node holds. `max_memory` is the limit in effect for keys.
    pub(crate) fn report(&self, max_memory: u64) -> Report {
        let budget = self.budget.with_share(Holder::Keys, max_memory as usize);
        let mut report = Report { budget, ..Report::default() };
        for &(held, evicted) in lock(&self.engines).iter() {
            report.held = report.held.plus(held);
            report.evicted_clients += evicted;
        }
        for (holder, pool) in self.pools() {
            pool.add_to(&mut report, holder);
        }
        report
    }

    /// Closes stalled clients whose memory others wait for. Never returns.
    pub(crate) async fn close_stalled(&self) {
        loop {
            tokio::time::sleep(pool::TICK).await;
            self.input.tick();
            self.responses.tick();
        }
    }

    fn pools(&self) -> [(Holder, &Pool); 2] {
        [(Holder::Input, &self.input), (Holder::Responses, &self.responses)]
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
