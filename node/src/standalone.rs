//! The boundary between a standalone node and the program around it, which is `redis-server`.
//!
//! A standalone node has no port for other nodes, and serves only Redis clients. Its [`Host`] knows
//! the directives and the files of Redis.

use std::fmt::Debug;
use std::io;
use std::net::TcpStream;
use std::sync::Arc;

use driftless_core::config::EngineConfig;
use driftless_core::offline::FirstKeys;

/// The program around a standalone node.
pub trait Host: Debug + Send + Sync {
    /// What CONFIG GET shows in place of the node's own settings, or besides them.
    fn shown(&self) -> Vec<(&'static str, String)>;

    /// Acts on a CONFIG SET before its client gets the reply. Returns whether it knows the setting.
    fn change(&self, name: &str, value: &str) -> bool;

    /// Whether protected mode is on.
    fn is_protected(&self) -> bool;

    /// Whether the user `default` will have a password once the node is prepared.
    fn has_password(&self) -> bool;

    /// Whether that user will be off, or may lack a command.
    fn restricts_default(&self) -> bool;

    /// The keys with which the engine begins, if its disk is empty. Runs on its thread, before it
    /// reads that disk. Without `maxmemory`, they may take `max` bytes. `progress` gets the bytes
    /// of a file that are read, and all of them.
    fn first_keys(
        &self,
        config: &EngineConfig,
        max: u64,
        progress: &dyn Fn(u64, u64),
    ) -> io::Result<Option<FirstKeys>>;

    /// Runs on a thread of its own before any client is admitted. An error ends the start.
    fn prepare(&self, node: Arc<dyn Running>) -> io::Result<()>;

    /// Learns that clients are admitted.
    fn announce(&self);

    /// The save that an occasion calls for, if any.
    fn plan(&self, occasion: Occasion) -> Option<Save>;

    /// Carries it out, on a thread of its own.
    fn save(&self, node: &dyn Running, save: Save) -> io::Result<()>;

    /// Learns that the node stops.
    fn announce_stop(&self);
}

/// Why the files of Redis may have to be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// SAVE or BGSAVE.
    Request,
    /// A look at the save rules.
    Rules {
        /// Seconds since the last save, or since the start.
        seconds: u64,
        /// Writes since then.
        changes: u64,
    },
    /// SHUTDOWN.
    Shutdown {
        /// Whether its options and the save rules call for a dump.
        dump: bool,
    },
    /// SIGTERM or SIGINT.
    Signal,
}

/// The files of Redis that get the keys of one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Save {
    /// `dbfilename`.
    pub dump: bool,
    /// The append-only files.
    pub aof: bool,
    /// Whether the node stops afterwards, and so must acknowledge no later write.
    pub is_final: bool,
}

/// A node whose engine runs.
pub trait Running: Debug + Send + Sync {
    /// Opens a connection that needs no login, has all rights and is never counted.
    fn connect(&self) -> io::Result<TcpStream>;

    /// The memory that keys may take without `maxmemory`.
    fn derived_maxmemory(&self) -> u64;

    /// The free bytes on its volume without which the node would refuse writes.
    fn needed_disk(&self) -> u64;

    /// Notes how much of a file is loaded, for the clients that wait.
    fn note_progress(&self, read_bytes: u64, all_bytes: u64);
}
