//! Greedy clients. A node may delay, refuse or close them, so they ignore all errors.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use driftless::proto::kv_client::KvClient;
use driftless::proto::watch_request::Keys;
use driftless::proto::{CallRequest, WatchRequest};
use tokio::io::{AsyncWriteExt as _, BufWriter};
use tokio::net::TcpSocket;
use tokio::runtime::{Builder, Runtime};
use tonic::transport::Channel;

use super::load::{Chunk, Listener, Load, chunks};
use crate::harness::round::Listeners;

/// Small socket buffers leave the bytes with the node, rather than with the kernel.
const SOCKET_BYTES: u32 = 128 << 10;

/// Clients that stay connected until it is dropped.
pub(super) struct Crowd(Runtime);

impl Crowd {
    /// Connects one client for each load to a node.
    pub(super) fn connect(loads: Vec<Load>, listeners: &Listeners) -> Self {
        let runtime = Builder::new_current_thread().enable_all().build().expect("it needs 3 files");
        for load in loads {
            let address = load.listener.address(listeners);
            if load.listener == Listener::Grpc {
                runtime.spawn(call(load, address));
            } else {
                runtime.spawn(send(load, address));
            }
        }
        Self(runtime)
    }

    /// Lets the clients work.
    pub(super) fn run_for(&self, time: Duration) {
        _ = self.0.block_on(async { tokio::time::timeout(time, pending::<()>()).await });
    }
}

async fn send(load: Load, address: SocketAddr) -> io::Result<()> {
    let Load { listener, opening, request, times, reads } = load;
    let socket = TcpSocket::new_v4()?;
    socket.set_send_buffer_size(SOCKET_BYTES)?;
    socket.set_recv_buffer_size(SOCKET_BYTES)?;
    let (mut input, output) = socket.connect(address).await?.into_split();
    if reads {
        tokio::spawn(async move { tokio::io::copy(&mut input, &mut tokio::io::sink()).await });
    }
    let mut output = BufWriter::new(output);
    let opening = listener.encode(&opening);
    let request = listener.encode(&request);
    for chunks in std::iter::once(&opening).chain(std::iter::repeat_n(&request, times)) {
        for chunk in chunks {
            output.write_all(&chunk.bytes()).await?;
        }
    }
    output.flush().await?;
    pending().await
}

/// Makes all its calls at once, on one connection.
async fn call(Load { opening, request, times, reads, .. }: Load, address: SocketAddr) {
    let endpoint = Channel::from_shared(format!("http://{address}")).expect("it is an address");
    let endpoint = endpoint.initial_stream_window_size((!reads).then_some(0));
    let Ok(channel) = endpoint.connect().await else { return };
    for command in opening.iter().chain(std::iter::repeat_n(&request, times).flatten()) {
        let mut client = KvClient::new(channel.clone());
        let command = command.clone();
        tokio::spawn(async move {
            if command == [b"WATCH"] {
                let keys = Some(Keys::Prefix(Vec::new()));
                let _unread = client.watch(WatchRequest { keys, after: Vec::new() }).await;
                return pending().await;
            }
            let expand = |word| chunks(word).iter().map(Chunk::bytes).collect::<Vec<_>>().concat();
            let arguments = command.iter().map(Vec::as_slice).map(expand).collect();
            drop(client.call(CallRequest { arguments }).await);
        });
    }
}
