//! Clients of lines in the [lobby](crate::protocols::lobby). All their requests wait.

use super::framing::{Framing, content};
use super::{error_line, explain, is_http};
use crate::local_client::CommandError;
use crate::protocols::lobby::{Conversation, Dialect, Guest, Lobby, Replied, Urgency};

/// Serves a guest here, and then at the real listener.
pub(crate) async fn serve_guest(lobby: &Lobby, guest: Guest) {
    if let Some((inside, connection)) = guest.converse(&mut Lines(lobby)).await {
        super::serve(inside.context.clone(), connection).await;
    }
}

struct Lines<'a>(&'a Lobby);

impl Dialect for Lines<'_> {
    fn urgency(&self, bytes: &[u8]) -> Option<Urgency> {
        Framing::default().end_in(bytes).map(|_| Urgency::Patient)
    }

    fn is_harmless(&self, bytes: &[u8]) -> bool {
        bytes.split(|byte| *byte == b'\n').all(|line| {
            let first = line.trim_ascii().split(u8::is_ascii_whitespace).next().unwrap_or_default();
            ["", "PING", "GET"].iter().any(|word| first.eq_ignore_ascii_case(word.as_bytes()))
        })
    }
}

impl Conversation for Lines<'_> {
    fn reply(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Replied {
        let Some(used) = Framing::default().end_in(bytes) else { return Replied::Incomplete };
        let line = &bytes[..used];
        if content(line).is_none() {
            return Replied::Accepted(used);
        }
        self.refuse(line, out);
        if is_http(line) { Replied::Last } else { Replied::Refused(used) }
    }

    fn refuse(&self, bytes: &[u8], out: &mut Vec<u8>) {
        let why = explain(&CommandError::Unavailable(self.0.refusal()));
        out.extend_from_slice(error_line(self.0.settings.node, bytes, &why).as_bytes());
        out.push(b'\n');
    }
}
