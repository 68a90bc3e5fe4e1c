//! The cursors of FT.AGGREGATE. The engine that has run the query keeps its whole result, and
//! returns that page by page. So all pages show one moment.
//!
//! The number of a cursor names its node and its engine, as that of a connection does. Other
//! engines of the node pass FT.CURSOR on, and other nodes refuse it.
//!
//! **Invariant: only the user that has opened a cursor reads it, and only with the same rights.**
//!
//! **Invariant: each row is returned at most once, and a cursor returns 0 only after its last.**

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::num::NonZero;

use driftless_search::{Cell, Paging, Table};
use xxhash_rust::xxh3::xxh3_64;

use crate::budget::Holder;
use crate::command::{paging_in, put_table};
use crate::context::{Context, Origin};
use crate::engine::clients::Asked;
use crate::engine::clients::server::client_ids::{ClientIds, Place};
use crate::engine::clients::server::node_wide::{NO_PARTITION, ask_engines};
use crate::engine::users::Users;
use crate::resp::{Args, ArgsBuffer, Reply, Value, decode};
use crate::time::{Instant, Span};

/// The cursors of one user at one engine. Redis allows as many for each index.
const CURSORS_MAX: usize = 128;
/// The bytes of all cursors of an engine, unless its budget for commands is less than twice this.
const BYTES_MAX: usize = 128 << 20;

const TOO_MANY: &[u8] =
    b"-ERR This user has too many open cursors: read them to their end, or use FT.CURSOR DEL\r\n";
const TOO_LARGE: &[u8] =
    b"-ERR The cursors of this node have no room for these rows: narrow the query, or retry\r\n";

/// The open cursors of one engine.
#[derive(Debug, Default)]
pub(in crate::engine) struct Cursors {
    open: BTreeMap<u64, Cursor>,
    /// When each ends, unless it is read.
    deadlines: BTreeSet<(Instant, u64)>,
    ids: Option<ClientIds>,
    bytes: usize,
}

#[derive(Debug)]
struct Cursor {
    /// See [`owner_of`].
    owner: Vec<u8>,
    index: Vec<u8>,
    paging: Paging,
    deadline: Instant,
    total: u64,
    /// In RESP2.
    rows: Vec<u8>,
    /// The bytes of the rows that have been returned.
    offset: usize,
}

/// The arguments of FT.CURSOR.
#[derive(Clone, Copy, Debug)]
struct Order<'a> {
    deletes: bool,
    index: &'a [u8],
    id: u64,
    count: Option<NonZero<usize>>,
}

impl Cursors {
    /// The error for a query that would open one cursor too many.
    pub(super) fn refusal(
        &self,
        query: &Asked<'_>,
        users: &Users,
        context: &Context<'_>,
    ) -> Option<&'static [u8]> {
        paging_in(query.spec, &query.args)?;
        self.is_full_for(&owner_of(query, users, context)).then_some(TOO_MANY)
    }

    /// Gives its `result` to the client of any command on an index. With WITHCURSOR, that is the
    /// first page.
    pub(super) fn deliver(
        &mut self,
        query: &Asked<'_>,
        result: &[u8],
        users: &Users,
        context: &mut Context<'_>,
    ) {
        let owned = |paging| (paging, owner_of(query, users, context));
        let new = paging_in(query.spec, &query.args).map(owned);
        let new =
            new.and_then(|(paging, owner)| Cursor::of(result, query.args.at(1), owner, paging));
        let Some(mut cursor) = new else { return context.reply_bytes(query.ticket, result) };
        let max = BYTES_MAX.min(context.accounts.budget().share(Holder::Commands) / 2);
        let ids = self.ids.get_or_insert_with(|| ClientIds::new(context.config));
        let id = ids.next(context.config, self.open.keys().copied());
        let mut page = Vec::new();
        if cursor.put_page(id, &mut Reply::new(&mut page, query.proto)) {
            if self.is_full_for(&cursor.owner) {
                return context.reply_bytes(query.ticket, TOO_MANY);
            }
            if self.bytes + cursor.memory() > max {
                return context.reply_bytes(query.ticket, TOO_LARGE);
            }
            context.sessions.headroom.take(cursor.memory());
            self.keep(id, cursor, context.now.mono);
        }
        context.reply_bytes(query.ticket, &page);
    }

    /// Runs the FT.CURSOR of a client here, or passes it on with its owner as a last argument.
    pub(super) fn begin(&mut self, asked: &Asked<'_>, users: &Users, context: &mut Context<'_>) {
        let Asked { ticket, proto, ref args, .. } = *asked;
        let order = match Order::parse(args) {
            Ok(order) => order,
            Err(text) => return context.reply(ticket, proto, |reply| reply.error(text)),
        };
        let owner = owner_of(asked, users, context);
        match Place::of(order.id, context) {
            Place::Engine(engine) => {
                let words: Vec<&[u8]> = args.iter().chain([&*owner]).collect();
                let mut buffer = ArgsBuffer::default();
                let mut bytes = Vec::new();
                let asked = &Asked { args: buffer.compose(&mut bytes, &words), ..*asked };
                ask_engines([(0, engine.0)].into_iter(), asked, &mut Vec::new(), context);
            }
            Place::Node(node) if context.ring.nodes().any(|member| member == node) => {
                context.reply(ticket, proto, |reply| {
                    reply.error_format(format_args!(
                        "{}: it belongs to node {}. Use the connection that has opened it",
                        order.not_found(),
                        node.0
                    ));
                });
            }
            Place::Here | Place::Node(_) => {
                let now = context.now.mono;
                context.reply(ticket, proto, |reply| self.run(order, &owner, now, reply));
            }
        }
    }

    /// Runs an FT.CURSOR that another engine has passed on.
    pub(in crate::engine::clients) fn serve(
        &mut self,
        origin: Origin,
        asked: &Asked<'_>,
        context: &mut Context<'_>,
    ) {
        let last = asked.args.len() - 1;
        let own = asked.args.part(0, last).expect("the other engine has added the owner");
        let order = Order::parse(&own).expect("the other engine has read it");
        let mut bytes = Vec::new();
        let reply = &mut Reply::new(&mut bytes, asked.proto);
        self.run(order, asked.args.at(last), context.now.mono, reply);
        context.reply_bytes_to(NO_PARTITION, origin, &bytes);
    }

    /// When a turn is needed even if nothing arrives.
    #[inline]
    pub(in crate::engine) fn wake(&self) -> Option<Instant> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// Ends the cursors that have been idle for too long.
    #[inline]
    pub(in crate::engine) fn expire(&mut self, now: Instant) {
        while let Some(&(_, id)) = self.deadlines.first().filter(|(at, _)| *at <= now) {
            self.remove(id);
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes
    }

    fn is_full_for(&self, owner: &[u8]) -> bool {
        self.open.values().filter(|cursor| cursor.owner == owner).count() >= CURSORS_MAX
    }

    fn run(&mut self, order: Order<'_>, owner: &[u8], now: Instant, reply: &mut Reply<'_>) {
        self.expire(now);
        let is_meant = |cursor: &Cursor| cursor.owner == owner && cursor.index == order.index;
        if !self.open.get(&order.id).is_some_and(is_meant) {
            return reply.error(order.not_found());
        }
        let mut cursor = self.remove(order.id);
        if order.deletes {
            return reply.ok();
        }
        cursor.paging.count = order.count.map_or(cursor.paging.count, NonZero::get);
        if cursor.put_page(order.id, reply) {
            self.keep(order.id, cursor, now);
        }
    }

    fn keep(&mut self, id: u64, mut cursor: Cursor, now: Instant) {
        assert!(id != 0 && cursor.offset < cursor.rows.len(), "an open cursor has rows left");
        cursor.deadline = now.plus(Span::millis(cursor.paging.idle_ms));
        self.deadlines.insert((cursor.deadline, id));
        self.bytes += cursor.memory();
        assert!(self.open.insert(id, cursor).is_none(), "no two cursors have one number");
    }

    fn remove(&mut self, id: u64) -> Cursor {
        let cursor = self.open.remove(&id).expect("it was just seen");
        assert!(self.deadlines.remove(&(cursor.deadline, id)), "each cursor has a deadline");
        self.bytes -= cursor.memory();
        cursor
    }
}

impl Cursor {
    /// `None` if the result is an error.
    fn of(result: &[u8], index: &[u8], owner: Vec<u8>, paging: Paging) -> Option<Self> {
        let (Value::Array(mut items), _) = decode(result).ok()?? else { return None };
        let Value::Integer(total) = items.next()? else { return None };
        Some(Self {
            owner,
            index: index.to_vec(),
            paging,
            deadline: Instant(0),
            total: total.cast_unsigned(),
            rows: items.encoded().to_vec(),
            offset: 0,
        })
    }

    /// Writes the next page. Returns whether another one follows.
    fn put_page(&mut self, id: u64, reply: &mut Reply<'_>) -> bool {
        let mut table = Table { total: self.total, rows: Vec::new() };
        while table.rows.len() < self.paging.count && self.offset < self.rows.len() {
            let next = decode(&self.rows[self.offset..]).ok().flatten();
            let (row, length) = next.expect("all rows were decoded at first");
            self.offset += length;
            let mut cells = Vec::new();
            if let Value::Array(mut items) = row {
                while let Some((Value::Bulk(name), value)) = items.next().zip(items.next()) {
                    cells.push((name.into(), cell_of(value)));
                }
            }
            table.rows.push(cells);
        }
        let has_more = self.offset < self.rows.len();
        reply.array(2);
        put_table(&table, reply);
        reply.count(if has_more { id } else { 0 });
        has_more
    }

    fn memory(&self) -> usize {
        size_of::<Self>() + self.owner.len() + self.index.len() + self.rows.len()
    }
}

impl<'a> Order<'a> {
    /// Reads `FT.CURSOR READ index id [COUNT rows]` or `FT.CURSOR DEL index id`.
    fn parse(args: &Args<'a>) -> Result<Self, &'static str> {
        let says = |at, word: &[u8]| args.at(at).eq_ignore_ascii_case(word);
        let text = |at| str::from_utf8(args.at(at)).unwrap_or_default();
        let deletes = says(1, b"DEL");
        if !deletes && !says(1, b"READ") {
            return Err("ERR FT.CURSOR takes READ or DEL");
        }
        let id = text(3).parse().map_err(|_| "Bad cursor ID")?;
        let count = match args.len() {
            4 => None,
            6 if !deletes && says(4, b"COUNT") => {
                NonZero::new(text(5).parse().map_err(|_| "Bad value for COUNT")?)
            }
            _ => return Err("ERR FT.CURSOR takes only COUNT, and only with READ"),
        };
        Ok(Self { deletes, index: args.at(2), id, count })
    }

    fn not_found(self) -> &'static str {
        if self.deletes { "Cursor does not exist" } else { "Cursor not found" }
    }
}

fn cell_of(value: Value<'_>) -> Cell<'_> {
    match value {
        Value::Bulk(text) => Cell::Text(text.into()),
        Value::Array(items) => Cell::List(items.map(cell_of).collect()),
        _ => Cell::Null,
    }
}

/// A hash of the rules of the user of a command, and then its name.
fn owner_of(asked: &Asked<'_>, users: &Users, context: &Context<'_>) -> Vec<u8> {
    let client = context.sessions.client(asked.ticket.client).expect("its command is open");
    let account = client.connection.account.as_ref().unwrap_or(users.accounts.default_account());
    [&xxh3_64(&account.user.text()).to_le_bytes()[..], &account.name].concat()
}
