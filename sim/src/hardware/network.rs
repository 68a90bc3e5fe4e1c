//! Links between nodes: what happens to each message, and which links are cut, held or slow.

use driftless_core::rng::Rng;

use crate::hardware::queue::{MS, Time};

/// The most nodes of a cluster: a set of links is one 64-bit number.
pub(crate) const MAX_NODES: usize = 8;

/// A message that takes longer is late.
const PROMPT: Time = 30 * MS;

/// A set of directed links.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Links(pub u64);

impl Links {
    /// No link.
    pub(crate) const NONE: Self = Self(0);

    /// The link from one node to another; nodes count from 0.
    pub(crate) const fn one(from: usize, to: usize) -> Self {
        Self(1 << (from * MAX_NODES + to))
    }

    /// Both directions between two nodes.
    pub const fn both(a: usize, b: usize) -> Self {
        Self(Self::one(a, b).0 | Self::one(b, a).0)
    }

    /// All links between nodes of different sides. Bit `n` of `side` is the side of node `n`.
    pub fn between(side: u8, nodes: usize) -> Self {
        let mut links = Self::NONE;
        for from in 0..nodes {
            for to in 0..nodes {
                if (side >> from & 1) != (side >> to & 1) {
                    links.add(Self::one(from, to));
                }
            }
        }
        links
    }

    /// All links of one node.
    pub fn of(node: usize, nodes: usize) -> Self {
        Self::between(1 << node, nodes)
    }

    /// Every link.
    pub fn all(nodes: usize) -> Self {
        let mut links = Self::NONE;
        for node in 0..nodes {
            links.add(Self::of(node, nodes));
        }
        links
    }

    /// Adds links.
    pub fn add(&mut self, others: Self) {
        self.0 |= others.0;
    }

    /// Removes links.
    pub fn remove(&mut self, others: Self) {
        self.0 &= !others.0;
    }

    /// Whether the link from one node to another is in the set.
    #[inline]
    pub const fn has(self, from: usize, to: usize) -> bool {
        self.0 >> (from * MAX_NODES + to) & 1 == 1
    }

    /// Whether the set is empty.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The links one by one, in order.
    pub fn iter(self) -> impl Iterator<Item = (usize, usize)> {
        (0..MAX_NODES * MAX_NODES)
            .filter(move |&bit| self.0 >> bit & 1 == 1)
            .map(|bit| (bit / MAX_NODES, bit % MAX_NODES))
    }
}

/// How all links behave all the time. A zero switches a fault off.
#[derive(Clone, Debug)]
pub struct NetworkSettings {
    /// The shortest latency, in nanoseconds.
    pub latency: Time,
    /// How much longer a usual message may take.
    pub spread: Time,
    /// Arrival times are rounded up to multiples of two to this power, so that some coincide.
    pub quantum_bits: u32,
    /// Messages in 10,000 with a heavy-tailed latency.
    pub tail: u64,
    /// The longest heavy-tailed latency.
    pub tail_max: Time,
    /// Messages in 10,000 that are lost.
    pub loss: u64,
    /// Messages in 10,000 that arrive twice.
    pub duplication: u64,
    /// Whether messages may overtake each other. Otherwise each link keeps its order.
    pub reordering: bool,
    /// Messages in 10,000 that arrive in two chunks.
    pub splitting: u64,
    /// Messages in 10,000 in which a byte is changed on the way.
    pub corruption: u64,
    /// Bandwidth of a usual link, in bytes a millisecond.
    pub bytes: u64,
    /// Bandwidth of a slow link, in bytes a millisecond.
    pub slow_bytes: u64,
    /// The most bytes that wait on a held link before its connection breaks.
    pub hold_bytes: usize,
}

impl NetworkSettings {
    /// The first moment from `at` on at which something may arrive.
    fn rounded(&self, at: Time) -> Time {
        let beyond = (1 << self.quantum_bits) - 1;
        (at + beyond) & !beyond
    }
}

impl Default for NetworkSettings {
    fn default() -> Self {
        Self {
            latency: MS / 5,
            spread: MS / 5,
            quantum_bits: 10,
            tail: 0,
            tail_max: 0,
            loss: 0,
            duplication: 0,
            reordering: false,
            splitting: 0,
            corruption: 0,
            bytes: 100_000,
            slow_bytes: 64,
            hold_bytes: 1 << 20,
        }
    }
}

/// The fate of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// It is lost.
    Lost,
    /// It arrives at this time.
    Arrives(Time),
    /// It arrives twice.
    Twice(Time, Time),
    /// Its first bytes, of this number, arrive first, the rest later.
    Split(usize, Time, Time),
    /// It arrives with the byte at this offset changed.
    Corrupt(usize, Time),
    /// It waits until the link is released.
    Held,
    /// Too much waits already, and the connection breaks.
    Overflow,
}

/// The links between all nodes.
#[derive(Debug)]
pub(crate) struct Network {
    nodes: usize,
    /// How all links behave.
    pub(crate) settings: NetworkSettings,
    /// Links that carry nothing.
    pub(crate) cut: Links,
    /// Links whose messages wait.
    pub(crate) held: Links,
    /// Links with little bandwidth.
    pub(crate) slow: Links,
    /// Links that carry no datagrams.
    pub(crate) without_datagrams: Links,
    /// Held links that have lost their connection. It is made again when they are released.
    broken: Links,
    /// For each link: when its last message arrives, when it is free again, and how much waits on
    /// it.
    state: Vec<LinkState>,
}

#[derive(Clone, Debug, Default)]
struct LinkState {
    last_at: Time,
    free_at: Time,
    waiting: usize,
    /// Up to then, it has lost, delayed or reordered messages.
    hindered_until: Time,
    /// The same, without the connections that ended with a process.
    faulty_until: Option<Time>,
    /// When the last message arrives that was not late.
    prompt_at: Time,
}

impl Network {
    /// Links between this number of nodes, all of them working.
    pub(crate) fn new(nodes: usize, settings: NetworkSettings) -> Self {
        assert!(nodes <= MAX_NODES, "a set of links is one 64-bit number");
        let state = vec![LinkState::default(); MAX_NODES * MAX_NODES];
        let none = Links::NONE;
        let broken = none;
        Self {
            nodes,
            settings,
            cut: none,
            held: none,
            slow: none,
            without_datagrams: none,
            broken,
            state,
        }
    }

    /// Number of nodes.
    pub(crate) fn nodes(&self) -> usize {
        self.nodes
    }

    /// Decides what happens to a message between two engines.
    pub(crate) fn send(
        &mut self,
        link: (usize, usize),
        length: usize,
        now: Time,
        rng: &mut Rng,
    ) -> Fate {
        let fate = self.draw_fate(link, length, now, rng);
        let state = &mut self.state[link.0 * MAX_NODES + link.1];
        match fate {
            Fate::Arrives(at) | Fate::Twice(at, _) | Fate::Split(_, at, _)
                if (state.prompt_at..=now + PROMPT).contains(&at) =>
            {
                state.prompt_at = at;
            }
            Fate::Arrives(at)
            | Fate::Twice(at, _)
            | Fate::Split(_, at, _)
            | Fate::Corrupt(_, at) => {
                self.hinder(link, at);
            }
            Fate::Lost | Fate::Held | Fate::Overflow => self.hinder(link, now),
        }
        fate
    }

    /// Notes that a link is not prompt up to some time. One to itself stands for a node.
    pub(crate) fn hinder(&mut self, link: (usize, usize), until: Time) {
        self.note_fault(link, until);
        self.interrupt(link, until);
    }

    /// Notes that a link between running nodes mistreats messages up to some time.
    pub(crate) fn note_fault(&mut self, (from, to): (usize, usize), until: Time) {
        let state = &mut self.state[from * MAX_NODES + to];
        state.faulty_until = state.faulty_until.max(Some(until));
    }

    /// Whether two nodes have been prompt since some time, as long as both ran.
    pub(crate) fn is_faultless(&self, one: usize, other: usize, since: Time) -> bool {
        let links = [(one, one), (one, other), (other, one), (other, other)];
        links.iter().all(|(from, to)| self.state[from * MAX_NODES + to].faulty_until < Some(since))
    }

    /// Notes that a link is not prompt up to some time, perhaps because a process has ended.
    pub(crate) fn interrupt(&mut self, (from, to): (usize, usize), until: Time) {
        let state = &mut self.state[from * MAX_NODES + to];
        state.hindered_until = until.max(state.hindered_until);
    }

    /// Whether two nodes have got all messages of each other soon and in order since some time.
    pub(crate) fn is_prompt(&self, one: usize, other: usize, since: Time) -> bool {
        let links = [(one, one), (one, other), (other, one), (other, other)];
        links.iter().all(|(from, to)| self.state[from * MAX_NODES + to].hindered_until < since)
    }

    fn draw_fate(
        &mut self,
        (from, to): (usize, usize),
        length: usize,
        now: Time,
        rng: &mut Rng,
    ) -> Fate {
        if self.cut.has(from, to) || self.broken.has(to, from) {
            return Fate::Lost;
        }
        let settings = &self.settings;
        let state = &mut self.state[from * MAX_NODES + to];
        if self.held.has(from, to) {
            if self.broken.has(from, to) {
                return Fate::Lost;
            }
            if state.waiting + length > settings.hold_bytes {
                state.waiting = 0;
                self.broken.add(Links::one(from, to));
                return Fate::Overflow;
            }
            state.waiting += length;
            return Fate::Held;
        }
        let dice = rng.bits();
        if hit(dice, settings.loss) {
            return Fate::Lost;
        }
        let bytes = if self.slow.has(from, to) { settings.slow_bytes } else { settings.bytes };
        state.free_at = state.free_at.max(now) + length as u64 * MS / bytes;
        let mut at = state.free_at + delay(settings, dice, rng);
        at = settings.rounded(at);
        if !settings.reordering {
            at = at.max(state.last_at);
            state.last_at = at;
        }
        let faults = settings.duplication + settings.splitting + settings.corruption;
        if faults == 0 {
            return Fate::Arrives(at);
        }
        let other = rng.bits();
        if hit(other, settings.duplication) {
            return Fate::Twice(at, at + rng.up_to(settings.spread * 4));
        }
        if length > 1 && hit(other >> 16, settings.splitting) {
            let first = rng.between(1, length as u64 - 1) as usize;
            return Fate::Split(first, at, at + rng.up_to(settings.spread));
        }
        if hit(other >> 32, settings.corruption) {
            return Fate::Corrupt(rng.up_to(length as u64 - 1) as usize, at);
        }
        Fate::Arrives(at)
    }

    /// One end of a connection is gone. If the link to the other end is held, that end learns of it
    /// on release. Returns whether the link is held.
    pub(crate) fn breaks_unseen(&mut self, (from, to): (usize, usize)) -> bool {
        let held = self.held.has(from, to);
        if held {
            self.broken.add(Links::one(from, to));
        }
        held
    }

    /// Bytes that wait for the link to be free.
    pub(crate) fn unsent(&self, (from, to): (usize, usize), now: Time) -> usize {
        let waits = self.state[from * MAX_NODES + to].free_at.saturating_sub(now);
        let settings = &self.settings;
        let bytes = if self.slow.has(from, to) { settings.slow_bytes } else { settings.bytes };
        (waits * bytes / MS) as usize
    }

    /// Whether any link of a node is busy.
    pub(crate) fn is_sending(&self, from: usize, now: Time) -> bool {
        self.state[from * MAX_NODES..][..self.nodes()].iter().any(|link| link.free_at > now)
    }

    /// The arrival time of a datagram; `None` if it is lost.
    pub(crate) fn datagram(
        &mut self,
        (from, to): (usize, usize),
        now: Time,
        rng: &mut Rng,
    ) -> Option<Time> {
        if self.cut.has(from, to) || self.held.has(from, to) || self.without_datagrams.has(from, to)
        {
            return None;
        }
        let dice = rng.bits();
        if hit(dice, self.settings.loss) {
            return None;
        }
        let at = now + delay(&self.settings, dice, rng);
        Some(self.settings.rounded(at))
    }

    /// Lets held links work again; nothing waits on them any more. Returns the links that had lost
    /// their connection.
    pub(crate) fn release(&mut self, links: Links) -> Links {
        self.held.remove(links);
        let mut anew = self.broken;
        self.broken.remove(links);
        anew.remove(self.broken);
        for (from, to) in links.iter() {
            self.state[from * MAX_NODES + to].waiting = 0;
        }
        anew
    }

    /// Ends all network faults.
    pub(crate) fn heal(&mut self) {
        self.cut = Links::NONE;
        self.held = Links::NONE;
        self.slow = Links::NONE;
        self.without_datagrams = Links::NONE;
        self.broken = Links::NONE;
        let settings = &mut self.settings;
        settings.loss = 0;
        settings.duplication = 0;
        settings.corruption = 0;
        settings.tail = 0;
        settings.splitting = 0;
        for state in &mut self.state {
            state.waiting = 0;
            state.free_at = 0;
        }
    }
}

/// Whether sixteen random bits hit a probability of `parts` in 10,000.
#[inline]
fn hit(dice: u64, parts: u64) -> bool {
    (dice & 0xFFFF) * 10_000 < parts << 16
}

#[inline]
fn delay(settings: &NetworkSettings, dice: u64, rng: &mut Rng) -> Time {
    if hit(dice >> 16, settings.tail) {
        // Each halving of the longest time is equally likely: few latencies are long, some very
        // long.
        let halvings = rng.up_to(7);
        return settings.latency + rng.up_to(settings.tail_max >> halvings);
    }
    settings.latency + (((dice >> 32) * (settings.spread + 1)) >> 32)
}

#[cfg(test)]
mod tests {
    use driftless_core::rng::Seed;

    use super::*;

    fn rng() -> Rng {
        Rng::new(Seed::from_number(1), 0)
    }

    #[test]
    fn a_cut_is_one_way_unless_both_are_cut() {
        let mut network = Network::new(3, NetworkSettings::default());
        network.cut.add(Links::one(0, 1));
        let mut rng = rng();
        assert_eq!(network.send((0, 1), 10, 0, &mut rng), Fate::Lost);
        assert!(matches!(network.send((1, 0), 10, 0, &mut rng), Fate::Arrives(_)));
        assert_eq!(Links::between(0b001, 3).iter().count(), 4);
        assert_eq!(Links::all(5).iter().count(), 20);
    }

    #[test]
    fn links_keep_order_unless_reordering_is_on() {
        for reordering in [false, true] {
            let settings = NetworkSettings { reordering, spread: MS, ..Default::default() };
            let mut network = Network::new(2, settings);
            let mut rng = rng();
            let times: Vec<_> = (0..100)
                .map(|now| match network.send((0, 1), 10, now, &mut rng) {
                    Fate::Arrives(at) => at,
                    other => panic!("{other:?}"),
                })
                .collect();
            assert_eq!(times.is_sorted(), !reordering);
        }
    }

    #[test]
    fn faults_have_their_configured_probability() {
        let settings = NetworkSettings {
            loss: 1_000,
            duplication: 500,
            splitting: 500,
            corruption: 500,
            ..Default::default()
        };
        let mut network = Network::new(2, settings);
        let mut rng = rng();
        let mut counts = [0_u32; 4];
        for now in 0..20_000 {
            match network.send((0, 1), 10, now, &mut rng) {
                Fate::Lost => counts[0] += 1,
                Fate::Twice(..) => counts[1] += 1,
                Fate::Split(..) => counts[2] += 1,
                Fate::Corrupt(..) => counts[3] += 1,
                _ => {}
            }
        }
        assert!((1_800..2_200).contains(&counts[0]), "{counts:?}");
        for count in &counts[1..] {
            assert!((700..1_100).contains(count), "{counts:?}");
        }
    }

    #[test]
    fn a_clogged_link_overflows() {
        let mut network = Network::new(2, NetworkSettings { hold_bytes: 25, ..Default::default() });
        network.held.add(Links::one(0, 1));
        let mut rng = rng();
        let mut send = || network.send((0, 1), 10, 0, &mut rng);
        assert_eq!([send(), send(), send()], [Fate::Held, Fate::Held, Fate::Overflow]);
        assert_eq!(send(), Fate::Lost, "there is no connection");
        let link = Links::one(0, 1);
        assert_eq!(network.release(Links(u64::MAX)), link);
        assert_eq!(network.release(Links(u64::MAX)), Links::NONE);
        network.held.add(link);
        assert_eq!(network.send((0, 1), 10, 0, &mut rng), Fate::Held);
    }

    #[test]
    fn a_slow_link_makes_messages_queue() {
        let settings = NetworkSettings { slow_bytes: 1, spread: 0, ..Default::default() };
        let mut network = Network::new(2, settings);
        network.slow.add(Links::one(0, 1));
        let mut rng = rng();
        let mut last = 0;
        for round in 1..5 {
            let Fate::Arrives(at) = network.send((0, 1), 10, 0, &mut rng) else { panic!() };
            assert!(at >= round * 10 * MS && at > last);
            last = at;
        }
    }
}
