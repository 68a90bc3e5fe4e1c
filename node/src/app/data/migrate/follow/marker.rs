//! The setting `migration` of the target's ring. With it, `driftless status` shows the migration,
//! and all nodes either refuse the writes of other clients, or record the first one.

use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::RESYNC;
use super::target::Target;
use crate::app::connect::resp::{Connection, Reply, unexpected};
use crate::app::data::migrate::{PROBE, is_transient, sentinel};

/// Declares a connection as that of the follower.
pub(super) const IMPORT: [&str; 3] = ["REPLCONF", "import", "1"];
/// Pause between two looks at a node that lacks the new ring.
const LOOK: Duration = Duration::from_millis(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Marker {
    /// Also if the user may not read the ring.
    None,
    /// Other clients may write, and none has.
    Open,
    /// Other clients may have written.
    Written,
    ReadOnly,
}

impl Marker {
    /// The marker as the node of the follower knows it.
    pub(super) fn read(target: &mut Target) -> io::Result<Self> {
        target.retry(|connection| match status(connection) {
            Err(error) if !is_transient(&error) => Ok(Self::None),
            found => found.map(|(marker, _)| marker),
        })
    }

    /// Changes the marker, and waits until all nodes have it on their disks.
    pub(super) fn set(self, target: &mut Target) -> io::Result<()> {
        let epoch = target.retry(|connection| {
            connection.ask(&IMPORT)?;
            Ok(self.request(connection)?.1)
        })?;
        for (address, connection) in target.nodes().others() {
            if let Err(error) = connection.and_then(|mut it| await_epoch(&mut it, epoch)) {
                eprintln!(
                    "Warning: node {address} has not confirmed `migration {}` ({error}); it adopts \
                     that once it reaches the other nodes",
                    self.name()
                );
            }
        }
        Ok(())
    }

    /// Fails unless all keys that the target had before this call are copies. `cause` says why the
    /// follower wants to delete keys. Without a marker, the follower has warned at its start that
    /// it takes all keys for copies.
    pub(super) fn check_only_copies(target: &mut Target, cause: &str) -> io::Result<()> {
        let mut marker = Self::read(target)?;
        if marker == Self::Open {
            // This changes nothing, and brings the node up to date.
            marker = target.retry(|connection| Self::Open.request(connection))?.0;
        }
        let doubt = match marker {
            Self::Open | Self::ReadOnly => return Ok(()),
            Self::None if !target.keeps_marker => return Ok(()),
            Self::Written => "other clients may have written to the target",
            Self::None => "the target does not record whether other clients have written to it",
        };
        Err(io::Error::other(format!(
            "{cause}, but {doubt}. `driftless follow --finish` without a source keeps its keys; \
             {RESYNC}"
        )))
    }

    /// Asks for this marker. Returns the one that results, and the epoch of its ring.
    fn request(self, connection: &mut Connection) -> io::Result<(Self, u64)> {
        let reply = connection.ask(&["RING", "SET", "migration", self.name()])?;
        let Reply::Integer(epoch) = reply else { return Err(unexpected()) };
        Ok((await_epoch(connection, epoch.cast_unsigned())?, epoch.cast_unsigned()))
    }

    fn name(self) -> &'static str {
        ["none", "open", "written", "read-only"][self as usize]
    }
}

fn status(connection: &mut Connection) -> io::Result<(Marker, u64)> {
    let fields = sentinel::fields(connection.ask(&["RING", "STATUS"])?);
    let is_named = |it: &Marker| fields.get("migration").is_some_and(|name| name == it.name());
    let marker = [Marker::Open, Marker::Written, Marker::ReadOnly].into_iter().find(is_named);
    let epoch = fields.get("epoch").and_then(|it| it.parse().ok()).ok_or_else(unexpected)?;
    Ok((marker.unwrap_or(Marker::None), epoch))
}

fn await_epoch(connection: &mut Connection, wanted: u64) -> io::Result<Marker> {
    let begun = Instant::now();
    while begun.elapsed() < PROBE {
        match status(connection)? {
            (marker, epoch) if epoch >= wanted => return Ok(marker),
            _ => sleep(LOOK),
        }
    }
    Err(io::Error::new(io::ErrorKind::TimedOut, "its ring is out of date"))
}
