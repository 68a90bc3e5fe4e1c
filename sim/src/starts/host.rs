//! One machine: its data directory, and the process that runs on it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use driftless_core::start::{
    Action, Claim, Directory, Facts, Given, Greeting, Replies, RingFacts, Search, StartConfig,
    Statement, Vetting, Wait,
};
use driftless_core::{Instant, NodeId, Span};

use crate::check::start::{GivenNumbers, SurvivorCall, Witnessed};
use crate::coverage::calls::call;

/// The time between two calls of a node, as `--reconnect-ms`.
pub(super) const CALL_EVERY: Span = Span::millis(250);
/// Gossip declares a silent member dead after this time.
const DEAD_AFTER: Span = Span::millis(5_000);

/// A data directory that a node has claimed.
#[derive(Clone, Debug, Default)]
pub(super) struct Files {
    pub(super) instance: u64,
    pub(super) secret: u64,
    pub(super) origin: u64,
    /// Whether the node has joined, or has seen its cluster grow.
    pub(super) had_others: bool,
    /// The founded ring in its log.
    pub(super) ring: Option<RingFacts>,
    /// Since when it shows that it belongs to a founded cluster. This outlasts a lost log.
    pub(super) past_since: Option<Instant>,
    pub(super) addresses: Arc<BTreeMap<NodeId, SocketAddr>>,
    /// A peer that this node has seen removed.
    pub(super) removed: Option<String>,
    /// Whether its ring shows that this node was removed.
    pub(super) is_out: bool,
    /// Whether a file is missing that other nodes have to replace.
    pub(super) lacks_file: bool,
}

/// The replies of a round so far.
#[derive(Debug, Default)]
pub(super) struct Round {
    pub(super) replies: Vec<Replies>,
    /// The number of its questions. `None`: the next round has not begun.
    pub(super) asked: Option<usize>,
}

impl Round {
    /// Ends the round, if all its replies are there.
    pub(super) fn finish(&mut self) -> Option<Vec<Replies>> {
        self.asked.take_if(|asked| *asked == self.replies.len())?;
        Some(std::mem::take(&mut self.replies))
    }
}

#[derive(Debug)]
pub(super) struct Searching {
    pub(super) search: Search,
    pub(super) round: Round,
    /// The greetings of this round, by host.
    pub(super) greetings: BTreeMap<usize, Greeting>,
    pub(super) wait: Option<Wait>,
    pub(super) witnessed: Witnessed,
}

#[derive(Debug)]
pub(super) struct Running {
    pub(super) vetting: Vetting,
    pub(super) started: Instant,
    /// When it will have read its disk. `None`: it serves.
    pub(super) loads_until: Option<Instant>,
    pub(super) calls_at: Instant,
    pub(super) survivor: SurvivorCall,
    /// When its engines were last connected to those of each node.
    pub(super) connected: BTreeMap<NodeId, Instant>,
    /// The actions that other tasks of a node carry out, a moment later.
    pub(super) actions: Vec<Action>,
    pub(super) numbers: GivenNumbers,
}

#[derive(Debug)]
pub(super) enum Process {
    Down { until: Instant },
    Searching(Box<Searching>),
    Running(Box<Running>),
}

#[derive(Debug)]
pub(super) struct Host {
    pub(super) config: StartConfig,
    pub(super) files: Option<Files>,
    pub(super) process: Process,
    /// Rises with each change of the process, so that no reply reaches a later one.
    pub(super) boot: u32,
    pub(super) cut_until: Instant,
    /// Until then it can call others, but no call reaches it.
    pub(super) closed_until: Instant,
    /// Since when its directory, which has lost its identity, shows a past.
    pub(super) orphaned_since: Option<Instant>,
    /// Whether its next process gets a wrong setting.
    pub(super) is_misconfigured: bool,
    /// Whether its next process gets `--rejoin`.
    pub(super) rejoins: bool,
}

impl Host {
    pub(super) fn new(config: StartConfig, starts_at: Instant) -> Self {
        let process = Process::Down { until: starts_at };
        Self {
            config,
            files: None,
            process,
            boot: 0,
            cut_until: Instant(0),
            closed_until: Instant(0),
            orphaned_since: None,
            is_misconfigured: false,
            rejoins: false,
        }
    }

    pub(super) fn stop(&mut self, until: Instant) {
        self.change(Process::Down { until });
    }

    /// Starts a process on an empty directory.
    pub(super) fn search(&mut self, now: Instant) {
        let founders = self.config.settings.founders();
        let given = Given {
            founders: Some(founders),
            states_founders: true,
            settings: vec![("total-nodes", founders.to_string())],
            ..Given::default()
        };
        self.change(Process::Searching(Box::new(Searching {
            search: call!(Search::new(self.config.clone(), given, now)),
            round: Round::default(),
            greetings: BTreeMap::new(),
            wait: None,
            witnessed: Witnessed::new(now),
        })));
    }

    /// Starts a process on a claimed directory. `was_used`: an earlier process has claimed it.
    pub(super) fn run(&mut self, was_used: bool, now: Instant, loads_for: Span) {
        let files = self.files.as_ref().expect("it has claimed its directory");
        let claim = Claim {
            instance: files.instance,
            secret: Some(files.secret),
            origin: files.origin,
            was_used,
            had_others: files.had_others,
            pause: CALL_EVERY,
            probe_period: Span::millis(1_000),
        };
        let mut vetting = call!(Vetting::new(self.config.clone(), claim));
        if files.past_since.is_some() {
            call!(Vetting::recall_past(&mut vetting));
        }
        self.change(Process::Running(Box::new(Running {
            vetting,
            started: now,
            loads_until: Some(now.plus(loads_for)),
            calls_at: now,
            survivor: SurvivorCall::None,
            connected: BTreeMap::new(),
            actions: Vec::new(),
            numbers: GivenNumbers::default(),
        })));
    }

    pub(super) fn running(&mut self) -> Option<&mut Running> {
        match &mut self.process {
            Process::Running(running) => Some(running),
            Process::Down { .. } | Process::Searching(_) => None,
        }
    }

    pub(super) fn searching(&mut self) -> Option<&mut Searching> {
        match &mut self.process {
            Process::Searching(searching) => Some(searching),
            Process::Down { .. } | Process::Running(_) => None,
        }
    }

    pub(super) fn is_serving(&self) -> bool {
        matches!(&self.process, Process::Running(it) if it.loads_until.is_none())
    }

    /// The founded ring on its disk.
    pub(super) fn stored_ring(&self) -> Option<RingFacts> {
        self.files.as_ref()?.ring
    }

    /// Gives the machine of a running process the present facts and an input, as a node does.
    pub(super) fn vet<T>(&mut self, now: Instant, input: impl FnOnce(&mut Vetting) -> T) -> T {
        let mut facts = Facts {
            ring: self.ring(),
            addresses: self.files.as_ref().expect("it has a directory").addresses.clone(),
            ..Facts::default()
        };
        let running = self.running().expect("it runs");
        facts.now = Instant(now.since(running.started).0);
        call!(Vetting::observe(&mut running.vetting, facts));
        let outcome = input(&mut running.vetting);
        for action in call!(Vetting::take_actions(&mut running.vetting)) {
            match action {
                Action::Disconnect => running.connected.clear(),
                Action::Report(_) => (),
                later => running.actions.push(later),
            }
        }
        outcome
    }

    /// The greeting of its process, whatever its stage.
    pub(super) fn greeting(&self, now: Instant) -> Greeting {
        let config = &self.config;
        let mut greeting = Greeting::new(config.node, config.address, config.settings.clone());
        if let (Process::Running(running), Some(files)) = (&self.process, &self.files) {
            greeting.instance = files.instance;
            greeting.uptime = now.since(running.started);
            greeting.is_serving = self.is_serving();
            greeting.secret = Some(files.secret);
            greeting.origin = files.origin;
            greeting.ring = self.ring();
        }
        greeting
    }

    /// Its reply to an inquiry, if it listens.
    pub(super) fn state(&mut self, now: Instant) -> Option<Greeting> {
        let mut greeting = self.greeting(now);
        if let Some(searching) = self.searching() {
            let listens = call!(Search::listens(&searching.search)) && searching.wait.is_some();
            greeting.statement = Some(call!(Search::statement(&searching.search)));
            return listens.then_some(greeting);
        }
        self.running()?;
        let directory: Directory = self.vet(now, |it| call!(Vetting::directory(it)));
        let files = self.files.clone()?;
        let mut statement = Statement::new(directory);
        statement.removed_peers.extend(files.removed);
        greeting.statement = Some(statement);
        let is_alive = |(_, at): &(&NodeId, &Instant)| now.since(**at) < DEAD_AFTER;
        let lowest = self.running()?.connected.iter().find(is_alive).map(|(node, _)| *node);
        let lowest = lowest.filter(|node| *node < self.config.node);
        greeting.heard_at = lowest.and_then(|node| files.addresses.get(&node).copied());
        Some(greeting)
    }

    /// The ring that its engines follow.
    fn ring(&self) -> RingFacts {
        let first = RingFacts {
            last_node: self.config.settings.founders(),
            has_first: true,
            ..RingFacts::default()
        };
        self.stored_ring().filter(|_| self.is_serving()).unwrap_or(first)
    }

    fn change(&mut self, process: Process) {
        self.process = process;
        self.boot += 1;
    }
}
