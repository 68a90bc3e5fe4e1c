//! A script that is not known to write is tried as a read, and is parked meanwhile. So a script
//! that only reads costs no entry, and an endless loop can be killed. At its first write the trial
//! ends, and the engine sends the script as a write, now and from then on.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use crate::command::{self, Retry, Sha};
use crate::context::{Context, writes};
use crate::engine::clients::parked::Parts;
use crate::engine::clients::scripts::{MOST_REMEMBERED, Route, envelope};
use crate::engine::clients::{Asked, StoredCommand};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, PartitionId};
use crate::message::{Agreed, Ticket};
use crate::resp::ArgsBuffer;
use crate::session::Parked;

/// The scripts of one engine's clients that run as reads.
#[derive(Debug, Default)]
pub(in crate::engine) struct Trials {
    open: BTreeMap<ClientId, (StoredCommand, Route)>,
    /// Hashes of the first arguments of commands whose scripts have written.
    writers: BTreeSet<u64>,
}

impl Trials {
    /// Sends a script to its `home`, if it has one. `sha` is that of the text of EVAL.
    pub(in crate::engine::clients) fn begin(
        &mut self,
        asked: &Asked<'_>,
        home: Option<PartitionId>,
        sha: Option<Sha>,
        parts: Parts<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let is_writer = writes(asked.spec) && self.writers.contains(&xxh3_64(asked.args.at(1)));
        let (partition, may_move) = (home.unwrap_or(context.partitioning.first()), home.is_none());
        let route = Route { partition, may_move, as_read: may_move || !is_writer, sha };
        self.send(asked, route, parts, partitions, context);
    }

    /// Takes the answer to a script that ran as a read.
    pub(super) fn take(
        &mut self,
        ticket: Ticket,
        answer: &[u8],
        parts: Parts<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let (command, route) = self.open.remove(&ticket.client).expect("it was parked here");
        let Some(retry) = Retry::of(answer) else { return context.reply_bytes(ticket, answer) };
        let mut buffer = ArgsBuffer::default();
        let asked = command.asked(&mut buffer);
        let route = match retry {
            Retry::At(partition) => Route { partition, may_move: false, ..route },
            Retry::AsWrite => {
                if self.writers.len() == MOST_REMEMBERED.within(&context.config.limits) {
                    self.forget_writers();
                }
                self.writers.insert(xxh3_64(asked.args.at(1)));
                Route { may_move: false, as_read: false, ..route }
            }
        };
        self.send(&asked, route, parts, partitions, context);
    }

    pub(in crate::engine) fn forget_writers(&mut self) {
        self.writers.clear();
    }

    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.open.remove(&client);
    }

    /// The bytes of the commands that it keeps for a second attempt.
    pub(super) fn memory(&self) -> usize {
        self.open.values().map(|(command, _)| command.memory()).sum()
    }

    fn send(
        &mut self,
        asked: &Asked<'_>,
        route: Route,
        Parts { router, users, .. }: Parts<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ticket, .. } = *asked;
        // Only a leader lets a read span turns. A client cannot tell where keys are that it has not
        // named, so it is not sent away.
        let moves = asked.agreed.moves && spec.keys_in(&asked.args).next().is_some();
        let agreed = Agreed { stale: false, moves, ..asked.agreed };
        let is_trial = route.as_read && writes(spec);
        let envelope = envelope(users, ticket.client, route, is_trial, context);
        let read_only = is_trial.then(|| [spec.name, "_ro"].concat());
        let mut words: Vec<&[u8]> = asked.args.iter().chain([&envelope[..]]).collect();
        words[0] = read_only.as_deref().unwrap_or(spec.name).as_bytes();
        if route.as_read {
            let command = StoredCommand::new(&Asked { agreed, ..*asked });
            context.sessions.room.take(command.encoded().len());
            self.open.insert(ticket.client, (command, route));
            context.sessions.park(ticket, Parked::Trial);
        }
        let (mut buffer, mut bytes) = (ArgsBuffer::default(), Vec::new());
        let args = buffer.compose(&mut bytes, &words);
        let spec =
            if is_trial { command::resolve(&args).expect("it is in the table") } else { spec };
        let asked = Asked { spec, args, agreed, ..*asked };
        router.ask(route.partition, &asked, 0, &args, partitions, context);
    }
}
