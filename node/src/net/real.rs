//! The network, threads and signals of the operating system.

use std::fmt;
use std::future::Future;
use std::io;
use std::net::{SocketAddr, TcpListener as StdListener, TcpStream as StdStream};
use std::os::fd::AsFd as _;
use std::task::{Context, Poll, ready};
use std::thread;
use std::time::Duration;

use futures_util::future::BoxFuture;
use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

use super::late::bind_when_free;
use crate::system::{self, BALANCES_SHARED_PORTS, Buffered, DisconnectQueue};

/// Connections that wait to be accepted.
const BACKLOG: i32 = 1_024;

/// Bytes that the system buffers for a client beyond those in flight. The rest waits in the node,
/// where subscribers share their messages.
const UNSENT_BYTES: u32 = 64 << 10;

/// Probes without a reply after which the system closes a connection.
const PROBES: u32 = 3;
/// The longest time before the first probe that Linux accepts.
const LONGEST_KEEPALIVE: Duration = Duration::from_secs(32_767);

/// Pause before an incomplete prefix is read again.
const LOOK_AGAIN: Duration = Duration::from_millis(2);

/// A bound port, which another thread can listen on.
#[derive(Debug)]
pub struct BoundPort(Port<StdListener, SocketAddr>);

/// A port that accepts connections.
pub struct Listener(Port<TcpListener, BoxFuture<'static, TcpListener>>);

/// A port, or the means to get it later.
#[derive(Debug)]
enum Port<N, L> {
    Now(N),
    Later(L),
}

impl fmt::Debug for Listener {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Port::Now(listener) => listener.fmt(formatter),
            Port::Later(_) => formatter.write_str("Later"),
        }
    }
}

/// A socket between two threads.
#[derive(Debug)]
pub(super) struct DetachedSocket(StdStream);

/// A UDP socket.
#[derive(Debug)]
pub(crate) struct Datagrams(Option<UdpSocket>);

/// Binds an address `count` times, for as many threads. The system distributes connections over
/// them. If it cannot, the threads share one socket, and the first to be ready gets a connection.
pub async fn bind_ports(address: SocketAddr, count: u8) -> io::Result<Vec<Option<BoundPort>>> {
    // A shared port would bind even if an unrelated process uses it. So it is bound alone first.
    let alone = bind(address, false)?;
    if count == 1 {
        return Ok(vec![Some(BoundPort::now(alone))]);
    }
    let port = |listener| Some(BoundPort::now(listener));
    if !BALANCES_SHARED_PORTS {
        return (0..count).map(|_| alone.try_clone().map(port)).collect();
    }
    drop(alone);
    (0..count).map(|_| bind(address, true).map(port)).collect()
}

pub(super) fn bind(address: SocketAddr, shared: bool) -> io::Result<StdListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        // `::` includes IPv4, whatever the default of the system is.
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(shared)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

impl BoundPort {
    pub(super) fn now(listener: StdListener) -> Self {
        Self(Port::Now(listener))
    }

    pub(super) fn later(address: SocketAddr) -> Self {
        Self(Port::Later(address))
    }

    /// A second handle of the same port. Whichever listens first gets a connection.
    pub(crate) fn share(&self) -> io::Result<Self> {
        Ok(Self(match &self.0 {
            Port::Now(listener) => Port::Now(listener.try_clone()?),
            Port::Later(address) => Port::Later(*address),
        }))
    }

    /// Like [`Self::listen`], but accepts nothing until `start` is ready.
    pub(crate) fn listen_after(
        self,
        start: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<Listener> {
        let Listener(port) = self.listen()?;
        Ok(Listener(Port::Later(Box::pin(async move {
            start.await;
            match port {
                Port::Now(listener) => listener,
                Port::Later(binding) => binding.await,
            }
        }))))
    }

    /// Starts listening on the reactor of this thread.
    pub fn listen(self) -> io::Result<Listener> {
        Ok(Listener(match self.0 {
            Port::Now(listener) => Port::Now(TcpListener::from_std(listener)?),
            Port::Later(address) => Port::Later(Box::pin(bind_when_free(address))),
        }))
    }
}

impl Listener {
    /// The next connection. If this is pending, the waker is called once there is one.
    pub(crate) fn poll_accept(&mut self, context: &mut Context<'_>) -> Poll<io::Result<TcpStream>> {
        loop {
            match &mut self.0 {
                Port::Now(listener) => match ready!(listener.poll_accept(context)) {
                    // On macOS, this is a client that has reset its connection in the backlog.
                    Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => (),
                    accepted => return Poll::Ready(accepted.map(|(stream, _)| stream)),
                },
                Port::Later(binding) => self.0 = Port::Now(ready!(binding.as_mut().poll(context))),
            }
        }
    }
}

/// Prepares the connection of a client. After `keepalive` without a packet, the system probes the
/// client's machine. As in Redis, it closes the connection if the same time passes without a
/// reply.
pub(crate) fn set_up_client(stream: &TcpStream, keepalive: Option<Duration>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    system::limit_unsent(stream.as_fd(), UNSENT_BYTES);
    let Some(time) = keepalive.map(|time| time.min(LONGEST_KEEPALIVE)) else { return Ok(()) };
    let interval = (time / PROBES).max(Duration::from_secs(1));
    let probes = TcpKeepalive::new().with_time(time).with_interval(interval).with_retries(PROBES);
    SockRef::from(stream).set_tcp_keepalive(&probes)
}

/// The path, if a connection is really that of a Unix socket.
pub(crate) fn unix_path(stream: &TcpStream) -> Option<String> {
    Some(SockRef::from(stream).local_addr().ok()?.as_pathname()?.display().to_string())
}

/// The memory of the system's buffers for a connection, as far as it tells.
pub(crate) fn buffered(stream: &TcpStream) -> Buffered {
    system::buffered(stream.as_fd()).unwrap_or_default()
}

/// Lets the system buffer only about this many received bytes.
pub(crate) fn limit_received(stream: &TcpStream, bytes: usize) {
    _ = SockRef::from(stream).set_recv_buffer_size(bytes);
}

/// See [`DisconnectQueue::watch`].
pub(crate) fn watch_disconnect(queue: &DisconnectQueue, stream: &TcpStream, key: u64) {
    queue.watch(stream.as_fd(), key);
}

/// Reads the first four bytes of a connection without consuming them. Returns early, padded with
/// zeros, if the bytes so far begin none of `known`.
pub(crate) async fn first_bytes(stream: &TcpStream, known: &[[u8; 4]]) -> io::Result<[u8; 4]> {
    loop {
        let mut bytes = [0; 4];
        let count = stream.peek(&mut bytes).await?;
        let may_be = |known: &[u8; 4]| known.starts_with(&bytes[..count]);
        if count == 4 || count == 0 || !known.iter().any(may_be) {
            return Ok(bytes);
        }
        // The socket stays readable, so only a pause avoids a busy loop.
        tokio::time::sleep(LOOK_AGAIN).await;
    }
}

/// Removes a socket from the reactor of this thread.
pub(super) fn detach_socket(stream: TcpStream) -> io::Result<DetachedSocket> {
    stream.into_std().map(DetachedSocket)
}

/// Adds a socket to the reactor of this thread.
pub(super) fn attach_socket(stream: DetachedSocket) -> io::Result<TcpStream> {
    TcpStream::from_std(stream.0)
}

impl Datagrams {
    /// Binds a UDP port.
    pub(crate) async fn bind(address: SocketAddr) -> io::Result<Self> {
        UdpSocket::bind(address).await.map(Some).map(Self)
    }

    /// No port: nothing is sent, and nothing arrives.
    pub(crate) fn closed() -> Self {
        Self(None)
    }

    /// Sends a datagram if the system takes it now. The protocol repeats lost ones.
    #[expect(
        clippy::unused_async,
        clippy::unused_async_trait_impl,
        reason = "sending takes time in a simulated network"
    )]
    pub(crate) async fn send(&self, to: SocketAddr, bytes: &[u8]) {
        if let Some(socket) = &self.0 {
            let _ = socket.try_send_to(bytes, to);
        }
    }

    /// Receives a datagram.
    pub(crate) async fn receive(&self, bytes: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let Some(socket) = &self.0 else { return std::future::pending().await };
        socket.recv_from(bytes).await.map(|(length, from)| (length, super::stream::canonical(from)))
    }
}

/// Runs a future on a new thread with a runtime of its own. The receiver gets its output.
pub fn run_on_thread<T: Send + 'static>(
    name: String,
    future: impl Future<Output = T> + Send + 'static,
) -> io::Result<oneshot::Receiver<T>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    run_on(thread::Builder::new().name(name), runtime, future)
}

/// The same for a future that uses no socket and runs no commands. It needs little stack, and its
/// thread sleeps without a reactor, which makes each wake-up cheaper.
pub(crate) fn run_on_small_thread<T: Send + 'static>(
    name: String,
    future: impl Future<Output = T> + Send + 'static,
) -> io::Result<oneshot::Receiver<T>> {
    let runtime = Builder::new_current_thread().enable_time().build()?;
    run_on(thread::Builder::new().name(name).stack_size(system::SMALL_STACK), runtime, future)
}

fn run_on<T: Send + 'static>(
    thread: thread::Builder,
    runtime: Runtime,
    future: impl Future<Output = T> + Send + 'static,
) -> io::Result<oneshot::Receiver<T>> {
    let (done, result) = oneshot::channel();
    thread.spawn(move || {
        // A spawned task can be woken by its own thread without a system call; a blocked-on one
        // cannot. It is unconstrained because a turn polls more sockets than tokio's budget allows.
        let task = runtime.spawn(tokio::task::unconstrained(future));
        if let Ok(output) = runtime.block_on(task) {
            let _ = done.send(output);
        }
    })?;
    Ok(result)
}

/// Returns when the process gets a signal to stop.
pub async fn stop_signal() -> io::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        biased;
        _ = interrupt.recv() => (),
        _ = terminate.recv() => (),
    }
    Ok(())
}

/// The signal SIGHUP, which asks for a reload of files.
#[derive(Debug)]
pub struct Hangups(Signal);

impl Hangups {
    /// From now on, the signal does not end the process.
    pub fn listen() -> io::Result<Self> {
        signal(SignalKind::hangup()).map(Self)
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) {
        self.0.recv().await;
    }
}
