//! Passes the wishes for a save on to the host, and reports their outcomes to the engine.

use std::io;
use std::sync::Arc;

use driftless_core::command::connection::Saves;
use tokio::sync::Mutex;

use super::Handle;
use crate::inbox::Note;
use crate::standalone::Occasion;
use crate::{clock, net};

pub(super) struct Saver {
    handle: Handle,
    /// It is locked during a save, so an older dump never replaces a newer one.
    saves: Mutex<Saves>,
}

impl Saver {
    /// Tells the engine that it may ask for saves, and carries those out from now on.
    pub(super) fn start(handle: Handle) -> Arc<Self> {
        // As in Redis, LASTSAVE begins with the start.
        let saves = Saves { last_at: Some(clock::wall()), ..Saves::default() };
        let saver = Arc::new(Self { handle, saves: Mutex::new(saves.clone()) });
        saver.report(&saves);
        let this = saver.clone();
        net::spawn(async move {
            loop {
                this.handle.status.backups.wanted.notified().await;
                // The engine and the log have the error.
                _ = this.save(Occasion::Request).await;
            }
        });
        saver
    }

    pub(super) async fn save(&self, occasion: Occasion) -> io::Result<()> {
        let mut saves = self.saves.lock().await;
        saves.begun += 1;
        self.report(&saves);
        let begun = clock::wall();
        let outcome = self.handle.run(move |host, node| host.save(node, occasion)).await;
        let now = clock::wall();
        saves.ended = saves.begun;
        saves.took_s = Some(now.0.saturating_sub(begun.0) / 1_000);
        saves.error = outcome.as_ref().err().map(|it| it.to_string().replace(['\r', '\n'], " "));
        if let Some(error) = &saves.error {
            tracing::warn!(%error, "a save has failed");
        } else {
            saves.written += 1;
            saves.last_at = Some(now);
        }
        self.report(&saves);
        outcome
    }

    fn report(&self, saves: &Saves) {
        for engine in &self.handle.engines {
            engine.push(Note::Saves(Box::new(saves.clone())));
        }
    }
}
