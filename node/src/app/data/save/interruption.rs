//! Lets a save end in order after a signal to stop, so that it leaves no draft of a file, and no
//! parts in a bucket.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

use driftless::net;

use crate::app::process::signals;

/// The exit code after such a signal, as a shell gives it for Ctrl-C.
pub(super) const EXIT_CODE: u8 = 130;
/// The process ends after this long, or a second signal, even if a server or a pipe holds it up.
const GRACE: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(super) struct Interruption(Arc<AtomicBool>);

impl Interruption {
    pub(super) fn watch() -> io::Result<Self> {
        let has_come = Arc::<AtomicBool>::default();
        let shared = Arc::clone(&has_come);
        let (ready, is_ready) = channel();
        net::run_on_thread("signals".to_owned(), async move {
            // The first poll installs the handlers.
            let (signal, _) = tokio::join!(signals::stop_or_hangup(), async { ready.send(()) });
            if signal.is_ok() {
                shared.store(true, Ordering::Relaxed);
                eprintln!("Interrupted: removing what was saved so far");
                _ = tokio::time::timeout(GRACE, signals::stop_or_hangup()).await;
                std::process::exit(EXIT_CODE.into());
            }
        })?;
        is_ready.recv().map_err(io::Error::other)?;
        Ok(Self(has_come))
    }

    pub(super) fn has_come(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Fails after the signal.
    pub(super) fn check(&self) -> io::Result<()> {
        if self.has_come() { Err(io::Error::other("the save was interrupted")) } else { Ok(()) }
    }
}
