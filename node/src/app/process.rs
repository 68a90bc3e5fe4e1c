//! The process itself: arguments, memory, signals and output. Nothing here imports a subcommand.

pub(super) mod allocator;
pub(super) mod arguments;
pub(super) mod debug_build;
pub(super) mod memory;
pub(super) mod output;
pub(super) mod program_name;
pub(super) mod secret_files;
pub(super) mod signals;
pub(super) mod table;
pub(super) mod title;

/// The reason why a command fails, in one line.
pub(super) type Failure = Box<dyn std::error::Error>;

/// Raises the limit of open files as far as the system allows. Each client is an open file.
pub(super) fn allow_files() {
    if let Err(error) = driftless::system::raise_file_limit() {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}
