//! CONFIG GET and CONFIG SET for the settings that the partitions keep.
//!
//! `requirepass` is one of them: it is the password of the user `default`.

use alloc::vec::Vec;

use crate::command::{self, CommandId, Spec, glob};
use crate::context::Context;
use crate::engine::clients::{Asked, Clients};
use crate::engine::partitions::Partitions;
use crate::resp::{Args, ArgsBuffer};
use crate::store::EVENTS;

const GET: CommandId = CommandId::named("config|get");
const SET: CommandId = CommandId::named("config|set");

const REQUIREPASS: &str = "requirepass";
const ALONE: &str = "ERR CONFIG SET failed (possibly related to argument 'requirepass') - it concerns all nodes: set it by itself";

/// Whether a command names a shared setting.
pub(in crate::engine) fn names_shared_setting(spec: &Spec, args: &Args<'_>) -> bool {
    match spec.id {
        GET => args.iter().skip(2).any(|pattern| glob::matches(pattern, EVENTS.as_bytes(), true)),
        SET => sets(args, EVENTS) || sets(args, REQUIREPASS),
        _ => false,
    }
}

/// Whether a CONFIG SET names this setting.
fn sets(args: &Args<'_>, setting: &str) -> bool {
    args.iter().skip(2).step_by(2).any(|name| name.eq_ignore_ascii_case(setting.as_bytes()))
}

impl Clients {
    /// Asks the partitions. They refuse to change other settings at the same time.
    pub(in crate::engine::clients) fn ask_for_shared_setting(
        &mut self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if asked.spec.id == SET && sets(&asked.args, REQUIREPASS) {
            return self.set_password(asked, partitions, context);
        }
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
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        let spec = command::resolve(&args).expect("it is in the table");
        self.router.route(&Asked { spec, args, ..*asked }, partitions, context);
    }

    /// CONFIG SET requirepass: replaces the passwords of `default`, as ACL SETUSER does.
    fn set_password(
        &mut self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if asked.args.len() != 4 {
            return context.reply(asked.ticket, asked.proto, |reply| reply.error(ALONE));
        }
        let rule = match asked.args.at(3) {
            b"" => b"nopass".to_vec(),
            password => [b">", password].concat(),
        };
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args =
            buffer.compose(&mut bytes, &[b"acl", b"setuser", b"default", b"resetpass", &rule]);
        let spec = command::resolve(&args).expect("it is in the table");
        self.start(&Asked { spec, args, ..*asked }, partitions, context);
    }
}
