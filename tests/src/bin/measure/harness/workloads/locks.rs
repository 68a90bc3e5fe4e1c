//! Locks, taken by SET NX and released by a script that compares the token.
//!
//! Verdict: a lock has one holder at a time, and stays with it until the release.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::{Client, Reply, Workload, ttl_ms};

const KEYS: [&str; 4] = ["lock:0", "lock:1", "lock:2", "lock:3"];
/// This lock is held through a whole round.
const LONG: &str = "lock:long";
const RELEASE: &str = "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end \
    return redis.call('DEL', KEYS[1])";

#[derive(Default)]
pub(super) struct Locks {
    have_ttls: bool,
    is_held: [AtomicBool; KEYS.len()],
    next_token: AtomicU64,
}

impl Locks {
    pub(super) fn new(have_ttls: bool) -> Self {
        Self { have_ttls, ..Self::default() }
    }

    /// Returns the token of the holder, if the lock is taken.
    fn acquire(&self, client: &mut Client<'_>, key: &str, token: &str) -> Reply<Option<String>> {
        client
            .ask("SET", (key, token, "NX", "GET", self.have_ttls.then(|| ("PX", ttl_ms(1, false)))))
    }
}

impl Workload for Locks {
    fn prepare(&mut self, client: &mut Client<'_>) -> Reply {
        self.is_held = Default::default();
        client.ask::<()>("DEL", (&KEYS, LONG))?;
        self.acquire(client, LONG, "judge").map(drop)
    }

    fn run(&self, _role: usize, client: &mut Client<'_>) {
        let own = format!("{}:", client.number);
        let mut held = None::<(usize, String)>;
        client.repeat(|client| {
            if let Some((at, token)) = held.take() {
                self.is_held[at].store(false, Ordering::SeqCst);
                return release(client, KEYS[at], &token);
            }
            let token = format!("{own}{}", self.next_token.fetch_add(1, Ordering::Relaxed));
            let at = client.draw(KEYS.len());
            match self.acquire(client, KEYS[at], &token)? {
                None if self.is_held[at].swap(true, Ordering::SeqCst) => {
                    client.harm(format!("{} has two holders", KEYS[at]));
                }
                None => held = Some((at, token)),
                Some(holder) if holder == token => client.harm("SET NX has run twice"),
                // A command without a reply has left it behind.
                Some(holder) if holder.starts_with(&own) => {
                    client.ask::<()>("EVAL", (RELEASE, 1, KEYS[at], holder))?;
                }
                Some(_) => (),
            }
            Ok(())
        });
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        release(&mut judges[0], LONG, "judge")
    }
}

fn release(client: &mut Client<'_>, key: &str, token: &str) -> Reply {
    if !client.ask::<bool>("EVAL", (RELEASE, 1, key, token))? {
        client.harm(format!("{key} has ended before its release"));
    }
    Ok(())
}
