//! XGROUP: the groups of a stream, and their consumers.

use crate::command::connection::{container, help};
use crate::command::run::{Apply, Done, Keys, Run, Stop};
use crate::command::spec::access::{DELETE, INSERT, RW, UPDATE};
use crate::command::spec::category::STREAM;
use crate::command::spec::flag::{DENYOOM, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Spec};
use crate::command::types::numbers::{integer, length};
use crate::command::types::streams::{
    CONSUMER, GROUP, ID, REMOVED_IN_A_STEP, ids, is, no_group, row, wrong_options,
};
use crate::resp::{Args, Reply};
use crate::store::{Stream, StreamId};

const NO_KEY: &str = "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you \
                      may want to use the MKSTREAM option to create an empty stream automatically.";

const ADD: &[KeySpec] = &[KeySpec::one(2, RW | INSERT)];
const REMOVE: &[KeySpec] = &[KeySpec::one(2, RW | DELETE)];

const LAST_ID: Argument = Argument::one_of("id-selector", &[ID, Argument::word("new-id", "$")]);
const READ: Argument = Argument::integer("entries-read").after("ENTRIESREAD").optional();

const EACH_PENDING: &str = "O(M*log(N)) where M is the number of its pending entries.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    container("xgroup").docs(
        "stream",
        "5.0.0",
        "A container for commands on consumer groups.",
        "Depends on subcommand.",
    ),
    row("xgroup|create", -5, Run::Write(create), WRITE | DENYOOM)
        .keys(ADD)
        .docs("stream", "5.0.0", "Creates a consumer group.", "O(log(N))")
        .arguments(&[KEY, GROUP, LAST_ID, Argument::word("mkstream", "MKSTREAM").optional(), READ]),
    row("xgroup|createconsumer", 5, Run::Write(create_consumer), WRITE | DENYOOM)
        .keys(ADD)
        .docs("stream", "6.2.0", "Creates a consumer in a group.", "O(log(N))")
        .arguments(&[KEY, GROUP, CONSUMER]),
    row("xgroup|delconsumer", 5, Run::Write(delete_consumer), WRITE)
        .keys(REMOVE)
        .docs("stream", "5.0.0", "Removes a consumer and its pending entries.", EACH_PENDING)
        .arguments(&[KEY, GROUP, CONSUMER]),
    row("xgroup|destroy", 4, Run::Write(destroy), WRITE)
        .keys(REMOVE)
        .docs("stream", "5.0.0", "Removes a consumer group.", EACH_PENDING)
        .arguments(&[KEY, GROUP]),
    help("xgroup|help", "stream", "5.0.0").categories(STREAM),
    row("xgroup|setid", -5, Run::Write(set_id), WRITE)
        .keys(&[KeySpec::one(2, RW | UPDATE)])
        .docs("stream", "5.0.0", "Sets the id behind which a group reads on.", "O(log(N))")
        .arguments(&[KEY, GROUP, LAST_ID, READ]),
];

/// The options of CREATE and SETID.
#[derive(Clone, Copy, Debug, Default)]
struct Options {
    makes_stream: bool,
    entries_read: Option<u64>,
}

impl Options {
    /// `None` if an option is unknown.
    fn parse(args: &Args<'_>, creates: bool) -> Result<Option<Self>, &'static str> {
        let mut options = Self::default();
        let mut words = args.iter().skip(5);
        while let Some(option) = words.next() {
            if creates && is(option, "MKSTREAM") {
                options.makes_stream = true;
                continue;
            }
            let Some(value) = words.next().filter(|_| is(option, "ENTRIESREAD")) else {
                return Ok(None);
            };
            options.entries_read = match integer(value)? {
                ..-1 => return Err("ERR value for ENTRIESREAD must be positive or -1"),
                count => u64::try_from(count).ok(),
            };
        }
        Ok(Some(options))
    }

    /// No group has read more entries than were added.
    fn entries_read(self, added: u64) -> Option<u64> {
        self.entries_read.map(|read| read.min(added))
    }
}

/// The stream of a subcommand, which must exist.
fn stream_of<'k>(args: &Args<'_>, keys: &'k Keys<'_>) -> Result<Stream<'k>, Stop<'static>> {
    Ok(keys.stream(args.at(2))?.ok_or(NO_KEY)?)
}

/// XGROUP CREATE key group id | $ [MKSTREAM] [ENTRIESREAD entries-read].
fn create<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(2);
    let group = args.at(3);
    let id = args.at(4);
    let options = Options::parse(args, true)?;
    let mut keys = apply.keys()?;
    let Some(options) = options else { return wrong_options("XGROUP", args, reply) };
    let stream = keys.stream(name)?;
    if stream.is_none() && !options.makes_stream {
        return Err(NO_KEY.into());
    }
    if args.len() > 8 {
        return wrong_options("XGROUP", args, reply);
    }
    let head = stream.map_or_default(Stream::head);
    let id = if id == b"$" { head.last_id } else { ids::exact(id)? };
    if stream.is_some_and(|stream| stream.group(group).is_some()) {
        return Err("BUSYGROUP Consumer Group name already exists".into());
    }
    keys.edit_stream(name, |it| it.add_group(group, id, options.entries_read(head.entries_added)));
    keys.note_stream("xgroup-create", name);
    reply.ok();
    Ok(())
}

/// XGROUP SETID key group id | $ [ENTRIESREAD entries-read].
fn set_id<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let options = Options::parse(args, false)?;
    let mut keys = apply.keys()?;
    let Some(options) = options else { return wrong_options("XGROUP", args, reply) };
    let stream = stream_of(args, &keys)?;
    let Some(mut group) = stream.group(args.at(3)) else { return no_group(args, reply) };
    if args.len() > 7 {
        return wrong_options("XGROUP", args, reply);
    }
    let head = stream.head();
    let id = args.at(4);
    group.last_id = if id == b"$" { head.last_id } else { ids::any(id, 0)? };
    group.entries_read = options.entries_read(head.entries_added);
    keys.edit_stream(args.at(2), |stream| stream.set_group(args.at(3), group));
    keys.note_stream("xgroup-setid", args.at(2));
    reply.ok();
    Ok(())
}

/// XGROUP DESTROY key group.
fn destroy<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    let stream = stream_of(args, &keys)?;
    let group = stream.group(args.at(3));
    if let Some(group) = group {
        keys.afford(stream.records_of(group) / REMOVED_IN_A_STEP)?;
        keys.edit_stream(args.at(2), |stream| stream.remove_group(args.at(3), group));
        keys.note_stream("xgroup-destroy", args.at(2));
    }
    reply.integer(group.is_some().into());
    Ok(())
}

/// XGROUP CREATECONSUMER key group consumer.
fn create_consumer<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    let stream = stream_of(args, &keys)?;
    let Some(group) = stream.group(args.at(3)) else { return no_group(args, reply) };
    let is_new = stream.consumer(group, args.at(4)).is_none();
    if is_new {
        keys.as_consumer(args.at(2), (group, args.at(4)), |_, _| ());
    }
    reply.integer(is_new.into());
    Ok(())
}

/// XGROUP DELCONSUMER key group consumer.
fn delete_consumer<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    let mut pending = 0;
    let stream = stream_of(args, &keys)?;
    let Some(group) = stream.group(args.at(3)) else { return no_group(args, reply) };
    if let Some(consumer) = stream.consumer(group, args.at(4)) {
        pending = stream.pending_of(consumer, StreamId::MIN, StreamId::MAX).len();
        keys.afford(pending)?;
        keys.edit_stream(args.at(2), |stream| stream.remove_consumer(args.at(4), consumer));
        keys.note_stream("xgroup-delconsumer", args.at(2));
    }
    reply.integer(length(pending));
    Ok(())
}
