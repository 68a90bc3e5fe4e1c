//! Nodes whose versions cannot share a cluster. Both sides name both versions, once.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Mutex;

use driftless_core::bytes::put_u16;
use driftless_core::ring::Level;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::admit::NO_NUMBER;
use super::discovery::lock;
use super::hello::HEAD_BYTES;
use super::{Admission, Hello, HelloError, VERSION};
use crate::error::LAST_RELEASE;
use crate::net::{MAGIC, Stream};
use crate::settings::{EventualKeyspaces, RingSummary, Shared};

/// The log names at most this many pairs of a host and a version.
const MAX_LOGGED: usize = 1_000;

/// Logs an error of a handshake with a host, if versions are its cause.
pub(super) fn log_error(host: IpAddr, error: &HelloError) {
    match *error {
        HelloError::Version(theirs) if theirs < VERSION => {
            log(host, &format!("protocol {theirs}"), "upgrade that node");
        }
        HelloError::Version(theirs) => {
            log(host, &format!("protocol {theirs}"), "upgrade this node");
        }
        HelloError::Level(Level(level)) => {
            let theirs = format!("protocol {VERSION}, in a cluster at level {level}");
            log(host, &theirs, "upgrade this node");
        }
        HelloError::TooOld => {
            log(host, &format!("a release before {LAST_RELEASE}"), "upgrade that node");
        }
        HelloError::Io(_) | HelloError::Foreign | HelloError::Unproven => (),
    }
}

/// A `Hello` that names a level, and that every release down to 0.1 can otherwise read. It has no
/// effect on its receiver, and tells no secret.
pub(super) fn question(ours: &Hello, level: Level) -> Hello {
    Hello {
        node: NO_NUMBER,
        instance: 1,
        hash_secret: None,
        ring: RingSummary { level, ..RingSummary::default() },
        // Without this, the receiver would log the sender as release 0.1.
        admission: Admission { refused: true, ..Admission::default() },
        shared: Shared { eventual: EventualKeyspaces::default(), ..ours.shared.clone() },
        ..ours.clone()
    }
}

/// Answers a dialer of another protocol with a head, in which every release finds the version.
pub(super) async fn refuse(stream: &mut Stream, head: [u8; HEAD_BYTES]) {
    let mut ours = MAGIC.to_vec();
    put_u16(&mut ours, VERSION);
    put_u16(&mut ours, 0);
    // The other side may be gone.
    if stream.write_all(&ours).await.is_ok() && stream.flush().await.is_ok() {
        // Closing with unread bytes would reset the connection, and might lose the reply.
        let body = u16::from_le_bytes([head[6], head[7]]);
        let _ = stream.read_exact(&mut vec![0; usize::from(body) + 4]).await;
    }
}

fn log(host: IpAddr, theirs: &str, advice: &str) {
    /// A new node asks its peers before it has its links, so the process keeps this list.
    static LOGGED: Mutex<BTreeSet<(IpAddr, String)>> = Mutex::new(BTreeSet::new());
    let mut logged = lock(&LOGGED);
    if logged.len() < MAX_LOGGED && logged.insert((host, theirs.to_owned())) {
        let release = driftless_core::VERSION;
        let Level(lowest) = Level::LOWEST;
        let Level(highest) = Level::SPOKEN;
        let ours = format!("release {release}: protocol {VERSION}, levels {lowest} to {highest}");
        tracing::error!(%host, theirs, ours, "a node has an incompatible version: {advice}");
    }
}
