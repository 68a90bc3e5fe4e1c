//! A connection with or without TLS. Without TLS it costs one branch more than a bare socket.

use std::future::poll_fn;
use std::io::{self, IoSlice, Read, Write};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::{Accepted, Acceptor};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{Prelude, TcpStream, poll_read, poll_write};

/// A connection.
#[derive(Debug)]
pub enum Stream {
    /// Without TLS.
    Plain(TcpStream),
    /// With TLS.
    Tls(Box<TlsStream>),
}

/// A TLS connection.
#[derive(Debug)]
pub struct TlsStream {
    tcp: TcpStream,
    session: Connection,
}

/// A connection between two threads.
#[derive(Debug)]
pub(crate) struct Detached {
    tcp: super::DetachedSocket,
    /// Boxed, because each note to an engine is as large as the largest.
    session: Option<Box<Connection>>,
    /// What was read from it before, if it is that of a Redis client.
    pub(crate) prelude: Option<Box<Prelude>>,
}

/// Removes a connection from the reactor of this thread.
pub(crate) fn detach(stream: Stream) -> io::Result<Detached> {
    let (tcp, session) = match stream {
        Stream::Plain(tcp) => (tcp, None),
        Stream::Tls(tls) => (tls.tcp, Some(Box::new(tls.session))),
    };
    Ok(Detached { tcp: super::detach_socket(tcp)?, session, prelude: None })
}

/// Adds a connection to the reactor of this thread.
pub(crate) fn attach(detached: Detached) -> io::Result<Stream> {
    let tcp = super::attach_socket(detached.tcp)?;
    Ok(match detached.session {
        None => Stream::Plain(tcp),
        Some(session) => Stream::Tls(Box::new(TlsStream { tcp, session: *session })),
    })
}

/// Reads the `ClientHello` of a TLS client. It decides which configuration answers.
pub(crate) async fn read_hello(tcp: &mut TcpStream) -> io::Result<Accepted> {
    let mut acceptor = Acceptor::default();
    poll_fn(|context| {
        loop {
            let mut socket = Socket { tcp, context };
            if ready!(pending(acceptor.read_tls(&mut socket)))? == 0 {
                return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
            }
            match acceptor.accept() {
                Ok(None) => (),
                Ok(Some(accepted)) => return Poll::Ready(Ok(accepted)),
                Err((error, mut alert)) => {
                    // The error matters more than whether the client receives the alert.
                    let _ = alert.write_all(&mut socket);
                    return Poll::Ready(Err(broken(error)));
                }
            }
        }
    })
    .await
}

/// Completes the handshake of a client whose `ClientHello` was read.
pub(crate) async fn accept(
    mut tcp: TcpStream,
    accepted: Accepted,
    config: Arc<ServerConfig>,
) -> io::Result<Stream> {
    match accepted.into_connection(config) {
        Ok(session) => shake_hands(tcp, session.into()).await,
        Err((error, mut alert)) => {
            let mut context = Context::from_waker(Waker::noop());
            let _ = alert.write_all(&mut Socket { tcp: &mut tcp, context: &mut context });
            Err(broken(error))
        }
    }
}

/// Starts a TLS connection to the server `name`.
pub(crate) async fn connect(
    tcp: TcpStream,
    name: ServerName<'static>,
    config: Arc<ClientConfig>,
) -> io::Result<Stream> {
    let session = ClientConnection::new(config, name).map_err(broken)?;
    shake_hands(tcp, session.into()).await
}

async fn shake_hands(tcp: TcpStream, session: Connection) -> io::Result<Stream> {
    let mut tls = Box::new(TlsStream { tcp, session });
    poll_fn(|context| tls.poll_handshake(context)).await?;
    Ok(Stream::Tls(tls))
}

/// A socket that binds `::` shows an IPv4 address as `::ffff:a.b.c.d`, which clients cannot use.
pub(super) fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

fn broken(error: rustls::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

impl Stream {
    /// The remote address.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.socket().peer_addr().map(canonical)
    }

    /// The local address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket().local_addr().map(canonical)
    }

    /// The certificate that the other side has shown.
    pub(crate) fn peer_certificate(&self) -> Option<&CertificateDer<'static>> {
        let Self::Tls(tls) = self else { return None };
        tls.session.peer_certificates()?.first()
    }

    /// Both as text, which is empty if the connection is broken.
    pub(crate) fn addresses(&self) -> (String, String) {
        let text = |it: io::Result<SocketAddr>| it.map_or_default(|it| it.to_string());
        let local = self.local_addr();
        if local.is_err()
            && let Some(path) = super::unix_path(self.socket())
        {
            // This is how Redis shows both ends of a Unix socket.
            return (format!("{path}:0"), format!("{path}:0"));
        }
        (text(self.peer_addr()), text(local))
    }

    /// The protocol that the TLS handshake has chosen, if any.
    pub(crate) fn protocol(&self) -> Option<&[u8]> {
        match self {
            Self::Plain(_) => None,
            Self::Tls(tls) => tls.session.alpn_protocol(),
        }
    }

    /// Whether accepted bytes still wait in the TLS buffer. Then the stream needs a flush once the
    /// socket takes more.
    pub(crate) fn wants_flush(&self) -> bool {
        matches!(self, Self::Tls(tls) if tls.session.wants_write())
    }

    /// Sends a `close_notify` alert, if that needs no waiting.
    pub(crate) fn close_notify(&mut self) {
        if let Self::Tls(tls) = self {
            tls.session.send_close_notify();
            let _ = tls.poll_drain(&mut Context::from_waker(Waker::noop()));
        }
    }

    /// Waits for bytes, and copies them without consuming them. Returns 0 at the end.
    pub async fn peek(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        match self {
            #[cfg(not(madsim))]
            Self::Plain(tcp) => tcp.peek(bytes).await,
            #[cfg(madsim)]
            Self::Plain(_) => Err(io::ErrorKind::Unsupported.into()),
            Self::Tls(tls) => poll_fn(|context| tls.poll_peek(context, bytes)).await,
        }
    }

    /// The socket below any TLS.
    pub fn socket(&self) -> &TcpStream {
        match self {
            Self::Plain(tcp) => tcp,
            Self::Tls(tls) => &tls.tcp,
        }
    }
}

impl TlsStream {
    fn poll_handshake(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            let sent = ready!(self.poll_drain(context));
            // A client may send its commands and hang up before it gets its session tickets.
            if !self.session.is_handshaking() {
                return Poll::Ready(Ok(()));
            }
            sent?;
            if ready!(self.poll_fill(context))? == 0 {
                return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
            }
        }
    }

    /// Reads from the socket once and decrypts the bytes. Returns 0 if the other side has closed.
    fn poll_fill(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let mut socket = Socket { tcp: &mut self.tcp, context };
        let count = ready!(pending(self.session.read_tls(&mut socket)))?;
        if let Err(error) = self.session.process_new_packets() {
            // Sends the alert, if that needs no waiting.
            let _ = self.poll_drain(context);
            return Poll::Ready(Err(broken(error)));
        }
        Poll::Ready(Ok(count))
    }

    /// Sends all encrypted bytes.
    fn poll_drain(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.session.wants_write() {
            let mut socket = Socket { tcp: &mut self.tcp, context };
            if ready!(pending(self.session.write_tls(&mut socket)))? == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        bytes: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        loop {
            match self.session.reader().read(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => (),
                read => return Poll::Ready(read),
            }
            ready!(self.poll_fill(context))?;
            // TLS may have a reply of its own. It is sent now, or with the next write. That write
            // also reports a failure, which must not hide the bytes that have arrived.
            let _ = self.poll_drain(context);
        }
    }

    fn poll_peek(
        &mut self,
        context: &mut Context<'_>,
        bytes: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        loop {
            match self.session.reader().into_first_chunk() {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => (),
                first => return Poll::Ready(first.and_then(|mut first| first.read(bytes))),
            }
            ready!(self.poll_fill(context))?;
        }
    }

    /// Takes bytes only after all earlier ones are sent, so that no more than one buffer waits.
    fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_drain(context))?;
        let taken = self.session.writer().write_vectored(slices)?;
        if let Poll::Ready(Err(error)) = self.poll_drain(context) {
            return Poll::Ready(Err(error));
        }
        Poll::Ready(Ok(taken))
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_read(context, buffer),
            Self::Tls(tls) => {
                let count = ready!(tls.poll_read(context, buffer.initialize_unfilled()))?;
                buffer.advance(count);
                Poll::Ready(Ok(()))
            }
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_write(context, bytes),
            Self::Tls(tls) => tls.poll_write(context, &[IoSlice::new(bytes)]),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_write_vectored(context, slices),
            Self::Tls(tls) => tls.poll_write(context, slices),
        }
    }

    fn is_write_vectored(&self) -> bool {
        matches!(self, Self::Plain(tcp) if tcp.is_write_vectored())
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_flush(context),
            Self::Tls(tls) => tls.poll_drain(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_shutdown(context),
            Self::Tls(tls) => {
                tls.session.send_close_notify();
                ready!(tls.poll_drain(context))?;
                Pin::new(&mut tls.tcp).poll_shutdown(context)
            }
        }
    }
}

/// A socket as rustls needs it: instead of waiting, it returns `WouldBlock`.
struct Socket<'a, 'c> {
    tcp: &'a mut TcpStream,
    context: &'a mut Context<'c>,
}

impl Read for Socket<'_, '_> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        at_once(poll_read(self.tcp, self.context, bytes))
    }
}

impl Write for Socket<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        at_once(poll_write(self.tcp, self.context, &[IoSlice::new(bytes)]))
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        at_once(Pin::new(&mut *self.tcp).poll_write_vectored(self.context, slices))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn at_once<T>(outcome: Poll<io::Result<T>>) -> io::Result<T> {
    match outcome {
        Poll::Ready(outcome) => outcome,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}

fn pending<T>(outcome: io::Result<T>) -> Poll<io::Result<T>> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
        outcome => Poll::Ready(outcome),
    }
}
