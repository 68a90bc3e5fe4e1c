//! Runs the work of the host on threads of its own, and connects that work to the engine.

use std::io;
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use driftless_core::EngineId;
use driftless_core::headroom::Occupancy;
use tokio::io::copy_bidirectional_with_sizes;
use tokio::task::spawn_blocking;

use crate::inbox::{Inbox, Note, Pipe};
use crate::node::Node;
use crate::standalone::{Host, Running};
use crate::status::NodeStatus;

/// Bytes that are on their way in each direction.
const PIPE_BYTES: usize = 256 << 10;

#[derive(Clone, Debug)]
pub(super) struct Handle {
    pub(super) engines: Vec<Arc<Inbox>>,
    pub(super) status: Arc<NodeStatus>,
    pub(super) host: Arc<dyn Host>,
    derived_maxmemory: u64,
    runtime: tokio::runtime::Handle,
}

impl Handle {
    pub(super) fn new(node: &Node, host: Arc<dyn Host>) -> Self {
        Self {
            engines: node.inboxes.clone(),
            status: node.status.clone(),
            host,
            derived_maxmemory: node.runtime_settings.capacities.derived(),
            runtime: tokio::runtime::Handle::current(),
        }
    }

    pub(super) async fn run(
        &self,
        work: impl FnOnce(&dyn Host, &Self) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let this = self.clone();
        spawn_blocking(move || work(&*this.host, &this)).await.map_err(io::Error::other)?
    }
}

impl Running for Handle {
    fn connect(&self) -> io::Result<TcpStream> {
        let (theirs, ours) = UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let _context = self.runtime.enter();
        let mut ours = tokio::net::UnixStream::from_std(ours)?;
        let (mut pipe, of_engine) = Pipe::pair(PIPE_BYTES, PIPE_BYTES);
        self.engines[0].push(Note::OwnClient(of_engine));
        self.runtime.spawn(async move {
            // The host learns of a failure when its end closes.
            _ = copy_bidirectional_with_sizes(&mut ours, &mut pipe, PIPE_BYTES, PIPE_BYTES).await;
        });
        Ok(OwnedFd::from(theirs).into())
    }

    fn derived_maxmemory(&self) -> u64 {
        self.derived_maxmemory
    }

    fn needed_disk(&self) -> u64 {
        let headroom = self.status.engines()[0].headroom;
        headroom.as_ref().map_or(0, Occupancy::needed_free_disk)
    }

    fn note_progress(&self, read_bytes: u64, all_bytes: u64) {
        self.status.loading.note(EngineId(0), read_bytes, all_bytes);
    }
}
