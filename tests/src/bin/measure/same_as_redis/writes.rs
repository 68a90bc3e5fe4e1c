//! The random commands as a load on a Redis that is being followed.

use std::net::SocketAddr;

use driftless_core::rng::{Rng, Seed};

use super::EPISODE;
use super::commands::{Command, Maker};
use super::servers::Both;
use super::version::Known;
use crate::Failure;

/// Makes series of the commands that a server has.
pub(crate) struct Writes {
    known: Known,
    has_partitions: bool,
}

impl Writes {
    pub(crate) fn new(server: SocketAddr, has_partitions: bool) -> Result<Self, Failure> {
        Ok(Self { known: Known::ask(&mut Both::connect(server, server, false)?)?, has_partitions })
    }

    /// A series without the commands that would remove all other keys, or that need one partition.
    pub(crate) fn series(&self, seed: u64) -> Vec<Vec<Vec<u8>>> {
        let rng = Rng::new(Seed::from_number(seed), 0);
        let commands = Maker { rng, known: &self.known }.commands(EPISODE as usize);
        let is_kept = |command: &Command| match command.spec.name {
            "flushall" | "flushdb" | "swapdb" => false,
            "sort" => !self.has_partitions || !command.words.concat().contains(&b'*'),
            // If all its writes overflow, it creates a key that Redis does not propagate.
            "bitfield" => !command.words.iter().any(|it| it.eq_ignore_ascii_case(b"FAIL")),
            // Redis 8.8 propagates too low an ID for these, so its own replicas differ too.
            "xadd" | "xtrim" => {
                let has =
                    |word: &[u8]| command.words.iter().any(|it| it.eq_ignore_ascii_case(word));
                !(has(b"MINID") && has(b"~") && (has(b"DELREF") || has(b"ACKED")))
            }
            _ => true,
        };
        commands.into_iter().filter(is_kept).map(|command| command.words).collect()
    }
}
