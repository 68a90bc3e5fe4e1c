//! The node of Driftless: sockets, files, threads and settings around the deterministic core.

mod admission;
pub mod backup;
mod bounds;
pub mod calendar;
mod capacity;
pub mod crypto;
pub mod disk;
#[doc(hidden)]
pub mod documents;
pub mod engine;
pub mod error;
mod events;
pub mod gossip;
mod inbox;
#[doc(hidden)]
pub mod indexes;
pub mod link;
pub mod local_client;
pub mod log;
mod log_end;
mod long_commands;
mod memory;
pub mod net;
pub mod node;
pub mod offline;
mod passwords;
pub mod proto;
mod protocols;
mod recording;
pub mod reply;
mod runtime_settings;
mod s3;
mod saves;
pub mod settings;
#[doc(hidden)]
pub mod standalone;
pub mod status;
#[doc(hidden)]
pub mod system;
pub mod tls;
pub mod unicode;

pub use error::NodeError;
