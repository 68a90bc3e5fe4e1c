//! Clients that read backups, and tellers, who meanwhile make transfers between accounts.
//!
//! An account is a list of the numbers of its writes. A transfer is two writes, and the second one
//! waits for the reply to the first.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::ids::KEYSPACES;
use driftless_core::placement::KeyspaceSet;
use driftless_core::resp::{Value, decode};
use driftless_core::store::{Store, Type};
use driftless_core::{Key, Keyspace};

use crate::check::as_modelled::observers::parts::{PageTime, Parts};
use crate::check::eventual::EventualBackup;
use crate::check::model::database::Database;
use crate::check::one_moment::{self, Backup, OneMoment};
use crate::check::strictly_serializable::BackedUp;
use crate::check::{Moment, as_modelled};
use crate::connections::Clients;
use crate::connections::client::role;
use crate::coverage::Situation;
use crate::hardware::queue::{MS, Time};
use crate::machines::rngs::Indices as _;
use crate::workload::Workload;
use crate::workload::per_client::PerClient;

const TELLERS: usize = 2;
/// The number of accounts, and the start of their names.
const ACCOUNTS: u64 = 16;
const PREFIX: &str = "account:";

/// The readers and tellers, and their checker.
#[derive(Debug, Default)]
pub(crate) struct Backups {
    bankers: PerClient<Banker>,
    one_moment: OneMoment,
    /// When each write was sent, and when it was answered.
    flights: BTreeMap<u64, (Moment, Moment)>,
}

/// The task of such a client.
#[derive(Debug)]
enum Banker {
    /// With whether a transfer is half done.
    Teller(bool),
    /// With the backup that it is reading.
    Reader(Option<Box<Reading>>),
}

/// A backup whose last page is missing.
#[derive(Debug)]
struct Reading {
    backup: Backup,
    /// The pages since the last whole key.
    pages: Store,
    parts: Parts,
    keys: BTreeSet<(Keyspace, Vec<u8>)>,
    /// Its keys in the keyspaces of the model.
    modelled: Database,
    crossing: BackedUp,
    eventual: EventualBackup,
    is_eventual_only: bool,
    /// When BACKUP BEGIN was sent, and when it was answered.
    begun: [Moment; 2],
}

/// The meaning of a reply to such a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BankReply {
    Written(u64),
    LastWrite,
    Begun,
    Page,
}

impl Reading {
    /// Takes the chunk of a page. `Err` describes a violation.
    fn take(&mut self, chunk: &[u8], time: PageTime) -> Result<(), String> {
        let read = self.pages.load_chunk(chunk).and_then(|()| self.parts.read(chunk, time));
        read.map_err(|_| "a page of a backup is malformed")?;
        if !self.pages.is_loaded() {
            return Ok(());
        }
        let pages = std::mem::replace(&mut self.pages, Store::new(0));
        let mut outcome = Ok(());
        for keyspace in (0..KEYSPACES).map(Keyspace) {
            pages.scan(keyspace, 0, usize::MAX, &mut |name, value| {
                if !self.keys.insert((keyspace, name.to_vec())) {
                    outcome = Err(format!("a backup has {} twice", name.escape_ascii()));
                }
                if !self.parts.take(&(keyspace.0, name.to_vec()), value, time) {
                    outcome = Err(format!("a backup has wrong parts of {}", name.escape_ascii()));
                }
                self.eventual.add(&pages, Key { keyspace, name });
                self.crossing.add(name, value.content);
                let account =
                    value.items(Type::List).ok().filter(|_| name.starts_with(PREFIX.as_bytes()));
                for write in account.iter().flat_map(|account| account.iter()) {
                    self.backup.add(number_in(write));
                }
            });
        }
        for (place, item) in as_modelled::keys_in(&pages, 0).iter() {
            self.modelled.put(place.clone(), Some(item.clone()));
        }
        outcome?;
        self.parts.is_empty().ok_or_else(|| "a backup has parts of a key that it lacks".into())
    }
}

impl Workload for Backups {
    type Tag = BankReply;

    /// Adds the readers of the workload, and their tellers.
    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        let readers = clients.options.workload.backups;
        let tellers = (0..TELLERS).filter(|_| readers > 0).map(|_| Banker::Teller(false));
        for banker in tellers.chain((0..readers).map(|_| Banker::Reader(None))) {
            let client = clients.add_listener();
            clients.connections[client].tasks |= role::BANKS;
            self.bankers[client] = Some(banker);
        }
    }

    /// Such a client acts. It keeps its connection, unless a reply takes too long.
    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        let now = clients.machines.now;
        let mut pause = MS;
        if let Some(since) = clients.connections[client].oldest_pending() {
            clients.time_out(client, since);
            // Most answers come soon.
            pause = pause.max((now - since) / 4);
        } else if clients.machines.settling {
            return clients.disconnect_client(client);
        } else if now < clients.machines.quiet_until
            || clients.connections.connection(client).is_none()
        {
            self.connect_banker(client, clients);
            pause = 50 * MS;
        } else if let Some(Banker::Teller(_)) = self.bankers[client] {
            pause = self.transfer(client, clients);
        } else {
            pause = self.read_backup(client, clients);
        }
        clients.act_after(client, pause);
    }

    fn replied(
        &mut self,
        client: usize,
        meaning: BankReply,
        reply: &[u8],
        clients: &mut Clients<'_>,
    ) {
        let Ok(Some((value, _))) = decode(reply) else { return };
        let outcome = match (meaning, value) {
            (BankReply::Written(number), Value::Integer(_)) => {
                self.flights.insert(number, clients.flight(client));
                return self.one_moment.known(number);
            }
            (BankReply::LastWrite, Value::Bulk(text)) => {
                return self.one_moment.known(number_in(text));
            }
            (BankReply::Written(_) | BankReply::LastWrite, _) => return,
            (BankReply::Begun, Value::Array(_)) => {
                if let Some(Banker::Reader(Some(reading))) = &mut self.bankers[client] {
                    reading.begun[1] = Moment(clients.machines.now);
                }
                return;
            }
            (BankReply::Page, Value::Array(mut parts)) => {
                match (&mut self.bankers[client], [(); 3].map(|()| parts.next())) {
                    (
                        Some(Banker::Reader(Some(reading))),
                        [
                            Some(Value::Integer(now)),
                            Some(Value::Integer(skew)),
                            Some(Value::Bulk(chunk)),
                        ],
                    ) => {
                        clients.check_page_time(reading.begun[0], now - skew);
                        reading.take(chunk, (now, skew))
                    }
                    _ => Err("a client has got a page of no backup".into()),
                }
            }
            (BankReply::Page, Value::Null) => self.end_backup(client, clients),
            (BankReply::Begun | BankReply::Page, _) => {
                clients.connections[client].tasks |= role::BANKS;
                self.bankers[client] = Some(Banker::Reader(None));
                return clients.counts.coverage.reach(Situation::BackupFailed);
            }
        };
        if let Err(what) = outcome {
            clients.report_violation(one_moment::NAME, what);
        }
    }

    /// In a scenario, one BACKUP NEXT reads all pages. Returns whether this reply is such a page.
    fn take_push(&mut self, client: usize, reply: &[u8], clients: &mut Clients<'_>) -> bool {
        let on_reply = BankReply::Page;
        let state = &clients.connections[client];
        let is_page =
            reply[0] == b'*' && state.pending.front().is_some_and(|it| it.tag() == Some(on_reply));
        if !is_page || state.name.is_none() {
            return false;
        }
        self.replied(client, BankReply::Page, reply, clients);
        clients.send_unrecorded(client, &[b"BACKUP", b"NEXT"], on_reply);
        clients.connections[client].pending.pop_back();
        true
    }
}

impl Backups {
    fn connect_banker(&mut self, client: usize, clients: &mut Clients<'_>) {
        let node = clients.machines.rngs.backups.index(clients.machines.nodes.len());
        if clients.machines.now >= clients.machines.quiet_until
            && clients.machines.nodes[node].takes_clients()
        {
            let state = &mut clients.connections[client];
            match &mut self.bankers[client] {
                Some(Banker::Reader(reading)) => *reading = None,
                // A follower may show a write before its leader has answered it.
                _ => state.read_only = clients.machines.rngs.backups.chance(1, 3),
            }
            clients.open(client, node);
        }
    }

    /// Sends a half of a transfer, or looks at an account. Returns the pause after that.
    fn transfer(&mut self, client: usize, clients: &mut Clients<'_>) -> Time {
        let rng = &mut clients.machines.rngs.backups;
        let account = format!("{PREFIX}{}", rng.up_to(ACCOUNTS - 1));
        let looks = rng.chance(1, 4);
        let Some(Banker::Teller(is_half_done)) = &mut self.bankers[client] else {
            return MS;
        };
        *is_half_done ^= !looks;
        let pause = if *is_half_done { MS } else { rng.between(1, 60) * MS };
        let number = self.one_moment.next_number().to_string();
        let words = if looks { ["LINDEX", &account, "-1"] } else { ["RPUSH", &account, &number] };
        self.send_for_bank(client, &words, clients);
        pause
    }

    /// Begins a backup, or asks for a page. Some readers stall, and some vanish.
    fn read_backup(&mut self, client: usize, clients: &mut Clients<'_>) -> Time {
        let is_reading = matches!(self.bankers[client], Some(Banker::Reader(Some(_))));
        match clients.machines.rngs.backups.up_to(199) {
            0 => clients.disconnect_client(client),
            1 => return clients.machines.rngs.backups.between(100, 8_000) * MS,
            _ if is_reading => self.send_for_bank(client, &["BACKUP", "NEXT"], clients),
            2..10 if !eventual_keyspaces(client, clients).is_empty() => {
                self.send_for_bank(client, &["BACKUP", "BEGIN", "EVENTUAL"], clients);
            }
            2..50 => self.send_for_bank(client, &["BACKUP", "BEGIN"], clients),
            _ => return 100 * MS,
        }
        MS
    }

    fn send_for_bank(&mut self, client: usize, words: &[&str], clients: &mut Clients<'_>) {
        let on_reply =
            self.on_bank_reply(client, words, clients).expect("bankers send nothing else");
        let parts: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        clients.send_unrecorded(client, &parts, on_reply);
    }

    /// Notes a command if it concerns accounts or backups. Scenarios send such commands too.
    pub(crate) fn on_bank_reply(
        &mut self,
        client: usize,
        words: &[&str],
        clients: &mut Clients<'_>,
    ) -> Option<BankReply> {
        Some(match *words {
            ["RPUSH", account, number] if account.starts_with(PREFIX) => {
                let number = number.parse().ok()?;
                self.one_moment.sent(number);
                self.flights.insert(number, (Moment(clients.machines.now), Moment(u64::MAX)));
                BankReply::Written(number)
            }
            ["LINDEX", account, _] if account.starts_with(PREFIX) => BankReply::LastWrite,
            ["BACKUP", "BEGIN"] | ["BACKUP", "BEGIN", "EVENTUAL"] => {
                let reading = Reading {
                    backup: self.one_moment.begin(),
                    // The reader of a backup knows no secret of the cluster.
                    pages: Store::new(0),
                    parts: Parts::default(),
                    keys: BTreeSet::new(),
                    modelled: Database::default(),
                    crossing: BackedUp::default(),
                    eventual: EventualBackup::new(eventual_keyspaces(client, clients)),
                    is_eventual_only: words.len() > 2,
                    begun: [Moment(clients.machines.now); 2],
                };
                clients.connections[client].tasks |= role::BANKS;
                self.bankers[client] = Some(Banker::Reader(Some(Box::new(reading))));
                BankReply::Begun
            }
            ["BACKUP", "NEXT"] => BankReply::Page,
            _ => return None,
        })
    }

    fn end_backup(&mut self, client: usize, clients: &mut Clients<'_>) -> Result<(), String> {
        clients.connections[client].tasks |= role::BANKS;
        let banker = self.bankers[client].replace(Banker::Reader(None));
        let Some(Banker::Reader(Some(reading))) = banker else {
            return Err("a client has got the end of no backup".into());
        };
        clients.counts.coverage.reach(Situation::BackupComplete);
        clients
            .trace
            .note(clients.machines.now, format_args!("a backup has {} keys", reading.keys.len()));
        if !reading.pages.is_loaded() {
            return Err("a backup ends within a value".into());
        }
        let now = Moment(clients.machines.now);
        clients.findings.eventual.backed_up(now, reading.begun[0], &reading.eventual);
        if reading.is_eventual_only {
            return Ok(());
        }
        clients.connections.serializable.backed_up(&reading.crossing, reading.begun);
        if clients.connections.follows_logs {
            clients.connections.model.judge_backup(&reading.modelled, reading.begun)?;
        }
        let is_lost = |number| clients.checkers.losses().excuses(PREFIX, self.flights[&number]);
        self.one_moment.judge(&reading.backup, is_lost)
    }

    /// The first client that reads backups.
    pub(crate) fn first_reader(&self) -> Option<usize> {
        self.bankers.position(|it| matches!(it, Banker::Reader(_)))
    }
}

/// The keyspaces that the engine of a client knows to be eventual.
fn eventual_keyspaces(client: usize, clients: &Clients<'_>) -> KeyspaceSet {
    let (node, thread) = clients.connections.place_of(client);
    let engine = clients.machines.nodes[node].threads[thread].engine.as_ref();
    engine.map_or_default(|it| it.ring().eventual_keyspaces())
}

fn number_in(text: &[u8]) -> u64 {
    let number = str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    number.expect("accounts hold numbers")
}
