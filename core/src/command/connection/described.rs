//! The description of a connection in CLIENT INFO, CLIENT LIST and ACL LOG.

use alloc::string::{String, ToString as _};
use core::fmt::Write as _;

use crate::command::channels::ChannelKind;
use crate::command::connection::{Connection, TrackingMode};
use crate::resp::Proto;
use crate::time::Now;

/// The buffers that a driver has for a client, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Buffered {
    /// Commands that the engine has not taken yet.
    pub input: usize,
    /// Free space behind them.
    pub input_free: usize,
    /// Answers that the client has not read yet.
    pub output: usize,
    /// The memory that holds them, and that of the socket's send buffer.
    pub output_capacity: usize,
    /// All replies that the client has ever read out of that buffer.
    pub drained: u64,
}

/// A connection as CLIENT INFO and CLIENT LIST show it.
pub(super) fn line(connection: &Connection, now: Now) -> String {
    let seconds = |since| now.mono.since(since).as_millis() / 1_000;
    let or_unknown = |address: &str| -> String {
        if address.is_empty() { "0.0.0.0:0".into() } else { address.into() }
    };
    let transaction = connection.transaction.as_ref();
    let open = transaction.filter(|transaction| transaction.open);
    let tracking = connection.tracking.as_ref();
    let letters = [
        (connection.is_monitor, 'O'),
        (connection.is_subscriber(), 'P'),
        (open.is_some(), 'x'),
        (connection.read_only, 'r'),
        (connection.is_blocked(now.mono), 'b'),
        (tracking.is_some(), 't'),
        (tracking.is_some_and(|options| options.is_redirect_broken), 'R'),
        (tracking.is_some_and(|options| options.mode == TrackingMode::Broadcast), 'B'),
        (connection.no_evict, 'e'),
        (connection.no_touch, 'T'),
    ];
    let letters = letters.into_iter().filter(|&(set, _)| set);
    let flags: String = letters.map(|(_, letter)| letter).collect();
    let Buffered { input, input_free, output, output_capacity, .. } = connection.buffered;
    let queued = open.map_or(0, |transaction| transaction.bytes());
    let total = size_of::<Connection>() + input + input_free + output_capacity + queued;
    let (waiting, events) = if output > 0 { (1, "rw") } else { (0, "r") };
    let mut text = String::new();
    let written = writeln!(
        text,
        "id={} addr={} laddr={} fd=-1 name={} age={} idle={} flags={} db={} sub={} psub={} ssub={} \
         multi={} watch={} qbuf={input} qbuf-free={input_free} argv-mem=0 multi-mem={queued} \
         rbs={output_capacity} rbp=0 obl=0 oll={waiting} omem={output} tot-mem={total} \
         events={events} cmd={} user={} redir={} resp={} lib-name={} lib-ver={}",
        connection.id,
        connection.address_or_unknown(),
        or_unknown(&connection.local),
        String::from_utf8_lossy(&connection.name),
        seconds(connection.created),
        seconds(connection.last_used),
        if flags.is_empty() { "N" } else { &flags },
        connection.keyspace.0,
        connection.subscribed(ChannelKind::Channel),
        connection.subscribed(ChannelKind::Pattern),
        connection.subscribed(ChannelKind::Shard),
        open.map_or("-1".into(), |transaction| transaction.commands().to_string()),
        transaction.map_or(0, |transaction| transaction.collected.watched()),
        connection.last_command,
        String::from_utf8_lossy(connection.user()),
        connection.redirection(),
        if connection.proto == Proto::Resp3 { 3 } else { 2 },
        String::from_utf8_lossy(&connection.library_name),
        String::from_utf8_lossy(&connection.library_version),
    );
    written.expect("writing to memory does not fail");
    text
}
