//! The commands of the workload in eventual keyspaces. They meet on a few keys of each type.

use driftless_core::command::spec::flag::WRITE;

use crate::check::Moment;
use crate::check::eventual::{KEPT, Sender, UNIQUE};
use crate::connections::Clients;
use crate::generate::spec_of;
use crate::options::EventualWorkload;
use crate::workload::eventual::{Eventual, EventualReply, KEYSPACES, send_known};
use crate::workload::mixed::other_commands::OnReply;

/// The first letter of the keys of each type: strings, counters, sets, hashes and sorted sets.
const TYPES: [char; 5] = ['t', 'c', 's', 'h', 'z'];
/// A long value has up to twice as many bytes, so it fills more than one block.
const LONG: u64 = 5_000;

impl Eventual {
    /// Sends a command, or a transaction.
    pub(super) fn send_eventual_command(
        &mut self,
        client: usize,
        sender: Sender,
        workload: EventualWorkload,
        clients: &mut Clients<'_>,
    ) {
        let rng = &mut clients.machines.rngs.eventual;
        let is_flushed = sender.keyspace == KEYSPACES[1];
        if is_flushed && rng.chance(workload.flushes, 1_000) {
            return self.send_line(client, "FLUSHDB".into(), true, clients);
        }
        if let Some(line) = self.generated(workload, clients) {
            let spec = spec_of(&line.split(' ').collect::<Vec<_>>());
            return self.send_line(client, line, spec.is_some_and(|it| it.has(WRITE)), clients);
        }
        let rng = &mut clients.machines.rngs.eventual;
        let some = rng.up_to(workload.keys);
        let other = rng.up_to(workload.keys);
        let (line, writes) = match rng.up_to(99) {
            0..12 if !is_flushed => {
                let id =
                    clients.findings.eventual.next_increment(Moment(clients.machines.now), sender);
                return send_known(client, id, true, clients);
            }
            12..16 if !is_flushed => {
                (format!("SET {KEPT}{some} {}", unique_value(0, clients)), true)
            }
            22..26 if !is_flushed => {
                let read = ["PTTL t", "GET t", "PTTL h", "PTTL c"][other as usize % 4];
                (format!("{read}{}", some % workload.keys), false)
            }
            16..22 if !is_flushed => (format!("GET {KEPT}{some}"), false),
            26..31 => (format!("WAIT {} {}", rng.between(1, 2), rng.between(1, 100)), false),
            31..34 => return self.send_transaction(client, sender, workload, clients),
            34..36 => (format!("MSET t{some} {other} c{other} {some}"), true),
            36..38 => (format!("DEL t{some} h{other}"), true),
            38..40 => (format!("{} h{some}", ["HGETALL", "EXISTS"][other as usize % 2]), false),
            40..43 if clients.options.workload.users > 0 => return log_in(client, clients),
            43 => (format!("SUNION s{some} s{other} s0"), false),
            44 => (format!("SMOVE s{some} s{other} {other}"), true),
            45 => (format!("MSETEX 2 t{some} {other} c{other} {some} KEEPTTL"), true),
            _ => (eventual_write(workload, clients), true),
        };
        self.send_line(client, line, writes, clients);
    }

    /// A few commands between MULTI and EXEC. Their keys may be in several partitions.
    fn send_transaction(
        &self,
        client: usize,
        sender: Sender,
        workload: EventualWorkload,
        clients: &mut Clients<'_>,
    ) {
        let [first, second, third] = [(); 3].map(|()| {
            self.generated(workload, clients).unwrap_or_else(|| eventual_write(workload, clients))
        });
        clients.send_untagged(client, &[b"MULTI"]);
        let ids = [first, second, third, "PTTL t0".into()].map(|line| {
            clients.send_untagged(client, &line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
            clients.findings.eventual.sent(Moment(clients.machines.now), sender, line)
        });
        clients.send_unrecorded(client, &[b"EXEC"], EventualReply::Executed(ids));
    }

    /// Half of the time, a command of the grammar. It gets the keys that the other commands fill.
    fn generated(&self, workload: EventualWorkload, clients: &mut Clients<'_>) -> Option<String> {
        let machines = &mut *clients.machines;
        let rng = &mut machines.rngs.eventual;
        let generator = self.generator.as_ref().filter(|_| rng.chance(1, 2))?;
        let command = generator.on_keys(rng, machines.nodes[0].clock.read(machines.now).wall.0);
        // A write could repeat the unique value of a SET.
        let only_reads = spec_of(&command).is_some_and(|spec| !spec.has(WRITE));
        let words = command.iter().map(|word| {
            let [b'{', _, b'}', letter, digit @ b'0'..=b'9'] = word[..] else {
                return String::from_utf8_lossy(word).into_owned();
            };
            let letter = match letter {
                b's' if only_reads && rng.chance(1, 2) => 't',
                b's' => 'c',
                b'm' => 's',
                other => other.into(),
            };
            format!("{letter}{}", u64::from(digit - b'0') % workload.keys)
        });
        Some(words.collect::<Vec<_>>().join(" "))
    }
}

/// A write of one key.
fn eventual_write(workload: EventualWorkload, clients: &mut Clients<'_>) -> String {
    let rng = &mut clients.machines.rngs.eventual;
    let kind = TYPES[rng.up_to(4) as usize];
    let other_kind = TYPES[rng.up_to(4) as usize];
    let letter = if rng.chance(workload.wrong_type, 100) { other_kind } else { kind };
    let key = format!("{letter}{}", rng.up_to(workload.keys - 1));
    let element = rng.up_to(workload.keys);
    let number = rng.between(1, 9);
    let padding = if rng.chance(workload.long_values, 100) { LONG + rng.up_to(LONG) } else { 0 };
    if rng.chance(workload.deadlines, 100) {
        let longest = [100, 2_000, 6_000][rng.up_to(2) as usize];
        let ms = rng.between(1, longest);
        return match (kind, rng.up_to(3)) {
            ('t', 0 | 1) => format!("SET {key} {} PX {ms}", unique_value(padding, clients)),
            ('h', 0 | 1) => format!("HPEXPIRE {key} {ms} FIELDS 1 {element}"),
            ('h', 2) => format!("HPERSIST {key} FIELDS 1 {element}"),
            (_, 2) => format!("PERSIST {key}"),
            _ => format!("PEXPIRE {key} {ms}"),
        };
    }
    match (kind, rng.up_to(9)) {
        (_, 0) => format!("DEL {key}"),
        ('t', 1 | 2) => format!("APPEND {key} {number}"),
        ('t', _) => format!("SET {key} {}", unique_value(padding, clients)),
        ('c', 1 | 2) => format!("SET {key} {number}"),
        ('c', _) => format!("INCRBY {key} {number}"),
        ('s', 1..=3) => format!("SREM {key} {element}"),
        ('s', 9) => format!("SADD {key} {element} {number} a b c d"),
        ('s', _) => format!("SADD {key} {element}"),
        ('h', 1 | 2) => format!("HDEL {key} {element}"),
        ('h', 3..=5) => format!("HINCRBY {key} {element} {number}"),
        ('h', 9) => format!("HSET {key} {element} {}", unique_value(padding, clients)),
        ('h', _) => format!("HSET {key} {element} {number}"),
        ('z', 1..=3) => format!("ZREM {key} {element}"),
        ('z', 4..=6) => format!("ZINCRBY {key} {number} {element}"),
        _ => format!("ZADD {key} {number} {element}"),
    }
}

fn log_in(client: usize, clients: &mut Clients<'_>) {
    let rng = &mut clients.machines.rngs.eventual;
    let number = rng.up_to(2) as u8;
    let user = format!("u{number}");
    let password = format!("p{}", rng.up_to(1));
    let words = [b"AUTH", user.as_bytes(), password.as_bytes()];
    clients.send_unrecorded(client, &words, OnReply::LoggedIn(Some(number)));
}

/// A value that no other write has, with some bytes more. It ends with a letter, so APPEND of a
/// digit never makes another such value.
pub(crate) fn unique_value(padding: u64, clients: &mut Clients<'_>) -> String {
    clients.connections.tokens += 1;
    format!("{UNIQUE}{}x{}", clients.connections.tokens, "x".repeat(padding as usize))
}
