//! PUBLISH and SPUBLISH in a script. The message leaves once the script has ended.
//!
//! Messages return to the engine of the client in a [report](super::report). If the transaction has
//! a PUBLISH of its own, they need their places among its commands, and are [`ReturnedMessages`].

use alloc::vec::Vec;

use crate::command::audience::{Channel, stored};
use crate::command::scripts::calls::{Access, Halt};
use crate::command::scripts::envelope::{Envelope, Retry};
use crate::command::scripts::values::VALUE_BYTES;
use crate::command::spec::Spec;
use crate::resp::{Args, Proto, Reply, Value, decode};

/// A message that a script has published.
#[derive(Debug)]
pub(crate) struct Publication {
    /// PUBLISH or SPUBLISH, with its arguments: [`Args::put`].
    pub(crate) command: Vec<u8>,
}

/// The messages that follow the array in the reply to EXEC: for each, the place of its script in
/// that array as an integer, and its command as a string.
#[derive(Debug, Default)]
pub(crate) struct ReturnedMessages(Vec<u8>);

impl ReturnedMessages {
    /// Takes the messages of a script that has ended, if its envelope asks for that.
    pub(in crate::command) fn collect(
        &mut self,
        script: &Args<'_>,
        place: usize,
        published: &mut Vec<Publication>,
    ) {
        if !published.is_empty() && Envelope::of(script).is_ok_and(|it| it.returns_messages) {
            let reply = &mut Reply::new(&mut self.0, Proto::Resp2);
            for Publication { command } in published.drain(..) {
                reply.count(place as u64);
                reply.bulk(&command);
            }
        }
    }

    pub(in crate::command) fn put(&self, reply: &mut Reply<'_>) {
        reply.raw(&self.0);
    }

    /// Reads the next command from `rest`, if it is from the script at this place.
    pub(crate) fn take<'a>(rest: &mut &'a [u8], place: usize) -> Option<&'a [u8]> {
        let (Value::Integer(of), start) = decode(rest).ok()?? else { return None };
        let (Value::Bulk(command), length) = decode(&rest[start..]).ok()?? else { return None };
        (usize::try_from(of) == Ok(place)).then(|| {
            *rest = &rest[start + length..];
            command
        })
    }
}

/// Keeps a message, and replies with the number of its receivers. Returns the visited items.
pub(super) fn publish(
    spec: &Spec,
    args: &Args<'_>,
    access: &mut Access<'_>,
    reply: &mut Reply<'_>,
) -> Result<usize, Halt> {
    access.claim(args.encoded_len() + 4 * VALUE_BYTES)?;
    let channel = Channel { name: args.at(1), is_shard: spec.name == "spublish" };
    if let Access::Write { store, originals: Some(originals), .. } = access {
        stored::each_key(channel, |key| originals.add_key(key, store));
    }
    let (reach, published) = match access {
        Access::Read { .. } => return Err(Retry::AsWrite.into()),
        Access::Write { store, published, .. } => (stored::reach(channel, store), published),
        // It runs only here. Logs get its writes and its reply.
        Access::Across { audience, published, .. } => (audience.reach(channel), published),
    };
    let command = args.encoded();
    published.push(Publication { command });
    reply.count(reach.receivers);
    Ok(reach.items)
}
