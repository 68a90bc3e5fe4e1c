//! Matches the messages that arrive with those that were sent. It goes by their bytes, so it works
//! for the recordings of real nodes too, and needs no help from the faults that delay, repeat or
//! drop messages.

use std::collections::BTreeMap;

use driftless_core::NodeId;
use driftless_core::engine::frames;
use xxhash_rust::xxh3::xxh3_64;

use super::frames::{Summary, summarize, summarize_datagram};
use super::{Delivery, Kind, Party, Record};
use crate::hardware::queue::Time;

/// A sender and a receiver.
type Link = (NodeId, NodeId);

/// Bytes between two nodes.
#[derive(Clone, Copy, Debug)]
pub(super) enum Load<'a> {
    /// Messages between engines, back to back.
    Frames(&'a [u8]),
    /// One message between membership machines.
    Datagram(&'a [u8]),
}

impl<'a> Load<'a> {
    fn messages(self) -> Vec<&'a [u8]> {
        match self {
            Self::Frames(bytes) => frames(bytes).collect(),
            Self::Datagram(bytes) => vec![bytes],
        }
    }

    fn record(self, message: &[u8], at: Time, (from, to): Link, delivery: Delivery) -> Record {
        let Summary { partition, text } = match self {
            Self::Frames(_) => summarize(message),
            Self::Datagram(_) => summarize_datagram(message),
        };
        let party = Party::Node(from);
        let peer = Some(Party::Node(to));
        Record { at, party, kind: Kind::Message(delivery), partition, peer, text }
    }
}

/// The places of the records of messages, by link and hash of their bytes.
#[derive(Debug, Default)]
pub(super) struct Flights(BTreeMap<(Link, u64), Sent>);

/// The records of equal messages.
#[derive(Debug, Default)]
struct Sent {
    /// Those that have not arrived, the newest last.
    open: Vec<usize>,
    newest: usize,
}

impl Flights {
    #[cold]
    pub(super) fn sent(&mut self, records: &mut Vec<Record>, at: Time, link: Link, load: Load<'_>) {
        for message in load.messages() {
            let sent = self.0.entry((link, xxh3_64(message))).or_default();
            sent.newest = records.len();
            sent.open.push(records.len());
            records.push(load.record(message, at, link, Delivery::Lost));
        }
    }

    /// Notes what became of messages. Of equal ones it picks the newest, since the older ones were
    /// probably lost. A duplicate, and a message that no one is known to have sent, get a record of
    /// their own.
    #[cold]
    pub(super) fn settle(
        &mut self,
        records: &mut Vec<Record>,
        delivery: Delivery,
        link: Link,
        load: Load<'_>,
    ) {
        let kind = Kind::Message(delivery);
        for message in load.messages() {
            let sent = self.0.get_mut(&(link, xxh3_64(message)));
            match (sent.map(|sent| (sent.open.pop(), sent.newest)), delivery) {
                (Some((Some(place), _)), _) => records[place].kind = kind,
                (Some((None, newest)), Delivery::Delivered(_)) => {
                    let first = &records[newest];
                    let text = format!("{} again", first.text);
                    records.push(Record { kind, text, ..*first });
                }
                (None, Delivery::Delivered(at)) => {
                    records.push(load.record(message, at, link, delivery));
                }
                (_, Delivery::Lost | Delivery::InFlight) => {}
            }
        }
    }
}
