//! Watches for the [windows](crate::coverage::window), and decides which openings are hit.
//!
//! Each seed aims at some windows. When one of them opens, clients rush in, often
//! together with a blow. Besides, any event may trigger the blows of its window.

use std::collections::BTreeMap;

use driftless_core::rng::{Rng, Seed};
use driftless_core::{Event, PartitionId, Role};

use crate::coverage::window::{ANY, Blow, Sign, WINDOWS};
use crate::draw::stream;
use crate::fault::Fault;
use crate::hardware::queue::{MS, Time};
use crate::machines::Context;
use crate::machines::rngs::{Concern, Indices as _};
use crate::nemesis::Nemesis;
use crate::nemesis::steps::FaultStep;
use crate::options::Options;

/// A window often opens at all nodes or partitions at once. Within this time, it is hit only once.
const SAME_OPENING: Time = 50 * MS;

/// A window that has just opened.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Opening {
    /// Its place in [`WINDOWS`].
    pub(super) window: usize,
    pub(super) node: usize,
    /// See [`Blow`]. Without a peer, it is the node itself.
    pub(super) peer: usize,
    pub(super) partition: PartitionId,
}

/// The windows that a seed aims at.
#[derive(Debug, Default)]
pub(super) struct Aim {
    targets: Vec<Aimed>,
    /// The last value of the sign of each window, by node and place.
    signs: BTreeMap<(usize, Place), [u64; WINDOWS.len()]>,
}

#[derive(Debug)]
struct Aimed {
    window: usize,
    hits: u32,
    spared_until: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Engine(usize),
    Replica(PartitionId),
}

impl Aim {
    pub(super) fn new(options: &Options) -> Self {
        let mut rng = Rng::new(Seed::from_number(options.seed), stream::WINDOWS);
        let chosen = (0..WINDOWS.len()).filter(|at| rng.chance(1, WINDOWS[*at].one_in));
        let targets = chosen.map(|window| Aimed { window, hits: 0, spared_until: 0 }).collect();
        Self { targets, signs: BTreeMap::new() }
    }

    /// Reads the signs of one place, and adds an opening for each that has risen.
    fn look(
        &mut self,
        (node, place): (usize, Place),
        read: impl Fn(Sign) -> u64,
        openings: &mut Vec<Opening>,
    ) {
        let signs = self.signs.entry((node, place)).or_insert([0; _]);
        let partition = if let Place::Replica(id) = place { id } else { PartitionId::RING };
        for &Aimed { window, .. } in &self.targets {
            let value = read(WINDOWS[window].sign);
            if std::mem::replace(&mut signs[window], value) < value {
                openings.push(Opening { window, node, peer: node, partition });
            }
        }
    }

    /// Whether this opening is hit. Each hit makes the next one less likely, so that frequent
    /// windows leave time for rare ones.
    fn hits(&mut self, window: usize, now: Time, rng: &mut Rng) -> bool {
        let aimed = self.targets.iter_mut().find(|it| it.window == window);
        let Some(aimed) = aimed.filter(|it| it.spared_until <= now) else { return false };
        let hits = rng.chance(3, 4 * 3_u64.pow(aimed.hits));
        if hits {
            aimed.hits += 1;
            aimed.spared_until = now + SAME_OPENING;
        }
        hits
    }
}

impl Nemesis {
    /// A calm cluster allows no blows, but its clients rush too.
    fn watches(&self, context: &Context<'_>) -> bool {
        let Options { faults, .. } = context.options;
        self.draws && (faults.gap > 0 || faults.trigger > 0 || context.options.is_calm())
    }

    /// Looks for the states of windows in an engine, and in the replicas of its last turn.
    pub(crate) fn watch_engine(&mut self, node: usize, thread: usize, context: &mut Context<'_>) {
        let engine = context.machines.nodes[node].threads[thread].engine.as_ref();
        let Some(engine) = engine.filter(|_| self.watches(context)) else { return };
        let ring = context.machines.rings.newest();
        let mut openings = Vec::new();
        let read = |sign| match sign {
            Sign::Engine(holds) => holds(engine, ring).into(),
            Sign::Count(count) => count(engine),
            _ => 0,
        };
        self.aim.look((node, Place::Engine(thread)), read, &mut openings);
        for view in engine.finished().iter().filter_map(|id| engine.view(*id)) {
            let leads = view.role == Role::Leader;
            let read = |sign| matches!(sign, Sign::Leader(holds) if leads && holds(&view)).into();
            self.aim.look((node, Place::Replica(view.partition)), read, &mut openings);
        }
        for opening in openings {
            self.opened(opening, context);
        }
    }

    /// Looks for the windows that an event opens, at its node and at others.
    pub(super) fn watch_event(&mut self, node: usize, event: &Event, context: &mut Context<'_>) {
        if !self.watches(context) {
            return;
        }
        let machines = &*context.machines;
        let partition = partition_of(event);
        let peer = match event {
            Event::SnapshotSending { to, .. } => to.0 as usize - 1,
            _ => machines.leader(partition).unwrap_or(node),
        };
        let is_ordered = matches!(event, Event::Campaigning { .. })
            && machines.view(peer, partition).is_some_and(|it| it.has_ordered());
        let fits = |sign| match sign {
            Sign::Event(fits) => fits(event, machines.rings.newest()),
            Sign::OrderedCampaign => is_ordered,
            _ => false,
        };
        if let Some(window) = WINDOWS.iter().position(|it| fits(it.sign)) {
            self.opened(Opening { window, node, peer, partition }, context);
        }
        for other in (0..context.machines.nodes.len()).filter(|other| *other != node) {
            let role = || context.machines.view(other, partition).map(|it| it.role);
            match event {
                Event::Leading { .. } if role() == Some(Role::Leader) => {
                    let window = window_with(|sign| matches!(sign, Sign::Outvoted));
                    self.opened(Opening { window, node: other, peer, partition }, context);
                }
                // Its next turn may bring that ring already.
                Event::RingChanged { .. } => self.watch_engine(other, 0, context),
                _ => {}
            }
        }
    }

    /// A node has just written to its disk.
    pub(crate) fn watch_append(&mut self, node: usize, context: &mut Context<'_>) {
        let machines = &*context.machines;
        let leads = |id: &_| machines.view(node, *id).is_some_and(|it| it.role == Role::Leader);
        if self.watches(context)
            && let Some(partition) = machines.partitions().find(leads)
        {
            let window = window_with(|sign| matches!(sign, Sign::Append));
            self.opened(Opening { window, node, peer: node, partition }, context);
        }
    }

    fn opened(&mut self, opening: Opening, context: &mut Context<'_>) {
        let now = context.machines.now;
        let options = context.options;
        let window = opening.window;
        if now < context.machines.quiet_until {
            return;
        }
        let rng = context.machines.streams.of(Concern::Triggers(opening.node));
        let is_hit = self.aim.hits(window, now, rng);
        let blow = if is_hit && rng.chance(1, 2) {
            aimed_blow(window, options, rng)
        } else {
            triggered_blow(window, options, rng)
        };
        // Either before the next event, or a few messages later.
        let is_prompt = rng.chance(if is_hit { 3 } else { 2 }, 4);
        let pause = if is_prompt { 1 } else { rng.up_to(5 * MS) };
        let is_wild = is_hit && options.faults.relentless && rng.chance(1, 3);
        if is_hit {
            self.schedule(1, FaultStep::Rush(opening), context);
        }
        if is_wild {
            self.schedule(pause, FaultStep::AnyFault(opening), context);
        } else if let Some((fault, blow)) = blow {
            self.trigger(fault, pause, FaultStep::Strike(opening, blow), context);
        }
    }
}

/// One of the blows that a seed allows, mostly one of the window's own.
fn aimed_blow(window: usize, options: &Options, rng: &mut Rng) -> Option<(Fault, Blow)> {
    let allowed = |blows: &[(Fault, Blow)]| -> Vec<_> {
        blows.iter().copied().filter(|(fault, _)| options.may(*fault)).collect()
    };
    let own = allowed(WINDOWS[window].blows);
    let blows = if own.is_empty() || rng.chance(1, 4) { allowed(ANY) } else { own };
    (!blows.is_empty()).then(|| blows[rng.index(blows.len())])
}

/// A blow of a triggered fault, as often as the setting `trigger` says.
fn triggered_blow(window: usize, options: &Options, rng: &mut Rng) -> Option<(Fault, Blow)> {
    let sign = WINDOWS[window].sign;
    let blows = WINDOWS[window].blows;
    // Appends are far more frequent than events.
    let whole = if matches!(sign, Sign::Append) { 2_000 } else { 100 };
    let is_due = !blows.is_empty() && rng.chance(options.faults.trigger, whole);
    let blow = is_due.then(|| blows[rng.index(blows.len())]);
    blow.filter(|(fault, _)| fault.is_triggered() && options.may(*fault))
}

fn window_with(fits: impl Fn(Sign) -> bool) -> usize {
    WINDOWS.iter().position(|it| fits(it.sign)).expect("each sign has a window")
}

/// The partition of an event whose window needs it. Otherwise partition 0.
fn partition_of(event: &Event) -> PartitionId {
    match *event {
        Event::Campaigning { partition, .. }
        | Event::Leading { partition, .. }
        | Event::Truncated { partition, .. } => partition,
        _ => PartitionId::RING,
    }
}
