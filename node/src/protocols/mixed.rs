//! A port for several protocols. The first bytes of a connection choose its listener.

use std::sync::Arc;

use axum::Router;
use tokio::time::timeout;

use super::context::{Connection, Context};
use super::{Engines, http, lines};

/// The bytes that decide.
const FIRST_BYTES: usize = 1 << 10;
const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Redis,
    Http,
    Lines,
}

/// Waits for the first bytes of a client, and passes it to the listener of its protocol.
pub(super) async fn serve(
    context: Arc<Context>,
    engines: Arc<Engines>,
    router: Router,
    mut connection: Connection,
) {
    let mut bytes = [0; FIRST_BYTES];
    let first = connection.stream.peek(&mut bytes);
    let count = match context.runtime_settings.client_timeout() {
        Some(max) => timeout(max, first).await.unwrap_or(Ok(0)),
        None => first.await,
    };
    let Ok(count @ 1..) = count else { return };
    match protocol_of(&bytes[..count]) {
        Protocol::Redis => engines.take(connection),
        Protocol::Http => http::serve(context, router, connection).await,
        Protocol::Lines => lines::serve(context, connection).await,
    }
}

pub(super) fn protocol_of(first: &[u8]) -> Protocol {
    let begins = |method: &&str| {
        first.strip_prefix(method.as_bytes()).is_some_and(|rest| rest.starts_with(b" /"))
    };
    // `GET /a` alone on its line asks for the key `/a`.
    let ends = first.iter().position(|byte| *byte == b'\n').is_none_or(|end| {
        let line = first[..end].trim_ascii_end();
        line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0")
    });
    if first.starts_with(b"*") {
        Protocol::Redis
    } else if METHODS.iter().any(begins) && ends {
        Protocol::Http
    } else {
        Protocol::Lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_bytes_tell_the_protocol() {
        for (first, protocol) in [
            ("*1\r\n$4\r\nPING\r\n", Protocol::Redis),
            ("GET /nodes HTTP/1.1\r\nhost", Protocol::Http),
            ("DELETE /delete/a-key-that-goes-on", Protocol::Http),
            ("GET /nodes\n", Protocol::Lines),
            ("SET /a HTTP/1.1\n", Protocol::Lines),
            ("{\"command\"", Protocol::Lines),
        ] {
            assert_eq!(protocol_of(first.as_bytes()), protocol, "{first}");
        }
    }
}
