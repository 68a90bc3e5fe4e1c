//! The node of Driftless: sockets, files, threads and settings around the deterministic core.

mod admission;
pub mod answer;
pub mod backup;
pub mod bounds;
pub mod calendar;
pub mod capacity;
pub mod clock;
pub mod disk;
pub mod doors;
pub mod engine;
pub mod error;
pub mod events;
pub mod gossip;
pub mod history;
pub mod inbox;
#[doc(hidden)]
pub mod indexes;
pub mod link;
pub mod local_client;
pub mod log;
mod log_end;
pub mod long_commands;
mod memory;
pub mod net;
pub mod node;
pub mod offline;
pub mod overview;
pub mod passwords;
pub mod ports;
pub mod proto;
mod recording;
pub mod runtime_settings;
mod s3;
pub mod saves;
pub mod settings;
#[doc(hidden)]
pub mod standalone;
pub mod status;
#[doc(hidden)]
pub mod system;
pub mod tls;
pub mod unicode;
pub mod usage;
pub mod value;

pub use error::NodeError;
