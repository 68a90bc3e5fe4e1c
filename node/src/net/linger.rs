//! Closes a connection so that its client can read the last reply.

use std::future::poll_fn;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;

/// How long the client may be silent, and how long it may go on sending.
const SILENCE: Duration = Duration::from_secs(2);
const LONGEST: Duration = Duration::from_secs(30);

/// Discards the rest of a refused request. To close a socket with unread bytes would reset the
/// connection, and most clients read nothing before they have sent all.
pub(crate) async fn linger(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let discard = async {
        let _ = stream.shutdown().await;
        let mut read =
            poll_fn(|context| super::poll_read(&mut stream, context, &mut [0; 16 << 10]));
        while let Ok(Ok(1..)) = timeout(SILENCE, &mut read).await {
            tokio::task::yield_now().await;
        }
    };
    let _ = timeout(LONGEST, discard).await;
}
