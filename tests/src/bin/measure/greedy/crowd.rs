//! Greedy clients. A node may delay, refuse or close them, so they ignore all errors.

use std::borrow::Cow;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use driftless::proto::kv_client::KvClient;
use driftless::proto::watch_request::Keys;
use driftless::proto::{CallRequest, WatchRequest};
use driftless_tests::cluster::Cluster;
use tokio::io::{AsyncWriteExt as _, BufWriter};
use tokio::net::TcpSocket;
use tokio::runtime::{Builder, Runtime};
use tonic::transport::Channel;

use super::behaviours::{Behaviour, Door};

/// Small socket buffers leave the bytes with the node, rather than with the kernel.
const SOCKET_BYTES: u32 = 128 << 10;

/// The bytes of a request. All clients share the filler.
type Pieces = Vec<Cow<'static, [u8]>>;

/// Clients that stay connected until it is dropped.
pub(super) struct Crowd(Runtime);

impl Crowd {
    pub(super) fn new() -> io::Result<Self> {
        Builder::new_current_thread().enable_all().build().map(Self)
    }

    /// Lets the clients work.
    pub(super) fn run_for(&self, time: Duration) {
        _ = self.0.block_on(async { tokio::time::timeout(time, pending::<()>()).await });
    }

    /// Connects clients to a node.
    pub(super) fn add(&self, behaviour: Behaviour, clients: usize, cluster: &Cluster, at: usize) {
        let address = match behaviour.door {
            Door::Redis | Door::RawRedis => cluster.address(at),
            Door::ClusterMode => cluster.cluster_address(at),
            Door::Http => cluster.http_address(at),
            Door::Lines => cluster.lines_address(at),
            Door::Grpc => cluster.grpc_address(at),
            Door::Peers => cluster.nodes_address(at),
        };
        let each = Behaviour { times: behaviour.times.div_ceil(clients), ..behaviour };
        for _ in 0..clients {
            if each.door == Door::Grpc {
                self.0.spawn(call(each, address));
            } else {
                self.0.spawn(send(each, address));
            }
        }
        if let Some(feeder) = behaviour.feeder() {
            self.add(feeder, 1, cluster, at);
        }
    }
}

async fn send(behaviour: Behaviour, address: SocketAddr) -> io::Result<()> {
    let Behaviour { door, opening, request, times, reads, .. } = behaviour;
    let socket = TcpSocket::new_v4()?;
    socket.set_send_buffer_size(SOCKET_BYTES)?;
    socket.set_recv_buffer_size(SOCKET_BYTES)?;
    let (mut input, output) = socket.connect(address).await?.into_split();
    if reads {
        tokio::spawn(async move { tokio::io::copy(&mut input, &mut tokio::io::sink()).await });
    }
    let mut output = BufWriter::new(output);
    let encode = if matches!(door, Door::Redis | Door::ClusterMode) { commands } else { expand };
    for text in std::iter::once(opening).chain(std::iter::repeat_n(request, times)) {
        for piece in encode(text) {
            output.write_all(&piece).await?;
        }
    }
    output.flush().await?;
    pending().await
}

/// Makes all its calls at once, on one connection.
async fn call(Behaviour { request, times, reads, .. }: Behaviour, address: SocketAddr) {
    let endpoint = Channel::from_shared(format!("http://{address}")).expect("it is an address");
    let endpoint = endpoint.initial_stream_window_size((!reads).then_some(0));
    let Ok(channel) = endpoint.connect().await else { return };
    for _ in 0..times {
        let mut client = KvClient::new(channel.clone());
        tokio::spawn(async move {
            if request == "WATCH" {
                let keys = Some(Keys::Prefix(Vec::new()));
                let _unread = client.watch(WatchRequest { keys, after: Vec::new() }).await;
                return pending().await;
            }
            let arguments = request.split(' ').map(|word| expand(word).concat()).collect();
            drop(client.call(CallRequest { arguments }).await);
        });
    }
}

/// Encodes commands in the Redis protocol.
fn commands(text: &'static str) -> Pieces {
    let mut pieces = Pieces::new();
    for command in text.split_terminator(';') {
        pieces.push(format!("*{}\r\n", command.split(' ').count()).into_bytes().into());
        for word in command.split(' ').map(expand) {
            let length: usize = word.iter().map(|piece| piece.len()).sum();
            pieces.push(format!("${length}\r\n").into_bytes().into());
            pieces.extend(word);
            pieces.push(b"\r\n".into());
        }
    }
    pieces
}

/// Replaces `#` and `<n>`.
fn expand(mut text: &'static str) -> Pieces {
    static FILLER: LazyLock<Vec<u8>> = LazyLock::new(|| vec![b'x'; 8 << 20]);
    static NAMES: AtomicU64 = AtomicU64::new(0);
    let mut pieces = Pieces::new();
    while let Some(at) = text.find(['#', '<']) {
        pieces.push(text.as_bytes()[..at].into());
        if let Some(rest) = text[at..].strip_prefix('#') {
            pieces.push(NAMES.fetch_add(1, Ordering::Relaxed).to_string().into_bytes().into());
            text = rest;
        } else {
            let (size, rest) = text[at + 1..].split_once('>').expect("a size ends");
            pieces.push(FILLER[..size.parse::<usize>().expect("it is a size") << 10].into());
            text = rest;
        }
    }
    pieces.push(text.as_bytes().into());
    pieces
}
