//! Sessions with TTLs. Users log in, come back and log out.
//!
//! Verdict: a session lives until its logout and no longer, and its TTL runs down with real time.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use redis::pipe;

use super::{Client, Reply, Workload, ttl_ms};
use crate::harness::lock;

/// With more sessions than this, users log out.
const MAX: usize = 60;
/// Each failover may add a message delay to a TTL, which is long on a busy machine.
const TOLERANCE_MS: i64 = 10_000;

#[derive(Default)]
pub(super) struct Sessions {
    is_eventual: bool,
    next: AtomicU64,
    /// The sessions that no client is using.
    live: Mutex<Vec<Session>>,
    ended: Mutex<Vec<String>>,
}

struct Session {
    key: String,
    /// Its TTL began between these times.
    sent: Instant,
    acknowledged: Instant,
    /// Whether every node has shown it. An eventual delete covers only what its replica has.
    is_everywhere: bool,
}

impl Sessions {
    pub(super) fn new(is_eventual: bool) -> Self {
        Self { is_eventual, ..Self::default() }
    }

    fn ttl_ms(&self) -> i64 {
        ttl_ms(8, self.is_eventual)
    }

    fn log_in(&self, client: &mut Client<'_>) -> Reply {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let key = format!("session:{number}");
        let sent = Instant::now();
        if number.is_multiple_of(2) {
            client.ask::<()>("SET", (&key, "ann", "PX", self.ttl_ms()))?;
        } else {
            let mut both = pipe();
            both.atomic().hset(&key, "user", "ann").pexpire(&key, self.ttl_ms());
            client.send::<()>("EXEC", &both)?;
        }
        let acknowledged = Instant::now();
        let is_everywhere = !self.is_eventual;
        lock(&self.live).push(Session { key, sent, acknowledged, is_everywhere });
        Ok(())
    }

    fn come_back(&self, client: &mut Client<'_>, session: Session) -> Reply {
        let asked = Instant::now();
        let left_ms = client.ask("PTTL", &session.key)?;
        match self.wrong(&session, asked, left_ms) {
            Some(wrong) if session.is_everywhere => client.harm(wrong),
            _ if session.is_everywhere && client.draw(3) == 0 => {
                client.ask::<()>("DEL", &session.key)?;
                lock(&self.ended).push(session.key);
            }
            _ => lock(&self.live).push(session),
        }
        Ok(())
    }

    /// Judges a reply to PTTL.
    fn wrong(&self, session: &Session, asked: Instant, left_ms: i64) -> Option<String> {
        let min = self.ttl_ms() - session.sent.elapsed().as_millis() as i64 - TOLERANCE_MS;
        let max = self.ttl_ms() - (asked - session.acknowledged).as_millis() as i64 + TOLERANCE_MS;
        match left_ms {
            -2 => Some(format!("{} is gone, {} s before its time", session.key, min / 1_000)),
            // An eventual TTL follows the wall clock through its steps.
            0.. if self.is_eventual || (min..=max).contains(&left_ms) => None,
            _ => Some(format!("{} has a TTL of {left_ms} ms, not {min} to {max}", session.key)),
        }
    }
}

impl Workload for Sessions {
    fn is_eventual(&self) -> bool {
        self.is_eventual
    }

    fn run(&self, _role: usize, client: &mut Client<'_>) {
        client.repeat(|client| {
            let mut live = lock(&self.live);
            let session = (live.len() > MAX).then(|| live.swap_remove(client.draw(MAX)));
            drop(live);
            match session {
                Some(session) => self.come_back(client, session),
                None => self.log_in(client),
            }
        });
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        let mut live = lock(&self.live);
        let ended = std::mem::take(&mut *lock(&self.ended));
        let mut reads = pipe();
        let mut ttls = Vec::new();
        for key in live.iter().map(|it| &it.key).chain(&ended) {
            reads.pttl(key);
        }
        for judge in judges {
            judge.verify(|judge| {
                let asked = Instant::now();
                ttls = judge.send::<Vec<i64>>("PTTL", &reads)?;
                let back = ended.iter().zip(&ttls[live.len()..]).find(|(_, ttl)| **ttl != -2);
                let wrong =
                    live.iter().zip(&ttls).find_map(|(it, ttl)| self.wrong(it, asked, *ttl));
                Ok(wrong.or(back.map(|(key, _)| format!("{key} is back after its logout"))))
            })?;
        }
        // A lost session counts against one event only.
        let mut ttls = ttls.into_iter();
        live.retain(|_| ttls.next() != Some(-2));
        for session in live.iter_mut() {
            session.is_everywhere = true;
        }
        Ok(())
    }
}
