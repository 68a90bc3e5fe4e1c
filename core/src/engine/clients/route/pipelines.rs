//! Sends the [gathered](crate::engine::clients::admit::order) commands of a client, one unit after
//! the other.
//!
//! A *stretch* is a longest sequence of commands that only read, or that lie in one partition. A
//! few stretches are a unit each. Many travel as one *run*: a transaction at the coordinator.
//!
//! **Invariant: a unit leaves only once all earlier commands of its client have their replies.**
//!
//! **Invariant: a unit changes no outcome.** If it is refused, its commands go again in smaller
//! units. If its outcome is unknown, they never do.

use alloc::vec::Vec;

use crate::command::{Collected, EXEC, Guard, Retry, Scope, each_reply};
use crate::context::{Context, writes};
use crate::engine::clients::route::router::partition_of;
use crate::engine::clients::{Asked, Clients};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, PartitionId};
use crate::message::{Agreed, Manner};
use crate::replica::forwarding::NO_LEADER;
use crate::resp::{Args, ArgsBuffer, Value, decode};
use crate::ring::Level;
use crate::session::{Order, Parked, Path, UNKNOWN, Unsent};

/// Beyond this many stretches, or this many commits for them, a run is quicker.
const MAX_STRETCHES: usize = 4;
const MAX_COMMITS: usize = 2;
/// No other client passes an EXEC, and scripts may be slow.
const MAX_IN_EXEC: usize = 64;
/// After a refusal, a unit has at most this part of the commands.
const SHRINKING: usize = 4;

/// What a command needs. Without a partition, it needs several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Need {
    Read(Option<PartitionId>),
    Write(Option<PartitionId>),
    Script(Option<PartitionId>),
    /// A script that is not known to write. It goes alone, as a read.
    Trial,
    Publish,
}

/// How the first commands leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unit {
    /// Each as if it were alone.
    Ordinary,
    /// As one EXEC of this partition, so that no command passes a script that is handed back.
    Exec(PartitionId),
    /// As one read across partitions.
    Reads,
    /// As one transaction at the coordinator. Their messages leave after its commit.
    Run,
}

impl Need {
    fn home(self) -> Option<PartitionId> {
        match self {
            Self::Read(home) | Self::Write(home) | Self::Script(home) => home,
            Self::Trial | Self::Publish => None,
        }
    }

    fn path(self) -> Option<Path> {
        match self {
            Self::Read(home) | Self::Write(home) => home.map(Path::Keys),
            Self::Publish => Some(Path::Channels),
            Self::Script(_) | Self::Trial => None,
        }
    }

    fn is_script(self) -> bool {
        matches!(self, Self::Script(_))
    }

    fn writes(self) -> bool {
        matches!(self, Self::Write(_) | Self::Script(_))
    }
}

/// The first unit of some commands, and its length.
fn first_unit(needs: &[Need], may_run: bool) -> (Unit, usize) {
    let run = &needs[..longest_run(needs)];
    if may_run && has_many_stretches(run) { (Unit::Run, run.len()) } else { first_stretch(needs) }
}

fn first_stretch(needs: &[Need]) -> (Unit, usize) {
    let count = |fits: &dyn Fn(Need) -> bool| needs.iter().take_while(|it| fits(**it)).count();
    let home = needs[0].home();
    let reads = count(&|need| matches!(need, Need::Read(_)));
    let at_home = count(&|need| home.is_some() && need.home() == home);
    let before_script = needs[..at_home].iter().take_while(|it| !it.is_script()).count();
    // The replies of the reads in an EXEC share one bound.
    let in_exec = needs[..at_home].iter().take_while(|it| it.writes()).count();
    match home {
        Some(home) if in_exec > before_script.max(1) => {
            (Unit::Exec(home), in_exec.min(MAX_IN_EXEC))
        }
        _ if reads > before_script.max(1) => (Unit::Reads, reads),
        _ => (Unit::Ordinary, count(&|need| need == Need::Publish).max(before_script).max(1)),
    }
}

/// A run begins with a command on keys. The messages of its scripts leave before its other ones.
fn longest_run(needs: &[Need]) -> usize {
    let first_message = needs.iter().position(|need| *need == Need::Publish);
    let ends = |(at, need): (usize, &Need)| {
        let is_behind_message = first_message.is_some_and(|message| message < at);
        *need == Need::Trial || first_message == Some(0) || need.is_script() && is_behind_message
    };
    needs.iter().enumerate().position(ends).unwrap_or(needs.len())
}

fn has_many_stretches(mut needs: &[Need]) -> bool {
    let mut all_commits = 0;
    for _ in 0..MAX_STRETCHES {
        if needs.is_empty() {
            break;
        }
        let (stretch, rest) = needs.split_at(first_stretch(needs).1);
        // One that needs the coordinator anyway takes two commits.
        let commits = if stretch[0].home().is_some() { 1 } else { 2 };
        all_commits += if stretch.iter().any(|need| need.writes()) { commits } else { 0 };
        needs = rest;
    }
    !needs.is_empty() || all_commits > MAX_COMMITS
}

/// A node without a replica of partition 0 learns its leader only by asking.
fn seems_led_elsewhere(context: &Context<'_>) -> bool {
    let row = context.ring.row(PartitionId::RING);
    let running = row.voters().iter().filter(|node| context.seems_alive(**node));
    !row.has(context.config.node) && 2 * running.count() > row.voters().len()
}

fn asked_of<'a>(command: &Unsent, args: Args<'a>, manner: Manner) -> Asked<'a> {
    let Unsent { ticket, spec, keyspace, proto, .. } = *command;
    let agreed = Agreed { manner, ..Agreed::default() };
    Asked { spec, args, ticket, keyspace, proto, agreed, home: None }
}

fn is_message(command: &Unsent) -> bool {
    command.spec.scope == Scope::Publish
}

impl Clients {
    /// Starts an admitted command, unless it `gathers` with others.
    #[inline(always)]
    pub(in crate::engine::clients) fn start_in_turn(
        &mut self,
        asked: &Asked<'_>,
        gathers: bool,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if gathers {
            let Asked { ticket, spec, keyspace, proto, .. } = *asked;
            context.sessions.gather(ticket, (spec, keyspace, proto), &asked.args);
        } else {
            self.start(asked, partitions, context);
        }
    }

    /// Sends the units that are due.
    pub(in crate::engine::clients) fn send_pipelines(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Context { sessions, ring, now, .. } = &*context;
        let due =
            sessions.turns().filter(|id| !self.resharding.rests(*id, (sessions, ring), now.mono));
        for id in due.collect::<Vec<_>>() {
            let mut order = context.sessions.take_order(id);
            self.send_unit(&mut order, partitions, context);
            context.sessions.return_order(id, order);
        }
    }

    fn send_unit(
        &mut self,
        order: &mut Order,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let mut buffer = ArgsBuffer::default();
        let commands = order.unsent.iter().take(order.max.unwrap_or(usize::MAX));
        let need_of = |it: &Unsent| match self.need_of(it, &order.args(it, &mut buffer), context) {
            Need::Script(_) | Need::Trial if order.roams => Need::Script(None),
            need => need,
        };
        let needs: Vec<Need> = commands.map(need_of).collect();
        let has_leader = |id| self.router.leader(id).is_some();
        // Locks wait for no woken client, so the command behind one goes without.
        let yields = core::mem::take(&mut order.is_interrupted) && !needs[0].is_script();
        let may_run = !yields && (has_leader(PartitionId::RING) || seems_led_elsewhere(context));
        let (unit, len) = match first_unit(&needs, may_run) {
            (Unit::Exec(_), _) if context.ring.level() < Level::RELEASE_0_8 => (Unit::Ordinary, 1),
            first => first,
        };
        order.path = needs[0].path().filter(|_| unit == Unit::Ordinary);
        if !core::mem::replace(&mut order.has_begun, true) {
            order.gathers = order.path.is_none() && len > 1 || len < order.unsent.len();
        }
        let is_late = |home| {
            let vacant = self.router.vacant_since.get(&home).copied().unwrap_or(order.since);
            context.now.mono.since(vacant.max(order.since)) >= context.config.timing.request_timeout
        };
        if needs[0].home().is_some_and(|home| !has_leader(home) && is_late(home)) {
            // Otherwise each command for that partition would wait for its own request timeout.
            let Unsent { ticket, proto, .. } = order.unsent.pop_front().expect("it has a need");
            return context.reply(ticket, proto, |reply| reply.error(NO_LEADER));
        }
        if unit != Unit::Ordinary {
            return self.send_together(order, (unit, len), partitions, context);
        }
        let mut manner = Manner::Usual;
        for need in &needs[..len] {
            let command = order.unsent.pop_front().expect("it has a need");
            let own = if need.writes() { Manner::Usual } else { manner };
            let asked = asked_of(&command, order.args(&command, &mut buffer), own);
            let home = need.home().filter(|_| command.spec.is_plain);
            self.start(&Asked { home, ..asked }, partitions, context);
            manner = if need.writes() { Manner::AfterWrites } else { manner };
        }
    }

    fn need_of(&self, command: &Unsent, args: &Args<'_>, context: &Context<'_>) -> Need {
        let Unsent { spec, keyspace, .. } = *command;
        if is_message(command) {
            return Need::Publish;
        }
        let partitioning = context.partitioning;
        let home = partition_of(spec, args, keyspace, partitioning);
        let learned = &self.scripts.learned;
        match home.map(|home| home.or(partitioning.whole(keyspace))) {
            home if !spec.runs_script() && writes(spec) => Need::Write(home.ok().flatten()),
            home if !spec.runs_script() => Need::Read(home.ok().flatten()),
            Err(_) => Need::Script(None),
            Ok(_) if learned.roams((spec, keyspace, args), context) => Need::Script(None),
            Ok(Some(home)) if writes(spec) && learned.writes(args) => Need::Script(Some(home)),
            Ok(_) => Need::Trial,
        }
    }

    /// Sends the first commands under the ticket of the first one.
    fn send_together(
        &mut self,
        order: &mut Order,
        (unit, len): (Unit, usize),
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let first = order.unsent[0].clone();
        let id = first.ticket.client;
        let mut commands = Collected::default();
        let mut buffer = ArgsBuffer::default();
        let mut has_script = false;
        let mut has_write = false;
        commands.reserve(order.bytes());
        for command in order.unsent.range(..len).filter(|it| !is_message(it)) {
            let args = &order.args(command, &mut buffer);
            if command.spec.runs_script() {
                has_script = true;
                self.spread_text(command.spec, args, partitions, context);
            }
            if command.spec.runs_script() && unit == Unit::Run {
                self.parked.waits.await_everywhere(command.ticket, context);
            }
            if !command.spec.is_plain {
                note_crossing(command, args, context);
            }
            has_write |= writes(command.spec);
            let spec = command.spec.running(args, context.ring.level());
            commands.add_as(Some(spec), command.keyspace, args);
        }
        order.sent = len;
        if has_script {
            self.publishers.expect_messages(context);
        }
        let Unit::Exec(home) = unit else {
            if has_script {
                self.add_envelopes(&mut commands, id, (None, None), context);
            }
            let first = (first.ticket, first.proto);
            return self.parked.submitter.submit_pipeline(first, commands, has_write, context);
        };
        let guard = Some(Guard::of_pipeline(order.awaits_locks));
        self.add_envelopes(&mut commands, id, (Some(home), guard), context);
        let words = commands.finish_as(EXEC.spec(), guard);
        let args = buffer.decode(&words).expect("it was encoded here");
        let asked = Asked { spec: EXEC.spec(), ..asked_of(&first, args, Manner::Usual) };
        context.sessions.park(first.ticket, Parked::Pipeline);
        self.router.ask(home, &asked, 0, &args, partitions, context);
    }

    /// Takes the reply to the commands that have left together.
    pub(in crate::engine::clients) fn take_unit(
        &mut self,
        id: ClientId,
        reply: &[u8],
        context: &mut Context<'_>,
    ) {
        let mut order = context.sessions.take_order(id);
        let sent = core::mem::take(&mut order.sent);
        assert!(sent > 0, "only a unit has a reply");
        match (Retry::of(reply), decode(reply)) {
            (Some(Retry::Locked), _) => order.awaits_locks = true,
            (Some(Retry::Across), _) => {
                order.roams = true;
                let mut buffer = ArgsBuffer::default();
                for command in order.unsent.range(..sent).filter(|it| it.spec.runs_script()) {
                    let call = (command.spec, command.keyspace, &order.args(command, &mut buffer));
                    self.scripts.learned.note_roaming(call, context);
                }
            }
            (None, Ok(Some((Value::Array(replies), _)))) => {
                let on_keys = order.unsent.range(..sent).filter(|it| !is_message(it)).count();
                order.is_interrupted = replies.len() < on_keys;
                give_replies(&mut order, sent, each_reply(replies.encoded()), context);
            }
            _ if reply.starts_with(UNKNOWN) => {
                give_replies(&mut order, sent, core::iter::repeat(reply), context);
            }
            _ => order.max = Some((sent / SHRINKING).max(1)),
        }
        context.sessions.return_order(id, order);
    }
}

/// Counts a command whose own keys lie apart, for the advice on colocation.
fn note_crossing(command: &Unsent, args: &Args<'_>, context: &mut Context<'_>) {
    let Unsent { spec, keyspace, .. } = *command;
    let is_split = matches!(spec.scope, Scope::SplitRead(_) | Scope::SplitWrite(_));
    if !is_split && partition_of(spec, args, keyspace, context.partitioning).is_err() {
        let alone = Collected::of(keyspace, args, context.ring.level());
        context.sessions.crossings.note(&alone, context.partitioning, context.now.mono);
    }
}

/// Answers the first commands on keys, at most those that were `sent`. Messages keep their turn.
fn give_replies<'a>(
    order: &mut Order,
    sent: usize,
    mut replies: impl Iterator<Item = &'a [u8]>,
    context: &mut Context<'_>,
) {
    let before = order.unsent.len();
    let mut place = 0;
    order.unsent.retain(|command| {
        place += 1;
        let reply = (place <= sent && !is_message(command)).then(|| replies.next()).flatten();
        reply.inspect(|reply| context.reply_bytes(command.ticket, reply)).is_none()
    });
    assert!(order.unsent.len() < before, "the first command has run");
    context.sessions.tally.across.pipelined += (before - order.unsent.len()) as u64;
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A letter for the need, and a digit for its partition, if it has one.
    fn unit_of(text: &str) -> (Unit, usize) {
        let need = |word: &str| {
            let home = word[1..].parse().ok().map(PartitionId);
            match &word[..1] {
                "r" => Need::Read(home),
                "w" => Need::Write(home),
                "s" => Need::Script(home),
                "t" => Need::Trial,
                _ => Need::Publish,
            }
        };
        first_unit(&text.split(' ').map(need).collect::<Vec<_>>(), true)
    }

    #[test]
    fn a_few_stretches_leave_one_by_one() {
        assert_eq!(unit_of("w1 r1 w1 w2"), (Unit::Ordinary, 3));
        assert_eq!(unit_of("r1 r2 r w2"), (Unit::Reads, 3));
        assert_eq!(unit_of("w1 s1 r1 w2"), (Unit::Exec(PartitionId(1)), 2));
        assert_eq!(unit_of("w1 r1 s1"), (Unit::Ordinary, 2));
        assert_eq!(unit_of("s1 w2"), (Unit::Ordinary, 1));
        assert_eq!(unit_of("w r1"), (Unit::Ordinary, 1));
    }

    #[test]
    fn many_stretches_are_one_run() {
        assert_eq!(unit_of("w1 w2 w3"), (Unit::Run, 3));
        assert_eq!(unit_of("w w"), (Unit::Run, 2));
        assert_eq!(unit_of("r1 w2 r3 w4 r5"), (Unit::Run, 5));
        assert_eq!(unit_of("w1 p w2 p w3"), (Unit::Run, 5));
    }

    #[test]
    fn a_run_passes_neither_a_trial_nor_a_message() {
        assert_eq!(unit_of("w1 w2 w3 t w4"), (Unit::Run, 3));
        assert_eq!(unit_of("w1 w2 p w3 s4"), (Unit::Run, 4));
        assert_eq!(unit_of("p p w1 w2 w3"), (Unit::Ordinary, 2));
    }
}
