//! Password hashing at no cost: the hash of a password contains the password itself.

use driftless_core::{Given, Secret, SecretOutcome, SecretWork};

use crate::hardware::queue::MS;
use crate::machines::Machines;
use crate::machines::event::SimEvent;
use crate::machines::node::Input;
use crate::machines::rngs::Concern;

/// The shortest duration of a hash, and how much longer it may take.
const MIN: u64 = 5 * MS;
const SPREAD: u64 = 50 * MS;

impl Machines {
    /// Starts to hash the passwords that an engine asks about.
    pub(crate) fn hash_passwords(&mut self, node: usize, thread: usize, work: &SecretWork) {
        let machine = &mut self.nodes[node];
        let outcomes = work.secrets.iter().map(outcome).collect();
        machine.threads[thread].secrets.push_back((work.number, outcomes));
        let at = self.now + MIN + self.streams.of(Concern::Work(node)).up_to(SPREAD);
        let node = node as u8;
        let thread = thread as u8;
        let boot = machine.boot;
        self.queue.push(at, SimEvent::Secrets { node, thread, boot });
    }

    /// The oldest passwords have been hashed.
    pub(crate) fn secrets_done(&mut self, node: usize, thread: usize, boot: u32) {
        if self.nodes[node].boot != boot {
            return;
        }
        if let Some((number, outcomes)) = self.nodes[node].threads[thread].secrets.pop_front() {
            self.input(node, thread, Input::Secrets(number, outcomes));
        }
    }
}

fn outcome(secret: &Secret) -> SecretOutcome {
    let hash = match &secret.given {
        Given::Password(password) => format!("$sim${}", String::from_utf8_lossy(password)),
        Given::Sha256(hash) => format!("$sim${hash}"),
    };
    match secret.against.iter().position(|known| *known == hash) {
        None if secret.make => SecretOutcome::Hash(hash),
        found => SecretOutcome::Match(found),
    }
}
