//! **`CatchesUp`**: a replica whose disk and link are faster than the writes catches up while they
//! go on, through short pauses, and costs the majority no error.
//!
//! `world` takes a node away, and lets it return under steady writes. Every disk is as small as the
//! checklist allows. Then:
//!
//! * every write succeeds;
//! * the node is level within twice the time that its link needs;
//! * it gets no copy after a short absence, and one of each partition otherwise;
//! * no log in memory grows beyond its limit, and no node's files outgrow its disk.
//!
//! In all seeds, a leader also calls a file unreadable, or its disk too small, only with a cause.
//!
//! Finds: `PauseRestartsCopy`, `NoFileKept`.

/// The name in violations.
pub(crate) const NAME: &str = "CatchesUp";
