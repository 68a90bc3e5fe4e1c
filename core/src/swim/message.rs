//! Datagrams of the membership protocol, byte by byte. All numbers are little-endian.
//!
//! ```text
//! checksum u32 (CRC-32C of the rest) | version u8 | cluster u64 | sender u32
//! | sender's incarnation u64 | kind u8 | body of the kind | number of updates u8 | update ...
//! ```

use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::member::{
    ABOUT_MAX, INCARNATION_MAX, SUSPECTED_BY_MAX, Update, is_reachable, put_address,
};
use crate::bytes::{Malformed, Reader, checksum, patch_u32, put_u8, put_u16, put_u32, put_u64};
use crate::event::Liveness;
use crate::ids::{ClusterId, NodeId};

/// The longest datagram. It fits an Ethernet frame even within usual tunnels.
pub(crate) const DATAGRAM_MAX: usize = 1_400;

/// The most lines of a summary and the most nodes of a [`Message::Request`]. Limits what one
/// datagram makes its receiver send.
pub(crate) const LINES_MAX: usize = 64;

const VERSION: u8 = 1;

/// The sender of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
    pub(crate) incarnation: u64,
}

/// The message of a datagram. Updates may follow any of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// SWIM's ping. The target answers with [`Message::Ack`].
    Ping { sequence: u32, target: NodeId },
    /// SWIM's ping-req: asks the receiver to ping the target. If the target does not answer in
    /// time, the receiver sends [`Message::Nack`].
    PingReq { sequence: u32, target: NodeId, address: SocketAddr, wait_ms: u32 },
    /// SWIM's ack: the target is alive.
    Ack { sequence: u32, target: NodeId },
    /// Lifeguard's nack: the receiver of the ping-req is alive, but the target has not answered
    /// yet.
    Nack { sequence: u32, target: NodeId },
    /// The digest of the sender's view. A receiver with another digest answers with
    /// [`Message::Summary`].
    Digest { digest: u64 },
    /// The sender's entries for the nodes from `first` to `last`, without details.
    Summary { first: NodeId, last: NodeId, lines: Vec<Line> },
    /// Requests the updates about these nodes.
    Request { nodes: Vec<NodeId> },
    /// No message, only updates.
    Updates,
}

/// An entry of a view without details.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    pub(crate) node: NodeId,
    pub(crate) incarnation: u64,
    pub(crate) liveness: Liveness,
    pub(crate) tag: u32,
}

/// A decoded datagram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Datagram<'a> {
    pub(crate) header: Header,
    pub(crate) message: Message,
    pub(crate) updates: Vec<Update<'a>>,
}

/// Writes a datagram to the end of a buffer.
#[derive(Debug)]
pub(crate) struct Writer {
    start: usize,
    count_at: usize,
    count: u8,
}

impl Writer {
    pub(crate) fn begin(buffer: &mut Vec<u8>, header: Header, message: &Message) -> Self {
        let start = buffer.len();
        put_u32(buffer, 0);
        put_u8(buffer, VERSION);
        put_u64(buffer, header.cluster.0);
        put_u32(buffer, header.node.0);
        put_u64(buffer, header.incarnation);
        put_message(buffer, message);
        let count_at = buffer.len();
        put_u8(buffer, 0);
        assert!(buffer.len() - start <= DATAGRAM_MAX, "a message alone always fits");
        Self { start, count_at, count: 0 }
    }

    /// Appends an update if it fits. Returns whether it did.
    pub(crate) fn update(&mut self, buffer: &mut Vec<u8>, update: &Update<'_>) -> bool {
        let before = buffer.len();
        put_update(buffer, update);
        if buffer.len() - self.start > DATAGRAM_MAX || self.count == u8::MAX {
            buffer.truncate(before);
            return false;
        }
        self.count += 1;
        true
    }

    /// Completes the datagram. Returns its offset.
    pub(crate) fn finish(self, buffer: &mut [u8]) -> usize {
        buffer[self.count_at] = self.count;
        let sum = checksum(0, &buffer[self.start + 4..]);
        patch_u32(buffer, self.start, sum);
        self.start
    }
}

/// Decodes a whole datagram. Does not check the cluster.
pub(crate) fn read(bytes: &[u8]) -> Result<Datagram<'_>, Malformed> {
    if bytes.len() > DATAGRAM_MAX {
        return Err(Malformed);
    }
    let mut reader = Reader::new(bytes);
    if reader.u32()? != checksum(0, reader.rest()) || reader.u8()? != VERSION {
        return Err(Malformed);
    }
    let cluster = ClusterId(reader.u64()?);
    let node = NodeId(reader.u32()?);
    let header = Header { cluster, node, incarnation: take_incarnation(&mut reader)? };
    let message = take_message(&mut reader)?;
    let count = reader.u8()?;
    let mut updates = Vec::with_capacity(usize::from(count).min(bytes.len() / 16));
    for _ in 0..count {
        updates.push(take_update(&mut reader)?);
    }
    reader.end()?;
    Ok(Datagram { header, message, updates })
}

fn put_message(buffer: &mut Vec<u8>, message: &Message) {
    match message {
        Message::Ping { sequence, target } => put_ping(buffer, 1, *sequence, *target),
        Message::PingReq { sequence, target, address, wait_ms } => {
            put_ping(buffer, 2, *sequence, *target);
            put_address(buffer, *address);
            put_u32(buffer, *wait_ms);
        }
        Message::Ack { sequence, target } => put_ping(buffer, 3, *sequence, *target),
        Message::Nack { sequence, target } => put_ping(buffer, 4, *sequence, *target),
        Message::Digest { digest } => {
            put_u8(buffer, 5);
            put_u64(buffer, *digest);
        }
        Message::Summary { first, last, lines } => {
            assert!(lines.len() <= LINES_MAX, "a summary is cut into pages");
            put_u8(buffer, 6);
            put_u32(buffer, first.0);
            put_u32(buffer, last.0);
            put_u8(buffer, lines.len() as u8);
            for line in lines {
                put_u32(buffer, line.node.0);
                put_u64(buffer, line.incarnation);
                put_u8(buffer, line.liveness as u8);
                put_u32(buffer, line.tag);
            }
        }
        Message::Request { nodes } => {
            assert!(nodes.len() <= LINES_MAX, "a request is for one page of a summary");
            put_u8(buffer, 7);
            put_u8(buffer, nodes.len() as u8);
            for node in nodes {
                put_u32(buffer, node.0);
            }
        }
        Message::Updates => put_u8(buffer, 8),
    }
}

fn put_ping(buffer: &mut Vec<u8>, kind: u8, sequence: u32, target: NodeId) {
    put_u8(buffer, kind);
    put_u32(buffer, sequence);
    put_u32(buffer, target.0);
}

fn take_message(reader: &mut Reader<'_>) -> Result<Message, Malformed> {
    let kind = reader.u8()?;
    Ok(match kind {
        1..=4 => {
            let sequence = reader.u32()?;
            let target = NodeId(reader.u32()?);
            match kind {
                1 => Message::Ping { sequence, target },
                2 => Message::PingReq {
                    sequence,
                    target,
                    address: take_address(reader)?,
                    wait_ms: reader.u32()?,
                },
                3 => Message::Ack { sequence, target },
                _ => Message::Nack { sequence, target },
            }
        }
        5 => Message::Digest { digest: reader.u64()? },
        6 => take_summary(reader)?,
        7 => {
            let count = take_count(reader)?;
            let nodes = (0..count).map(|_| Ok(NodeId(reader.u32()?)));
            Message::Request { nodes: nodes.collect::<Result<_, Malformed>>()? }
        }
        8 => Message::Updates,
        _ => return Err(Malformed),
    })
}

fn take_summary(reader: &mut Reader<'_>) -> Result<Message, Malformed> {
    let first = NodeId(reader.u32()?);
    let last = NodeId(reader.u32()?);
    let count = take_count(reader)?;
    let mut lines: Vec<Line> = Vec::with_capacity(count);
    for _ in 0..count {
        let node = NodeId(reader.u32()?);
        let rising = lines.last().is_none_or(|line| line.node < node);
        if !rising || node < first || node > last {
            return Err(Malformed);
        }
        let incarnation = take_incarnation(reader)?;
        lines.push(Line {
            node,
            incarnation,
            liveness: take_liveness(reader)?,
            tag: reader.u32()?,
        });
    }
    Ok(Message::Summary { first, last, lines })
}

fn take_count(reader: &mut Reader<'_>) -> Result<usize, Malformed> {
    let count = usize::from(reader.u8()?);
    if count > LINES_MAX { Err(Malformed) } else { Ok(count) }
}

/// `node u32 | incarnation u64 | liveness u8 | address | fingerprint u64 | length u16, about`. Then
/// for a suspect `count u8, suspecting node u32 ...`, and for a dead or left member `seconds u32`.
fn put_update(buffer: &mut Vec<u8>, update: &Update<'_>) {
    assert!(update.about.len() <= ABOUT_MAX, "the metadata of a member is limited");
    put_u32(buffer, update.node.0);
    put_u64(buffer, update.incarnation);
    put_u8(buffer, update.liveness as u8);
    put_address(buffer, update.address);
    put_u64(buffer, update.fingerprint);
    put_u16(buffer, update.about.len() as u16);
    buffer.extend_from_slice(update.about);
    match update.liveness {
        Liveness::Alive => {}
        Liveness::Suspect => {
            assert!(
                update.suspected_by.len() <= SUSPECTED_BY_MAX,
                "the list of suspecting members is limited"
            );
            put_u8(buffer, update.suspected_by.len() as u8);
            for node in &update.suspected_by {
                put_u32(buffer, node.0);
            }
        }
        Liveness::Dead | Liveness::Left => put_u32(buffer, update.gone_seconds),
    }
}

fn take_update<'a>(reader: &mut Reader<'a>) -> Result<Update<'a>, Malformed> {
    let node = NodeId(reader.u32()?);
    let incarnation = take_incarnation(reader)?;
    let liveness = take_liveness(reader)?;
    let address = take_address(reader)?;
    let fingerprint = reader.u64()?;
    let length = usize::from(reader.u16()?);
    if length > ABOUT_MAX {
        return Err(Malformed);
    }
    let about = reader.take(length)?;
    let mut suspected_by = Vec::new();
    let mut gone_seconds = 0;
    match liveness {
        Liveness::Alive => {}
        Liveness::Suspect => {
            let count = usize::from(reader.u8()?);
            if count > SUSPECTED_BY_MAX {
                return Err(Malformed);
            }
            for _ in 0..count {
                suspected_by.push(NodeId(reader.u32()?));
            }
        }
        Liveness::Dead | Liveness::Left => gone_seconds = reader.u32()?,
    }
    Ok(Update {
        node,
        incarnation,
        liveness,
        address,
        fingerprint,
        about,
        suspected_by,
        gone_seconds,
    })
}

fn take_incarnation(reader: &mut Reader<'_>) -> Result<u64, Malformed> {
    let incarnation = reader.u64()?;
    if incarnation > INCARNATION_MAX { Err(Malformed) } else { Ok(incarnation) }
}

fn take_liveness(reader: &mut Reader<'_>) -> Result<Liveness, Malformed> {
    match reader.u8()? {
        0 => Ok(Liveness::Alive),
        1 => Ok(Liveness::Suspect),
        2 => Ok(Liveness::Dead),
        3 => Ok(Liveness::Left),
        _ => Err(Malformed),
    }
}

fn take_address(reader: &mut Reader<'_>) -> Result<SocketAddr, Malformed> {
    let ip: IpAddr = match reader.u8()? {
        4 => Ipv4Addr::from(<[u8; 4]>::try_from(reader.take(4)?).map_err(|_| Malformed)?).into(),
        6 => Ipv6Addr::from(<[u8; 16]>::try_from(reader.take(16)?).map_err(|_| Malformed)?).into(),
        _ => return Err(Malformed),
    };
    let address = SocketAddr::new(ip, reader.u16()?);
    if is_reachable(address) { Ok(address) } else { Err(Malformed) }
}
