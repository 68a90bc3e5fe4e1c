//! A single node that carries out all outputs at once, on a disk that never fails.

use driftless_core::config::{EngineConfig, Limits};
use driftless_core::outputs::Work;
use driftless_core::ring::Ring;
use driftless_core::wal::WalError;
use driftless_core::{Admission, ClientId, ClusterId, NodeId, Turn};

pub(crate) use crate::host::Files;
use crate::host::{self, Host, MS, now, offer};

pub(crate) struct Node {
    pub(crate) host: Host,
    now: u64,
}

impl Node {
    pub(crate) fn start(
        files: Files,
        limits: &Limits,
        accept_loss: bool,
    ) -> Result<Self, WalError> {
        let first = Ring::of_equals(&host::placement(1, 1, 1));
        let limits = limits.clone();
        let config =
            EngineConfig { limits, accept_loss, ..EngineConfig::new(ClusterId(7), NodeId(1)) };
        let recovery = host::recovery(config, first, 1, &files);
        let mut node = Self { host: Host::start(recovery, files, now(MS), MS)?, now: MS };
        node.turn(|turn| turn.client_opened(ClientId(0)));
        node.run(1_000);
        Ok(node)
    }

    pub(crate) fn turn(&mut self, play: impl FnOnce(&mut Turn<'_>)) {
        self.now += 1;
        let done: Vec<_> = self.host.out.work.drain(..).map(Work::run).collect();
        self.host.turn(now(self.now), self.now, |turn| {
            for done in done {
                turn.work_done(done);
            }
            play(turn);
        });
    }

    /// Lets time pass without a turn.
    pub(crate) fn skip(&mut self, milliseconds: u64) {
        self.now += milliseconds * MS;
    }

    pub(crate) fn run(&mut self, milliseconds: u64) {
        let until = self.now + milliseconds * MS;
        while self.now < until {
            let synced = self.host.take_synced(self.now);
            if synced.is_empty() {
                self.now = self.host.wake.clamp(self.now, until);
            }
            self.turn(|turn| synced.into_iter().for_each(|token| turn.disk_synced(token)));
        }
    }

    pub(crate) fn ask(&mut self, words: &[&str]) -> String {
        self.turn(|turn| assert_eq!(offer(turn, ClientId(0), words), Admission::Taken));
        while self.host.replies.is_empty() {
            self.run(1);
        }
        self.host.take_text()
    }

    /// The number of keys.
    pub(crate) fn keys(&mut self) -> usize {
        let found = self.ask(&["DBSIZE"]);
        found.trim_matches([':', '\r', '\n']).parse().expect("a number")
    }
}
