//! Workers that use a stream as their queue: they add entries, read them in a group, and
//! acknowledge or claim them.

use crate::check::delivered::{self, Delivered, STREAM};
use crate::check::losses::{Flight, Losses};
use crate::connections::Clients;
use crate::coverage::Situation;
use crate::workload::queues::{QueueReply, Queues};

/// A stream that does not exist until the end. One worker waits for it all the time.
pub(crate) const LAST: &str = "{s}last";

/// All that the checker was told. After a loss, a new checker hears it without the void replies.
#[derive(Debug, Default)]
pub(super) struct Transcript {
    lines: Vec<Line>,
    /// [`Losses::count`] when that was last done.
    losses: usize,
}

#[derive(Debug)]
enum Line {
    Command(Vec<String>),
    Reply { number: usize, bytes: Vec<u8>, flight: Flight, is_void: bool },
}

impl Line {
    fn tell(&mut self, checker: &mut Delivered, losses: &Losses) -> Result<(), String> {
        match self {
            Self::Command(words) => {
                _ = checker.sent(&words.iter().map(String::as_str).collect::<Vec<_>>());
            }
            Self::Reply { number, bytes, flight, is_void } => {
                *is_void = *is_void || losses.excuses(STREAM, *flight);
                if !*is_void {
                    return checker.replied(*number, bytes);
                }
                checker.replied_in_vain(*number, bytes);
            }
        }
        Ok(())
    }
}

impl Queues {
    /// Takes back the replies that new losses have made void.
    pub(crate) fn forget_lost_entries(&mut self, clients: &mut Clients<'_>) {
        let losses = clients.checkers.losses().count_of("");
        if std::mem::replace(&mut self.transcript.losses, losses) == losses {
            return;
        }
        self.delivered = Delivered::default();
        let tell = |line: &mut Line| line.tell(&mut self.delivered, clients.checkers.losses());
        if let Err(what) = self.transcript.lines.iter_mut().try_for_each(tell) {
            clients.report_violation(delivered::NAME, what);
        }
    }

    /// A worker sends its next command.
    pub(super) fn use_stream(&mut self, client: usize, clients: &mut Clients<'_>) {
        if clients.connections.clients.iter().rposition(|client| client.works) == Some(client) {
            let parts = ["XREAD", "BLOCK", "0", "STREAMS", LAST, "0"].map(str::as_bytes);
            return clients.send_unrecorded(client, &parts, QueueReply::Woken);
        }
        self.forget_lost_entries(clients);
        let rng = &mut clients.machines.rngs.queues;
        let known = &self.delivered;
        let count = rng.between(1, 5);
        let block = [2, 50, 1_000][rng.up_to(2) as usize];
        let group = format!("XREADGROUP GROUP g c{client} COUNT {count}");
        let line = match (rng.up_to(11), known.pending().next_back()) {
            _ if !known.has_group() => format!("XGROUP CREATE {STREAM} g 0 MKSTREAM"),
            (0..=3, Some(id)) => format!("XACK {STREAM} g {id}"),
            (4 | 5, _) => format!("{group} BLOCK {block} STREAMS {STREAM} >"),
            (6, _) => format!("{group} STREAMS {STREAM} 0"),
            (7, _) => format!("XAUTOCLAIM {STREAM} g c{client} {block} 0 COUNT {count}"),
            (8, _) => format!("XREAD BLOCK {block} STREAMS {STREAM} {}", known.last_id()),
            _ => format!("XADD {STREAM} * n {}", known.requests()),
        };
        self.send_to_stream(client, &line, clients);
    }

    pub(crate) fn send_to_stream(&mut self, client: usize, line: &str, clients: &mut Clients<'_>) {
        let words: Vec<&str> = line.split(' ').collect();
        let on_reply = self.on_stream_reply(&words);
        let parts: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        clients.send_unrecorded(client, &parts, on_reply);
    }

    /// Tells the checker of a command that is about to be sent.
    pub(crate) fn on_stream_reply(&mut self, words: &[&str]) -> QueueReply {
        let Some(number) = self.delivered.sent(words) else { return QueueReply::Nothing };
        self.transcript.lines.push(Line::Command(words.iter().map(ToString::to_string).collect()));
        QueueReply::Stream(number)
    }

    /// The reply to a command on the stream leaves a node.
    pub(super) fn check_delivery(
        &mut self,
        client: usize,
        number: usize,
        reply: &[u8],
        clients: &mut Clients<'_>,
    ) {
        self.forget_lost_entries(clients);
        let bytes = reply.to_vec();
        let flight = clients.flight(client);
        let mut line = Line::Reply { number, bytes, flight, is_void: false };
        let verdict = line.tell(&mut self.delivered, clients.checkers.losses());
        self.transcript.lines.push(line);
        match verdict {
            Ok(()) if reply == b":1\r\n" => {
                clients.counts.coverage.reach(Situation::EntryAcknowledged);
            }
            Ok(()) => {}
            Err(what) => clients.report_violation(delivered::NAME, what),
        }
    }
}
