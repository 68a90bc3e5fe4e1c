//! Drills: at the end of a run, a few clients try one feature on the settled cluster.
//!
//! Amid faults, many answers are right. Here each command has one right answer, and each message
//! must arrive. A drill also meets what the faults have left behind, such as a count that is off.

mod chances;
mod channels;
mod cluster_mode;
mod conversation;
mod events;
mod full_nodes;
mod hang_ups;
mod held_links;
mod keyspaces;
mod prompt;
mod reported;
mod said;
mod statistics;
mod tracking;
mod transcript;
mod users;

use driftless_core::rng::{Chance, Seed};
use driftless_core::{Engine, Life, Role};

use super::World;
use crate::check::as_documented::{AS_DOCUMENTED, PROMPT};
use crate::coverage::Situation;
use crate::draw::stream;
use conversation::Conversation;

/// `Err` says what is wrong.
type Outcome<T = ()> = Result<T, String>;

/// A drill makes up its commands and has a model of their answers, or it follows a text.
#[derive(Clone, Copy, Debug)]
enum Drill {
    Generated(fn(&mut Conversation<'_>) -> Outcome),
    Written(&'static str),
}

const DRILLS: [(&str, Drill); 21] = [
    ("chances", Drill::Generated(chances::drill)),
    ("channels", Drill::Generated(channels::drill)),
    ("cluster mode", Drill::Generated(cluster_mode::drill)),
    ("connections", Drill::Written(include_str!("connections.txt"))),
    ("events", Drill::Generated(events::drill)),
    ("full nodes", Drill::Generated(full_nodes::drill)),
    ("hang-ups", Drill::Generated(hang_ups::drill)),
    ("held links", Drill::Generated(held_links::drill)),
    ("keyspaces", Drill::Generated(keyspaces::drill)),
    ("logins", Drill::Written(include_str!("logins.txt"))),
    ("mistakes", Drill::Written(include_str!("mistakes.txt"))),
    ("operators", Drill::Written(include_str!("operators.txt"))),
    ("prompt", Drill::Generated(prompt::drill)),
    ("redirects", Drill::Written(include_str!("redirects.txt"))),
    ("reports", Drill::Generated(reported::drill)),
    ("scripts", Drill::Written(include_str!("scripts.txt"))),
    ("statistics", Drill::Generated(statistics::drill)),
    ("tracking", Drill::Generated(tracking::drill)),
    ("unmergeable", Drill::Generated(keyspaces::refuses_what_it_cannot_merge)),
    ("users", Drill::Generated(users::drill)),
    ("waiting", Drill::Written(include_str!("waiting.txt"))),
];

/// Plays a drill, and returns its name too. One that opens no connection does not suit the cluster,
/// and another takes its place.
fn play_any(talk: &mut Conversation<'_>) -> (&'static str, Outcome) {
    let clients = talk.world.connections.clients.len();
    loop {
        let (name, drill) = talk.pick(&DRILLS);
        talk.world.trace.note(talk.world.machines.now, format_args!("the drill of {name} begins"));
        let outcome = match drill {
            Drill::Generated(play) => play(talk),
            Drill::Written(text) => transcript::play(text, talk),
        };
        if outcome.is_err() || talk.world.connections.clients.len() > clients {
            return (name, outcome);
        }
    }
}

impl World {
    /// Plays one drill, if the cluster is whole.
    pub(super) fn drill(&mut self) {
        let has_links = self.machines.network.cut.is_empty()
            && self.machines.network.without_datagrams.is_empty();
        let is_whole = self.machines.core().count() == self.machines.nodes.len() && has_links;
        // Large values have slow links and disks.
        let is_usual = self.options.workload.large_bytes == 0 && !self.options.phases.accepts_loss;
        if !is_whole || !is_usual || self.violation().is_some() || self.unsettled().is_some() {
            return;
        }
        let chance = Chance::new(Seed::from_number(self.options.seed), stream::DRILLS);
        (0..self.connections.clients.len())
            .for_each(|client| clients!(self).disconnect_client(client));
        let talk = &mut Conversation::begin(self, chance);
        let before = talk.world.upheavals();
        let (name, outcome) = play_any(talk);
        let Err(what) = outcome else { return self.counts.coverage.reach(Situation::Drilled) };
        if talk.has_little_patience() && what.contains("CLUSTERDOWN") {
            return;
        }
        let has_leaders = self.partitions().all(|id| self.leader(id).is_some());
        if has_leaders && !self.has_candidate() && self.upheavals() == before {
            let checker = if name == "prompt" { PROMPT } else { AS_DOCUMENTED };
            self.report_violation(checker, format!("drill of {name}: {what}"));
        }
    }

    /// Whether a transfer of leadership has just begun.
    fn has_candidate(&self) -> bool {
        let views = |id| self.machines.core().filter_map(move |node| self.machines.view(node, id));
        self.partitions().flat_map(views).any(|view| view.role == Role::Candidate)
    }

    /// What spoils a drill. A leader may hand a partition back, which delays commands and empties
    /// caches. A node with an old disk may meet writes of a later life, and close its connections.
    fn upheavals(&self) -> (u64, Vec<Life>) {
        let engines =
            self.machines.nodes.iter().flat_map(|node| &node.threads).flat_map(|it| &it.engine);
        (self.counts.elections, engines.map(Engine::life).collect())
    }
}
