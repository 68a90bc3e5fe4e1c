//! `driftless cli --watch`: each change of the matching keys, once and in order.

use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::time::Duration;

use driftless::reply::is_for_now;
use driftless::system::clock;
use serde_json::json;

use super::super::show;
use crate::app::connect::resp::{Connection, Reply};

/// Pause between two rounds of all partitions.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The error for a partition that does not exist.
const NO_PARTITION: &str = "ERR no such partition";
/// Beginning of the error for changes that the server no longer has.
const GONE: &str = "GONE ";
/// The error for a partition from before a resharding.
const REPLACED: &str = "GONE other partitions have replaced this one";

/// The state of a watch.
struct Watch<'a> {
    pattern: &'a str,
    as_json: bool,
    /// Empty until the partitions are known.
    places: Vec<Place>,
}

/// How far the changes of a partition have been shown.
#[derive(Clone, Copy)]
struct Place {
    partition: u32,
    /// `None`: up to the time of the next request.
    index: Option<i64>,
}

/// A change of a key.
struct Change {
    what: String,
    key: Vec<u8>,
    /// `None` if the key is gone, or the value is too large to be sent.
    value: Option<Vec<u8>>,
    ends_at: Option<i64>,
}

/// Shows changes until the program is stopped. Reconnects after a lost connection, and misses no
/// change.
pub(super) fn run(
    mut connect: impl FnMut() -> io::Result<Connection>,
    pattern: &str,
    as_json: bool,
) -> io::Result<()> {
    let mut connection = connect()?;
    let mut watch = Watch { pattern, as_json, places: Vec::new() };
    loop {
        match watch.look(&mut connection) {
            Ok(true) => {}
            Ok(false) => std::thread::sleep(LOOK_EVERY),
            Err(error) if is_lost(&error) => {
                eprintln!("Error: {error}: reconnects");
                while let Err(error) = connect().map(|fresh| connection = fresh) {
                    if !is_lost(&error) {
                        return Err(error);
                    }
                    std::thread::sleep(LOOK_EVERY);
                }
            }
            Err(error) => return Err(error),
        }
    }
}

/// Whether another connection may help. It does not if the server refuses the command, or if the
/// reader of the output is gone.
fn is_lost(error: &io::Error) -> bool {
    match error.kind() {
        io::ErrorKind::Other => is_for_now(&error.to_string()),
        kind => kind != io::ErrorKind::BrokenPipe,
    }
}

impl Watch<'_> {
    /// Shows the next changes of each partition. Returns whether there may be more.
    fn look(&mut self, connection: &mut Connection) -> io::Result<bool> {
        if self.places.is_empty() {
            self.places = current_places(connection, self.pattern)?;
        }
        let mut has_more = false;
        for place in &mut self.places {
            match place.ask(connection, self.pattern)? {
                Reply::Error(text) if is_for_now(&text) => {}
                Reply::Error(text) if text == REPLACED => {
                    eprintln!("{text}: continues with the new changes of all partitions");
                    self.places.clear();
                    return Ok(true);
                }
                Reply::Error(text) if text.starts_with(GONE) => {
                    eprintln!("partition {}: {text}: continues with new changes", place.partition);
                    place.index = None;
                    has_more = true;
                }
                reply => {
                    let (next, changes) = told(reply)?;
                    place.index = Some(next);
                    for change in &changes {
                        print(change, self.as_json)?;
                    }
                    has_more |= !changes.is_empty();
                }
            }
        }
        Ok(has_more)
    }
}

impl Place {
    /// Asks for the changes after it.
    fn ask(self, connection: &mut Connection, pattern: &str) -> io::Result<Reply> {
        let from = self.index.map_or_else(|| "$".to_owned(), |index| index.to_string());
        connection.call(&["CHANGES", &self.partition.to_string(), &from, "MATCH", pattern])
    }
}

/// The current place in each partition. Their numbers follow those of all replaced partitions.
fn current_places(connection: &mut Connection, pattern: &str) -> io::Result<Vec<Place>> {
    let mut places = Vec::new();
    let mut place = Place { partition: 1, index: None };
    loop {
        match place.ask(connection, pattern)? {
            Reply::Error(text) if text == NO_PARTITION && !places.is_empty() => return Ok(places),
            Reply::Error(text) if is_for_now(&text) => {
                std::thread::sleep(LOOK_EVERY);
                continue;
            }
            Reply::Error(text) if text == REPLACED => {}
            reply => places.push(Place { index: Some(told(reply)?.0), ..place }),
        }
        place.partition += 1;
    }
}

/// The next place in the log, and the changes before it.
fn told(reply: Reply) -> io::Result<(i64, Vec<Change>)> {
    let strange = || io::Error::other("unexpected answer to CHANGES");
    let parts = match reply {
        Reply::Array(parts) => parts,
        Reply::Error(text) => return Err(io::Error::other(text)),
        _ => return Err(strange()),
    };
    let [Reply::Integer(next), Reply::Array(changes)] = &parts[..] else { return Err(strange()) };
    let change = |reply: &Reply| match reply {
        Reply::Array(fields) => match &fields[..] {
            [_, Reply::Bulk(what), Reply::Bulk(key), value, Reply::Integer(ends_at)] => {
                Some(Change {
                    what: String::from_utf8_lossy(what).into_owned(),
                    key: key.clone(),
                    value: match value {
                        Reply::Bulk(value) => Some(value.clone()),
                        _ => None,
                    },
                    ends_at: (*ends_at >= 0).then_some(*ends_at),
                })
            }
            _ => None,
        },
        _ => None,
    };
    let changes: Option<Vec<_>> = changes.iter().map(change).collect();
    Ok((*next, changes.ok_or_else(strange)?))
}

/// Prints a change in one line, after the time in seconds since 1970.
fn print(change: &Change, as_json: bool) -> io::Result<()> {
    let seen = clock::wall().0;
    let mut line = if as_json {
        let text = |bytes: &Vec<u8>| String::from_utf8_lossy(bytes).into_owned();
        json!({
            "seen_ms": seen,
            "change": change.what,
            "key": text(&change.key),
            "value": change.value.as_ref().map(text),
            "ends_at_ms": change.ends_at,
        })
        .to_string()
    } else {
        let mut line = format!(
            "{}.{:03} {} {}",
            seen / 1_000,
            seen % 1_000,
            change.what,
            show::quoted(&change.key)
        );
        if let Some(value) = &change.value {
            line.push(' ');
            line.push_str(&show::quoted(value));
        }
        if let Some(ends_at) = change.ends_at {
            let _ = write!(line, " until {ends_at}");
        }
        line
    };
    line.push('\n');
    let mut out = io::stdout().lock();
    out.write_all(line.as_bytes())?;
    out.flush()
}
