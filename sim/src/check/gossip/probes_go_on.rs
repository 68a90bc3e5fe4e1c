//! **`ProbesGoOn`**: a node pings one member each period, asks others before it gives up, and helps
//! them with their probes.
//!
//! * It answers each ping at once, and passes on an ack only if it has got one.
//! * For a ping-req it pings the target, and returns an ack or a nack in time.
//! * It asks others when its own ping times out, and suspects the target when the period ends.
//! * It probes all members in turn. Its periods grow only with signs that it is slow itself.
//!
//! Finds: `NoIndirectProbe`, `HelperForgotten`, `ChangesProlongRound`.

use core::net::SocketAddr;
use std::collections::BTreeMap;

use driftless_core::{Instant, Liveness, NodeId, Span};

use super::Step;
use super::datagram::{Belief, Datagram, Message, Probe};
use crate::check::wire::require;

/// The name in violations.
pub(crate) const NAME: &str = "ProbesGoOn";

/// The probes of one node.
#[derive(Debug, Default)]
pub(super) struct Probes {
    own: Option<Own>,
    /// The end of the present period.
    next_at: Option<Instant>,
    /// Without a probe so far, the period ends at a random time up to this one.
    first_by: Option<Instant>,
    /// The node that last passed an ack on: of each member, and of any.
    helpers: BTreeMap<NodeId, NodeId>,
    last_helper: Option<NodeId>,
    /// By member: the probes of alive members since its last one.
    passed_over: BTreeMap<NodeId, usize>,
    /// The last target that has not answered, and how often in a row.
    silent: Option<(NodeId, u32)>,
    favours: Vec<Favour>,
}

/// A ping of this node that has no reply yet.
#[derive(Clone, Copy, Debug)]
struct Own {
    probe: Probe,
    incarnation: u64,
    /// `None` once it has asked others.
    asks_at: Option<Instant>,
    ends_at: Instant,
}

/// A ping for another node.
#[derive(Debug)]
struct Favour {
    ping: Probe,
    requester: SocketAddr,
    request: Probe,
    ends_at: Instant,
    has_nacked: bool,
}

impl Probes {
    /// The member whose probe ends unanswered in this turn, with its incarnation.
    pub(super) fn fails(&self, step: &Step<'_>) -> Option<(NodeId, u64)> {
        let is_given_up = step.has_left || step.moves_from.is_some();
        let own = self.own.filter(|it| it.ends_at <= step.awake && !is_given_up)?;
        ack_of(step, own.probe).is_none().then_some((own.probe.target, own.incarnation))
    }

    pub(super) fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        let mut pings = step.turn.sent.iter().filter_map(|it| match it.message {
            Message::Ping(probe) => Some((it, probe)),
            _ => None,
        });
        // A turn handles its datagrams before its timers.
        self.take_requests(step, &mut pings.by_ref().map(|it| it.1))?;
        self.check_favours(step)?;
        if step.is_member() {
            replies_to_pings(step)?;
            self.check_health(step)?;
            self.follow_probe(step)?;
        } else {
            self.next_at = None;
            self.first_by = None;
            self.passed_over.clear();
            self.own = None;
        }
        match pings.next() {
            Some((datagram, probe)) => self.begin_probe(step, datagram, probe),
            None => self.check_rest(step),
        }
    }

    fn take_requests(
        &mut self,
        step: &Step<'_>,
        pings: &mut impl Iterator<Item = Probe>,
    ) -> Result<(), String> {
        for datagram in step.received() {
            let Message::PingReq { probe: request, wait } = datagram.message else { continue };
            if request.target == step.turn.node {
                continue;
            }
            let ping = pings.next().filter(|it| it.target == request.target);
            let ping =
                ping.ok_or_else(|| format!("ignores a ping-req of node {}", datagram.sender.0))?;
            let requester = datagram.peer;
            let ends_at = step.turn.now.plus(wait);
            self.favours.push(Favour { ping, requester, request, ends_at, has_nacked: false });
        }
        Ok(())
    }

    fn check_favours(&mut self, step: &Step<'_>) -> Result<(), String> {
        let is_sent = |to, message: Message| step.sent_to(to).any(|it| it.message == message);
        let acked: Vec<_> =
            self.favours.extract_if(.., |it| ack_of(step, it.ping).is_some()).collect();
        for Favour { requester, request, .. } in &acked {
            let target = request.target.0;
            require!(is_sent(*requester, Message::Ack(*request)), "drops an ack of node {target}");
        }
        for datagram in &step.turn.sent {
            match datagram.message {
                Message::Ack(it) if it.target != step.turn.node => {
                    let has_ack = acked.iter().any(|favour| favour.request == it);
                    require!(has_ack, "makes up an ack of node {}", it.target.0);
                }
                Message::Nack(it) => {
                    let is_owed = |favour: &&mut Favour| {
                        favour.request == it
                            && favour.requester == datagram.peer
                            && !favour.has_nacked
                    };
                    let favour = self.favours.iter_mut().find(is_owed);
                    favour.ok_or("sends a nack that it does not owe")?.has_nacked = true;
                }
                _ => {}
            }
        }
        for favour in self.favours.extract_if(.., |it| it.ends_at <= step.turn.now) {
            require!(favour.has_nacked, "owes a nack about node {}", favour.request.target.0);
        }
        Ok(())
    }

    /// Lifeguard, section 4.1.
    fn check_health(&self, step: &Step<'_>) -> Result<(), String> {
        let incarnation = |view: &super::View| view.get(&step.turn.node).map(|it| it.belief);
        let has_refuted = incarnation(step.before) != incarnation(step.after);
        if step.was_suspended || has_refuted || self.fails(step).is_some() {
            return Ok(());
        }
        let has_ack = self.own.is_some_and(|it| ack_of(step, it.probe).is_some());
        let right = step.health_before.saturating_sub(has_ack.into());
        let health = step.turn.machine.health();
        require!(health == right, "has a local health of {health} instead of {right}");
        Ok(())
    }

    fn follow_probe(&mut self, step: &Step<'_>) -> Result<(), String> {
        let is_request = |it: &&Datagram| matches!(it.message, Message::PingReq { .. });
        let helpers: Vec<_> = step.turn.sent.iter().filter(is_request).map(|it| it.peer).collect();
        let failed = self.fails(step);
        let Some(own) = &mut self.own else { return Ok(()) };
        let target = own.probe.target;
        if let Some(ack) = ack_of(step, own.probe) {
            if ack.sender != target {
                self.helpers.insert(target, ack.sender);
                self.last_helper = Some(ack.sender);
            }
            self.silent = None;
            self.own = None;
        } else if let Some((_, incarnation)) = failed {
            let unshaken = Belief { incarnation, liveness: Liveness::Alive };
            let belief = step.after.get(&target).map(|it| it.belief);
            require!(
                belief != Some(unshaken),
                "does not suspect node {} after a failed probe",
                target.0
            );
            let earlier = self.silent.filter(|it| it.0 == target).map_or(0, |it| it.1);
            self.silent = Some((target, earlier + 1));
            self.own = None;
        } else if own.asks_at.take_if(|at| *at <= step.awake).is_some() {
            let able: BTreeMap<_, _> =
                step.steady(|it| it == Liveness::Alive).filter(|it| it.0 != target).collect();
            let wanted = able.len().min(step.turn.timing.indirect as usize);
            let asked = helpers.len();
            require!(asked >= wanted, "asks {asked} members for help instead of {wanted}");
            let was_alive = |node: &&NodeId| {
                let mut states =
                    [step.before, step.after].into_iter().filter_map(|it| it.get(node));
                states.any(|it| it.belief.liveness == Liveness::Alive)
            };
            let proven = self.helpers.get(&target).filter(was_alive).or(self.last_helper.as_ref());
            let proven = proven.and_then(|it| able.get(it)).filter(|_| wanted > 0);
            let is_asked = proven.is_none_or(|it| helpers.contains(&it.address));
            require!(
                is_asked,
                "does not ask the member that has helped last with node {}",
                target.0
            );
            return Ok(());
        }
        require!(helpers.is_empty(), "asks for help without a timeout");
        Ok(())
    }

    fn begin_probe(
        &mut self,
        step: &Step<'_>,
        ping: &Datagram,
        probe: Probe,
    ) -> Result<(), String> {
        let timing = step.turn.timing;
        let target = probe.target;
        require!(!step.has_left, "probes after it has left");
        require!(target != step.turn.node, "probes itself");
        require!(self.own.is_none(), "probes twice in a period");
        let states = [step.before, step.after].map(|view| view.get(&target).map(|it| it.belief));
        let belief = states[1].ok_or("probes a member that it does not know")?;
        let was_live = states.into_iter().flatten().any(Belief::is_live);
        require!(was_live, "probes node {}, which it believes dead", target.0);
        let is_told = belief.liveness != Liveness::Suspect || ping.tells_of(target);
        require!(is_told, "does not tell node {} of its suspicion", target.0);
        let scale = |span: Span| Span(span.0 * u64::from(step.turn.machine.health() + 1));
        let ends_at = step.awake.plus(scale(timing.probe_every));
        let asks_at = Some(step.awake.plus(scale(timing.probe_timeout)));
        self.next_at = Some(ends_at);
        self.first_by = None;
        self.own = Some(Own { probe, incarnation: belief.incarnation, asks_at, ends_at });
        self.check_order(step, target, belief)
    }

    /// SWIM, section 4.3: a member may be the first of one round, and the last of the next.
    fn check_order(
        &mut self,
        step: &Step<'_>,
        target: NodeId,
        belief: Belief,
    ) -> Result<(), String> {
        let is_round = belief.liveness == Liveness::Alive;
        let count = |node| self.passed_over.get(&node).map_or(0, |it| it + usize::from(is_round));
        let others = step.steadily_live().filter(|it| it.0 != target);
        self.passed_over = others.map(|(node, _)| (node, count(node))).collect();
        for (node, count) in &self.passed_over {
            require!(*count <= 2 * step.after.len(), "never probes node {}", node.0);
        }
        // A suspect is probed out of turn, and may then end one round and begin the next.
        self.silent.take_if(|_| is_round);
        let is_stuck = self.silent.is_some_and(|it| it.0 == target && it.1 >= 3);
        require!(!is_stuck || self.passed_over.is_empty(), "probes only node {}", target.0);
        if self.passed_over.is_empty() {
            self.silent = None;
        }
        Ok(())
    }

    /// A turn without a new probe.
    fn check_rest(&mut self, step: &Step<'_>) -> Result<(), String> {
        if !step.is_member() || step.steadily_live().next().is_none() {
            self.next_at.take_if(|at| *at <= step.awake);
            self.first_by = None;
            return Ok(());
        }
        let longest = step.turn.timing.probe_every.0 * u64::from(step.turn.timing.health_max + 1);
        let first_by = || *self.first_by.get_or_insert(step.awake.plus(Span(longest)));
        let due_at = self.next_at.unwrap_or_else(first_by);
        require!(due_at > step.awake, "lets a period pass without a probe");
        Ok(())
    }
}

fn replies_to_pings(step: &Step<'_>) -> Result<(), String> {
    for datagram in step.received() {
        let (Message::Ping(probe) | Message::PingReq { probe, .. }) = datagram.message else {
            continue;
        };
        let has_reply = step.sent_to(datagram.peer).any(|it| it.message == Message::Ack(probe));
        let is_meant = probe.target == step.turn.node;
        require!(has_reply || !is_meant, "ignores a ping of node {}", datagram.sender.0);
    }
    Ok(())
}

fn ack_of<'a>(step: &'a Step<'_>, probe: Probe) -> Option<&'a Datagram> {
    step.received().find(|it| it.message == Message::Ack(probe))
}
