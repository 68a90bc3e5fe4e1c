//! PUBLISH and SPUBLISH in a script. The message leaves once the script has ended.

use alloc::vec::Vec;

use crate::command::audience::{Channel, stored};
use crate::command::scripts::calls::{Access, Halt};
use crate::command::scripts::envelope::Retry;
use crate::command::scripts::values::VALUE_BYTES;
use crate::command::spec::Spec;
use crate::resp::{Args, Reply};

/// A message that a script has published.
#[derive(Debug)]
pub(crate) struct Publication {
    /// PUBLISH or SPUBLISH, with its arguments: [`Args::put`].
    pub(crate) command: Vec<u8>,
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
    let mut command = Vec::new();
    args.put(&mut command);
    published.push(Publication { command });
    reply.count(reach.receivers);
    Ok(reach.items)
}
