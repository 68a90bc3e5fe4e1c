//! Scripts and a function that are loaded once, and then called by their names.
//!
//! Verdict: they stay loaded, each call runs once, and no reader sees half of one.

use super::ledger::Counts;
use super::{Client, Reply, Workload};

const KEYS: usize = 8;
const WRITE: &str = "redis.call('INCR', KEYS[2]) return redis.call('INCR', KEYS[1])";
const READ: &str = "return {redis.call('GET', KEYS[1]) or 0, redis.call('GET', KEYS[2]) or 0}";

#[derive(Default)]
pub(super) struct Scripts {
    /// The digests of [`WRITE`] and [`READ`].
    digests: Vec<String>,
    counts: Counts,
}

impl Workload for Scripts {
    fn prepare(&mut self, client: &mut Client<'_>) -> Reply {
        if self.digests.is_empty() {
            self.digests =
                [WRITE, READ].map(|it| sha1_smol::Sha1::from(it).digest().to_string()).into();
            let function = format!("redis.register_function('spend', function(KEYS) {WRITE} end)");
            client.ask::<()>("FUNCTION", ("LOAD", format!("#!lua name=quotas\n{function}")))?;
            client.ask::<()>("SCRIPT", ("LOAD", WRITE))?;
            client.ask::<()>("SCRIPT", ("LOAD", READ))?;
        }
        Ok(())
    }

    fn run(&self, _role: usize, client: &mut Client<'_>) {
        client.repeat(|client| {
            let key = &format!("{{quota:{}:{}}}", client.draw(KEYS), client.number);
            let keys = (2, key, format!("{key}:copy"));
            let reply = match client.draw(3) {
                0 => client.ask("EVALSHA", (&self.digests[0], keys)),
                1 => client.ask("FCALL", ("spend", keys)),
                _ => {
                    let [value, copy]: [u64; 2] =
                        client.ask("EVALSHA_RO", (&self.digests[1], keys))?;
                    if value != copy {
                        client.harm(format!("{key} is {value}, but its copy is {copy}"));
                    }
                    self.counts.observe(client, key, value);
                    return Ok(());
                }
            };
            self.counts.add(key, &reply);
            reply.map(|value| self.counts.observe(client, key, value))
        });
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        self.counts.verify(judges)
    }
}
