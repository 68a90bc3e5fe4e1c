//! The spare copy of `node.toml`. Snapshots can be read only with the secret in that file, so no
//! new identity may ever take its place.

use std::fs;
use std::path::Path;

use super::claim::{IDENTITY, Identity, replace};
use super::past::Past;
use crate::error::NodeError;

const SPARE: &str = "node.toml.spare";

/// Brings the copy up to date. The node runs without it, for example on a full disk.
pub(super) fn refresh(path: &Path) {
    let written = fs::read_to_string(path.join(IDENTITY)).and_then(|text| {
        let is_current = fs::read_to_string(path.join(SPARE)).is_ok_and(|spare| spare == text);
        if is_current { Ok(()) } else { replace(path, SPARE, &text) }
    });
    if let Err(error) = written {
        tracing::warn!(file = SPARE, %error, "cannot write a file");
    }
}

/// Gives a directory that has lost its `node.toml` the spare copy, for `--accept-loss`. Fails if it
/// has logs, and no such copy.
pub fn restore_identity(path: &Path) -> Result<(), NodeError> {
    let problem = |problem| NodeError::Directory { path: path.to_owned(), problem };
    let has_logs = Past::read(path, None).is_ok_and(|past| past.has_logs);
    if !has_logs || !matches!(Identity::read(path), Ok(None)) {
        return Ok(());
    }
    let text = fs::read_to_string(path.join(SPARE)).map_err(|error| {
        problem(format!(
            "its logs need its {IDENTITY}, and {SPARE} cannot be read either ({error}): put one \
             back, start without --accept-loss while the other nodes run, or restore a backup"
        ))
    })?;
    replace(path, IDENTITY, &text).map_err(|error| problem(format!("cannot write to it: {error}")))
}
