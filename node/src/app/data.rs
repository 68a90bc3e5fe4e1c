//! Moves keys in and out: backups, loads, restores, exports and migrations.

pub(crate) mod evictions;
pub(super) mod export;
pub(super) mod indexes;
pub(crate) mod load;
pub(super) mod migrate;
pub(super) mod moment;
pub(crate) mod progress;
pub(super) mod reader;
pub(super) mod replay;
pub(super) mod restore;
pub(super) mod save;
pub(super) mod values;
