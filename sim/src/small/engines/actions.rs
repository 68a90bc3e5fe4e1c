//! What the adversary may do to engines, whichever keys they hold.

use driftless_core::{Engine, Liveness};

use super::{Engines, NODES, id};
use crate::hardware::queue::MS;
use crate::small::adversary::{Pick, Verdict};
use crate::small::trace::note;

/// A world of whole engines.
pub(in crate::small) trait OfEngines {
    fn engines(&mut self) -> &mut Engines;
    /// Judges the replies that have come.
    fn judge(&mut self) -> Verdict;

    fn sync(&mut self, pick: Pick) -> Verdict {
        let engines = self.engines();
        let has_work = |at: usize| !engines.hosts[at].disk.is_idle();
        let Some(at) = pick.node_that(NODES, has_work) else { return Ok(()) };
        note!("n{} syncs", at + 1);
        engines.sync(at);
        self.judge()
    }

    /// The other nodes notice their own timeouts later, as if they were paused.
    fn time_out(&mut self, pick: Pick) -> Verdict {
        let engines = self.engines();
        let Some(at) = pick.node_that(NODES, |at| engines.is_up(at)) else { return Ok(()) };
        engines.now = engines.now.max(engines.hosts[at].wake_at);
        note!("n{} has a timeout at {} ms", at + 1, engines.now / MS);
        engines.turn(at, |_| ());
        self.judge()
    }

    fn wait(&mut self, pick: Pick) -> Verdict {
        let engines = self.engines();
        engines.now += pick.one_of(&[1, 20, 300, 1_500]) * MS;
        note!("all nodes stand still until {} ms", engines.now / MS);
        Ok(())
    }

    /// Some steps in a row go well, which chance alone would rarely bring about.
    fn calm(&mut self, pick: Pick) -> Verdict {
        let span = pick.one_of(&[0, 0, 100, 1_000]) * MS;
        note!("disks and working links are quick for {} ms", span / MS);
        self.engines().run(span)?;
        self.judge()
    }

    /// The other nodes go on for long enough to elect a leader, and this one does not notice.
    fn pause(&mut self, pick: Pick) -> Verdict {
        let engines = self.engines();
        let leads = |at: usize| engines.hosts[at].engine.as_ref().is_some_and(Engine::leads);
        let at = pick.node_that(NODES, leads).unwrap_or(pick.node(NODES));
        note!("n{} is cut off and paused, while the others run for 1200 ms", at + 1);
        engines.network.heal();
        engines.network.cut_off(at);
        engines.run_without(Some(at), 1_200 * MS)?;
        self.judge()
    }

    /// A hint of the driver about another node, true or not.
    fn hint(&mut self, pick: Pick) -> Verdict {
        let at = pick.node(NODES);
        let other = id(pick.other(NODES));
        let hint = pick.one_of(&["reset", "refusing", "dead", "alive", "alive"]);
        note!("n{} hears that n{} is {hint}", at + 1, other.0);
        self.engines().turn(at, |turn| match hint {
            "reset" => turn.peer_reset(other),
            "refusing" => turn.peer_refused(other),
            "dead" => turn.liveness(other, Liveness::Dead),
            _ => turn.liveness(other, Liveness::Alive),
        });
        self.judge()
    }

    fn crash(&mut self, pick: Pick) -> Verdict {
        self.engines().crash(pick.node(NODES), pick.one_of(&[0, 0, 1, 100]));
        Ok(())
    }

    fn start(&mut self, pick: Pick) -> Verdict {
        let engines = self.engines();
        if let Some(at) = pick.node_that(NODES, |at| !engines.is_up(at)) {
            engines.start(at);
        }
        Ok(())
    }
}
