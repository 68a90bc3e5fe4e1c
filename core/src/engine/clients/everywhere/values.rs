//! The settings and pauses that clients have chosen for all nodes. No disk has them. Each is a
//! register whose last writer wins, so all engines agree, whatever the order of their messages.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::num::NonZeroU64;

use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u64};
use crate::command::connection::Effect;
use crate::context::Context;
use crate::session::Pause;
use crate::time::{Instant, Span};

/// Orders the changes of a register.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    /// Above all that its author knew. It follows the wall clock, to order the sides of a split.
    stamp: u64,
    /// The node and the engine that got the command.
    author: u64,
}

/// The digest of the users that have allowed a change, if its node may have missed later ones. The
/// user may be deleted by now, so only nodes with the same users take such a change.
pub(super) type Proviso = Option<NonZeroU64>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    Setting(String),
    /// Each author has its own, because no pause may shorten another one.
    Pause(u64),
    /// It ends the pauses with lower versions.
    Unpause,
}

#[derive(Clone, Debug)]
enum Value {
    Text(String),
    Pause(Pause),
    Unpause,
    /// This node has got a value of its own since. It passes neither on.
    Replaced,
}

/// The registers of one engine.
#[derive(Debug, Default)]
pub(super) struct Values {
    registers: BTreeMap<Name, (Version, Value)>,
    provisos: BTreeMap<Name, Proviso>,
    /// The registers that have changed, and have no effect yet.
    news: Vec<Name>,
}

impl Values {
    pub(super) fn is_empty(&self) -> bool {
        self.registers.is_empty()
    }

    /// Takes the effect of CONFIG SET, CLIENT PAUSE or CLIENT UNPAUSE.
    pub(super) fn record(&mut self, effect: &Effect, proviso: Proviso, context: &Context<'_>) {
        let now = context.now;
        let highest = self.registers.values().map(|(version, _)| version.stamp).max();
        let stamp = now.wall.0.max(highest.unwrap_or(0).saturating_add(1));
        let author = u64::from(context.config.node.0) << 8 | u64::from(context.config.engine.0);
        let version = (Version { stamp, author }, proviso);
        match *effect {
            Effect::SetConfig(ref changes) => {
                for (name, text) in changes.all() {
                    self.put(Name::Setting(name.into()), version, Value::Text(text.into()));
                }
            }
            Effect::Pause { span, reads } => {
                let mut pause = self.pause_of(&Name::Pause(author)).unwrap_or_default();
                pause.extend(now.mono.plus(span), reads, now.mono);
                self.put(Name::Pause(author), version, Value::Pause(pause));
            }
            Effect::Unpause => self.put(Name::Unpause, version, Value::Unpause),
            ref other => unreachable!("{other:?} concerns one node"),
        }
    }

    /// A setting has changed at this node alone.
    pub(super) fn replace(&mut self, name: &str) {
        if let Some((_, value)) = self.registers.get_mut(&Name::Setting(name.into())) {
            *value = Value::Replaced;
        }
    }

    /// Each register is `kind u8 | stamp, author, proviso, nanoseconds u64 | name | text`.
    pub(super) fn encode(&self, now: Instant) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (name, (version, value)) in &self.registers {
            let proviso = self.provisos[name].map_or(0, NonZeroU64::get);
            let (kind, left, name, text) = match (name, value) {
                (Name::Setting(name), Value::Text(text)) => (0, Span(0), &**name, &**text),
                (_, Value::Unpause) => (1, Span(0), "", ""),
                (_, Value::Pause(pause)) if let Some(end) = pause.end(now) => {
                    (if pause.reads { 3 } else { 2 }, end.since(now), "", "")
                }
                _ => continue,
            };
            put_u8(&mut bytes, kind);
            for field in [version.stamp, version.author, proviso, left.0] {
                put_u64(&mut bytes, field);
            }
            put_bytes(&mut bytes, name.as_bytes());
            put_bytes(&mut bytes, text.as_bytes());
        }
        bytes
    }

    /// Takes the later ones among the registers of another engine. `users` is the digest of those
    /// here. If this node `is_sure` of them, a proviso is met for good.
    pub(super) fn merge(
        &mut self,
        bytes: &[u8],
        (users, is_sure): (NonZeroU64, bool),
        now: Instant,
    ) -> Result<(), Malformed> {
        let mut reader = Reader::new(bytes);
        let string = |bytes: &[u8]| str::from_utf8(bytes).map(String::from).map_err(|_| Malformed);
        while !reader.is_empty() {
            let kind = reader.u8()?;
            let version = Version { stamp: reader.u64()?, author: reader.u64()? };
            let proviso = NonZeroU64::new(reader.u64()?);
            let until = Instant(now.0.saturating_add(reader.u64()?));
            let name = string(reader.bytes()?)?;
            let text = string(reader.bytes()?)?;
            if proviso.is_some_and(|it| it != users) {
                continue;
            }
            let author = version.author;
            let version = (version, proviso.filter(|_| !is_sure));
            match kind {
                0 => self.put(Name::Setting(name), version, Value::Text(text)),
                1 => self.put(Name::Unpause, version, Value::Unpause),
                2 | 3 => {
                    let pause = Pause { until, reads: kind == 3 };
                    self.put(Name::Pause(author), version, Value::Pause(pause));
                }
                _ => return Err(Malformed),
            }
        }
        Ok(())
    }

    pub(super) fn has_news(&self) -> bool {
        !self.news.is_empty()
    }

    /// Gives the changed pauses their effect, and returns the changed settings.
    pub(super) fn take_news(&mut self, context: &mut Context<'_>) -> Vec<(String, String)> {
        let mut news = core::mem::take(&mut self.news);
        if news.contains(&Name::Unpause) {
            context.sessions.unpause();
            // A later pause may have arrived sooner.
            news.extend(self.registers.keys().filter(|it| matches!(it, Name::Pause(_))).cloned());
        }
        let now = context.now.mono;
        for pause in news.iter().filter_map(|name| self.pause_of(name)).filter(|it| it.lasts(now)) {
            context.sessions.pause.extend(pause.until, pause.reads, now);
        }
        let setting = |name: Name| match (&self.registers[&name].1, name) {
            (Value::Text(text), Name::Setting(name)) => Some((name, text.clone())),
            _ => None,
        };
        news.into_iter().filter_map(setting).collect()
    }

    /// The pause in a register, unless CLIENT UNPAUSE has ended it.
    fn pause_of(&self, name: &Name) -> Option<Pause> {
        let (version, Value::Pause(pause)) = self.registers.get(name)? else { return None };
        (*version > self.version_of(&Name::Unpause)).then_some(*pause)
    }

    fn version_of(&self, name: &Name) -> Version {
        self.registers.get(name).map_or_default(|(version, _)| *version)
    }

    fn put(&mut self, name: Name, (version, proviso): (Version, Proviso), value: Value) {
        if version > self.version_of(&name) {
            self.news.push(name.clone());
            self.provisos.insert(name.clone(), proviso);
            self.registers.insert(name, (version, value));
        }
    }
}
