//! Lets the host save when a client or a save rule asks for it, and reports the outcomes to the
//! engine.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use driftless_core::command::connection::Saves;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::Handle;
use super::changes::Changes;
use crate::inbox::Note;
use crate::net;
use crate::standalone::{Occasion, Save};
use crate::system::clock;

/// The time between two looks at the save rules.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The same after a failed save, as in Redis.
const RETRY_AFTER: Duration = Duration::from_secs(5);

pub(super) struct Saver {
    handle: Handle,
    /// It is locked during a save, so an older dump never replaces a newer one.
    state: Mutex<State>,
}

struct State {
    saves: Saves,
    changes: Changes,
    /// The changes that the last good save may lack, and its end.
    unsaved: u64,
    saved_at: Instant,
    /// Whether the final save is done. The stop would cut off any other.
    has_ended: bool,
}

impl Saver {
    /// Tells the engine that it may ask for saves, and carries those out from now on.
    pub(super) async fn start(handle: Handle) -> Arc<Self> {
        // As in Redis, LASTSAVE begins with the start.
        let saves = Saves { last_at: Some(clock::wall()), ..Saves::default() };
        let mut changes = Changes::default();
        changes.take(&handle).await;
        let state = State {
            saves: saves.clone(),
            changes,
            unsaved: 0,
            saved_at: Instant::now(),
            has_ended: false,
        };
        let saver = Arc::new(Self { handle, state: Mutex::new(state) });
        saver.report(&saves);
        net::spawn(saver.clone().keep_saving());
        saver
    }

    /// Writes the files that the host wants on this occasion, if any.
    pub(super) async fn save_for(&self, occasion: Occasion) -> io::Result<()> {
        match self.handle.host.plan(occasion) {
            Some(save) => self.save(save).await,
            None => Ok(()),
        }
    }

    async fn keep_saving(self: Arc<Self>) {
        let mut pause = LOOK_EVERY;
        loop {
            let occasion = match timeout(pause, self.handle.status.backups.wanted.notified()).await
            {
                Ok(()) => Occasion::Request,
                Err(_) => self.look().await,
            };
            // The engine and the log have the error.
            pause = if self.save_for(occasion).await.is_ok() { LOOK_EVERY } else { RETRY_AFTER };
        }
    }

    async fn look(&self) -> Occasion {
        let state = &mut *self.state.lock().await;
        state.unsaved += state.changes.take(&self.handle).await;
        Occasion::Rules { seconds: state.saved_at.elapsed().as_secs(), changes: state.unsaved }
    }

    async fn save(&self, save: Save) -> io::Result<()> {
        let State { saves, changes, unsaved, saved_at, has_ended } = &mut *self.state.lock().await;
        if *has_ended {
            return Ok(());
        }
        *unsaved += changes.take(&self.handle).await;
        saves.begun += 1;
        self.report(saves);
        let begun = Instant::now();
        let outcome = self.handle.run(move |host, node| host.save(node, save)).await;
        saves.ended = saves.begun;
        saves.took_s = Some(begun.elapsed().as_secs());
        saves.error = outcome.as_ref().err().map(|it| it.to_string().replace(['\r', '\n'], " "));
        if let Some(error) = &saves.error {
            tracing::warn!(%error, "a save has failed");
        } else {
            *unsaved = 0;
            *saved_at = Instant::now();
            *has_ended = save.is_final;
        }
        if outcome.is_ok() && save.dump {
            saves.written += 1;
            saves.last_at = Some(clock::wall());
        }
        self.report(saves);
        outcome
    }

    fn report(&self, saves: &Saves) {
        for engine in &self.handle.engines {
            engine.push(Note::Saves(Box::new(saves.clone())));
        }
    }
}
