//! The faults of a run, what the operator does about them, and the verdict after the last one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use driftless_core::rng::{Rng, Seed};
use driftless_core::start::{Founding, RingFacts, Vetting, Wait};
use driftless_core::{Instant, NodeId, Span};

use super::host::{Files, Host};
use super::plan::{Peers, address_of};
use super::world::{Operator, STRANGERS, World, blame};
use crate::check::start;
use crate::coverage::calls::call;
use crate::draw::pick;
use crate::run::Finding;

/// The time with faults.
const FAULTS_END: Instant = Instant(Span::millis(40_000).0);
/// The time by which each node must have its ring. It allows for two orders, and for a hold.
const RUN_ENDS: Instant = FAULTS_END.plus(Span::millis(150_000));
const NEVER: Instant = Instant(u64::MAX);

#[derive(Clone, Copy, Debug)]
enum Fault {
    Crash,
    Cut,
    Wipe,
    /// The directory keeps its identity, and loses its ring.
    LoseLog,
    WipeVoters,
    Order,
    InterruptOrder,
}

const FAULTS: [Fault; 9] = [
    Fault::Crash,
    Fault::Cut,
    Fault::Wipe,
    Fault::Wipe,
    Fault::LoseLog,
    Fault::WipeVoters,
    Fault::Order,
    Fault::Order,
    Fault::InterruptOrder,
];

/// What only varied plans meet, beside each other fault.
#[derive(Clone, Copy, Debug)]
enum Mishap {
    /// The links of a host work in one direction only.
    Firewall,
    WrongSetting,
    LostFile,
    LostIdentity,
    Removal,
    /// Two new nodes ask for numbers.
    Newcomers,
}

const MISHAPS: [Mishap; 6] = [
    Mishap::Firewall,
    Mishap::WrongSetting,
    Mishap::LostFile,
    Mishap::LostIdentity,
    Mishap::Removal,
    Mishap::Newcomers,
];

#[derive(Debug)]
pub(super) struct Nemesis {
    rng: Rng,
    mishaps: Rng,
    next_at: Instant,
    has_retired_seed: bool,
    has_healed: bool,
}

impl Nemesis {
    pub(super) fn new(seed: Seed, world: &mut World) -> Self {
        if let Some(called) = world.plan.called {
            add_strangers(called, world);
        }
        let rng = Rng::new(seed, 2);
        let mishaps = Rng::new(seed, 4);
        Self { rng, mishaps, next_at: Instant(0), has_retired_seed: false, has_healed: false }
    }

    /// Acts if that is due. Returns whether the run goes on.
    pub(super) fn act(&mut self, world: &mut World) -> Result<bool, Finding> {
        if world.now >= FAULTS_END {
            self.heal(world);
            return self.judge(world);
        }
        self.retire_seed(world);
        if world.now >= self.next_at {
            self.next_at = world.now.plus(Span::millis(self.rng.up_to(5_000)));
            self.inject(world);
            if world.plan.is_varied && self.mishaps.chance(1, 2) {
                self.inject_mishap(world)?;
            }
        }
        Ok(true)
    }

    /// The hosts of the installation that have not been retired.
    fn hosts(&self, world: &World) -> std::ops::Range<usize> {
        usize::from(self.has_retired_seed)..world.plan.nodes
    }

    fn inject(&mut self, world: &mut World) {
        let hosts: Vec<_> = self.hosts(world).collect();
        let host = pick(&mut self.rng, &hosts);
        let until = world.now.plus(Span::millis(self.rng.up_to(8_000)));
        let fault = pick(&mut self.rng, &FAULTS);
        world.note(host, &format!("meets {fault:?}"));
        match fault {
            Fault::Crash => world.hosts[host].stop(until),
            Fault::Cut => world.hosts[host].cut_until = until,
            Fault::Wipe => wipe(&mut world.hosts[host], until),
            Fault::LoseLog => {
                world.hosts[host].stop(until);
                world.hosts[host].files.iter_mut().for_each(|files| files.ring = None);
            }
            Fault::WipeVoters => {
                for voter in self.hosts(world).start..world.plan.voters().end {
                    wipe(&mut world.hosts[voter], until);
                }
            }
            Fault::Order => order(world),
            Fault::InterruptOrder => world.operator = None,
        }
    }

    fn inject_mishap(&mut self, world: &mut World) -> Result<(), Finding> {
        let hosts: Vec<_> = self.hosts(world).collect();
        let at = pick(&mut self.mishaps, &hosts);
        let until = world.now.plus(Span::millis(self.mishaps.up_to(8_000)));
        let mishap = pick(&mut self.mishaps, &MISHAPS);
        world.note(at, &format!("meets {mishap:?}"));
        let host = &mut world.hosts[at];
        let last_node = host.stored_ring().map_or(0, |it| it.last_node);
        let is_member = host.is_serving() && last_node > 0;
        match (mishap, &mut host.files) {
            (Mishap::Firewall, _) => host.closed_until = until,
            (Mishap::WrongSetting, _) => {
                host.is_misconfigured = true;
                host.stop(until);
            }
            (Mishap::LostFile, Some(files)) if last_node > 1 => {
                files.lacks_file = true;
                host.stop(until);
            }
            (Mishap::Removal, Some(files)) if last_node > 1 => {
                files.is_out = true;
                host.stop(until);
            }
            (Mishap::LostIdentity, Some(files)) => {
                let since = files.past_since;
                wipe(host, until);
                host.orphaned_since = since;
            }
            (Mishap::Newcomers, _) if is_member => {
                for _ in 0..2 {
                    // The member that a new node has met first may have an older ring.
                    let min = 1 + self.mishaps.up_to(last_node.into()) as u32;
                    let number = host.vet(world.now, |it| call!(Vetting::reserve(it, min)));
                    let given = &mut host.running().expect("it serves").numbers;
                    given.add(number, last_node, world.now).map_err(|it| blame(at, &it))?;
                }
            }
            _ => (),
        }
        Ok(())
    }

    fn retire_seed(&mut self, world: &mut World) {
        if world.plan.peers != Peers::RetiredSeed || self.has_retired_seed {
            return;
        }
        let ring = world.hosts[0].stored_ring();
        let is_member = |host: &Host| host.is_serving() && host.stored_ring() == ring;
        if ring.is_none() || !world.hosts.iter().all(is_member) {
            return;
        }
        self.has_retired_seed = true;
        world.note(0, "is retired");
        wipe(&mut world.hosts[0], NEVER);
        for files in world.hosts.iter_mut().filter_map(|it| it.files.as_mut()) {
            let ring = files.ring.as_mut().expect("all have the ring");
            ring.epoch += 1;
            ring.has_first = false;
            files.removed = Some(world.plan.peer(0));
        }
    }

    /// Ends all faults, and does what the waiting nodes ask for. Another cluster goes on calling.
    fn heal(&mut self, world: &mut World) {
        if !std::mem::replace(&mut self.has_healed, true) {
            world.note(0, "sees the faults end");
            for host in &mut world.hosts {
                host.orphaned_since = None;
                host.is_misconfigured = false;
                host.files.iter_mut().for_each(|files| files.lacks_file = false);
                if host.running().is_some() && host.config.settings != world.plan.settings(1) {
                    host.stop(world.now);
                }
            }
        }
        if world.now >= self.next_at {
            self.next_at = world.now.plus(Span::millis(15_000));
            for host in &mut world.hosts {
                if host.searching().is_some_and(|it| matches!(it.wait, Some(Wait::Past(_)))) {
                    host.stop(world.now);
                }
            }
            order(world);
        }
    }

    fn judge(&self, world: &mut World) -> Result<bool, Finding> {
        let Some(host) = self.hosts(world).find(|host| self.is_owed_ring(*host, world)) else {
            return Ok(false);
        };
        if world.now < RUN_ENDS {
            return Ok(true);
        }
        let wait = world.hosts[host].searching().and_then(|it| it.wait.as_ref());
        let state = wait.map_or_else(|| "runs".to_owned(), ToString::to_string);
        Err(blame(host, &start::never_ends(&state)))
    }

    /// Whether a node lacks a ring, although it can get one without a further step of the operator.
    fn is_owed_ring(&self, host: usize, world: &World) -> bool {
        let all = || world.hosts[self.hosts(world)].iter().filter_map(|it| it.files.as_ref());
        let pasts: Vec<_> = all().filter(|it| it.past_since.is_some()).collect();
        if world.hosts[host].stored_ring().is_some() {
            return false;
        }
        if pasts.is_empty() {
            return !self.has_retired_seed;
        }
        let secrets: BTreeSet<_> = pasts.iter().map(|it| it.secret).collect();
        let rings: BTreeSet<_> = pasts.iter().filter_map(|it| Some(it.ring?.id)).collect();
        if secrets.len() != 1 || rings.len() != 1 {
            return false;
        }
        if !self.has_retired_seed {
            // The seed of a cluster that it has founded alone does not follow a caller.
            let has_seed = world.hosts[0].stored_ring().is_some();
            return world.plan.peers == Peers::All || world.plan.founders > 1 || has_seed;
        }
        // A call reaches only a node with open ports.
        let listens = host < world.plan.founders || world.plan.founding != Founding::Auto;
        listens && pasts.iter().any(|it| it.ring.is_some() && it.removed.is_some())
    }
}

fn wipe(host: &mut Host, until: Instant) {
    host.stop(until);
    host.files = None;
    host.orphaned_since = None;
}

/// Runs `driftless found` for all founders and peers, unless it runs already.
fn order(world: &mut World) {
    if world.plan.founding == Founding::Explicit && world.operator.is_none() {
        let named = 0..world.plan.founders.max(world.plan.listed().end);
        let addresses = named.map(|host| address_of(host).to_string()).collect();
        world.operator = Some(Operator::new(addresses, world.now));
    }
}

/// Adds the first and a later member of another cluster. Its node 2 had the address of a host.
fn add_strangers(called: usize, world: &mut World) {
    let first = world.plan.nodes;
    let later = world.plan.founders as u32 + 1;
    let members = [(NodeId(1), first), (NodeId(2), called), (NodeId(later), first + 1)];
    let ring =
        RingFacts { id: 1, epoch: 2, last_node: later, has_first: true, ..RingFacts::default() };
    for (node, host) in [members[0], members[2]] {
        let others = members.iter().filter(|(other, _)| *other != node);
        let addresses: BTreeMap<_, _> = others.map(|(it, at)| (*it, address_of(*at))).collect();
        let mut stranger = Host::new(world.plan.config(host, node.0), Instant(0));
        stranger.files = Some(Files {
            instance: host as u64,
            secret: STRANGERS,
            had_others: true,
            ring: Some(ring),
            past_since: Some(Instant(0)),
            addresses: Arc::new(addresses),
            ..Files::default()
        });
        stranger.run(true, Instant(0), Span(0));
        world.hosts.push(stranger);
    }
}
