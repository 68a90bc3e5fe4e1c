//! Turns the answers to `BACKUP BEGIN` and `BACKUP NEXT` into a backup of one moment.

use std::io;

use driftless_core::WallTime;
use driftless_core::store::Store;

use crate::answer::{Answer, is_for_now};
use crate::backup::{Writer, invalid};

/// A backup between its first answer and its last.
#[derive(Debug)]
pub struct Moment {
    /// The pages since the last whole key. So memory holds one page, or one large value.
    pages: Store,
}

impl Moment {
    /// The command that takes the moment.
    pub const BEGIN: [&str; 2] = ["BACKUP", "BEGIN"];
    /// The command that asks for a page.
    pub const NEXT: [&str; 2] = ["BACKUP", "NEXT"];

    /// Takes the answer to [`Moment::BEGIN`]. Here and for pages, an error of the kind
    /// [`io::ErrorKind::ResourceBusy`] means that another backup may succeed.
    pub fn begin(answer: Answer, writer: &mut Writer) -> io::Result<Self> {
        let [Answer::Integer(_), Answer::Array(settings)] = &parts(answer)?[..] else {
            return Err(unexpected());
        };
        for setting in settings.chunks(2) {
            let [Answer::Bulk(name), Answer::Bulk(value)] = setting else {
                return Err(unexpected());
            };
            writer.ring_setting(&String::from_utf8_lossy(name), &String::from_utf8_lossy(value))?;
        }
        Ok(Self { pages: Store::new(0) })
    }

    /// Takes an answer to [`Moment::NEXT`]. Returns whether the backup goes on.
    pub fn take(&mut self, answer: Answer, writer: &mut Writer) -> io::Result<bool> {
        if answer == Answer::Null {
            return if self.pages.is_loaded() { Ok(false) } else { Err(unexpected()) };
        }
        let [Answer::Integer(now), Answer::Integer(skew), Answer::Bulk(chunk)] =
            &parts(answer)?[..]
        else {
            return Err(unexpected());
        };
        self.pages.load_chunk(chunk).map_err(|_| unexpected())?;
        if self.pages.is_loaded() {
            let pages = std::mem::replace(&mut self.pages, Store::new(0));
            writer.put_keys(&pages, WallTime(now.unsigned_abs()), *skew)?;
            writer.put_shared(&pages)?;
        }
        Ok(true)
    }
}

fn parts(answer: Answer) -> io::Result<Vec<Answer>> {
    match answer {
        Answer::Array(parts) => Ok(parts),
        Answer::Error(text) if is_for_now(&text) => {
            Err(io::Error::new(io::ErrorKind::ResourceBusy, text))
        }
        Answer::Error(text) => Err(io::Error::other(text)),
        _ => Err(unexpected()),
    }
}

fn unexpected() -> io::Error {
    invalid("the node has sent a page of an unknown form: use a program of its version")
}
