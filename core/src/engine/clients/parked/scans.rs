//! Fills a page of SCAN in steps. Each ends with its partition, or with the work of one turn.
//!
//! **Invariant: a page has all names between the client's cursor and its own.** So it can end after
//! any step, and does if the next one fails, is too large or would come too late.

use alloc::collections::BTreeMap;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use crate::command::{Cursor, ScanOptions};
use crate::context::{Context, longest_step};
use crate::engine::clients::parked::Parts;
use crate::engine::clients::route::router::partitioning_for;
use crate::engine::clients::{Asked, StoredCommand};
use crate::engine::partitions::Partitions;
use crate::ids::ClientId;
use crate::resp::{ArgsBuffer, Reply, Value, decode};
use crate::session::{Parked, UNCOUNTED_READ};
use crate::time::{Instant, Span};

/// No step begins later than this, so that many distant partitions cause no timeout.
const LONGEST: Span = Span::millis(500);

/// The open pages of one engine's clients.
#[derive(Debug, Default)]
pub(in crate::engine) struct Scans(BTreeMap<ClientId, Page>);

#[derive(Debug)]
struct Page {
    command: StoredCommand,
    /// The rest of its COUNT.
    wanted: usize,
    until: Instant,
    /// The cursor behind its names; empty before the first step.
    cursor: Vec<u8>,
    /// The number of names, and their bulk strings.
    count: usize,
    names: Vec<u8>,
}

impl Scans {
    /// Parks a SCAN ahead of its first step, if it may need more. The listeners of the node share
    /// their connections, which must not wait.
    pub(in crate::engine::clients) fn begin(
        &mut self,
        asked: &Asked<'_>,
        context: &mut Context<'_>,
    ) {
        let ticket = asked.ticket;
        let client = context.sessions.client(ticket.client);
        if ticket.part != UNCOUNTED_READ
            && client.is_some_and(|client| !client.connection.within)
            && let Ok(ScanOptions { count: wanted, .. }) = ScanOptions::parse(&asked.args)
            && (partitioning_for(asked.agreed.eventual, context).partitions() > 1
                || wanted > longest_step(context))
        {
            let command = StoredCommand::new(asked);
            let until = context.now.mono.plus(LONGEST);
            context.sessions.headroom.take(command.memory());
            context.sessions.park(ticket, Parked::Scan);
            let page =
                Page { command, wanted, until, cursor: Vec::new(), count: 0, names: Vec::new() };
            self.0.insert(ticket.client, page);
        }
    }

    /// Takes the reply to a step.
    pub(super) fn take(
        &mut self,
        client: ClientId,
        step: &[u8],
        parts: Parts<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let mut page = self.0.remove(&client).expect("it was parked here");
        let ticket = page.command.ticket;
        let proto = page.command.proto;
        let now = context.now.mono;
        let fits = page.names.len() + step.len() <= context.config.limits.result_bytes;
        let is_added = fits && page.add(step, longest_step(context)).is_some();
        let has_headroom = page.has_headroom() && !context.accounts.heap().is_critical();
        if is_added && has_headroom && now < page.until && !parts.resharding.is_paused(now) {
            context.sessions.park(ticket, Parked::Scan);
            page.with_next_step(|asked| parts.router.route(asked, partitions, context));
            self.0.insert(client, page);
        } else if page.cursor.is_empty() {
            context.reply_bytes(ticket, step);
        } else {
            context.reply(ticket, proto, |reply| page.put(reply));
        }
    }

    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.0.remove(&client);
    }

    pub(super) fn memory(&self) -> usize {
        self.0.values().map(|page| page.command.memory() + page.names.capacity()).sum()
    }
}

impl Page {
    /// Adds the names of a step over at most `longest` keys. `None` if that has failed.
    fn add(&mut self, step: &[u8], longest: usize) -> Option<()> {
        let (Value::Array(mut parts), _) = decode(step).ok()?? else { return None };
        let (Value::Bulk(cursor), Value::Array(names)) = (parts.next()?, parts.next()?) else {
            return None;
        };
        self.cursor = cursor.to_vec();
        let before = self.count;
        let mut own = Reply::new(&mut self.names, self.command.proto);
        for name in names {
            if let Value::Bulk(name) = name {
                own.bulk(name);
                self.count += 1;
            }
        }
        let added = self.count - before;
        // A step that ends within its partition has visited all that it may, matching or not.
        let is_within = Cursor::parse(cursor).is_ok_and(|cursor| cursor.place > 0);
        let used = if is_within { longest.max(added) } else { added };
        self.wanted = self.wanted.saturating_sub(used);
        Some(())
    }

    fn has_headroom(&self) -> bool {
        self.wanted > 0 && self.cursor != b"0"
    }

    fn with_next_step(&self, ask: impl FnOnce(&Asked<'_>)) {
        let mut buffer = ArgsBuffer::default();
        let left = self.wanted.to_string();
        let asked = self.command.asked(&mut buffer);
        // The last COUNT holds.
        let mut words: Vec<&[u8]> = asked.args.iter().chain([b"COUNT", left.as_bytes()]).collect();
        words[1] = &self.cursor;
        ask(&Asked { args: ArgsBuffer::default().compose(&mut Vec::new(), &words), ..asked });
    }

    fn put(&self, reply: &mut Reply<'_>) {
        reply.array(2);
        reply.bulk(&self.cursor);
        reply.array(self.count);
        reply.raw(&self.names);
    }
}
