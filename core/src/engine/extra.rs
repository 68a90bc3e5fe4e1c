//! The [`ExtraOutputs`] of an engine, and the methods by which drivers of release 0.3 get them.

use alloc::vec::Vec;

use crate::engine::Engine;
use crate::extra::{ExtraEvent, ExtraOutputs, Flush, Rise};
use crate::outputs::Outputs;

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
