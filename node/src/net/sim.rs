//! The simulated network of madsim, in the shape of the real one.

use std::fmt;
use std::future::{Future, Ready, pending, ready};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::oneshot;

use super::Claimant;
use crate::system::DisconnectQueue;

type Accepting = Pin<Box<dyn Future<Output = io::Result<TcpStream>> + Send>>;

/// A bound port.
#[derive(Debug)]
pub struct BoundPort(Arc<TcpListener>);

/// A port that accepts connections.
pub struct Listener {
    listener: Arc<TcpListener>,
    accepting: Accepting,
}

impl fmt::Debug for Listener {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.listener.fmt(formatter)
    }
}

/// A socket between two tasks.
#[derive(Debug)]
pub(super) struct DetachedSocket(TcpStream);

/// A UDP socket.
#[derive(Debug)]
pub(crate) struct Datagrams(UdpSocket);

/// Binds an address once. Simulated ports cannot be shared, so the first engine accepts all
/// connections.
pub async fn bind_ports(address: SocketAddr, count: u8) -> io::Result<Vec<Option<BoundPort>>> {
    let mut listeners = vec![Some(bind_listener(address).await?)];
    listeners.resize_with(count as usize, || None);
    Ok(listeners)
}

/// Binds the port of a listener.
pub async fn bind_listener(address: SocketAddr) -> io::Result<BoundPort> {
    TcpListener::bind(address).await.map(Arc::new).map(BoundPort)
}

/// Connects.
pub async fn dial(address: SocketAddr) -> io::Result<TcpStream> {
    TcpStream::connect(address).await
}

impl BoundPort {
    /// A second handle of the same port.
    pub(crate) fn share(&self) -> io::Result<Self> {
        Ok(Self(self.0.clone()))
    }

    /// Starts listening.
    pub fn listen(self) -> io::Result<Listener> {
        self.listen_after(ready(()))
    }

    /// The same, but accepts nothing until `start` is ready.
    pub(crate) fn listen_after(
        self,
        start: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<Listener> {
        let first = accept(self.0.clone());
        let accepting = Box::pin(async move {
            start.await;
            first.await
        });
        Ok(Listener { listener: self.0, accepting })
    }
}

fn accept(listener: Arc<TcpListener>) -> Accepting {
    Box::pin(async move { listener.accept().await.map(|(stream, _)| stream) })
}

impl Listener {
    /// The next connection. If this is pending, the waker is called once there is one.
    pub(crate) fn poll_accept(&mut self, context: &mut Context<'_>) -> Poll<io::Result<TcpStream>> {
        let accepted = self.accepting.as_mut().poll(context);
        if accepted.is_ready() {
            self.accepting = accept(self.listener.clone());
        }
        accepted
    }
}

/// A simulated connection needs no probes: it is reset when its other end vanishes.
pub(crate) fn set_up_client(stream: &TcpStream, _keepalive: Option<Duration>) -> io::Result<()> {
    stream.set_nodelay(true)
}

/// A simulation has no Unix sockets.
pub(crate) fn unix_path(_stream: &TcpStream) -> Option<String> {
    None
}

/// A simulated connection has no buffers of the system.
pub(crate) fn buffered(_stream: &TcpStream) -> super::Buffered {
    super::Buffered::default()
}

pub(crate) fn limit_received(_stream: &TcpStream, _bytes: usize) {}

pub(crate) fn watch_disconnect(_queue: &DisconnectQueue, _stream: &TcpStream, _key: u64) {}

/// A simulated connection cannot show bytes without consuming them.
pub(crate) fn first_bytes(_stream: &TcpStream, _known: &[[u8; 4]]) -> Ready<io::Result<[u8; 4]>> {
    ready(Ok([0; 4]))
}

/// A simulation has no limit of open files.
pub(crate) fn reserve_files(_engines: u8) -> Option<u64> {
    None
}

/// Any connection may stay open.
pub(crate) fn may_keep(_claimant: Claimant, _stream: &TcpStream) -> bool {
    true
}

/// Any connection has a file.
pub(crate) fn has_file(_claimant: Claimant, _stream: &TcpStream) -> bool {
    true
}

/// Files never run out.
pub(crate) fn lacks_files(_claimant: Claimant) -> bool {
    false
}

/// Any connection may be made.
pub(crate) fn may_connect(_claimant: Claimant) -> bool {
    true
}

/// No connection is ever refused for lack of files.
pub(crate) fn refused_connections() -> u64 {
    0
}

/// Removes a socket from a task.
pub(super) fn detach_socket(stream: TcpStream) -> io::Result<DetachedSocket> {
    Ok(DetachedSocket(stream))
}

/// Adds a socket to a task.
pub(super) fn attach_socket(stream: DetachedSocket) -> io::Result<TcpStream> {
    Ok(stream.0)
}

impl Datagrams {
    /// Binds a UDP port.
    pub(crate) async fn bind(address: SocketAddr) -> io::Result<Self> {
        UdpSocket::bind(address).await.map(Self)
    }

    /// Sends a datagram. A failure counts as a lost datagram.
    pub(crate) async fn send(&self, to: SocketAddr, bytes: &[u8]) {
        let _ = self.0.send_to(to, bytes).await;
    }

    /// Receives a datagram.
    pub(crate) async fn receive(&self, bytes: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.0.recv_from(bytes).await
    }
}

/// Runs a future as a task: a simulation has one thread.
pub fn run_on_thread<T: Send + 'static>(
    _name: String,
    future: impl Future<Output = T> + Send + 'static,
) -> io::Result<oneshot::Receiver<T>> {
    let (done, result) = oneshot::channel();
    tokio::spawn(async move {
        let _ = done.send(future.await);
    });
    Ok(result)
}

/// The same: a simulated call never blocks, so it needs no standby.
pub(crate) fn run_with_standby<T: Send + 'static>(
    [name, _]: [String; 2],
    _calls: BlockingCalls,
    future: impl Future<Output = T> + Send + 'static,
) -> io::Result<oneshot::Receiver<T>> {
    run_on_thread(name, future)
}

/// Makes calls at once.
#[derive(Clone, Default)]
pub(crate) struct BlockingCalls(());

impl BlockingCalls {
    pub(crate) async fn make(&self, call: impl FnOnce() + Send + 'static) {
        call();
    }
}

/// Returns when the node gets a signal to stop.
pub async fn stop_signal() -> io::Result<()> {
    tokio::signal::ctrl_c().await
}

/// A simulated node never gets the signal SIGHUP.
#[derive(Debug)]
pub struct Hangups;

impl Hangups {
    /// There is no signal to listen for.
    pub fn listen() -> io::Result<Self> {
        Ok(Self)
    }

    /// Never returns.
    pub async fn next(&mut self) {
        pending().await
    }
}
