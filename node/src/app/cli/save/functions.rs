//! Saves the libraries of functions. Scripts are a cache, which clients fill again.

use std::io;

use driftless::answer::put_command;

use super::{refused, unexpected};
use crate::app::resp::{Answer, Connection};

/// Writes a FUNCTION LOAD for each library.
pub(super) fn save(connection: &mut Connection, out: &mut impl io::Write) -> io::Result<()> {
    let libraries = match connection.call(&["FUNCTION", "LIST", "WITHCODE"])? {
        // An older server has no functions.
        Answer::Error(text) if text.starts_with("ERR unknown command") => return Ok(()),
        Answer::Error(text) if text.starts_with("NOPERM") => {
            eprintln!("Warning: functions are not saved: {text}");
            return Ok(());
        }
        answer => refused(answer)?,
    };
    let Answer::Array(libraries) = libraries else { return Err(unexpected()) };
    for library in &libraries {
        let Answer::Array(fields) = library else { return Err(unexpected()) };
        let Some(Answer::Bulk(code)) = fields.last() else { return Err(unexpected()) };
        let mut bytes = Vec::new();
        put_command(&mut bytes, &[b"FUNCTION".as_slice(), b"LOAD", b"REPLACE", code]);
        out.write_all(&bytes)?;
    }
    Ok(())
}
