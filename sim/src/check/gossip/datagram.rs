//! Reads the datagrams of gossip. It shares no code with the core.

use core::net::{IpAddr, SocketAddr};

use driftless_core::bytes::{Malformed, Reader, checksum};
use driftless_core::{ClusterId, Liveness, NodeId, Span};

/// What a node believes about a member. The greater belief is the newer one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Belief {
    pub(super) incarnation: u64,
    pub(super) liveness: Liveness,
}

impl Belief {
    pub(super) fn is_live(self) -> bool {
        self.liveness <= Liveness::Suspect
    }
}

/// A datagram to or from the observed node.
#[derive(Debug)]
pub(crate) struct Datagram {
    /// The address of the other end.
    pub(super) peer: SocketAddr,
    pub(super) sender: NodeId,
    pub(super) message: Message,
    pub(super) updates: Vec<Update>,
}

/// The number of a ping, and the member that it is meant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Probe {
    pub(super) sequence: u32,
    pub(super) target: NodeId,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Message {
    Ping(Probe),
    PingReq {
        probe: Probe,
        wait: Span,
    },
    Ack(Probe),
    Nack(Probe),
    Digest(u64),
    /// `is_whole`: whether it covers all ids.
    Summary {
        is_whole: bool,
        lines: Vec<(NodeId, Belief)>,
    },
    Request(Vec<NodeId>),
    Updates,
}

#[derive(Debug)]
pub(super) struct Update {
    pub(super) node: NodeId,
    pub(super) belief: Belief,
    pub(super) address: SocketAddr,
    pub(super) accusers: Vec<NodeId>,
    /// How long it has been dead.
    pub(super) gone: Span,
}

impl Datagram {
    /// `None` if it is damaged, or of another cluster.
    pub(crate) fn read(cluster: ClusterId, peer: SocketAddr, bytes: &[u8]) -> Option<Self> {
        let reader = &mut Reader::new(bytes);
        let is_sound = reader.u32().ok()? == checksum(0, reader.rest());
        let _version = reader.u8().ok()?;
        let its_cluster = ClusterId(reader.u64().ok()?);
        Self::take(peer, reader).ok().filter(|_| is_sound && its_cluster == cluster)
    }

    fn take(peer: SocketAddr, reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let sender = node(reader)?;
        let _incarnation = reader.u64()?;
        let message = message(reader)?;
        Ok(Self { peer, sender, message, updates: list(reader, update)? })
    }

    pub(super) fn tells_of(&self, node: NodeId) -> bool {
        self.updates.iter().any(|update| update.node == node)
    }
}

fn message(reader: &mut Reader<'_>) -> Result<Message, Malformed> {
    Ok(match reader.u8()? {
        1 => Message::Ping(probe(reader)?),
        2 => {
            let probe = probe(reader)?;
            let _address = address(reader)?;
            Message::PingReq { probe, wait: Span::millis(reader.u32()?.into()) }
        }
        3 => Message::Ack(probe(reader)?),
        4 => Message::Nack(probe(reader)?),
        5 => Message::Digest(reader.u64()?),
        6 => {
            let is_whole = [reader.u32()?, reader.u32()?] == [0, u32::MAX];
            Message::Summary { is_whole, lines: list(reader, line)? }
        }
        7 => Message::Request(list(reader, node)?),
        8 => Message::Updates,
        _ => return Err(Malformed),
    })
}

fn update(reader: &mut Reader<'_>) -> Result<Update, Malformed> {
    let subject = node(reader)?;
    let belief = belief(reader)?;
    let address = address(reader)?;
    let _fingerprint = reader.u64()?;
    let about = reader.u16()?;
    reader.take(about.into())?;
    let accusers = match belief.liveness {
        Liveness::Suspect => list(reader, node)?,
        Liveness::Alive | Liveness::Dead | Liveness::Left => Vec::new(),
    };
    let seconds = if belief.is_live() { 0 } else { reader.u32()? };
    let gone = Span::millis(1_000 * u64::from(seconds));
    Ok(Update { node: subject, belief, address, accusers, gone })
}

fn line(reader: &mut Reader<'_>) -> Result<(NodeId, Belief), Malformed> {
    let subject = node(reader)?;
    let belief = belief(reader)?;
    let _tag = reader.u32()?;
    Ok((subject, belief))
}

fn belief(reader: &mut Reader<'_>) -> Result<Belief, Malformed> {
    let all = [Liveness::Alive, Liveness::Suspect, Liveness::Dead, Liveness::Left];
    let incarnation = reader.u64()?;
    Ok(Belief { incarnation, liveness: *all.get(usize::from(reader.u8()?)).ok_or(Malformed)? })
}

fn probe(reader: &mut Reader<'_>) -> Result<Probe, Malformed> {
    Ok(Probe { sequence: reader.u32()?, target: node(reader)? })
}

fn node(reader: &mut Reader<'_>) -> Result<NodeId, Malformed> {
    reader.u32().map(NodeId)
}

fn address(reader: &mut Reader<'_>) -> Result<SocketAddr, Malformed> {
    let ip = match reader.u8()? {
        4 => <[u8; 4]>::try_from(reader.take(4)?).map(IpAddr::from),
        _ => <[u8; 16]>::try_from(reader.take(16)?).map(IpAddr::from),
    };
    Ok(SocketAddr::new(ip.map_err(|_| Malformed)?, reader.u16()?))
}

fn list<T>(
    reader: &mut Reader<'_>,
    item: fn(&mut Reader<'_>) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    (0..reader.u8()?).map(|_| item(reader)).collect()
}
