//! CONFIG GET and CONFIG SET for the settings that the partitions keep.

use alloc::vec::Vec;

use crate::command::{self, CommandId, Spec, glob};
use crate::context::Context;
use crate::engine::clients::{Asked, Clients};
use crate::engine::partitions::Partitions;
use crate::resp::{Args, ArgsBuffer};
use crate::store::EVENTS;

const GET: CommandId = CommandId::named("config|get");
const SET: CommandId = CommandId::named("config|set");

/// Whether a command names a shared setting.
pub(super) fn names_shared_setting(spec: &Spec, args: &Args<'_>) -> bool {
    let mut words = args.iter().skip(2);
    match spec.id {
        GET => words.any(|pattern| glob::matches(pattern, EVENTS.as_bytes(), true)),
        SET => words.step_by(2).any(|name| name.eq_ignore_ascii_case(EVENTS.as_bytes())),
        _ => false,
    }
}

impl Clients {
    /// Asks the partitions. They refuse to change other settings at the same time.
    pub(super) fn ask_for_shared_setting(
        &self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let found = self.settings.find(&asked.args);
        let others = found.iter().filter(|(name, _)| *name != EVENTS);
        let mut words: Vec<&[u8]> = Vec::new();
        if asked.spec.id == SET {
            words.extend([&b"config"[..], b"setshared"]);
            words.extend(asked.args.iter().skip(2));
        } else {
            words.extend([&b"config"[..], b"getshared"]);
            words.extend(others.flat_map(|(name, value)| [name.as_bytes(), value.as_bytes()]));
        }
        let (mut buffer, mut bytes) = (ArgsBuffer::default(), Vec::new());
        let args = buffer.compose(&mut bytes, &words);
        let spec = command::resolve(&args).expect("it is in the table");
        self.router.route(&Asked { spec, args, ..*asked }, partitions, context);
    }
}
