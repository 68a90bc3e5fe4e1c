//! Workers that use a stream as their queue: they add entries, read them in a group, and
//! acknowledge or claim them.

use super::other_commands::OnAnswer;
use crate::check::delivered::{self, STREAM};
use crate::check::liveness;
use crate::coverage::Situation;
use crate::queue::SECOND;
use crate::world::World;

/// A stream that does not exist until the end. One worker waits for it all the time.
const LAST: &str = "{s}last";

/// Tries to read the rest of the stream at the end.
const TRIES: usize = 20;

impl World {
    /// A worker sends its next command.
    pub(super) fn use_stream(&mut self, client: usize) {
        if self.clients.iter().rposition(|client| client.works) == Some(client) {
            let parts = ["XREAD", "BLOCK", "0", "STREAMS", LAST, "0"].map(str::as_bytes);
            return self.send_unrecorded(client, &parts, OnAnswer::Woken);
        }
        let (chance, known) = (&mut self.chances.queues, &self.delivered);
        let (count, block) = (chance.between(1, 5), [2, 50, 1_000][chance.up_to(2) as usize]);
        let group = format!("XREADGROUP GROUP g c{client} COUNT {count}");
        let line = match (chance.up_to(11), known.pending().next_back()) {
            _ if !known.has_group() => format!("XGROUP CREATE {STREAM} g 0 MKSTREAM"),
            (0..=3, Some(id)) => format!("XACK {STREAM} g {id}"),
            (4 | 5, _) => format!("{group} BLOCK {block} STREAMS {STREAM} >"),
            (6, _) => format!("{group} STREAMS {STREAM} 0"),
            (7, _) => format!("XAUTOCLAIM {STREAM} g c{client} {block} 0 COUNT {count}"),
            (8, _) => format!("XREAD BLOCK {block} STREAMS {STREAM} {}", known.last_id()),
            _ => format!("XADD {STREAM} * n {}", known.requests()),
        };
        self.send_to_stream(client, &line);
    }

    fn send_to_stream(&mut self, client: usize, line: &str) {
        let words: Vec<&str> = line.split(' ').collect();
        let on_answer = self.on_stream_answer(&words);
        let parts: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        self.send_unrecorded(client, &parts, on_answer);
    }

    /// Tells the checker of a command that is about to be sent.
    pub(super) fn on_stream_answer(&mut self, words: &[&str]) -> OnAnswer {
        self.delivered.sent(words).map_or(OnAnswer::Nothing, OnAnswer::Stream)
    }

    /// The answer to a command on the stream leaves a node.
    pub(super) fn check_delivery(&mut self, number: usize, answer: &[u8]) {
        match self.delivered.answered(number, answer) {
            Ok(()) if answer == b":1\r\n" => {
                self.counts.coverage.reach(Situation::EntryAcknowledged);
            }
            Ok(()) => {}
            Err(what) => self.report_violation(delivered::NAME, what),
        }
    }

    /// Once the cluster has settled, the group gets all entries, and waiting clients get new ones.
    pub(super) fn check_stream(&mut self) {
        let partition = self.partitioning().partition_of(STREAM.as_bytes());
        let is_sound = self.violation().is_none() && !self.checkers.keeps_wrong_keys(partition);
        if !is_sound || self.is_excused(delivered::NAME) || !self.delivered.has_group() {
            return;
        }
        self.run_until(self.now + 2 * SECOND);
        let core: Vec<usize> = self.core().collect();
        let [reader, writer] = [core[0], core[core.len() - 1]].map(|node| {
            let client = self.add_client();
            self.start_working(client);
            self.connect(client, node);
            client
        });
        let read = |id: &str| format!("XREADGROUP GROUP g last BLOCK 0 STREAMS {STREAM} {id}");
        for _ in 0..TRIES {
            if self.delivered.missing().is_some() && !self.waits(reader) {
                self.send_to_stream(reader, &format!("XREADGROUP GROUP g last STREAMS {STREAM} >"));
                self.send_to_stream(
                    reader,
                    &format!("XAUTOCLAIM {STREAM} g last 0 0 COUNT 100000"),
                );
            }
            self.run_while(self.now + 3 * SECOND, |world| !world.waits(reader));
        }
        if let Some(id) = self.delivered.missing().filter(|_| self.violation().is_none()) {
            return self
                .report_violation(delivered::NAME, format!("entry {id} is never delivered"));
        }
        self.send_to_stream(reader, &read(">"));
        self.run_until(self.now + SECOND / 10);
        for stream in [STREAM, LAST] {
            let add = format!("XADD {stream} * n last");
            self.insist(writer, |world| world.send_to_stream(writer, &add));
        }
        let forgotten = |world: &Self| {
            let mut clients = 0..world.clients.len();
            clients.find(|it| world.waits_until_end(*it) || *it == reader && world.waits(reader))
        };
        self.run_while(self.now + 5 * SECOND, |world| forgotten(world).is_none());
        if let Some(client) = forgotten(self).filter(|_| self.violation().is_none()) {
            let what = format!("client {client} waits for an entry that is there");
            self.report_violation(liveness::LIVENESS, what);
        }
    }
}
