//! Types of requests and answers.

use std::time::Duration;

use crate::proto::value::Value as Typed;
use crate::proto::{self, StatusResponse};

/// Options of a write: its time to live and its condition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Put {
    pub(crate) ttl: Option<Duration>,
    pub(crate) only_if_there: Option<bool>,
}

impl Put {
    /// No condition and no time to live.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The key expires after this time, in milliseconds.
    #[must_use]
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self
    }

    /// Sets the key only if it does not exist.
    #[must_use]
    pub fn if_absent(mut self) -> Self {
        self.only_if_there = Some(false);
        self
    }

    /// Sets the key only if it exists.
    #[must_use]
    pub fn if_present(mut self) -> Self {
        self.only_if_there = Some(true);
        self
    }
}

/// The value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its value.
    pub value: Vec<u8>,
    /// The remaining time to live; `None`: the key does not expire.
    pub ttl: Option<Duration>,
}

/// The answer of a command, with the types of RESP3.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// No value.
    Null,
    /// A status, such as `OK`.
    Simple(String),
    /// Bytes.
    Bulk(Vec<u8>),
    /// A number.
    Integer(i64),
    /// A fraction.
    Double(f64),
    /// True or false.
    Boolean(bool),
    /// A list.
    Array(Vec<Value>),
    /// A set, in no order.
    Set(Vec<Value>),
    /// Names and their values.
    Map(Vec<(Value, Value)>),
}

/// The state of the cluster, as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The node that answered.
    pub node: u32,
    /// Number of replicas of each partition.
    pub replication_factor: u32,
    /// All nodes.
    pub nodes: Vec<Node>,
    /// All partitions.
    pub partitions: Vec<Partition>,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its number, from 1.
    pub node: u32,
    /// Its host name or address.
    pub host: String,
    /// Its state in the view of the node that answered.
    pub state: State,
    /// Its ports.
    pub ports: Ports,
}

/// The ports of a node; `None` if the node does not offer the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// For Redis clients.
    pub redis: Option<u16>,
    /// For Redis clients in cluster mode.
    pub redis_cluster: Option<u16>,
    /// For lines of JSON or text.
    pub lines: Option<u16>,
    /// For HTTP.
    pub http: Option<u16>,
    /// For gRPC.
    pub grpc: Option<u16>,
}

/// The state of a node in the view of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// It answers.
    Alive,
    /// It has not answered for a moment.
    Suspect,
    /// It is considered dead.
    Dead,
    /// It has left the cluster.
    Left,
    /// A state that this version of the client does not know.
    Other,
}

/// A partition: a share of the keys, and its replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// Its number, from 1.
    pub partition: u32,
    /// The node that leads it, if that is known. In an eventual keyspace, its first live node.
    pub leader: Option<u32>,
    /// The nodes that hold it.
    pub replicas: Vec<u32>,
}

impl Value {
    /// The value with this name, if it is a map.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Self> {
        let Self::Map(pairs) = self else { return None };
        let pair = pairs.iter().find(|(other, _)| other.as_bytes() == Some(name.as_bytes()));
        pair.map(|(_, value)| value)
    }

    /// Its elements, if it is an array or a set.
    #[must_use]
    pub fn as_slice(&self) -> Option<&[Self]> {
        match self {
            Self::Array(elements) | Self::Set(elements) => Some(elements),
            _ => None,
        }
    }

    /// Its bytes, if it is a string of either kind.
    #[must_use]
    pub fn as_bytes(&self) -> Option<&[u8]> {
        match self {
            Self::Simple(text) => Some(text.as_bytes()),
            Self::Bulk(bytes) => Some(bytes),
            _ => None,
        }
    }

    pub(crate) fn of(value: proto::Value) -> Self {
        let all = |values: proto::Values| values.values.into_iter().map(Self::of);
        match value.value {
            None => Self::Null,
            Some(Typed::Simple(text)) => Self::Simple(text),
            Some(Typed::Bulk(bytes)) => Self::Bulk(bytes),
            Some(Typed::Integer(number)) => Self::Integer(number),
            Some(Typed::Double(number)) => Self::Double(number),
            Some(Typed::Boolean(value)) => Self::Boolean(value),
            Some(Typed::Array(values)) => Self::Array(all(values).collect()),
            Some(Typed::Set(values)) => Self::Set(all(values).collect()),
            Some(Typed::Map(values)) => {
                let mut items = all(values);
                Self::Map(std::iter::from_fn(|| items.next().zip(items.next())).collect())
            }
        }
    }
}

impl Status {
    pub(crate) fn of(status: StatusResponse) -> Self {
        let StatusResponse { node, replication_factor, nodes, partitions, .. } = status;
        let partitions = partitions.into_iter().map(|partition| Partition {
            partition: partition.partition,
            leader: Some(partition.leader).filter(|leader| *leader > 0),
            replicas: partition.replicas,
        });
        Self {
            node,
            replication_factor,
            nodes: nodes.into_iter().map(Node::of).collect(),
            partitions: partitions.collect(),
        }
    }
}

impl Node {
    fn of(node: proto::Node) -> Self {
        let state = match node.state.as_str() {
            "alive" => State::Alive,
            "suspect" => State::Suspect,
            "dead" => State::Dead,
            "left" => State::Left,
            _ => State::Other,
        };
        let port = |port: u32| u16::try_from(port).ok().filter(|port| *port > 0);
        let ports = Ports {
            redis: port(node.redis_port),
            redis_cluster: port(node.redis_cluster_port),
            lines: port(node.lines_port),
            http: port(node.http_port),
            grpc: port(node.grpc_port),
        };
        Self { node: node.node, host: node.host, state, ports }
    }
}
