//! Turns the replies to `BACKUP BEGIN` and `BACKUP NEXT` into a backup of one moment.

use std::io;

use driftless_core::WallTime;
use driftless_core::command::contents::Pages;

use crate::backup::{Writer, invalid};
use crate::reply::{Reply, is_for_now};

const EVENTUAL_ONLY: &str = "the backup has only the eventual keyspaces and the users: it lacks \
                             consensus keyspaces, functions and notify-keyspace-events";
const UNKNOWN_FORM: &str =
    "the node has sent a page of an unknown form: use a program of its version";

/// A backup between its first reply and its last. Memory holds one page, or one large element.
#[derive(Debug)]
pub struct Moment {
    pages: Pages,
    is_eventual_only: bool,
}

impl Moment {
    /// The command that takes the moment.
    pub const BEGIN: [&str; 2] = ["BACKUP", "BEGIN"];
    /// The same for the eventual keyspaces alone, which need no majority.
    pub const BEGIN_EVENTUAL: [&str; 3] = ["BACKUP", "BEGIN", "EVENTUAL"];
    /// The command that asks for a page.
    pub const NEXT: [&str; 2] = ["BACKUP", "NEXT"];

    /// Takes the reply to [`Moment::BEGIN`]. Here and for pages, an error of the kind
    /// [`io::ErrorKind::ResourceBusy`] means that another backup may succeed.
    pub fn begin(reply: Reply, writer: &mut Writer) -> io::Result<Self> {
        let parts = parts(reply)?;
        let (settings, users) = match &parts[..] {
            [Reply::Integer(_), settings] => (settings, None),
            [Reply::Integer(_), settings, users] => (settings, Some(users)),
            _ => return Err(unexpected()),
        };
        each_pair(settings, |name, value| {
            writer.ring_setting(&String::from_utf8_lossy(name), &String::from_utf8_lossy(value))
        })?;
        if let Some(users) = users {
            each_pair(users, |name, rules| writer.user(name, rules))?;
            writer.remark(EVENTUAL_ONLY)?;
        }
        Ok(Self { pages: Pages::default(), is_eventual_only: users.is_some() })
    }

    /// A sentence on what the backup lacks, unless it is of the whole cluster.
    pub fn remark(&self) -> Option<&'static str> {
        self.is_eventual_only.then_some(EVENTUAL_ONLY)
    }

    /// Takes a reply to [`Moment::NEXT`]. Returns whether the backup goes on.
    pub fn take(&mut self, reply: Reply, writer: &mut Writer) -> io::Result<bool> {
        if reply == Reply::Null {
            return if self.pages.is_between_keys() { Ok(false) } else { Err(unexpected()) };
        }
        let [Reply::Integer(now), Reply::Integer(skew), Reply::Bulk(chunk)] = &parts(reply)?[..]
        else {
            return Err(unexpected());
        };
        let now = WallTime(now.unsigned_abs());
        let outcome = self.pages.read(chunk, now, *skew, |part| writer.part(part));
        outcome.map_err(|fault| fault.or(UNKNOWN_FORM))?;
        self.pages.take_shared().map_or(Ok(()), |store| writer.put_shared(&store))?;
        Ok(true)
    }
}

/// Visits an array of names and values.
fn each_pair(
    list: &Reply,
    mut visit: impl FnMut(&[u8], &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let Reply::Array(words) = list else { return Err(unexpected()) };
    words.chunks(2).try_for_each(|pair| match pair {
        [Reply::Bulk(name), Reply::Bulk(value)] => visit(name, value),
        _ => Err(unexpected()),
    })
}

fn parts(reply: Reply) -> io::Result<Vec<Reply>> {
    match reply {
        Reply::Array(parts) => Ok(parts),
        Reply::Error(text) if is_for_now(&text) => {
            Err(io::Error::new(io::ErrorKind::ResourceBusy, text))
        }
        Reply::Error(text) => Err(io::Error::other(text)),
        _ => Err(unexpected()),
    }
}

fn unexpected() -> io::Error {
    invalid(UNKNOWN_FORM)
}
