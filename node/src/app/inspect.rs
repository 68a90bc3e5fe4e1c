//! Shows and checks a cluster or its settings: `status`, `health`, `ring` and `config`.

pub(super) mod config;
pub(super) mod health;
pub(super) mod ring;
pub(super) mod status;
