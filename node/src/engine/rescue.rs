//! The end of an engine. If its node has lost files while it ran, the keys are still in memory.

use std::io;
use std::time::{Duration, Instant};

use super::Driver;
use crate::disk::{Disk as _, Guard, with_advice};
use crate::error::NodeError;

/// Time for the node to take note of a signal that was sent just before the alarm.
const SIGNAL_ARRIVES_WITHIN: Duration = Duration::from_millis(200);
/// Time for the command that deletes or copies the files to end.
const SLIP_ENDS_WITHIN: Duration = Duration::from_secs(1);
/// Longest wait for writes that are half done, and the pause between two turns meanwhile.
const WRITES_END_WITHIN: Duration = Duration::from_mins(1);
const PAUSE: Duration = Duration::from_millis(1);

impl Driver {
    /// Whether files of the node are lost or replaced. An error of the disk may be the first sign.
    #[inline]
    pub(super) fn has_lost_files(&self) -> bool {
        let is_lost = |guard: &Guard| {
            guard.is_alarmed() || (self.disk_error.is_some() && guard.check().is_err())
        };
        self.disk.guard().is_some_and(is_lost)
    }

    /// Ends the engine after an error of its disk.
    pub(super) fn fail(mut self) -> Result<(), NodeError> {
        if self.has_lost_files() {
            return self.end();
        }
        let error = self.disk_error.take().expect("the disk has failed");
        let problem = io::Error::new(error.kind(), with_advice(&error));
        Err(NodeError::Disk { engine: self.id.0, problem })
    }

    /// Ends the engine after a stop or an alarm. If files were lost before any stop, it writes new
    /// ones first.
    pub(super) fn end(mut self) -> Result<(), NodeError> {
        let Some(guard) = self.disk.guard().cloned() else { return Ok(()) };
        if guard.check().is_err() && guard.decide_on_rescue(self.was_told_to_stop()) {
            std::thread::sleep(SLIP_ENDS_WITHIN);
            self.finish_writes();
            let engine = self.engine;
            guard.rescue(|disk| engine.rewrite_files(&mut |batch| disk.perform(batch)));
        }
        guard.leave()
    }

    fn was_told_to_stop(&self) -> bool {
        if !self.status.is_stopping() {
            std::thread::sleep(SIGNAL_ARRIVES_WITHIN);
        }
        self.status.is_stopping()
    }

    /// Takes turns of which nothing leaves the engine: no reply, no message and no write.
    fn finish_writes(&mut self) {
        let begun = Instant::now();
        while !self.engine.can_rewrite_files() && begun.elapsed() < WRITES_END_WITHIN {
            self.gather_notes();
            self.out.clear();
            self.recorder.turn(&mut self.engine, self.clock.now(), &mut self.out, |turn| {
                self.inputs.submit_from_threads(turn, &self.status);
            });
            for work in self.out.work.drain(..) {
                self.long_commands.run(&self.inbox, work);
            }
            std::thread::sleep(PAUSE);
        }
    }
}
