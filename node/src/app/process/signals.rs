//! The signals of a node, and of the commands that run nodes.
//!
//! The system drops a signal to process 1 that has no handler. So a node installs all handlers
//! before it begins to work.

use std::io;

use driftless::{disk, net, system};
use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};

/// Signals that would end a node by default. Closed terminals and tools that rotate logs send the
/// first three. A file at its limit of size sends the last one, and its write fails as well.
const HARMLESS: [Signal; 4] = [Signal::HUP, Signal::USR1, Signal::USR2, Signal::XFSZ];

/// Installs the handlers of a node. The future returns after the first signal to stop, even if that
/// has come before its first poll.
pub(crate) fn of_node() -> io::Result<impl Future<Output = io::Result<()>>> {
    let signal = first_to_stop()?;
    Ok(async move {
        signal.await;
        Ok(())
    })
}

/// The same, with that signal.
pub(crate) fn first_to_stop() -> io::Result<impl Future<Output = Signal>> {
    for harmless in HARMLESS {
        // The handler stays when its stream is dropped.
        drop(signal(SignalKind::from_raw(harmless.as_raw()))?);
    }
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        let signal = tokio::select! {
            biased;
            _ = interrupt.recv() => Signal::INT,
            _ = terminate.recv() => Signal::TERM,
        };
        disk::hold_new_files();
        signal
    })
}

/// Returns after a signal to stop, or when the terminal closes. Nodes outlive their terminal, so
/// the command that has started them must stop them.
pub(crate) async fn stop_or_hangup() -> io::Result<()> {
    if system::ignores_hangups() {
        return net::stop_signal().await;
    }
    let mut hangups = net::Hangups::listen()?;
    tokio::select! {
        biased;
        asked = net::stop_signal() => asked,
        () = hangups.next() => Ok(()),
    }
}
