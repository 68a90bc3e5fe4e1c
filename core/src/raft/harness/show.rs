//! Messages and states as a trace shows them.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::node::Node;
use crate::bytes::Reader;
use crate::entry::{self, Kind};
use crate::ids::{Index, Term};
use crate::message::{self, Message, take_entry};
use crate::raft::{Log, Role};

/// Describes one message.
pub fn message(frame: &[u8]) -> String {
    let (message, _) = message::decode(frame).ok().flatten().expect("a node has sent it");
    match message {
        Message::AppendEntries(append) => {
            let mut entries = Vec::new();
            let mut reader = Reader::new(append.entries);
            while let Some((term, bytes)) = take_entry(&mut reader).expect("a node has sent it") {
                entries.push(entry(term, bytes));
            }
            let entries = entries.join(",");
            let entries = if entries.is_empty() { entries } else { format!(" entries={entries}") };
            let term = append.term.0;
            let commit = append.commit.0;
            let previous = at(append.previous, append.previous_term);
            let round = option("round", append.round);
            let heal = option("heal", append.heal.0);
            format!(
                "AppendEntries term={term} previous={previous}{entries} commit={commit}{round}{heal}"
            )
        }
        Message::AppendReply(reply) => {
            let term = reply.term.0;
            let matched = reply.matched.0;
            let round = option("round", reply.round);
            let text = format!("AppendReply term={term} matched={matched}{round}");
            text + flag(reply.damaged, " damaged")
        }
        Message::AppendRefused(refused) => {
            let term = refused.term.0;
            let index = refused.refused.0;
            let last = refused.last.0;
            let text = format!("AppendRefused term={term} previous={index} last={last}");
            text + flag(refused.damaged, " damaged") + flag(refused.overruled, " overruled")
        }
        Message::RequestVote(request) => {
            let name = if request.pre { "PreVote" } else { "RequestVote" };
            let last = at(request.last, request.last_term);
            let text = format!("{name} term={} last={last}", request.term.0);
            text + flag(request.transfer, " transfer")
        }
        Message::RequestVoteReply(reply) => {
            let name = if reply.pre { "PreVoteReply" } else { "RequestVoteReply" };
            let response = if reply.granted { "granted" } else { "refused" };
            format!("{name} term={} {response}", reply.term.0)
        }
        Message::InstallSnapshot(snapshot) => {
            let last = at(snapshot.index, snapshot.index_term);
            format!("InstallSnapshot term={} last={last}", snapshot.term.0)
        }
        Message::TimeoutNow { term, last, .. } => {
            format!("TimeoutNow term={} last={}", term.0, last.0)
        }
        Message::Resigned { term, .. } => format!("Resigned term={}", term.0),
        Message::Blank { ask, .. } => format!("Blank{}", flag(ask, " ask")),
        Message::Relay(relay) => {
            format!("{} for life {}", self::message(relay.frame), relay.boot.number())
        }
        other => unreachable!("consensus sends no {other:?}"),
    }
}

/// The state of a node, as words that a story can expect.
pub(in crate::raft) fn state(node: &Node) -> Vec<String> {
    if !node.up {
        return Vec::from(["down".to_string()]);
    }
    let lease = node.has_lease();
    let raft = &node.raft;
    let role = match raft.role() {
        Role::Follower => "follower",
        Role::PreCandidate => "pre-candidate",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
    };
    let mut words = Vec::from([role.to_string(), format!("term={}", raft.term().0)]);
    words.extend(raft.vote().map(|vote| format!("vote={}", vote.0)));
    words.push(format!("log={}", log(&raft.log)));
    words.push(format!("synced={}", raft.durable().0));
    words.push(format!("commit={}", raft.commit().0));
    for (holds, word) in [
        (raft.damaged(), "damaged"),
        (raft.leading().is_some_and(crate::raft::Leading::transferring), "transferring"),
        (lease, "lease"),
        (node.is_read_confirmed(), "confirmed"),
    ] {
        words.extend(holds.then(|| word.to_string()));
    }
    words
}

/// Each entry as `term:text`, behind the number of those that a snapshot covers.
fn log(log: &Log) -> String {
    let before = (log.before() > Index(0)).then(|| format!("..{}", log.before().0));
    let held = (log.before().0 + 1..=log.last().0).map(|index| {
        let (term, bytes) = log.entry(Index(index)).expect("it is held");
        entry(term, bytes)
    });
    before.into_iter().chain(held).collect::<Vec<_>>().join(",")
}

fn entry(term: Term, bytes: &[u8]) -> String {
    let text = match entry::decode(bytes).map(|entry| entry.kind) {
        Ok(Kind::Open) => "open".into(),
        Ok(Kind::Config) => "config".into(),
        _ => String::from_utf8_lossy(bytes),
    };
    format!("{}:{text}", term.0)
}

/// An entry by index and term.
fn at(index: Index, term: Term) -> String {
    format!("{}@{}", index.0, term.0)
}

/// A field that is shown unless it is 0.
fn option(name: &str, value: u64) -> String {
    if value > 0 { format!(" {name}={value}") } else { String::new() }
}

fn flag(holds: bool, word: &'static str) -> &'static str {
    if holds { word } else { "" }
}
