//! Drives an [`Order`], for `driftless found`.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use driftless_core::start::{Order, Progress, Question, Refusal};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::Guard;
use super::admit::NO_NUMBER;
use super::greeting::time_since;
use super::inquiry::{Asked, Asker};
use super::join::{ASK_EVERY, hello_of, settings_to_ask};
use crate::error::NodeError;
use crate::settings::Flags;
use crate::tls::Tls;

/// Orders the founding of a cluster, and waits for it. Returns a sentence about the outcome.
///
/// The flags supply the secret and the certificates. Without `addresses`, the order goes to the
/// node that they describe, and to its peers.
pub async fn found(flags: &Flags, addresses: Vec<String>) -> Result<String, NodeError> {
    let settings = settings_to_ask(flags)?;
    let mut addresses = addresses;
    if addresses.is_empty() {
        addresses.clone_from(&settings.own.peers);
        addresses.extend((!flags.asks_for_number()).then(|| settings.advertised.to_string()));
    }
    let asker = Asker {
        guard: &Guard::new(&settings, true),
        tls: &*Tls::new(&settings)?,
        limit: Duration::from_millis(settings.own.connect_timeout_ms),
        peers: &[],
    };
    let ours = hello_of(&settings, NO_NUMBER);
    let begun = Instant::now();
    let mut order = Order::new(addresses, time_since(begun));
    // A waiting node answers at all its ports, but a running one not at those for Redis clients.
    let mut node_addresses: BTreeMap<String, Vec<SocketAddr>> = BTreeMap::new();
    loop {
        let ask = async |question: Question| {
            let target = question.to.to_string();
            let asked = asker.ask(question.clone(), &ours).await;
            match node_addresses.get(&target).filter(|_| asked.greetings.is_empty()) {
                Some(known) => (target, asker.ask_at(known.clone(), question, &ours).await),
                None => (target, asked),
            }
        };
        let asked = join_all(order.questions().into_iter().map(ask)).await;
        let mut replies = Vec::new();
        let mut refused = None;
        for (target, Asked { reply, greetings, objection, .. }) in asked {
            replies.push(reply);
            refused = refused.or(objection);
            if !greetings.is_empty() {
                let addresses = greetings.iter().map(|(_, theirs)| theirs.hello.address);
                node_addresses.insert(target, addresses.collect());
            }
        }
        match order.decide(&replies, time_since(begun)) {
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
                let mut problem = refusal.to_string();
                let gave_up = matches!(refusal, Refusal::GaveUp(_));
                if let Some(objection) = refused.filter(|_| gave_up) {
                    problem = format!("this command {objection}");
                } else if gave_up && node_addresses.is_empty() {
                    problem +=
                        ". If the nodes run, give their ports for nodes, and their TLS flags";
                }
                return Err(NodeError::system("cannot found")(io::Error::other(problem)));
            }
            Progress::Waits(_) => sleep(ASK_EVERY).await,
        }
    }
}
