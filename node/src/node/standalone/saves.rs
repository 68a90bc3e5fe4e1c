//! Passes SAVE and BGSAVE on to the host, and reports their outcomes to the engine.

use driftless_core::command::connection::Saves;

use super::Handle;
use crate::clock;
use crate::inbox::Note;

/// Tells the engine at once that it may ask for saves. The future then carries them out.
pub(super) fn serve(handle: Handle) -> impl Future<Output = ()> {
    // As in Redis, LASTSAVE begins with the start.
    let mut saves = Saves { last_at: Some(clock::wall()), ..Saves::default() };
    report(&handle, &saves);
    async move {
        loop {
            handle.status.backups.wanted.notified().await;
            saves.begun += 1;
            report(&handle, &saves);
            let begun = clock::wall();
            let outcome = handle.run(|host, node| host.save(node)).await;
            let now = clock::wall();
            saves.ended = saves.begun;
            saves.took_s = Some(now.0.saturating_sub(begun.0) / 1_000);
            saves.error = outcome.err().map(|error| error.to_string().replace(['\r', '\n'], " "));
            if let Some(error) = &saves.error {
                tracing::warn!(%error, "a save has failed");
            } else {
                saves.written += 1;
                saves.last_at = Some(now);
            }
            report(&handle, &saves);
        }
    }
}

fn report(handle: &Handle, saves: &Saves) {
    for engine in &handle.engines {
        engine.push(Note::Saves(Box::new(saves.clone())));
    }
}
