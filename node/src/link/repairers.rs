//! Asks for the members that can repair a node which lacks files. See [`Vetting::has_repairers`].
//!
//! [`Vetting::has_repairers`]: driftless_core::start::Vetting::has_repairers

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;

use super::Links;

/// Pause before the peers are asked again.
const ASK_EVERY: Duration = Duration::from_millis(250);

impl Links {
    /// Returns once enough members serve to repair this node. `kept`: addresses beside those of
    /// the peers. Calls `waits` once, if they do not serve at the first attempt.
    pub(crate) async fn await_repairers(&self, kept: &[SocketAddr], waits: impl FnOnce()) {
        let questions = self.vet(|it| it.ask_for_repairers(kept));
        if questions.is_empty() {
            // The members will call, but there is nobody to ask.
            return;
        }
        let mut waits = Some(waits);
        loop {
            let replies = join_all(questions.iter().map(|it| self.reply(it.clone()))).await;
            if self.vet(|it| it.has_repairers(&replies)) {
                return;
            }
            if let Some(waits) = waits.take() {
                waits();
            }
            sleep(ASK_EVERY).await;
        }
    }
}
