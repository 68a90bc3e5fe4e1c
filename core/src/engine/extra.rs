//! The methods for drivers that know the extensions of the boundary, and their forerunners.

use alloc::vec::Vec;

use crate::config::Fsync;
use crate::engine::{Engine, Turn};
use crate::extra::{ExtraEvent, ExtraOutputs, Flush, ReadToken, Rise, SyncedEnd};
use crate::ids::{ClientId, NodeId};
use crate::outputs::Outputs;
use crate::wal::Padding;

/// Flushes that wait for [`Engine::take_flushes`]. The driver need not take any.
const MOST_FLUSHES: usize = 64;

/// Events for drivers that ask for them at any time.
#[derive(Debug, Default)]
pub(super) struct Untaken {
    flushes: Vec<Flush>,
    rise: Option<Rise>,
}

impl Engine {
    /// The further outputs of the last turn.
    #[inline]
    pub fn extra_outputs(&self) -> &ExtraOutputs {
        &self.shared.extra
    }

    /// Where the driver may write zeros ahead of the log. That pays only if each entry is synced.
    pub fn padding(&self) -> Padding {
        let config = &self.shared.config;
        let limit = if config.fsync == Fsync::Always { config.limits.segment_bytes } else { 0 };
        Padding::up_to(limit, self.shared.flaw)
    }

    /// How far the log is synced. The driver may store that beside the log at any time, without a
    /// sync, for [`ExtraConfig::synced_end`](crate::extra::ExtraConfig::synced_end). With `None`,
    /// an earlier value still holds.
    pub fn synced_end(&self) -> Option<SyncedEnd> {
        self.shared.wal.synced_end()
    }

    /// The same for a driver that stops, once it has carried out all writes and synced all files.
    pub fn final_synced_end(&self) -> Option<SyncedEnd> {
        self.shared.wal.end_after_sync()
    }

    /// Whether the engine has accepted or repaired a loss, and its disk does not show that yet.
    /// The next start might have to accept that loss again.
    pub fn has_unsaved_loss(&self) -> bool {
        self.partitions.replicas().any(|replica| replica.loss().is_some())
            || self
                .partitions
                .iter()
                .any(|it| it.eventual.as_ref().is_some_and(|it| it.is_salvaged()))
            || self.ring.is_saving_again(&self.shared.ring)
            || self.shared.wal.is_saving_repair()
    }

    /// The [`ExtraEvent::Flush`] events since the last call.
    pub fn take_flushes(&mut self) -> Vec<Flush> {
        core::mem::take(&mut self.untaken.flushes)
    }

    /// The latest [`ExtraEvent::Rise`] since the last call.
    pub fn take_rise(&mut self) -> Option<Rise> {
        self.untaken.rise.take()
    }

    /// Completes the further outputs of a turn.
    #[inline]
    pub(super) fn finish_extra(&mut self, out: &Outputs) {
        for &client in &out.closes {
            if self.owes_rdb_file(client) {
                self.shared.extra.rdb_files.push(client);
            }
        }
        for event in &self.shared.extra.events {
            self.untaken.note(event);
        }
    }
}

impl Turn<'_> {
    /// The answer to a [`DiskRead`](crate::extra::DiskRead). After an error, `bytes` is what could
    /// be read, perhaps nothing. The engine checks them, and never stops because of them.
    pub fn disk_read(&mut self, token: ReadToken, bytes: &[u8]) {
        if let Engine { shared, partitions, failed: false, .. } = &mut *self.engine {
            partitions.on_read(token, bytes, &mut shared.context(self.out));
        }
    }

    /// Replaces the ports at which nodes present themselves as Sentinels.
    pub fn sentinel_ports(&mut self, ports: &[(NodeId, u16)]) {
        self.engine.clients.router.sentinel_ports = ports.to_vec();
    }

    /// Puts this node into another zone. The first engine asks the ring for that at its next
    /// heartbeat, as after a start. Replicas then move as for any other change of the ring.
    pub fn zone(&mut self, zone: &str) {
        assert!(zone.len() <= crate::ring::ZONE_BYTES, "no node could read a longer name");
        self.engine.ring.me.zone = zone.into();
    }

    /// The driver has sent or dropped `count` more [shared parts](crate::SharedPart) of a client's
    /// replies. Until then they count as memory of clients.
    pub fn shared_sent(&mut self, client: ClientId, count: usize) {
        self.engine.shared.sessions.note_shared_sent(client, count);
    }

    /// The connection of a client is broken, but some of its commands are left. Its writes still
    /// run. Its reads are dropped, since their replies would only crowd out those of others.
    pub fn client_unreachable(&mut self, client: ClientId) {
        let Engine { shared, clients, .. } = &mut *self.engine;
        clients.departed.add_unreachable(client, &mut shared.context(self.out));
    }
}

impl Untaken {
    #[cold]
    fn note(&mut self, event: &ExtraEvent) {
        match event {
            ExtraEvent::Flush(flush) if self.flushes.len() < MOST_FLUSHES => {
                self.flushes.push(flush.clone());
            }
            ExtraEvent::Rise(rise) => self.rise = Some(rise.clone()),
            _ => {}
        }
    }
}
