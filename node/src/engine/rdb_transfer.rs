//! Sends a backup to a client that has asked for an RDB file, as `redis-cli --rdb` does.
//!
//! The engine has checked the client's rights, and has let go of it. The file travels as in the
//! diskless replication of Redis: between two copies of a random mark. A transfer that fails lacks
//! the second one.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::backup::{Moment, Writer};
use crate::inbox::Inbox;
use crate::local_client::LocalClients;
use crate::net;
use crate::reply::Reply;
use crate::system::clock;

/// The client must read a chunk of this size within this time.
const CHUNK_BYTES: usize = 64 << 10;
const STALL: Duration = Duration::from_mins(1);
/// Chunks that the writer may be ahead of the client.
const CHUNKS_AHEAD: usize = 8;

pub(super) async fn serve(mut socket: net::Stream, engine: Arc<Inbox>) {
    if let Err(error) = transfer(&mut socket, engine).await {
        tracing::warn!(%error, "the transfer of an RDB file has failed");
    }
    net::linger(socket).await;
}

async fn transfer(socket: &mut net::Stream, engine: Arc<Inbox>) -> io::Result<()> {
    let mut session = LocalClients::new(vec![engine]).open_own();
    let reply = session.call(&Moment::BEGIN).await?;
    if let Reply::Error(text) = &reply {
        return send(socket, format!("-{text}\r\n").as_bytes()).await;
    }
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(|error| io::Error::other(error.to_string()))?;
    let mark = format!("{:040x}", u128::from_le_bytes(random));
    send(socket, format!("$EOF:{mark}\r\n").as_bytes()).await?;
    let (channel, mut chunks) = mpsc::channel(CHUNKS_AHEAD);
    let begin = move || {
        let mut writer = Writer::for_channel(channel, clock::wall().0)?;
        Ok(Some((Moment::begin(reply, &mut writer)?, writer)))
    };
    let mut open = encode(begin, &mut chunks, socket).await?;
    while let Some((mut moment, mut writer)) = open {
        let page = session.call(&Moment::NEXT).await?;
        let take = move || {
            if moment.take(page, &mut writer)? {
                Ok(Some((moment, writer)))
            } else {
                writer.finish().map(|_| None)
            }
        };
        open = encode(take, &mut chunks, socket).await?;
    }
    while let Some(chunk) = chunks.recv().await {
        send(socket, &chunk).await?;
    }
    send(socket, mark.as_bytes()).await
}

/// Does a step of the writer on a thread that may block, and sends its chunks meanwhile.
async fn encode<T: Send + 'static>(
    step: impl FnOnce() -> io::Result<T> + Send + 'static,
    chunks: &mut mpsc::Receiver<Vec<u8>>,
    socket: &mut net::Stream,
) -> io::Result<T> {
    let mut step = spawn_blocking(step);
    loop {
        tokio::select! {
            biased;
            Some(chunk) = chunks.recv() => send(socket, &chunk).await?,
            outcome = &mut step => return outcome.map_err(io::Error::other)?,
        }
    }
}

async fn send(socket: &mut net::Stream, bytes: &[u8]) -> io::Result<()> {
    for chunk in bytes.chunks(CHUNK_BYTES) {
        let sent = timeout(STALL, async {
            socket.write_all(chunk).await?;
            socket.flush().await
        });
        sent.await.map_err(|_| io::ErrorKind::TimedOut)??;
    }
    Ok(())
}
