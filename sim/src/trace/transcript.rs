//! The transcript of a scenario: what its scripted clients have sent, and what they got, between
//! the faults and waits of its script.
//!
//! It has no times, and a reply stands beside its command, in the order of the script. So it stays
//! the same if replies are faster or slower, or if another node leads.

use std::fmt;

/// The commands of scripted clients.
#[derive(Debug, Default)]
pub(crate) struct Transcript {
    exchanges: Vec<Exchange>,
    /// The other lines of the script since the last command.
    happened: Vec<String>,
}

/// The place of a command in a transcript.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place(usize);

#[derive(Debug)]
struct Exchange {
    /// The other lines of the script since the command before.
    happened: Vec<String>,
    client: String,
    command: String,
    reply: Option<String>,
    /// The messages that reach the client before it sends its next command.
    heard: Vec<String>,
}

impl Transcript {
    pub(crate) fn sent(&mut self, client: &str, command: &str) -> Place {
        let client = client.into();
        let command = command.into();
        let happened = std::mem::take(&mut self.happened);
        self.exchanges.push(Exchange { happened, client, command, reply: None, heard: Vec::new() });
        Place(self.exchanges.len() - 1)
    }

    /// The script has a fault or a wait.
    pub(crate) fn happens(&mut self, line: &str) {
        self.happened.push(line.into());
    }

    pub(crate) fn replied(&mut self, Place(at): Place, reply: String) {
        let exchange = &mut self.exchanges[at];
        // Each report of a node raises the epoch of the ring, so it is a kind of time.
        let is_epoch = exchange.command.starts_with("RING ") && reply.parse::<u64>().is_ok();
        exchange.reply = Some(if is_epoch { "(an epoch)".into() } else { reply });
    }

    pub(super) fn heard(&mut self, client: &str, message: &str) {
        if let Some(last) = self.exchanges.iter_mut().rfind(|it| it.client == client) {
            last.heard.push(message.into());
        }
    }
}

impl fmt::Display for Transcript {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Exchange { happened, client, command, reply, heard } in &self.exchanges {
            happened.iter().try_for_each(|line| writeln!(out, "    {line}"))?;
            writeln!(out, "{client}: {command} -> {}", reply.as_deref().unwrap_or("(no reply)"))?;
            heard.iter().try_for_each(|message| writeln!(out, "{client} hears {message}"))?;
        }
        // An open command may get its reply because of these.
        let mut last = self.happened.iter().filter(|_| !self.exchanges.is_empty());
        last.try_for_each(|line| writeln!(out, "    {line}"))
    }
}
