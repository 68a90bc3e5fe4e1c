//! The loop of an I/O thread.

use std::future::poll_fn;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::task::{Context, Poll};

use slab::Slab;
use tokio::sync::mpsc;

use super::mailbox::{MAX_AHEAD_BYTES, Shared};
use super::socket::Socket;
use crate::inbox::{Inbox, ReadyQueue, Token};
use crate::net::{self, Detached};

/// After this many sockets, the engines begin their work on them.
const BATCH: usize = 64;

/// A socket on its way from an engine.
#[derive(Debug)]
pub(super) struct Arrival {
    pub(super) stream: Detached,
    pub(super) shared: Arc<Shared>,
}

#[derive(Debug)]
pub(super) struct Thread {
    arrivals: mpsc::UnboundedReceiver<Arrival>,
    ready: Arc<ReadyQueue>,
    engines: Vec<Arc<Inbox>>,
    sockets: Slab<Socket>,
}

impl Thread {
    pub(super) fn new(
        arrivals: mpsc::UnboundedReceiver<Arrival>,
        ready: Arc<ReadyQueue>,
        engines: Vec<Arc<Inbox>>,
    ) -> Self {
        Self { arrivals, ready, engines, sockets: Slab::new() }
    }

    /// Serves sockets until all engines have ended, and their last replies are written.
    pub(super) async fn run(mut self) {
        let mut tokens = Vec::new();
        let mut buffer = vec![0; MAX_AHEAD_BYTES];
        loop {
            let flow = poll_fn(|context| self.poll_work(context, &mut tokens)).await;
            for batch in tokens.chunks(BATCH) {
                self.serve(batch, &mut buffer);
            }
            if flow.is_break() {
                return;
            }
            tokens.clear();
            // Lets the reactor poll the sockets, even if the engines always have replies.
            tokio::task::yield_now().await;
        }
    }

    /// Collects the sockets that are ready. Breaks with the last ones.
    fn poll_work(
        &mut self,
        context: &mut Context<'_>,
        tokens: &mut Vec<Token>,
    ) -> Poll<ControlFlow<()>> {
        while let Poll::Ready(arrival) = self.arrivals.poll_recv(context) {
            let Some(arrival) = arrival else {
                _ = self.ready.poll(context.waker(), tokens);
                return Poll::Ready(ControlFlow::Break(()));
            };
            self.attach(arrival);
        }
        self.ready.poll(context.waker(), tokens).map(ControlFlow::Continue)
    }

    fn attach(&mut self, Arrival { stream, shared }: Arrival) {
        match net::attach(stream) {
            Ok(stream) => {
                let ready = self.ready.waker(Token::Client(self.sockets.vacant_key() as u32));
                self.sockets.insert(Socket::new(stream, shared, ready));
            }
            Err(error) => {
                tracing::warn!(%error, "an I/O thread cannot take a client");
                let mailbox = &mut *shared.mailbox();
                mailbox.received.end = Some(Err(error.kind()));
                mailbox.is_broken = true;
                shared.engine.notify();
            }
        }
    }

    fn serve(&mut self, batch: &[Token], buffer: &mut [u8]) {
        for token in batch {
            if let Token::Client(id) = *token
                && let Some(socket) = self.sockets.get_mut(id as usize)
                && socket.exchange(buffer).is_break()
            {
                self.sockets.remove(id as usize);
            }
        }
        for engine in &self.engines {
            engine.ready_queue().wake();
        }
    }
}
