//! The listener for lines: one command and one JSON answer on each line. A line is a JSON object or
//! plain words, for programs that were written for smaller stores. The first character tells which
//! it is. An object needs no line break.

mod framing;
mod input;
mod json;
mod lobby;
mod options;
mod words;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use driftless_core::{NodeId, resp};
use tokio::io::{AsyncRead, AsyncWriteExt as _};
use tokio::time::timeout;

use super::context::{Connection, Context};
use super::hang_up::{Draining, HangUp};
use crate::local_client::{CommandError, Session};
use crate::memory::{Meter, Metered};
use crate::net;
use crate::settings::Followers;
use crate::unicode::as_text;
use input::Input;
pub(super) use lobby::serve_guest;

/// Longest line.
const MAX_BYTES: usize = 8 << 20;
/// Longest line before the login: as long as an argument at the Redis port.
const STRANGER_BYTES: usize = resp::STRANGER_BULK;
/// How long a line may take from its first byte to its last.
const LINE_TIMEOUT: Duration = Duration::from_secs(20);

/// A client of this listener.
struct Client {
    context: Arc<Context>,
    session: Session,
    peer: SocketAddr,
    hang_up: HangUp,
    /// Whether it has come to the Redis port, and so may take that for Redis.
    is_at_mixed_port: bool,
    /// Whether it has sent READONLY, and so accepts reads from a replica.
    reads_replicas: bool,
}

/// What a command does to its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Access {
    Read,
    Write,
}

/// The reply to a line.
struct ReplyLine {
    /// The reply, without a line break.
    line: Vec<u8>,
    /// Whether the node stops after this reply.
    stop: bool,
}

impl From<Vec<u8>> for ReplyLine {
    fn from(line: Vec<u8>) -> Self {
        Self { line, stop: false }
    }
}

impl From<String> for ReplyLine {
    fn from(line: String) -> Self {
        line.into_bytes().into()
    }
}

/// Answers each line until the client closes the connection.
pub(super) async fn serve(context: Arc<Context>, connection: Connection) {
    let Connection { stream, unread, peer, local, place } = connection;
    let session = context.local_clients.open(peer.to_string(), local.to_string());
    let mut stream = Draining::new(stream, unread).watched_by(&context.status.early_clients);
    let meter = Meter::new(&context.runtime_settings.memory, peer);
    let is_at_mixed_port = context.settings.lines_at.is_none_or(|at| at.port() != local.port());
    let hang_up = stream.hang_up();
    let client =
        Client { context, session, peer, hang_up, is_at_mixed_port, reads_replicas: false };
    if meter.unless_evicted(reply_to_lines(client, &mut stream, &meter)).await.is_some() {
        drop((meter, place));
        net::linger(stream).await;
    }
}

async fn reply_to_lines(mut client: Client, stream: &mut Draining, meter: &Arc<Meter>) {
    let mut input = Input::new(Metered::new(stream, meter.clone()));
    while client.has_line(&mut input).await {
        let mut line = Vec::new();
        let reply = match timeout(LINE_TIMEOUT, client.read_line(&mut input, &mut line)).await {
            Ok(Ok(true)) => match framing::content(&line) {
                None => {
                    meter.release_requests();
                    continue;
                }
                Some(text) if is_http(text) => Err("this port does not speak HTTP".to_owned()),
                Some(text) => {
                    client.session.begin_response(meter);
                    let reply = client.reply(text).await;
                    client.session.end_response(meter);
                    Ok(reply)
                }
            },
            Ok(Ok(false)) => return,
            Ok(Err(what)) => Err(what),
            Err(_) => Err(format!("a line must arrive within {} s", LINE_TIMEOUT.as_secs())),
        };
        let broken = reply.is_err();
        let reply =
            reply.unwrap_or_else(|what| error_line(client.context.node, &line, &what).into());
        drop(line);
        let ReplyLine { mut line, stop } = reply;
        line.push(b'\n');
        let sent = input.stream.write_all(&line).await;
        if sent.and(input.stream.flush().await).is_err() || broken {
            return;
        }
        if stop {
            let _ = client.session.call(&["SHUTDOWN"]).await;
        }
        // After a missing answer the session is unusable.
        if !client.session.is_in_step() {
            return;
        }
    }
}

impl Client {
    /// Waits for the next line, up to the timeout for idle clients.
    async fn has_line(&self, input: &mut Input<impl AsyncRead + Unpin>) -> bool {
        let arrives = async { input.fill(0).await.is_ok_and(|bytes| !bytes.is_empty()) };
        match self.context.runtime_settings.client_timeout() {
            Some(max) => timeout(max, arrives).await.unwrap_or(false),
            None => arrives.await,
        }
    }

    /// Reads a line, and a long one only after the login. `false`: the connection has ended. `Err`
    /// is the error to answer with.
    async fn read_line(
        &mut self,
        input: &mut Input<impl AsyncRead + Unpin>,
        line: &mut Vec<u8>,
    ) -> Result<bool, String> {
        // An error may quote the line, with six bytes for a control character.
        let max = MAX_BYTES.min(self.session.bounds().result / 4);
        let mut framing = framing::Framing::default();
        for length in [STRANGER_BYTES, max] {
            if !line.is_empty() {
                self.session.admit().await.map_err(|failure| explain(&failure))?;
            }
            while let headroom @ 1.. = length.saturating_sub(line.len()) {
                let Ok(arrived) = input.fill(line.len()).await else { return Ok(false) };
                let arrived = &arrived[..arrived.len().min(headroom)];
                let end = framing.end_in(arrived);
                let count = end.unwrap_or(arrived.len());
                line.extend_from_slice(&arrived[..count]);
                input.consume(count);
                if count == 0 || end.is_some() {
                    return Ok(!line.is_empty());
                }
            }
        }
        Err(format!("a line has at most {max} bytes"))
    }

    async fn reply(&mut self, line: &[u8]) -> ReplyLine {
        match as_text(line) {
            None => error_line(self.context.node, line, "a line must be UTF-8").into(),
            Some(text) if text.starts_with('{') => json::reply(self, text).await,
            Some(text) => words::reply(self, text).await,
        }
    }

    /// Fails with the name of the leader if this node neither leads a key nor forwards commands.
    /// Every node takes eventual keys, and reads after READONLY. None reads for a client that has
    /// hung up.
    async fn check_serves(&self, key: &[u8], access: Access) -> Result<(), String> {
        let checked = match access {
            Access::Read => self.hang_up.check_read(),
            Access::Write => super::early_writes::admit(&self.context.status, &self.hang_up).await,
        };
        checked.map_err(|why| explain(&why))?;
        let server = self.context.status.server_of(key);
        let own = &self.context.settings.own;
        // A primary that has just started is about to lead, so it sends no client away.
        let ours =
            server == self.context.node || own.followers == Followers::Forward || own.primary;
        let is_replica_read = self.reads_replicas && access == Access::Read;
        if ours || is_replica_read || self.context.status.has_eventual_listeners() {
            return Ok(());
        }
        Err(format!("Not primary: this key is served by {}", self.name(server)))
    }

    /// Runs READONLY or READWRITE. Returns how many milliseconds old the data of reads may now be;
    /// eventual keys have no such bound. The engine keeps it, as it does for Redis clients.
    async fn choose_reads(&mut self, command: &str) -> Result<Option<u64>, CommandError> {
        self.session.run(&[command]).await?;
        self.reads_replicas = command == "READONLY";
        let bound =
            if self.reads_replicas { self.context.settings.own.max_staleness_ms } else { 0 };
        Ok((!self.context.status.has_eventual_listeners()).then_some(bound))
    }

    /// The name of a node in this protocol.
    fn name(&self, node: NodeId) -> String {
        self.context.status.names().remove(&node).unwrap_or_else(|| format!("node{}", node.0))
    }

    /// Checks that the client is authenticated. Commands that need no engine require this.
    async fn allow(&mut self) -> Result<(), CommandError> {
        self.session.check_login().await
    }

    /// Whether the client runs on this machine.
    fn is_on_this_machine(&self) -> bool {
        self.peer.ip().is_loopback()
    }
}

/// An error in the format of `line`.
fn error_line(node: NodeId, line: &[u8], what: &str) -> String {
    if line.trim_ascii_start().starts_with(b"{") {
        json::error(node, None, what)
    } else {
        words::error(what)
    }
}

/// Whether a line belongs to an HTTP request. Any web page can make a browser send one, with
/// commands in its body.
fn is_http(line: &[u8]) -> bool {
    // The first word of a JSON request may be all of it.
    let line = line.trim_ascii_start();
    let start = &line[..line.len().min("host: ".len())];
    let first = start.split(u8::is_ascii_whitespace).next().unwrap_or_default();
    first.eq_ignore_ascii_case(b"post") || first.eq_ignore_ascii_case(b"host:")
}

/// The text of an error.
fn explain(error: &CommandError) -> String {
    match error {
        CommandError::Unauthenticated(_) => "Authentication required".to_owned(),
        CommandError::Forbidden(why) | CommandError::Full(why) => why.clone(),
        CommandError::Unavailable(why) => format!("Nothing was done, try again: {why}"),
        CommandError::Invalid(why) | CommandError::Gone(why) => {
            why.strip_prefix("ERR ").unwrap_or(why).to_owned()
        }
        CommandError::Partial(why) => format!("A part of the command may have been applied: {why}"),
        CommandError::Uncertain(why) => {
            format!("The command may or may not have been applied: {why}")
        }
        CommandError::Unknown => {
            "The node closed the connection: the command may or may not have been applied"
                .to_owned()
        }
    }
}
