#![doc = include_str!("../ARCHITECTURE.md")]
#![no_std]

extern crate alloc;

pub mod budget;
pub mod bytes;
pub mod cluster;
pub mod command;
pub mod config;
mod context;
pub mod crdt;
pub mod dots;
pub mod effort;
pub mod engine;
mod entry;
pub mod event;
mod eventual;
pub mod headroom;
pub mod ids;
pub mod latency;
mod lineage;
mod message;
pub mod offline;
pub mod outputs;
mod peers;
pub mod placement;
mod quorum;
mod raft;
pub mod rdb;
mod replica;
mod reply_budget;
pub mod resp;
pub mod ring;
pub mod rng;
mod rope;
mod session;
pub mod start;
pub mod store;
mod swim;
pub mod time;
pub mod wal;

pub use config::VERSION;
pub use engine::{Admission, Engine, EventualView, Recovery, ReplicaView, Role, Standing, Turn};
pub use event::{Event, Liveness};
pub use ids::{
    Boot, ClientId, ClusterId, EngineId, Epoch, Index, Key, Keyspace, NodeId, PartitionId, Term,
};
pub use outputs::{
    AppliedFlush, Buffers, DiskBatch, DiskOp, DiskRead, FileId, FinalSave, Given, Outputs, Pool,
    ReadToken, Secret, SecretOutcome, SecretWork, SharedPart, SyncToken, Work, WorkDone,
};
#[cfg(any(test, feature = "simulation"))]
#[doc(hidden)]
pub use raft::harness as raft_harness;
pub use time::{Instant, Now, Span, Stamp, WallTime};
pub use wal::{FileContent, Outline, Scans};
