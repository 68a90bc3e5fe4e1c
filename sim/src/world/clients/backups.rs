//! Clients that read backups, and tellers, who meanwhile make transfers between accounts.
//!
//! An account is a list of the numbers of its writes. A transfer is two writes, and the second one
//! waits for the answer to the first.

use std::collections::BTreeSet;

use driftless_core::Keyspace;
use driftless_core::ids::KEYSPACES;
use driftless_core::resp::{Value, decode};
use driftless_core::store::{Kind, Store};

use super::other_commands::OnAnswer;
use crate::check::liveness::LIVENESS;
use crate::check::one_moment::{self, Backup};
use crate::coverage::Situation;
use crate::queue::{MS, SECOND, Time};
use crate::world::{SimEvent, World};

const TELLERS: usize = 2;
/// The number of accounts, and the start of their names.
const ACCOUNTS: u64 = 16;
const PREFIX: &str = "account:";

/// The task of such a client.
#[derive(Debug)]
pub(in crate::world) enum Banker {
    /// With whether a transfer is half done.
    Teller(bool),
    /// With the backup that it is reading.
    Reader(Option<Box<Reading>>),
}

/// A backup whose last page is missing.
#[derive(Debug)]
pub(in crate::world) struct Reading {
    backup: Backup,
    /// The pages since the last whole key.
    pages: Store,
    keys: BTreeSet<(Keyspace, Vec<u8>)>,
}

/// The meaning of an answer to such a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::world) enum BankAnswer {
    Written(u64),
    LastWrite,
    Begun,
    Page,
}

impl World {
    /// Adds the readers of the workload, and their tellers.
    pub(in crate::world) fn add_bankers(&mut self) {
        let readers = self.options.workload.backups;
        let tellers = (0..TELLERS).filter(|_| readers > 0).map(|_| Banker::Teller(false));
        for banker in tellers.chain((0..readers).map(|_| Banker::Reader(None))) {
            let client = self.add_client();
            self.start_listening(client);
            self.clients[client].banker = Some(banker);
        }
    }

    /// Such a client acts. It keeps its connection, unless an answer takes too long.
    pub(super) fn banker_acts(&mut self, client: usize) {
        let (now, mut pause) = (self.now, MS);
        if let Some(since) = self.clients[client].oldest_pending() {
            if now >= since + self.options.workload.patience {
                self.disconnect_client(client);
            }
            // Most answers come soon.
            pause = pause.max((now - since) / 4);
        } else if self.settling {
            return self.disconnect_client(client);
        } else if now < self.quiet_until || self.connection(client).is_none() {
            self.connect_banker(client);
            pause = 50 * MS;
        } else if let Some(Banker::Teller(_)) = self.clients[client].banker {
            pause = self.transfer(client);
        } else {
            pause = self.read_backup(client);
        }
        self.queue.push(now + pause, SimEvent::Client { client: client as u32 });
    }

    fn connect_banker(&mut self, client: usize) {
        let node = self.chances.backups.up_to(self.nodes.len() as u64 - 1) as usize;
        let machine = &self.nodes[node];
        if self.now >= self.quiet_until && machine.up && !machine.retiring && !machine.abandoned {
            let state = &mut self.clients[client];
            match &mut state.banker {
                Some(Banker::Reader(reading)) => *reading = None,
                // A follower may show a write before its leader has answered it.
                _ => state.read_only = self.chances.backups.chance(1, 3),
            }
            self.connect(client, node);
        }
    }

    /// Sends a half of a transfer, or looks at an account. Returns the pause after that.
    fn transfer(&mut self, client: usize) -> Time {
        let chance = &mut self.chances.backups;
        let (account, looks) =
            (format!("{PREFIX}{}", chance.up_to(ACCOUNTS - 1)), chance.chance(1, 4));
        let Some(Banker::Teller(is_half_done)) = &mut self.clients[client].banker else {
            return MS;
        };
        *is_half_done ^= !looks;
        let pause = if *is_half_done { MS } else { chance.between(1, 60) * MS };
        let number = self.one_moment.next_number().to_string();
        let words = if looks { ["LINDEX", &account, "-1"] } else { ["RPUSH", &account, &number] };
        self.send_for_bank(client, &words);
        pause
    }

    /// Begins a backup, or asks for a page. Some readers stall, and some vanish.
    fn read_backup(&mut self, client: usize) -> Time {
        let is_reading = matches!(self.clients[client].banker, Some(Banker::Reader(Some(_))));
        match self.chances.backups.up_to(199) {
            0 => self.disconnect_client(client),
            1 => return self.chances.backups.between(100, 8_000) * MS,
            _ if is_reading => self.send_for_bank(client, &["BACKUP", "NEXT"]),
            2..50 => self.send_for_bank(client, &["BACKUP", "BEGIN"]),
            _ => return 100 * MS,
        }
        MS
    }

    fn send_for_bank(&mut self, client: usize, words: &[&str]) {
        let on_answer = self.on_bank_answer(client, words).expect("bankers send nothing else");
        let parts: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        self.send_unrecorded(client, &parts, on_answer);
    }

    /// Notes a command if it concerns accounts or backups. Scenarios send such commands too.
    pub(super) fn on_bank_answer(&mut self, client: usize, words: &[&str]) -> Option<OnAnswer> {
        Some(OnAnswer::Bank(match *words {
            ["RPUSH", account, number] if account.starts_with(PREFIX) => {
                let number = number.parse().ok()?;
                self.one_moment.sent(number);
                BankAnswer::Written(number)
            }
            ["LINDEX", account, _] if account.starts_with(PREFIX) => BankAnswer::LastWrite,
            ["BACKUP", "BEGIN"] => {
                // The reader of a backup knows no secret of the cluster.
                let (backup, pages) = (self.one_moment.begin(), Store::new(0));
                let reading = Reading { backup, pages, keys: BTreeSet::new() };
                self.clients[client].banker = Some(Banker::Reader(Some(Box::new(reading))));
                BankAnswer::Begun
            }
            ["BACKUP", "NEXT"] => BankAnswer::Page,
            _ => return None,
        }))
    }

    pub(super) fn bank_answered(&mut self, client: usize, meaning: BankAnswer, answer: &[u8]) {
        let Ok(Some((value, _))) = decode(answer) else { return };
        let outcome = match (meaning, value) {
            (BankAnswer::Written(number), Value::Integer(_)) => {
                return self.one_moment.known(number);
            }
            (BankAnswer::LastWrite, Value::Bulk(text)) => {
                return self.one_moment.known(number_in(text));
            }
            (BankAnswer::Written(_) | BankAnswer::LastWrite, _)
            | (BankAnswer::Begun, Value::Array(_)) => return,
            (BankAnswer::Page, Value::Array(mut parts)) => {
                match (&mut self.clients[client].banker, parts.nth(2)) {
                    (Some(Banker::Reader(Some(reading))), Some(Value::Bulk(chunk))) => {
                        reading.take(chunk)
                    }
                    _ => Err("a client has got a page of no backup".into()),
                }
            }
            (BankAnswer::Page, Value::Null) => self.end_backup(client),
            (BankAnswer::Begun | BankAnswer::Page, _) => {
                self.clients[client].banker = Some(Banker::Reader(None));
                return self.counts.coverage.reach(Situation::BackupFailed);
            }
        };
        if let Err(what) = outcome {
            self.report_violation(one_moment::NAME, what);
        }
    }

    fn end_backup(&mut self, client: usize) -> Result<(), String> {
        let banker = self.clients[client].banker.replace(Banker::Reader(None));
        let Some(Banker::Reader(Some(reading))) = banker else {
            return Err("a client has got the end of no backup".into());
        };
        self.counts.coverage.reach(Situation::BackupComplete);
        self.trace.note(self.now, format_args!("a backup has {} keys", reading.keys.len()));
        if !reading.pages.is_loaded() {
            return Err("a backup ends within a value".into());
        }
        self.one_moment.judge(&reading.backup)
    }

    /// In a scenario, one BACKUP NEXT reads all pages. Returns whether this answer is such a page.
    pub(super) fn take_page(&mut self, client: usize, answer: &[u8]) -> bool {
        let on_answer = OnAnswer::Bank(BankAnswer::Page);
        let state = &self.clients[client];
        let is_page =
            answer[0] == b'*' && state.pending.front().is_some_and(|it| it.on_answer == on_answer);
        if !is_page || state.name.is_none() {
            return false;
        }
        self.bank_answered(client, BankAnswer::Page, answer);
        self.send_unrecorded(client, &[b"BACKUP", b"NEXT"], on_answer);
        self.clients[client].pending.pop_back();
        true
    }

    /// Once a whole cluster has settled, a backup can take its moment.
    pub(in crate::world) fn check_backups(&mut self) {
        let is_reader = |client: &super::Client| matches!(client.banker, Some(Banker::Reader(_)));
        let Some(client) = self.clients.iter().position(is_reader) else { return };
        let is_whole = self.core().count() == self.nodes.len() && self.network.cut.is_empty();
        if !is_whole || self.violation().is_some() {
            return;
        }
        let client = self.named_client(&format!("reader {client}"));
        for _ in 0..5 {
            self.connect(client, 0);
            self.send_words(client, &["BACKUP", "BEGIN"]);
            self.run_while(self.now + 20 * SECOND, |world| !world.waits(client));
            if self.clients[client].last_answer.as_ref().is_some_and(|it| it.starts_with('[')) {
                return self.disconnect_client(client);
            }
            self.run_until(self.now + 5 * SECOND);
        }
        let answer = self.take_answer(client).unwrap_or_default();
        self.report_violation(LIVENESS, format!("a settled cluster makes no backup: {answer}"));
    }
}

impl Reading {
    /// Takes the chunk of a page. `Err` describes a violation.
    fn take(&mut self, chunk: &[u8]) -> Result<(), String> {
        self.pages.load_chunk(chunk).map_err(|_| "a page of a backup is malformed")?;
        if !self.pages.is_loaded() {
            return Ok(());
        }
        let (pages, mut outcome) = (std::mem::replace(&mut self.pages, Store::new(0)), Ok(()));
        for keyspace in (0..KEYSPACES).map(Keyspace) {
            pages.scan(keyspace, 0, usize::MAX, &mut |name, value| {
                if !self.keys.insert((keyspace, name.to_vec())) {
                    outcome = Err(format!("a backup has {} twice", name.escape_ascii()));
                }
                let account =
                    value.items(Kind::List).ok().filter(|_| name.starts_with(PREFIX.as_bytes()));
                for write in account.iter().flat_map(|account| account.iter()) {
                    self.backup.add(number_in(write));
                }
            });
        }
        outcome
    }
}

fn number_in(text: &[u8]) -> u64 {
    let number = str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    number.expect("accounts hold numbers")
}
