//! An operator who deletes keys by mistake, again and again, and runs `driftless restore`. It goes
//! back to the start of the run, so the history has to outlast all events.
//!
//! Verdict: each restore succeeds, brings back all deleted keys, and overwrites no later value.

use std::process::Command;
use std::sync::atomic::Ordering;
use std::time::Duration;

use driftless::calendar;
use driftless::system::clock;
use driftless_core::WallTime;
use redis::{ErrorKind, RedisError, pipe};

use super::{Client, Reply, Workload};
use crate::harness::excuses::Excuse;
use crate::table::pause;

/// Enough keys to reach most partitions.
const KEYS: usize = 64;
/// The times in a log may be this far off after a failover.
const UNCERTAIN: Duration = Duration::from_secs(1);
/// The last line of a restore whose only doubt is about clocks. Its keys are checked all the same.
const AMBIGUOUS: &str = "may be incomplete: the last writes before that time are left out, \
                         because clocks differed\n";

#[derive(Default)]
pub(super) struct Restores {
    /// A time at which each key had its own name as its value.
    time: Option<WallTime>,
}

impl Restores {
    fn undo_a_mistake(&self, client: &mut Client<'_>) -> Reply {
        let mut expected = names();
        let later = client.draw(KEYS);
        let mut mistake = pipe();
        for name in &expected {
            mistake.del(name).ignore();
        }
        client.send::<()>("DEL", mistake.set(&expected[later], "later").ignore())?;
        "later".clone_into(&mut expected[later]);
        self.restore(client)?;
        let found: Vec<Option<String>> = client.ask("MGET", names())?;
        if let Some((found, due)) =
            found.iter().zip(&expected).find(|it| it.0.as_ref() != Some(it.1))
        {
            client.harm(format!("after a restore, a key has {found:?} instead of {due:?}"));
        }
        Ok(())
    }

    /// Runs the program of the client's node.
    fn restore(&self, client: &mut Client<'_>) -> Reply {
        let info: redis::InfoDict = client.ask("INFO", "server")?;
        let program = format!("/proc/{}/exe", info.get::<u32>("process_id").unwrap_or_default());
        let time = calendar::show(self.time.expect("the round was prepared"));
        let port = client.address().port().to_string();
        let round = client.round();
        let mut is_ambiguous = false;
        client.call("restore", |_| {
            let mut command = Command::new(program);
            command.args([
                "restore",
                "--yes",
                "--pattern=restored:*",
                "--until",
                &time,
                "-p",
                &port,
            ]);
            let output = command.output()?;
            if output.status.success() {
                return Ok(());
            }
            let said = [output.stdout, output.stderr].concat();
            let said = String::from_utf8_lossy(&said).into_owned();
            is_ambiguous =
                round.has_stepped_back.load(Ordering::SeqCst) && said.ends_with(AMBIGUOUS);
            // A full cache evicts all the time, which `restore` reports after its last write.
            let has_evicted = said.contains("keys were evicted during the restore");
            // So it does if a node has taken its count of evictions with it.
            let has_lost_count = said.contains("could not be asked may have evicted keys")
                && (round.stops_node.load(Ordering::SeqCst) || round.failure.get().is_some());
            if is_ambiguous || has_evicted || has_lost_count {
                return Ok(());
            }
            Err(RedisError::from((ErrorKind::Client, "it has failed", said)))
        })?;
        if is_ambiguous {
            client.excuse(Excuse::AmbiguousTime);
        }
        Ok(())
    }
}

impl Workload for Restores {
    fn roles(&self, _nodes: usize) -> Vec<usize> {
        vec![1]
    }

    /// Each restore copies and reads the logs of all nodes, with the writes of all workloads.
    fn is_slow(&self) -> bool {
        true
    }

    fn prepare(&mut self, client: &mut Client<'_>) -> Reply {
        if self.time.is_some() {
            return Ok(());
        }
        let written = names().iter().try_for_each(|name| client.ask("SET", (name, name)));
        pause(UNCERTAIN);
        self.time = Some(clock::wall());
        pause(UNCERTAIN);
        written
    }

    fn run(&self, _role: usize, client: &mut Client<'_>) {
        client.repeat(|client| self.undo_a_mistake(client));
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        self.undo_a_mistake(judges.last_mut().expect("a node runs"))
    }
}

fn names() -> Vec<String> {
    (0..KEYS).map(|number| format!("restored:{number}")).collect()
}
