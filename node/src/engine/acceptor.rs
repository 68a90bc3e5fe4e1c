//! Accepts the Redis clients of one engine.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use crate::inbox::{ReadyQueue, ReadyWaker, Token};
use crate::net::{self, Listener};

/// Connections accepted in one turn.
const ACCEPTS: usize = 64;
/// Pause after the system has refused to accept a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A port for Redis clients.
#[derive(Debug)]
pub(super) struct Acceptor {
    listener: Listener,
    ready: Arc<ReadyWaker>,
}

impl Acceptor {
    /// A port that reports its readiness to `queue`. Clients may be waiting already.
    pub(super) fn new(listener: Listener, queue: &Arc<ReadyQueue>) -> Self {
        let ready = queue.waker(Token::Listener);
        ready.notify();
        Self { listener, ready }
    }

    /// Passes new connections to `open`. Returns whether to call this again without waiting for
    /// readiness.
    pub(super) fn accept(
        &mut self,
        keepalive: Option<Duration>,
        mut open: impl FnMut(net::Stream),
    ) -> bool {
        self.ready.reset();
        let waker = Waker::from(self.ready.clone());
        for _ in 0..ACCEPTS {
            match self.listener.poll_accept(&mut Context::from_waker(&waker)) {
                Poll::Ready(Ok(stream)) => {
                    // If the connection is broken already, its first read shows that.
                    let _ = net::set_up_client(&stream, keepalive);
                    open(net::Stream::Plain(stream));
                }
                Poll::Ready(Err(error)) => {
                    tracing::warn!(%error, "cannot accept a client");
                    tokio::spawn(async move {
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                        waker.wake();
                    });
                    return false;
                }
                Poll::Pending => return false,
            }
        }
        true
    }
}
