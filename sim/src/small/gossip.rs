//! The world of gossip: three to six members, and a stranger of another cluster that calls them.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use driftless_core::cluster::{
    Cluster, ClusterConfig, ClusterOutputs, ClusterTurn, GossipTiming, Member,
};
use driftless_core::rng::{Rng, Seed};
use driftless_core::{ClusterId, Instant, Liveness, NodeId, Now, Span, WallTime};

use super::adversary::{Action, Pick, Verdict, World, always, demand, maybe, one_of};
use super::network::{Message, Network};
use super::trace::{note, quietly};
use crate::hardware::queue::{MS, SECOND};
use crate::run::Finding;

/// How long views may stay wrong without faults. A node that doubts its health is nine times
/// slower.
const RECOVERY: u64 = 120 * SECOND;
/// How long true views have to stay so.
const CALM: u64 = 12 * SECOND;

pub(super) struct GossipWorld {
    /// The last one is the stranger.
    hosts: Vec<Host>,
    config: ClusterConfig,
    /// The true time, in nanoseconds.
    now: u64,
    network: Network,
    /// The link between the first two members never heals.
    has_broken_link: bool,
    rng: Rng,
}

#[derive(Default)]
struct Host {
    process: Option<Cluster>,
    /// The number of its starts, which it tells the others.
    boot: u8,
    has_left: bool,
    last_turn: u64,
    wake_at: Option<u64>,
    /// The newest incarnation and state of each member that this process has known.
    newest: BTreeMap<NodeId, (u64, Liveness)>,
    /// What it has told its engines.
    told: BTreeMap<NodeId, Liveness>,
}

impl World for GossipWorld {
    const STEPS: usize = 400;
    const ACTIONS: &'static [Action<Self>] = &[
        always(40, Self::time_out),
        maybe(3, Self::wait),
        maybe(2, Self::crash),
        maybe(1, Self::leave),
        always(2, Self::start),
        maybe(2, Self::hint),
        maybe(1, Self::calm),
    ];

    fn new(rng: &mut Rng) -> Result<Self, Finding> {
        let members = one_of(rng, &[3, 3, 4, 6]);
        let timing = GossipTiming {
            indirect: one_of(rng, &[1, 3]),
            retransmit_factor: one_of(rng, &[1, 3]),
            digest_every: Span::millis(one_of(rng, &[2_000, 10_000])),
            forget_after: Span::millis(one_of(rng, &[60_000, 3_600_000])),
            ..GossipTiming::default()
        };
        let config = ClusterConfig {
            cluster: ClusterId(1),
            node: id(0),
            address: address(0),
            fingerprint: 1,
            about: Vec::new(),
            seeds: (0..one_of(rng, &[1, members])).map(address).collect(),
            incarnation: 0,
            timing,
        };
        note!("{members} members join through the first {}; a stranger calls", config.seeds.len());
        let mut world = Self {
            hosts: (0..=members).map(|_| Host::default()).collect(),
            has_broken_link: config.seeds.len() > 1 && members == 3 && rng.chance(1, 2),
            config,
            now: 0,
            network: Network::new(members + 1, |bytes| format!("{} bytes", bytes.len())),
            rng: Rng::new(Seed::from_number(rng.bits()), 0),
        };
        quietly(|| (0..=members).try_for_each(|at| world.restart(at)))?;
        Ok(world)
    }

    fn network(&mut self) -> &mut Network {
        &mut self.network
    }

    fn receive(&mut self, message: &Message) -> Verdict {
        self.turn(message.to, |turn| turn.receive(address(message.from), &message.bytes))
    }

    fn heal(&mut self) -> Verdict {
        for host in self.hosts.iter_mut().filter(|host| host.has_left) {
            host.process = None;
        }
        // The first member may be the only seed. A broken link needs a third member.
        let needed = if self.has_broken_link { 3 } else { 1 };
        (0..needed).try_for_each(|at| self.restart(at))?;
        if self.has_broken_link {
            note!("but the link between n1 and n2 breaks");
            self.network.cut(0, 1);
            self.network.cut(1, 0);
        }
        // A suspicion that is on its way may still spoil a view, so they must stay true for a
        // while.
        let end = self.now + RECOVERY;
        let mut true_since = self.now;
        while self.now < true_since + CALM {
            quietly(|| self.run_to_next_timeout())?;
            if let Some(mistake) = self.mistake() {
                true_since = self.now;
                demand(self.now < end, "TrueViews", || mistake)?;
            }
        }
        // Nothing is late any more, so nothing excuses a suspicion.
        while self.now < true_since + 2 * CALM {
            quietly(|| self.run_to_next_timeout())?;
            if let Some(mistake) = self.mistake() {
                return demand(false, "StableViews", || mistake);
            }
        }
        Ok(())
    }
}

/// The adversary.
impl GossipWorld {
    /// The other nodes notice their own timeouts later, as if they were paused.
    fn time_out(&mut self, pick: Pick) -> Verdict {
        let at = pick.node(self.hosts.len());
        let Some(due) = self.hosts[at].due() else { return Ok(()) };
        self.now = due.clamp(self.now, self.now + 10 * SECOND);
        note!("n{} has a timeout at {} ms", at + 1, self.now / MS);
        self.turn(at, |_| ())
    }

    fn wait(&mut self, pick: Pick) -> Verdict {
        self.now += pick.one_of(&[50, 500, 5_000]) * MS;
        note!("time passes until {} ms", self.now / MS);
        Ok(())
    }

    fn crash(&mut self, pick: Pick) -> Verdict {
        let at = pick.node(self.members());
        note!("n{} crashes", at + 1);
        self.hosts[at].process = None;
        Ok(())
    }

    fn leave(&mut self, pick: Pick) -> Verdict {
        let at = pick.node(self.members());
        note!("n{} leaves", at + 1);
        self.hosts[at].has_left = true;
        self.turn(at, |turn| {
            turn.leave();
        })
    }

    fn start(&mut self, pick: Pick) -> Verdict {
        self.restart(pick.node(self.members()))
    }

    fn hint(&mut self, pick: Pick) -> Verdict {
        let at = pick.node(self.hosts.len());
        let other = pick.other(self.hosts.len());
        note!("n{} learns the address of n{}", at + 1, other + 1);
        self.turn(at, |turn| turn.seed(address(other)))
    }

    fn calm(&mut self, pick: Pick) -> Verdict {
        let end = self.now + pick.one_of(&[1, 3, 10]) * SECOND;
        note!("the working links are quick until {} ms", end / MS);
        while self.now < end {
            quietly(|| self.run_to_next_timeout())?;
        }
        Ok(())
    }
}

impl GossipWorld {
    fn members(&self) -> usize {
        self.hosts.len() - 1
    }

    fn restart(&mut self, at: usize) -> Verdict {
        if self.hosts[at].process.is_some() {
            return Ok(());
        }
        note!("n{} starts", at + 1);
        let boot = self.hosts[at].boot + 1;
        let config = ClusterConfig {
            cluster: ClusterId(if at == self.members() { 2 } else { 1 }),
            node: id(at),
            address: address(at),
            about: vec![boot],
            // It comes from the wall clock, which may have gone back.
            incarnation: one_of(&mut self.rng, &[1 + self.now / MS, 1 + self.now / MS, 1]),
            ..self.config.clone()
        };
        let process = Cluster::new(config, Seed::from_number(self.rng.bits()));
        self.hosts[at] = Host { process: Some(process), boot, ..Host::default() };
        self.turn(at, |_| ())
    }

    fn turn(&mut self, at: usize, act: impl FnOnce(&mut ClusterTurn<'_>)) -> Verdict {
        let stranger = id(self.members());
        let host = &mut self.hosts[at];
        let Some(process) = &mut host.process else { return Ok(()) };
        host.last_turn = self.now.max(host.last_turn + 1);
        let mut out = ClusterOutputs::default();
        let now = Now { mono: Instant(host.last_turn), wall: WallTime(0) };
        let mut turn = process.turn(now, &mut out);
        act(&mut turn);
        turn.finish();
        process.check();
        host.wake_at = out.wake_at.map(|(at, _)| at.0);
        host.told.extend(out.liveness);
        for (to, range) in out.datagrams {
            let bytes = out.bytes[range.start as usize..range.end as usize].to_vec();
            let to = usize::from(to.port() - address(0).port());
            self.network.send(Message { from: at, to, sent_at: self.now, bytes });
        }
        for Member { node, incarnation, liveness, .. } in process.members() {
            let state = (*incarnation, *liveness);
            let before = host.newest.insert(*node, state);
            if before != Some(state) {
                note!("    n{} sees n{} as {liveness:?} in {incarnation}", at + 1, node.0);
            }
            let may_have_forgotten = self.now >= self.config.timing.forget_after.0;
            demand(before <= Some(state) || may_have_forgotten, "NewsOnly", || {
                format!("n{} takes n{} back from {before:?} to {state:?}", at + 1, node.0)
            })?;
            demand((*node == stranger) == (id(at) == stranger), "NoStranger", || {
                format!("n{} admits n{} of another cluster", at + 1, node.0)
            })?;
        }
        Ok(())
    }

    fn run_to_next_timeout(&mut self) -> Verdict {
        let due = self.hosts.iter().filter_map(Host::due).min();
        self.now = due.unwrap_or(u64::MAX).clamp(self.now + 1, self.now + SECOND);
        for at in 0..self.hosts.len() {
            if self.hosts[at].due().is_some_and(|due| due <= self.now) {
                self.turn(at, |_| ())?;
            }
        }
        while let Some(message) = self.network.next() {
            self.network.tell(&message, "arrives");
            self.receive(&message)?;
        }
        Ok(())
    }

    /// A wrong belief of a running member, or of its engines.
    fn mistake(&self) -> Option<String> {
        let members = || self.hosts[..self.members()].iter().enumerate();
        members().find_map(|(at, host)| {
            let process = host.process.as_ref()?;
            members().filter(|(other, _)| *other != at).find_map(|(other, truth)| {
                let seen = process.members().find(|member| member.node == id(other));
                let told = host.told.get(&id(other)).copied();
                let is_true = match (seen, &truth.process) {
                    (Some(it), Some(_)) => {
                        it.liveness == Liveness::Alive && it.about == [truth.boot]
                    }
                    (Some(it), None) => it.liveness >= Liveness::Dead,
                    (None, process) => process.is_none(),
                };
                let has_told = seen.is_none_or(|it| told == Some(it.liveness));
                (!is_true || !has_told).then(|| {
                    let truth = if truth.process.is_some() { "running" } else { "stopped" };
                    let at = at + 1;
                    let other = other + 1;
                    let seen = seen.map_or("unknown".into(), |it| {
                        format!("{:?} in its life {:?}", it.liveness, it.about)
                    });
                    format!("n{at} sees the {truth} n{other} as {seen}, and has said {told:?}")
                })
            })
        })
    }
}

impl Host {
    fn due(&self) -> Option<u64> {
        self.wake_at.filter(|_| self.process.is_some())
    }
}

fn id(place: usize) -> NodeId {
    NodeId(place as u32 + 1)
}

fn address(place: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], 7_000 + place as u16))
}
