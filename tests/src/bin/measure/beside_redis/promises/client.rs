//! One connection that writes to a store, and checks each acknowledgement.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::etcd::EtcdClient;

/// Number of different keys.
pub(super) const KEYS: u64 = 100_000;
pub(super) const VALUE: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";
/// Waits for the disks of the primary and of one replica, without a time limit.
const WAITAOF: &str = "*4\r\n$7\r\nWAITAOF\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n0\r\n";

/// The requests that make a write durable on a majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    /// `SET` alone.
    Set,
    /// `SET`, and `WAITAOF` after its reply.
    SetThenWait,
    /// `SET` and `WAITAOF` in one round trip.
    SetWithWait,
    /// `Put` of etcd.
    Put,
}

pub(super) enum Client {
    Resp(Resp, Protocol),
    Etcd(EtcdClient),
}

impl Client {
    pub(super) async fn connect(address: SocketAddr, protocol: Protocol) -> io::Result<Self> {
        Ok(if protocol == Protocol::Put {
            Self::Etcd(EtcdClient::connect(address).await?)
        } else {
            Self::Resp(Resp::connect(address).await?, protocol)
        })
    }

    /// Returns once the write is durable.
    pub(super) async fn write(&mut self, key: &str) -> io::Result<()> {
        match self {
            Self::Resp(resp, Protocol::SetThenWait) => {
                resp.set(key, "").await?;
                resp.send(WAITAOF).await?;
                resp.expect_syncs().await
            }
            Self::Resp(resp, Protocol::SetWithWait) => {
                resp.set(key, WAITAOF).await?;
                resp.expect_syncs().await
            }
            Self::Resp(resp, _) => resp.set(key, "").await,
            Self::Etcd(etcd) => etcd.put(key, VALUE).await,
        }
    }
}

/// A connection in the Redis protocol.
pub(super) struct Resp {
    stream: BufReader<TcpStream>,
    line: String,
}

impl Resp {
    async fn connect(address: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream: BufReader::new(stream), line: String::new() })
    }

    /// Sends a `SET` and the requests in `behind`, and reads the reply of the `SET`.
    async fn set(&mut self, key: &str, behind: &str) -> io::Result<()> {
        let k = key.len();
        let v = VALUE.len();
        self.send(&format!("*3\r\n$3\r\nSET\r\n${k}\r\n{key}\r\n${v}\r\n{VALUE}\r\n{behind}"))
            .await?;
        self.expect(&["+OK"]).await
    }

    async fn send(&mut self, requests: &str) -> io::Result<()> {
        self.stream.write_all(requests.as_bytes()).await
    }

    /// Reads the reply of `WAITAOF`: the numbers of primaries and of replicas that have synced.
    async fn expect_syncs(&mut self) -> io::Result<()> {
        self.expect(&["*2"]).await?;
        self.expect(&[":1"]).await?;
        self.expect(&[":1", ":2"]).await
    }

    /// Reads a line, which must be one of these.
    async fn expect(&mut self, allowed: &[&str]) -> io::Result<()> {
        self.line.clear();
        if self.stream.read_line(&mut self.line).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        match self.line.trim_end() {
            line if allowed.contains(&line) => Ok(()),
            line => Err(io::Error::other(format!("got {line}, not {}", allowed.join(" or ")))),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::net::{Ipv4Addr, Shutdown, TcpListener};

    use super::*;

    /// The outcome of a write to a server that sends these replies.
    fn write(protocol: Protocol, replies: &str) -> Result<(), String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let connecting = Client::connect(listener.local_addr().unwrap(), protocol);
        let mut client = runtime.block_on(connecting).unwrap();
        let (mut server, _) = listener.accept().unwrap();
        server.write_all(replies.as_bytes()).unwrap();
        server.shutdown(Shutdown::Write).unwrap();
        runtime.block_on(client.write("key")).map_err(|error| error.to_string())
    }

    #[test]
    fn a_write_counts_only_with_two_syncs() {
        for protocol in [Protocol::SetThenWait, Protocol::SetWithWait] {
            let error = |replies| write(protocol, replies).unwrap_err();
            assert_eq!(write(protocol, "+OK\r\n*2\r\n:1\r\n:1\r\n"), Ok(()));
            assert_eq!(write(protocol, "+OK\r\n*2\r\n:1\r\n:2\r\n"), Ok(()));
            assert_eq!(error("+OK\r\n*2\r\n:1\r\n:0\r\n"), "got :0, not :1 or :2");
            assert_eq!(error("+OK\r\n*2\r\n:0\r\n:2\r\n"), "got :0, not :1");
            assert_eq!(error("-READONLY\r\n"), "got -READONLY, not +OK");
            assert_eq!(error("+OK\r\n"), "unexpected end of file");
        }
    }
}
