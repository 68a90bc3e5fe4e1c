//! Drives the machines of all hosts, and models their engines.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use driftless_core::rng::{Rng, Seed};
use driftless_core::start::{
    Action, Decision, Form, Founding, Greeting, Order, Outcome, Progress, Refusal, Replies, Reply,
    RingFacts, Search, Vetting,
};
use driftless_core::{Instant, Span};

use super::faults::Nemesis;
use super::host::{CALL_EVERY, Files, Host, Process, Round, Running};
use super::network::{Asker, Flight, Leg, Network};
use super::plan::{Plan, host_at};
use crate::check::start::{self, Opinion, Past, SurvivorCall, Violation};
use crate::coverage::calls::call;
use crate::run::Finding;

/// The time between two looks at all hosts.
const STEP: Span = Span::millis(50);
/// The secret of the cluster that calls a reused address. No founder draws it.
pub(super) const STRANGERS: u64 = 0;

/// A run of `driftless found`.
#[derive(Debug)]
pub(super) struct Operator {
    order: Order,
    begun: Instant,
    round: Round,
    /// The hosts that have replied to it.
    heard: BTreeSet<usize>,
}

impl Operator {
    pub(super) fn new(addresses: Vec<String>, now: Instant) -> Self {
        let order = call!(Order::new(addresses, now));
        Self { order, begun: now, round: Round::default(), heard: BTreeSet::new() }
    }
}

#[derive(Debug)]
pub(super) struct World {
    pub(super) plan: Plan,
    pub(super) now: Instant,
    pub(super) hosts: Vec<Host>,
    pub(super) operator: Option<Operator>,
    pub(super) trace: Vec<String>,
    /// Whether the installation has ever had a ring.
    has_founded: bool,
    network: Network,
    /// For what nodes draw, and for the time that they load.
    rng: Rng,
    seed: Seed,
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        let seed = Seed::from_number(seed);
        let mut rng = Rng::new(seed, 0);
        let plan = Plan::draw(&mut rng, &mut Rng::new(seed, 11));
        let mut host = |at: usize| {
            let starts_at = Instant(Span::millis(rng.up_to(4_000)).0);
            Host::new(plan.config(at, at as u32 + 1), starts_at)
        };
        Self {
            plan,
            now: Instant(0),
            hosts: (0..plan.nodes).map(&mut host).collect(),
            operator: None,
            trace: vec![format!("{plan:?}")],
            has_founded: false,
            network: Network::new(Rng::new(seed, 1)),
            rng,
            seed,
        }
    }

    pub(super) fn run(&mut self) -> Result<(), Finding> {
        let mut nemesis = Nemesis::new(self.seed, self);
        while nemesis.act(self)? {
            self.now = self.now.plus(STEP);
            for flight in self.network.take_due(self.now) {
                self.arrive(flight);
            }
            for host in 0..self.hosts.len() {
                self.step(host).map_err(|it| blame(host, &it))?;
            }
            self.step_operator();
            self.found_ring()?;
        }
        Ok(())
    }

    pub(super) fn note(&mut self, host: usize, what: &str) {
        self.trace.push(format!("{:>8} n{} {what}", Span(self.now.0).as_millis(), host + 1));
    }

    fn step(&mut self, host: usize) -> Result<(), Violation> {
        match self.hosts[host].process {
            Process::Down { until } if self.now < until => Ok(()),
            Process::Down { .. } => {
                self.note(host, "starts");
                let starting = &mut self.hosts[host];
                // An empty directory takes the settings of its cluster.
                let errs =
                    std::mem::take(&mut starting.is_misconfigured) && starting.files.is_some();
                starting.config.settings = self.plan.settings(if errs { 2 } else { 1 });
                if self.hosts[host].files.is_some() {
                    let loads_for = Span::millis(self.rng.up_to(2_000));
                    self.hosts[host].run(true, self.now, loads_for);
                } else {
                    self.hosts[host].search(self.now);
                }
                Ok(())
            }
            Process::Searching(_) => self.step_search(host),
            Process::Running(_) => self.step_vetting(host),
        }
    }

    fn step_search(&mut self, host: usize) -> Result<(), Violation> {
        let asker = Asker::Host { host, boot: self.hosts[host].boot };
        let is_orphaned = self.hosts[host].orphaned_since.is_some();
        let searching = self.hosts[host].searching().expect("its directory is empty");
        call!(Search::looked(&mut searching.search, is_orphaned));
        if searching.round.asked.is_none() {
            let questions = call!(Search::questions(&searching.search));
            searching.round.asked = Some(questions.len());
            for question in questions {
                self.network.ask(asker, question, self.now);
            }
        }
        let Some(replies) = searching.round.finish() else { return Ok(()) };
        let greetings = std::mem::take(&mut searching.greetings);
        match call!(Search::decide(&mut searching.search, &replies, self.now)) {
            Decision::Wait(wait) => {
                if searching.wait.replace(wait.clone()).as_ref() != Some(&wait) {
                    self.note(host, &wait.to_string());
                }
                self.judge_health(host)
            }
            Decision::Found { follows } => {
                self.note(host, "decides to found");
                self.judge_founder(host)?;
                self.claim(host, follows.map(|at| &greetings[&host_at(at)]))
            }
            Decision::Join(at) => {
                self.note(host, &format!("joins n{}", host_at(at) + 1));
                self.claim(host, Some(&greetings[&host_at(at)]))
            }
            Decision::Refuse(refusal @ Refusal::Orphaned) => self.end(host, &refusal),
            other @ Decision::Refuse(_) => {
                unreachable!("all nodes have the same founders and secret: {other:?}")
            }
        }
    }

    /// The peers whose directories show a past.
    fn pasts(&self) -> Vec<Past> {
        let past = |at: usize| {
            let Host { files, orphaned_since, .. } = &self.hosts[at];
            Some(Past {
                host: at,
                since: files.as_ref().map_or(*orphaned_since, |it| it.past_since)?,
            })
        };
        self.plan.listed().filter_map(past).collect()
    }

    fn judge_health(&mut self, host: usize) -> Result<(), Violation> {
        let is_default = self.hosts[host].config.founding == Founding::default();
        let is_first_start = is_default && host < self.plan.founders && !self.has_founded;
        let pasts = self.pasts();
        let searching = self.hosts[host].searching().expect("it waits");
        let is_healthy = call!(Search::awaits_peers(&searching.search));
        searching.witnessed.waits(is_healthy, is_first_start, pasts.into_iter())
    }

    fn judge_founder(&mut self, host: usize) -> Result<(), Violation> {
        let founding = self.hosts[host].config.founding;
        let pasts = self.pasts();
        let witnessed = &self.hosts[host].searching().expect("it has just decided").witnessed;
        witnessed.founds(founding, self.plan.founders, pasts.into_iter())
    }

    /// Gives a host its directory, with the identity of another node or a new one.
    fn claim(&mut self, host: usize, follows: Option<&Greeting>) -> Result<(), Violation> {
        let joins = follows.is_some_and(|it| it.ring.epoch > 0);
        let own_origin = if self.plan.founders == 1 { self.now.0 } else { 0 };
        let secret = follows.and_then(|it| it.secret).unwrap_or_else(|| self.rng.bits() | 1);
        self.hosts[host].files = Some(Files {
            instance: self.rng.bits(),
            secret,
            origin: follows.map_or(own_origin, |it| it.origin),
            had_others: joins,
            past_since: joins.then_some(self.now),
            ..Files::default()
        });
        self.hosts[host].orphaned_since = None;
        self.hosts[host].run(false, self.now, Span(2 * CALL_EVERY.0));
        start::adopts(secret, STRANGERS)
    }

    fn step_vetting(&mut self, host: usize) -> Result<(), Violation> {
        let now = self.now;
        let running = self.hosts[host].running().expect("it has a directory");
        let has_loaded = running.loads_until.is_some_and(|until| until <= now);
        let calls = running.calls_at <= now;
        if calls {
            running.calls_at = now.plus(CALL_EVERY);
        }
        if has_loaded && let Some(refusal) = self.begin_to_serve(host)? {
            return self.end(host, &refusal);
        }
        if calls {
            self.call_all(host)?;
        }
        let asker = Asker::Host { host, boot: self.hosts[host].boot };
        let Running { vetting, started, .. } = self.hosts[host].running().expect("it runs");
        if call!(Vetting::wake_at(vetting)).is_some_and(|at| at.0 <= now.since(*started).0) {
            self.hosts[host].vet(now, |_| ());
        }
        for action in std::mem::take(&mut self.hosts[host].running().expect("it runs").actions) {
            match action {
                Action::Ask(question) => self.network.ask(asker, question, now),
                Action::End(refusal) => return self.end(host, &refusal),
                _ => (),
            }
        }
        Ok(())
    }

    /// Ends a process. It starts again after what its error asks for.
    fn end(&mut self, host: usize, refusal: &Refusal) -> Result<(), Violation> {
        self.note(host, &format!("ends: {refusal}"));
        let now = self.now;
        let mut verdict = Ok(());
        let follows = matches!(refusal, Refusal::Follows { .. });
        if follows && self.hosts[host].stored_ring().is_some() {
            self.note(host, "keeps its secret, since it has got a ring meanwhile");
        } else if let Refusal::Follows { secret, .. } = *refusal {
            let members = self.hosts[host].vet(now, |it| call!(Vetting::members_with(it, secret)));
            let files = self.hosts[host].files.as_mut().expect("it has a directory");
            assert!(files.past_since.is_none(), "a directory with a past keeps its secret");
            files.secret = secret.expect("each founder draws one");
            files.had_others = !members.is_empty();
            files.past_since = files.had_others.then_some(now);
            files.addresses = Arc::new(members);
            verdict = start::adopts(files.secret, STRANGERS);
        } else if matches!(refusal, Refusal::FoundedAgain(_) | Refusal::OutdatedCopy(_)) {
            self.hosts[host].files = None;
        }
        self.hosts[host].orphaned_since = None;
        self.hosts[host].rejoins |= matches!(refusal, Refusal::Removed);
        self.hosts[host].stop(now);
        verdict
    }

    /// Greets the peers, and all members whose addresses the node knows.
    fn call_all(&mut self, host: usize) -> Result<(), Violation> {
        let files = self.hosts[host].files.as_ref().expect("it has a directory");
        let mut others: BTreeSet<_> = files.addresses.values().copied().map(host_at).collect();
        others.extend(self.plan.listed().filter(|_| host < self.plan.nodes));
        for other in others.into_iter().filter(|it| *it != host) {
            if !self.reaches(host, other) {
                continue;
            }
            let ours = self.hosts[host].greeting(self.now);
            let theirs = self.hosts[other].greeting(self.now);
            let reply = self.receive_greeting(other, &ours);
            if self.plan.is_varied {
                self.probe(host, &ours, (theirs.address, reply.map(|_| &theirs)))?;
            }
            let Some(is_accepted) = reply else { continue };
            let accepts = self.receive_greeting(host, &theirs).expect("the caller runs");
            if accepts && is_accepted && ours.is_serving && theirs.is_serving {
                self.connect(host, other);
                self.connect(other, host);
            }
        }
        Ok(())
    }

    /// Tells a host the outcome of its handshake at an address, and judges what it concludes.
    fn probe(
        &mut self,
        host: usize,
        ours: &Greeting,
        (at, theirs): (SocketAddr, Option<&Greeting>),
    ) -> Result<(), Violation> {
        self.hosts[host].vet(self.now, |it| {
            call!(Vetting::dialed(it, at, theirs));
            assert!(call!(Vetting::has_tried(it, at)), "a failed handshake counts too");
            let Some(theirs) = theirs else { return Ok(()) };
            let opinion = Opinion {
                shares_identity: call!(Vetting::shares_identity(it, theirs)),
                is_foreign: call!(Vetting::is_foreign(it, at)),
                is_stranger: call!(Vetting::is_stranger(it, theirs)),
            };
            opinion.judge(ours, theirs)
        })
    }

    /// Whether a host lets its engines connect to the sender. `None`: it does not reply.
    fn receive_greeting(&mut self, host: usize, theirs: &Greeting) -> Option<bool> {
        let now = self.now;
        if let Some(searching) = self.hosts[host].searching().filter(|it| it.search.listens()) {
            call!(Search::called(&mut searching.search, theirs, now));
        }
        // A sole founder connects to nobody, so nothing can hold it.
        let survives = self.plan.is_later_member(theirs) && self.plan.founders > 1;
        let running = self.hosts[host].running()?;
        if survives && running.survivor == SurvivorCall::None {
            running.survivor = SurvivorCall::At(now);
        }
        // A new node that asks where it is expected has no directory to vet.
        let has_directory = theirs.secret.is_some();
        Some(self.hosts[host].vet(now, |it| {
            has_directory && call!(Vetting::greeted(it, theirs)) && !call!(Vetting::is_held(it))
        }))
    }

    /// A host learns the members and the ring of another one.
    fn connect(&mut self, host: usize, other: usize) {
        let now = self.now;
        let settings = [host, other].map(|it| &self.hosts[it].config.settings);
        assert_eq!(settings[0], settings[1], "engines connect only with the same settings");
        let theirs = self.hosts[other].files.clone().expect("it serves");
        let node = self.hosts[other].config.node;
        let address = self.hosts[other].config.address;
        let own = self.hosts[host].config.node;
        self.hosts[host].running().expect("it serves").connected.insert(node, now);
        let files = self.hosts[host].files.as_mut().expect("it serves");
        assert_eq!(files.secret, theirs.secret, "engines connect only with one secret");
        let addresses = Arc::make_mut(&mut files.addresses);
        addresses.extend(theirs.addresses.iter().filter(|(it, _)| **it != own));
        addresses.insert(node, address);
        let had_ring = files.ring.is_some();
        let Some(mut ring) = files.ring.into_iter().chain(theirs.ring).max_by_key(|it| it.epoch)
        else {
            return;
        };
        if ring.last_node < node.0.max(own.0) {
            ring.last_node = node.0.max(own.0);
            ring.epoch += 1;
        }
        files.ring = Some(ring);
        files.had_others |= ring.last_node as usize > self.plan.founders;
        files.past_since.get_or_insert(now);
        if !had_ring {
            self.note(host, &format!("has ring {}", ring.id));
        }
    }

    /// Lets the first voter store a new ring, if all voters are connected and none has a past.
    fn found_ring(&mut self) -> Result<(), Finding> {
        let now = self.now;
        let voters = self.plan.voters();
        if self.hosts[voters.clone()].iter().any(|it| it.stored_ring().is_some()) {
            for running in self.hosts[voters].iter_mut().filter_map(Host::running) {
                running.survivor = SurvivorCall::Void;
            }
            return Ok(());
        }
        let is_ready = |host: &Host| {
            let Process::Running(running) = &host.process else { return false };
            let is_fresh = |at: &Instant| now.since(*at) <= CALL_EVERY;
            let others = self.hosts[voters.clone()].iter().map(|it| it.config.node);
            let mut others = others.filter(|node| *node != host.config.node);
            host.is_serving()
                && host.files.as_ref().is_some_and(|it| it.past_since.is_none())
                && others.all(|node| running.connected.get(&node).is_some_and(is_fresh))
        };
        if !self.hosts[voters.clone()].iter().all(is_ready) {
            return Ok(());
        }
        for host in voters {
            let survivor = self.hosts[host].running().expect("it serves").survivor;
            survivor.founds(now).map_err(|it| blame(host, &it))?;
        }
        let ring = RingFacts {
            id: Span(now.0).as_millis(),
            epoch: 1,
            last_node: self.plan.founders as u32,
            has_first: true,
            ..RingFacts::default()
        };
        let files = self.hosts[0].files.as_mut().expect("it serves");
        files.ring = Some(ring);
        files.past_since = Some(now);
        self.has_founded = true;
        self.note(0, &format!("founds ring {}", ring.id));
        Ok(())
    }

    fn step_operator(&mut self) {
        let Some(operator) = &mut self.operator else { return };
        if operator.round.asked.is_none() {
            let questions = call!(Order::questions(&operator.order));
            operator.round.asked = Some(questions.len());
            let asker = Asker::Operator(operator.begun);
            for question in questions {
                self.network.ask(asker, question, self.now);
            }
        }
        let Some(replies) = operator.round.finish() else { return };
        let progress = call!(Order::decide(&mut operator.order, &replies, self.now));
        if !matches!(progress, Progress::Waits(_)) {
            self.operator = None;
            self.note(0, &format!("sees the order end: {progress:?}"));
        }
    }

    pub(super) fn reaches(&self, from: usize, to: usize) -> bool {
        [from, to].iter().all(|it| self.hosts[*it].cut_until <= self.now)
            && self.hosts[to].closed_until <= self.now
    }

    fn arrive(&mut self, flight: Flight) {
        let receiver = flight.receiver();
        let at = flight.address();
        let Leg::Back { reply, made_at } = flight.leg else {
            let reply = self.reply_to(&flight);
            return self.network.reply(flight, reply, self.now);
        };
        let outcome = reply.clone().map_or(Outcome::Silent, Outcome::Greeted);
        let is_inquiry = flight.question.form == Form::Inquiry;
        let response = Replies::new(flight.question, vec![Reply::new(at, outcome)]);
        match flight.asker {
            Asker::Operator(begun) => {
                if let Some(operator) = self.operator.as_mut().filter(|it| it.begun == begun) {
                    operator.heard.extend(reply.map(|_| receiver));
                    operator.round.replies.push(response);
                }
            }
            Asker::Host { host, boot } if self.hosts[host].boot != boot => (),
            Asker::Host { host, .. } => {
                let Some(searching) = self.hosts[host].searching() else {
                    return self.hosts[host]
                        .vet(self.now, |it| call!(Vetting::replied(it, response)));
                };
                if let Some(reply) = reply.filter(|_| is_inquiry) {
                    searching.witnessed.replied(receiver, made_at);
                    if self.plan.misses_founder(&reply) {
                        searching.witnessed.missed_by_survivor();
                    }
                    searching.greetings.insert(receiver, *reply);
                }
                searching.round.replies.push(response);
            }
        }
    }

    fn reply_to(&mut self, flight: &Flight) -> Option<Greeting> {
        let receiver = flight.receiver();
        let now = self.now;
        let sender = match flight.asker {
            Asker::Host { host, boot } if self.hosts[host].boot != boot => return None,
            Asker::Host { host, .. } => host,
            Asker::Operator(_) => receiver,
        };
        if !self.reaches(sender, receiver) {
            return None;
        }
        if flight.question.form == Form::Greeting {
            let theirs = self.hosts[sender].greeting(now);
            self.receive_greeting(receiver, &theirs)?;
            let mut ours = self.hosts[receiver].greeting(now);
            let addresses = &self.hosts[receiver].files.as_ref()?.addresses;
            ours.heard_at = addresses.get(&theirs.node).copied();
            return Some(ours);
        }
        if flight.question.form == Form::Permit {
            let is_sender = |it: &&Operator| flight.asker == Asker::Operator(it.begun);
            let operator = self.operator.as_ref().filter(is_sender)?;
            let searching = self.hosts[receiver].searching().filter(|it| it.wait.is_some())?;
            call!(Search::permit(&mut searching.search, now));
            searching.witnessed.ordered(operator.begun, &operator.heard);
        }
        self.hosts[receiver].state(now)
    }
}

/// Names the host of a violation.
pub(super) fn blame(host: usize, Violation { checker, what }: &Violation) -> Finding {
    Finding { checker: (*checker).to_owned(), what: format!("n{} {what}", host + 1) }
}
