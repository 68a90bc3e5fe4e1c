//! Drives an [`Order`], for `driftless found`.

use std::io;
use std::time::{Duration, Instant};

use driftless_core::start::{Order, Progress};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::Guard;
use super::admit::NO_NUMBER;
use super::greeting::time_since;
use super::inquiry::Asker;
use super::join::{ASK_EVERY, hello_of, settings_to_ask};
use crate::error::NodeError;
use crate::settings::{Extras, Flags};
use crate::tls::Tls;

/// Orders the founding of a cluster, and waits for it. Returns a sentence about the outcome.
///
/// The flags supply the secret and the certificates. Without `addresses`, the order goes to the
/// node that they describe, and to its peers.
pub async fn found(
    flags: &Flags,
    extras: &Extras,
    addresses: Vec<String>,
) -> Result<String, NodeError> {
    let settings = settings_to_ask(flags)?;
    let mut addresses = addresses;
    if addresses.is_empty() {
        addresses.clone_from(&settings.own.peers);
        addresses.extend((!flags.asks_for_number()).then(|| settings.advertised.to_string()));
    }
    let asker = Asker {
        guard: &Guard::new(&settings, true),
        tls: &*Tls::with(&settings, extras)?,
        limit: Duration::from_millis(settings.own.connect_timeout_ms),
        peers: &[],
    };
    let ours = hello_of(&settings, NO_NUMBER);
    let begun = Instant::now();
    let mut order = Order::new(addresses, time_since(begun));
    loop {
        let asked = join_all(order.questions().into_iter().map(|it| asker.ask(it, &ours))).await;
        let answers: Vec<_> = asked.into_iter().map(|it| it.answer).collect();
        match order.decide(&answers, time_since(begun)) {
            Progress::Founded { has_existed: true, .. } => {
                return Ok("the cluster is founded already; nothing has changed".to_owned());
            }
            Progress::Founded { founders: 1, .. } => {
                return Ok("founded a cluster of 1 node".into());
            }
            Progress::Founded { founders, .. } => {
                return Ok(format!("founded a cluster of {founders} nodes"));
            }
            Progress::Fails(refusal) => {
                return Err(NodeError::system("cannot found")(io::Error::other(
                    refusal.to_string(),
                )));
            }
            _ => sleep(ASK_EVERY).await,
        }
    }
}
