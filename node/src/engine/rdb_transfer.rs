//! Sends a backup to a client that has asked for an RDB file, as `redis-cli --rdb` does.
//!
//! The engine has checked the client's rights, and has let go of it. The file travels as in the
//! diskless replication of Redis: between two copies of a random mark. A transfer that fails lacks
//! the second one.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::backup::{Moment, Writer};
use crate::inbox::Inbox;
use crate::local_client::LocalClients;
use crate::{clock, net};

/// The client must read a piece of this size within this time.
const PIECE_BYTES: usize = 64 << 10;
const STALL: Duration = Duration::from_mins(1);

pub(super) async fn serve(mut socket: net::Stream, engine: Arc<Inbox>) {
    if let Err(error) = transfer(&mut socket, engine).await {
        tracing::warn!(%error, "the transfer of an RDB file has failed");
    }
    net::linger(socket).await;
}

async fn transfer(socket: &mut net::Stream, engine: Arc<Inbox>) -> io::Result<()> {
    let mut session = LocalClients::new(vec![engine]).open_own();
    let answer = session.call(&Moment::BEGIN).await?;
    let mut writer = Writer::in_memory(clock::wall().0)?;
    let mut moment = match Moment::begin(answer, &mut writer) {
        Ok(moment) => moment,
        Err(error) => return send(socket, format!("-{error}\r\n").as_bytes()).await,
    };
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(|error| io::Error::other(error.to_string()))?;
    let mark = format!("{:040x}", u128::from_le_bytes(random));
    send(socket, format!("$EOF:{mark}\r\n").as_bytes()).await?;
    loop {
        let page = session.call(&Moment::NEXT).await?;
        // A large value takes too long for the thread of the engine.
        let encoded = spawn_blocking(move || (moment.take(page, &mut writer), moment, writer));
        let goes_on;
        (goes_on, moment, writer) = encoded.await.map_err(io::Error::other)?;
        if !goes_on? {
            writer.put_end()?;
            return send(socket, &[writer.take_bytes(), mark.into_bytes()].concat()).await;
        }
        send(socket, &writer.take_bytes()).await?;
    }
}

async fn send(socket: &mut net::Stream, bytes: &[u8]) -> io::Result<()> {
    for piece in bytes.chunks(PIECE_BYTES) {
        let sent = timeout(STALL, async {
            socket.write_all(piece).await?;
            socket.flush().await
        });
        sent.await.map_err(|_| io::ErrorKind::TimedOut)??;
    }
    Ok(())
}
