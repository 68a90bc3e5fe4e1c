//! Sets up a cluster on several machines: `init`, `apply` and `found`.

pub(super) mod apply;
pub(super) mod found;
pub(super) mod init;
