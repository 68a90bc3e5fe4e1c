//! Commands that wait for the founded ring, because only that says whether their keys are
//! colocated.

use crate::command::{Scope, Spec};
use crate::context::Context;
use crate::engine::clients::users::Bar;
use crate::ids::Epoch;
use crate::resp::Args;
use crate::time::{Instant, Span};

/// How long commands are refused after a wait in vain. Later ones wait again.
const REFUSES_FOR: Span = Span::millis(1_000);

/// The wait that all such commands of an engine share.
#[derive(Debug, Default)]
pub(super) struct Founding {
    until: Option<Instant>,
}

impl Founding {
    /// Whether a command has to wait. Bars it if the ring has not come in time.
    #[inline]
    pub(super) fn holds(
        &mut self,
        spec: &Spec,
        args: &Args<'_>,
        bar: &mut Option<Bar>,
        context: &Context<'_>,
    ) -> bool {
        if context.ring.epoch() > Epoch(0) || bar.is_some() || !needs_list(spec, args, context) {
            return false;
        }
        let now = context.now.mono;
        self.until.take_if(|until| until.plus(REFUSES_FOR) <= now);
        let waits = now < *self.until.get_or_insert(now.plus(context.config.timing.patience));
        *bar = (!waits).then_some(Bar::Unfounded);
        waits
    }
}

/// Whether a command may use a key or channel that the founding moves.
#[inline]
fn needs_list(spec: &Spec, args: &Args<'_>, Context { ring, .. }: &Context<'_>) -> bool {
    let list = ring.wanted_colocation();
    !list.is_empty()
        && ring.awaits_colocation()
        && spec.scope != Scope::Connection
        && (spec.runs_script() || args.iter().any(|word| list.displaces(word)))
}
