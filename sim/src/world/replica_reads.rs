//! The line `read-after-wait` of a scenario, for [`crate::check::read_after_wait`].

use driftless_core::Keyspace;
use driftless_core::ids::Key;

use crate::check::read_after_wait;
use crate::coverage::rare::Rare;
use crate::world::World;

const KEY: &str = "waited";
/// A follower learns its freshness from the first reads.
const ROUNDS: u64 = 4;

impl World {
    /// Writes a key at its leader, and judges what its followers serve after WAIT.
    pub(crate) fn read_after_wait(&mut self) {
        let key = Key { keyspace: Keyspace(0), name: KEY.as_bytes() };
        let partition = self.machines.partitioning().home_of(key);
        let Some(leader) = self.leader(partition) else { return };
        let voters = self.machines.rings.newest().row(partition).voters().iter();
        let followers: Vec<_> =
            voters.map(|node| node.0 as usize - 1).filter(|node| *node != leader).collect();
        let writer = self.named_client("waiter");
        let mut readers = Vec::new();
        for node in followers {
            let reader = self.named_client(&format!("reader{}", node + 1));
            self.connections[reader].read_only = true;
            if !self.connect(reader, node) {
                return;
            }
            readers.push(reader);
        }
        if self.connect(writer, leader) {
            for round in 0..ROUNDS {
                self.write_and_read(&format!("round{round}"), writer, &readers);
            }
        }
        for client in readers.into_iter().chain([writer]) {
            clients!(self).disconnect_client(client);
        }
    }

    /// Users or a limit may refuse any of these commands. Then the round proves nothing.
    fn write_and_read(&mut self, value: &str, writer: usize, readers: &[usize]) {
        let all = readers.len().to_string();
        let written = self.ask_at_once(&[writer], &["SET", KEY, value]);
        if written != ["OK"] || self.ask_at_once(&[writer], &["WAIT", &all, "500"]) != [all] {
            return;
        }
        for read in self.ask_at_once(readers, &["GET", KEY]) {
            Rare::ReadFollowedWait.count_if(read == value);
            if read != value && (read == "nil" || read.starts_with("round")) {
                let what = format!("WAIT has confirmed {value}, but a follower serves {read}");
                self.report_violation(read_after_wait::NAME, what);
            }
        }
    }

    /// Sends a command from each client, and returns at the moment of the last reply.
    pub(super) fn ask_at_once(&mut self, clients: &[usize], words: &[&str]) -> Vec<String> {
        for &client in clients {
            self.take_reply(client);
            if self.connection(client).is_some() {
                self.send_words(client, words);
            }
        }
        let until = self.now() + 2 * self.options.timing.request_timeout.0;
        self.play_ready();
        while clients.iter().any(|client| self.waits(*client))
            && self.machines.queue.next_at().is_some_and(|at| at < until)
            && self.violation().is_none()
        {
            self.step();
        }
        let reply_of = |client: &usize| {
            let reply = self.last_reply(*client).filter(|_| !self.waits(*client));
            reply.unwrap_or_default()
        };
        clients.iter().map(reply_of).collect()
    }
}
