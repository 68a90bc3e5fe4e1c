//! The inbox of an engine: other threads leave notes in it.

mod pipe;
mod ready;

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use driftless_core::command::connection::{NodeAddress, Saves};
use driftless_core::ring::Level;
use driftless_core::{EngineId, Liveness, NodeId, ReadToken, SecretOutcome, SyncToken, WorkDone};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

pub(crate) use pipe::Pipe;
pub(crate) use ready::{ReadyQueue, ReadyWaker, Token};

use crate::net::Detached;

/// A note to an engine.
#[derive(Debug)]
pub(crate) enum Note {
    /// The disk has finished a sync.
    Synced(SyncToken),
    /// The disk has failed.
    DiskFailed(io::Error),
    /// The disk worker has ended, as requested.
    DiskStopped,
    /// A new connection to another node.
    Connected {
        /// The other node.
        node: NodeId,
        /// The connection, after the handshake.
        stream: Detached,
        /// The engine drops this sender when the connection is lost.
        held: oneshot::Sender<()>,
    },
    /// A client that another thread has accepted.
    Client {
        /// The connection.
        stream: Detached,
        /// The client's share of the connection limit, until it disconnects.
        place: OwnedSemaphorePermit,
        /// Whether the client sends each command to the leader of its key.
        in_cluster_mode: bool,
    },
    /// The known addresses of all nodes, for clients in cluster mode.
    Addresses(Arc<[NodeAddress]>),
    /// The levels of the protocol that all known nodes speak.
    Levels(Arc<[(NodeId, Level)]>),
    /// The connection to this node must end.
    Disconnect(NodeId),
    /// Gossip has changed its verdict on a node.
    Liveness(NodeId, Liveness),
    /// Bytes from another engine of this node.
    Handoff(EngineId, Vec<u8>),
    /// A client of another protocol. A task of this process translates for it.
    LocalClient {
        /// Carries commands in and answers out.
        pipe: Pipe,
        /// Remote and local address of the client's connection.
        addresses: (String, String),
    },
    /// A client for the work of the node itself, with all permissions.
    OwnClient(Pipe),
    /// The state of the backups that the node writes.
    Saves(Box<Saves>),
    /// The result of checking passwords.
    Secrets {
        /// The number under which the engine requested the check.
        number: u64,
        /// One outcome for each password; `None` if too many checks were waiting.
        outcomes: Option<Vec<SecretOutcome>>,
    },
    /// A long command has run.
    Worked(WorkDone),
    /// Requests an update of the node's status. The engine answers once it is done.
    RefreshStatus(oneshot::Sender<()>),
    /// The node is about to stop.
    Retire {
        /// Whether to stop without a transfer of leaderships.
        now: bool,
    },
}

/// Notes from other threads to an engine.
///
/// Its length is bounded, because each sender has a limit. There is one sync, one connection for
/// each node, a limit on clients, and the core's limit on hand-offs.
#[derive(Debug)]
pub(crate) struct Inbox {
    notes: Mutex<Vec<Note>>,
    /// The nodes whose ports have refused a connection.
    refusals: Mutex<BTreeSet<NodeId>>,
    /// The result of the one read that an engine has under way.
    read: Mutex<Option<(ReadToken, Vec<u8>)>>,
    waker: Arc<ReadyWaker>,
    ready_queue: Arc<ReadyQueue>,
    /// Datagrams of gossip so far. They do not wake the engine.
    datagrams: AtomicU64,
}

impl Inbox {
    /// An empty inbox.
    pub(crate) fn new() -> Arc<Self> {
        let ready_queue = Arc::new(ReadyQueue::default());
        let waker = ready_queue.waker(Token::Inbox);
        Arc::new(Self {
            notes: Mutex::default(),
            refusals: Mutex::default(),
            read: Mutex::default(),
            waker,
            ready_queue,
            datagrams: AtomicU64::default(),
        })
    }

    /// Leaves a note.
    pub(crate) fn push(&self, note: Note) {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner).push(note);
        self.waker.notify();
    }

    /// Moves all notes to the end of `notes`.
    pub(crate) fn take(&self, notes: &mut Vec<Note>) {
        self.waker.reset();
        notes.append(&mut self.notes.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Reports that the port of a node has refused or dropped a new connection.
    pub(crate) fn push_refusal(&self, node: NodeId) {
        self.refusals.lock().unwrap_or_else(PoisonError::into_inner).insert(node);
        self.waker.notify();
    }

    /// Those nodes since the last call. Call it after [`Inbox::take`].
    pub(crate) fn take_refusals(&self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.refusals.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Reports the bytes of a read.
    pub(crate) fn push_read(&self, token: ReadToken, bytes: Vec<u8>) {
        *self.read.lock().unwrap_or_else(PoisonError::into_inner) = Some((token, bytes));
        self.waker.notify();
    }

    /// That read, if it has ended since the last call. Call it after [`Inbox::take`].
    pub(crate) fn take_read(&self) -> Option<(ReadToken, Vec<u8>)> {
        self.read.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Counts a datagram of gossip.
    pub(crate) fn count_datagram(&self) {
        self.datagrams.fetch_add(1, Ordering::Relaxed);
    }

    /// Datagrams of gossip so far.
    pub(crate) fn datagrams(&self) -> u64 {
        self.datagrams.load(Ordering::Relaxed)
    }

    /// Wakes the engine, for notes as well as for its sockets.
    pub(crate) fn ready_queue(&self) -> &Arc<ReadyQueue> {
        &self.ready_queue
    }
}
