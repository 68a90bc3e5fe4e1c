//! A query under locks. The coordinator runs the rounds of its inquiry, and participants run the
//! steps on their frozen indexes. So it sees the same moment as the other reads of its transaction.

use alloc::vec::Vec;

use crate::command::access::{Denied, User};
use crate::command::across::call::{Action, Call, Command};
use crate::command::across::pending::Pending;
use crate::command::across::rounds::Rounds;
use crate::command::across::spread::Probe;
use crate::command::connection::put_denied;
use crate::command::scripts::Envelope;
use crate::command::search::{Inquiry, Next, REPLACED, Reach, StepLimit};
use crate::command::transaction::MALFORMED;
use crate::resp::{ArgsBuffer, Reply};
use crate::store::INDEXED_KEYSPACE;

/// Adds the calls of the next round of a query. Its last argument is an envelope, for the rights of
/// its user. `None`: it needs their results to go on.
pub(super) fn spread(command: &Command, probe: &mut Probe, rounds: &mut Rounds) -> Option<Pending> {
    let Command { spec, keyspace, proto, .. } = *command;
    let error = |put: &dyn Fn(&mut Reply<'_>)| {
        let mut bytes = Vec::new();
        put(&mut Reply::new(&mut bytes, proto));
        Some(Pending::Ready(bytes))
    };
    let mut buffer = ArgsBuffer::default();
    let all = command.args(&mut buffer);
    let args = all.part(0, all.len() - 1).filter(|args| spec.accepts(args.len()));
    let Some((args, envelope)) = args.zip(Envelope::decode(all.at(all.len() - 1)).ok()) else {
        return error(&|reply| reply.error(MALFORMED));
    };
    if keyspace != INDEXED_KEYSPACE {
        return Some(Pending::Ready(Inquiry::without_index(spec.id, &args, proto)));
    }
    let rules = Some(envelope.rules).filter(|rules| !rules.is_empty());
    let user = rules.map(|rules| User::parse(rules).unwrap_or_else(|_| User::nobody()));
    let mut inquiry = if let Some(inquiry) = probe.inquiry.take() {
        inquiry
    } else {
        let terms = rounds.terms;
        let mut new = match Inquiry::begin(spec, &args, terms.partitioning, proto, terms.max) {
            Ok(new) => new,
            Err(reply) => return Some(Pending::Ready(reply)),
        };
        if user.is_some() {
            new.identify_first();
        }
        new.into()
    };
    loop {
        let ask = |rounds: &mut Rounds| {
            for question in inquiry.questions(&args, StepLimit::SLOW) {
                let words = &question.args;
                let call = Call { action: Action::Search, words, ..command.call() };
                rounds.add(question.partition, &call, false);
            }
        };
        let Some(results) = probe.ask(rounds, ask) else {
            probe.inquiry = Some(inquiry);
            return None;
        };
        let results: Vec<&[u8]> = results.iter().map(AsRef::as_ref).collect();
        let may_use = |reach: Reach<'_>| {
            user.as_ref().is_none_or(|user| user.may_use_index(spec, &args, reach, false))
        };
        return match inquiry.take(&results, &args, may_use) {
            Ok(Next::Round | Next::Slow | Next::Busy) => continue,
            Ok(Next::Reply(reply) | Next::Failed(reply)) => {
                // The transaction runs again by itself, where its limit is higher.
                if rounds.terms.tells_most && Reply::is_too_long(&reply) {
                    rounds.hold(rounds.terms.max + 1);
                }
                Some(Pending::Ready(reply))
            }
            Ok(Next::Building(building)) => error(&|reply| building.put(reply)),
            Ok(Next::Replaced) => error(&|reply| reply.error(REPLACED)),
            Ok(Next::Denied) => error(&|it| put_denied(spec, Denied::Key(1), envelope.user, it)),
            Ok(Next::Drop) | Err(_) => error(&|reply| reply.error(MALFORMED)),
        };
    }
}
