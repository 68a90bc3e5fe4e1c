//! The checkers of the dialogs in scenarios, which state each reply and how long it may take.
//!
//! **`AsDocumented`**: each reply and each message is the one that the manual or Redis specifies.
//!
//! **`Prompt`**: a command takes a few round trips and syncs. It waits for no timer, which would
//! hide a forgotten message or wake-up.

/// The name in violations.
pub(crate) const AS_DOCUMENTED: &str = "AsDocumented";
/// The name in violations.
pub(crate) const PROMPT: &str = "Prompt";
