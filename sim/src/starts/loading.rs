//! What a node asks its machine once it has read its disk, before it serves.

use driftless_core::ring::State;
use driftless_core::start::{Outcome, Question, Refusal, Replies, Reply, Vetting};

use super::host::Host;
use super::plan::{host_at, resolve};
use super::world::World;
use crate::check::start::{self, Violation};
use crate::coverage::calls::call;

impl World {
    /// Lets a process serve, unless it has to wait. Returns a refusal if it has to end.
    pub(super) fn begin_to_serve(&mut self, host: usize) -> Result<Option<Refusal>, Violation> {
        let now = self.now;
        let listens = self.hosts[host]
            .vet(now, |it| call!(Vetting::is_alone(it)) && call!(Vetting::is_vetting(it)));
        if listens || self.awaits_repairers(host)? {
            return Ok(None);
        }
        let node = &mut self.hosts[host];
        node.running().expect("it has read its disk").loads_until = None;
        let ring = node.greeting(now).ring;
        let has_new_settings = node.config.settings != self.plan.settings(1);
        let rejoins = std::mem::take(&mut node.rejoins);
        let is_out = node.files.as_ref().is_some_and(|it| it.is_out && it.ring.is_some());
        let checked = node.vet(now, |it| {
            call!(Vetting::compare_settings(it));
            if has_new_settings {
                call!(Vetting::compare_new_settings(it));
            }
            if rejoins {
                call!(Vetting::allow_rejoin(it));
            }
            call!(Vetting::check_alone(it, ring))?;
            if ring.epoch > 0 {
                call!(Vetting::check_member(
                    it,
                    Some(if is_out { State::Out } else { State::In })
                ))?;
            }
            call!(Vetting::check_rings(it))?;
            call!(Vetting::serve(it));
            Ok(())
        });
        if checked.is_ok() {
            start::begins(rejoins || !is_out, "it was removed")?;
            node.files.as_mut().expect("it has a directory").is_out = false;
        }
        Ok(checked.err())
    }

    /// Whether a node lacks a file, and has yet to find the members that can replace it.
    fn awaits_repairers(&mut self, host: usize) -> Result<bool, Violation> {
        let Some(files) = self.hosts[host].files.as_ref().filter(|it| it.lacks_file) else {
            return Ok(false);
        };
        let now = self.now;
        let secret = files.secret;
        let kept: Vec<_> = files.addresses.values().copied().collect();
        let questions =
            self.hosts[host].vet(now, |it| call!(Vetting::ask_for_repairers(it, &kept)));
        let replies: Vec<_> = questions.into_iter().map(|it| self.inquire(host, it)).collect();
        if !self.hosts[host].vet(now, |it| call!(Vetting::has_repairers(it, &replies))) {
            return Ok(true);
        }
        let can_repair = |it: &Host| {
            let has_ring =
                it.files.as_ref().is_some_and(|it| it.secret == secret && it.ring.is_some());
            it.is_serving() && has_ring
        };
        start::begins(self.hosts.iter().any(can_repair), "no member can replace its lost file")?;
        self.note(host, "is repaired");
        self.hosts[host].files.as_mut().expect("it has a directory").lacks_file = false;
        Ok(false)
    }

    fn inquire(&mut self, host: usize, question: Question) -> Replies {
        let at = resolve(&question.to);
        let other = host_at(at);
        let reply = self.hosts[other].state(self.now).filter(|_| self.reaches(host, other));
        let outcome = reply.map_or(Outcome::Silent, |it| Outcome::Greeted(Box::new(it)));
        Replies::new(question, vec![Reply::new(at, outcome)])
    }
}
