//! Saves one moment of a cluster.

use std::io;
use std::thread::sleep;
use std::time::Duration;

use driftless::backup::{Moment, Writer};
use driftless::reply::is_for_now;

use super::interruption::Interruption;
use crate::app::connect::resp::{Connection, Reply};
use crate::app::data::progress::Progress;

/// Attempts to take the moment. Each may hold writes back, so a pause follows it.
const ATTEMPTS: u32 = 5;
const PAUSE: Duration = Duration::from_secs(1);
/// Pages that are asked for at once, so that a distant server is not idle between them.
const PAGES_AHEAD: usize = 32;

/// Returns whether the server has done that. Otherwise the file and the user learn why not.
pub(super) fn save(
    connection: &mut Connection,
    eventual_only: bool,
    writer: &mut Writer,
    progress: &Progress,
    interruption: &Interruption,
) -> io::Result<bool> {
    let begin: &[&str] = if eventual_only { &Moment::BEGIN_EVENTUAL } else { &Moment::BEGIN };
    let mut reply = connection.call(begin)?;
    for _ in 1..ATTEMPTS {
        let Reply::Error(text) = &reply else { break };
        if is_for_now(text) {
            progress.say(&format!("Note: trying again after: {text}"));
            sleep(PAUSE);
            interruption.check()?;
            reply = connection.call(begin)?;
        }
    }
    if let Reply::Error(text) = &reply
        && !eventual_only
    {
        if is_for_now(text) {
            progress.say("Note: --eventual-only saves eventual keyspaces without a majority");
        } else if let Some(cause) = why_not(text) {
            progress
                .say(&format!("Note: each key is saved at a moment of its own, because {cause}"));
            return writer.remark("each key was saved at a moment of its own").map(|()| false);
        }
    }
    let mut moment = Moment::begin(reply, writer)?;
    let mut keys = 0;
    if let Some(remark) = moment.remark() {
        progress.say(&format!("Note: {remark}"));
    }
    connection.repeat(&Moment::NEXT, PAGES_AHEAD, |page| {
        let goes_on = moment.take(page, writer)?;
        interruption.check()?;
        progress.advance(writer.keys() - std::mem::replace(&mut keys, writer.keys()));
        Ok(goes_on)
    })?;
    Ok(true)
}

/// The cause, if an error says that a scan is the only way.
fn why_not(error: &str) -> Option<&str> {
    match error.split_once(' ')? {
        ("NOPERM", _) => Some("this user may not run BACKUP"),
        ("ERR", text) if text.starts_with("node ") => Some(text),
        // Redis may have a command of this name, with other subcommands.
        ("ERR", text) if text.starts_with("unknown ") => Some("this server has no BACKUP BEGIN"),
        _ => None,
    }
}
