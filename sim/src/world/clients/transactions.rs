//! Clients that use transactions: they count with WATCH, and write several keys together.

use driftless_core::resp::{Value, decode};

use crate::check::whole_transaction::{self, KEYS};
use crate::check::{Call, Kind, OperationId, Reply};
use crate::coverage::Situation;
use crate::world::World;
use crate::world::clients::other_commands::OnAnswer;
use crate::world::clients::reply::Answer;

/// What a client knows about its transaction.
#[derive(Debug, Default)]
pub(super) struct Transaction {
    /// The counter that it watches.
    counter: Option<String>,
    /// The commands of a scenario since MULTI.
    queued: Option<Vec<Vec<String>>>,
}

impl World {
    /// Begins to count, or writes or reads several keys together.
    pub(in crate::world) fn send_transaction(&mut self, client: usize) {
        if self.is_counting(client) {
            // EXEC would forget the watched key.
            return;
        }
        let (counter, what) = (self.chances.extras.up_to(1), self.chances.extras.up_to(9));
        match what {
            0..5 => self.watch_counter(client, format!("n{counter}")),
            5..8 => self.write_together(client),
            _ => self.read_together(client, what == 8),
        }
    }

    /// Reads a counter that the client watches. The answer decides the next step.
    fn watch_counter(&mut self, client: usize, name: String) {
        self.send_unrecorded(client, &[b"WATCH", name.as_bytes()], OnAnswer::Watched);
        self.ask_one(client, Kind::Get, &name, false, 0);
        let pending = self.clients[client].pending.back_mut();
        pending.expect("it was just sent").on_answer = OnAnswer::Counted;
        self.clients[client].transaction.counter = Some(name);
    }

    /// Whether a client watches a counter and has not sent EXEC.
    pub(in crate::world) fn is_counting(&self, client: usize) -> bool {
        self.clients[client].transaction.counter.is_some()
    }

    /// The client watches the counter, unless the answer is an error.
    pub(in crate::world) fn watched(&mut self, client: usize, answer: &[u8]) {
        if answer.starts_with(b"-") {
            self.clients[client].transaction.counter = None;
        }
    }

    /// The client knows the counter, and sets it to the next number if no other client has.
    pub(in crate::world) fn counted(&mut self, client: usize, answer: &[u8]) {
        let number = match decode(answer) {
            Ok(Some((Value::Null, _))) => Some(0),
            Ok(Some((Value::Bulk(text), _))) => {
                std::str::from_utf8(text).ok().and_then(|text| text.parse::<i64>().ok())
            }
            _ => None,
        };
        let name = self.clients[client].transaction.counter.take();
        let Some((name, number)) = name.zip(number) else {
            return self.send_unrecorded(client, &[b"UNWATCH"], OnAnswer::Nothing);
        };
        let (key, sum) = (name.as_bytes(), number + 1);
        self.send_unrecorded(client, &[b"MULTI"], OnAnswer::Nothing);
        let text = sum.to_string();
        self.send_unrecorded(client, &[b"SET", key, text.as_bytes()], OnAnswer::Nothing);
        let call = Call { kind: Kind::Increment, key, argument: &[], number: 1 };
        let first = self.invoke(client, &call);
        self.send_command(client, &[b"EXEC"], (first, 1), String::new());
        let pending = self.clients[client].pending.back_mut();
        pending.expect("it was just sent").on_answer = OnAnswer::Executed(sum);
    }

    /// The answer to EXEC as that of INCR: the new number, or a refusal if another client was
    /// faster.
    pub(super) fn outcome_of_exec(&mut self, sum: i64, answer: Answer) -> Answer {
        match answer {
            Answer::Many(replies) if replies == [Reply::Ok] => Answer::One(Reply::Integer(sum)),
            Answer::Many(_) | Answer::One(Reply::Nil) => {
                self.counts.coverage.reach(Situation::WatchedKeyChanged);
                Answer::One(Reply::Refused)
            }
            other @ Answer::One(_) => other,
        }
    }

    fn write_together(&mut self, client: usize) {
        let value = self.value();
        self.send_unrecorded(client, &[b"MULTI"], OnAnswer::Nothing);
        for name in KEYS {
            self.send_unrecorded(client, &[b"SET", name.as_bytes(), &value], OnAnswer::Nothing);
        }
        self.send_unrecorded(client, &[b"EXEC"], OnAnswer::Nothing);
        self.pool.give(value);
    }

    fn read_together(&mut self, client: usize, at_once: bool) {
        let [a, b, c] = KEYS.map(str::as_bytes);
        if at_once {
            return self.send_unrecorded(client, &[b"MGET", a, b, c], OnAnswer::Together);
        }
        self.send_unrecorded(client, &[b"MULTI"], OnAnswer::Nothing);
        for name in [a, b, c] {
            self.send_unrecorded(client, &[b"GET", name], OnAnswer::Nothing);
        }
        self.send_unrecorded(client, &[b"EXEC"], OnAnswer::Together);
    }

    /// A client has read the keys that are written together.
    pub(in crate::world) fn read_whole(&mut self, client: usize, answer: &[u8]) {
        if let Some(what) = whole_transaction::judge(answer) {
            self.report_violation(whole_transaction::NAME, format!("client {client}: {what}"));
        }
    }

    /// The operations of a scenario's command in the history, if it knows their kind. Those of a
    /// transaction begin with EXEC.
    pub(super) fn operations_of(&mut self, client: usize, words: &[&str]) -> (OperationId, u32) {
        let queued = &mut self.clients[client].transaction.queued;
        let commands = match (words[0].to_ascii_uppercase().as_str(), &mut *queued) {
            ("MULTI", None) => {
                *queued = Some(Vec::new());
                Vec::new()
            }
            ("EXEC" | "DISCARD" | "RESET", _) => {
                let commands = queued.take().unwrap_or_default();
                if words[0].eq_ignore_ascii_case("EXEC") { commands } else { Vec::new() }
            }
            (_, Some(queued)) => {
                queued.push(words.iter().map(ToString::to_string).collect());
                Vec::new()
            }
            (_, None) => vec![words.iter().map(ToString::to_string).collect()],
        };
        let parts: Vec<Vec<&[u8]>> =
            commands.iter().map(|words| words.iter().map(String::as_bytes).collect()).collect();
        self.record_scripted(client, &parts, words[0].eq_ignore_ascii_case("EXEC"))
    }
}
