//! One engine is recorded and replayed.

use std::sync::{Arc, mpsc};

use driftless_core::budget::{Budget, Holder, Report};
use driftless_core::config::EngineConfig;
use driftless_core::extra::{ClientSettings, ExtraConfig, ExtraEvent};
use driftless_core::placement::{Placement, Site};
use driftless_core::ring::{Member, Ring};
use driftless_core::rng::Seed;
use driftless_core::{
    ClientId, ClusterId, DiskOp, Engine, EngineId, Instant, NodeId, Now, Outputs, Recovery, Span,
    VERSION, WallTime, Work, WorkDone,
};
use driftless_recording::{
    Difference, EngineStart, Entry, ExtraInput, Input, Player, Produced, ReadError, Record,
    RecordedTurn, Recorder, Sink, first_line, frame,
};

const CLIENT: ClientId = ClientId(0);

#[derive(Debug)]
struct Memory(mpsc::Sender<Vec<u8>>);

impl Sink for Memory {
    fn take(&mut self, block: Vec<u8>, _: bool) -> bool {
        self.0.send(block).is_ok()
    }
}

/// A node of one engine, whose disk answers in the next turn.
struct Node {
    recorder: Recorder,
    blocks: mpsc::Receiver<Vec<u8>>,
    engine: Engine,
    out: Outputs,
    now: Now,
    work: Vec<Work>,
    done: Vec<WorkDone>,
    replies: String,
}

/// How a driver passes what the closed types have no place for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// As in release 0.3, and in format 1.
    Former,
    Extra,
}

impl Node {
    fn start() -> Self {
        Self::start_in(Form::Extra)
    }

    fn start_in(form: Form) -> Self {
        let (sink, blocks) = mpsc::channel();
        let mut recorder = Recorder::new(Box::new(Memory(sink)));
        let mut config = EngineConfig::new(ClusterId(7), NodeId(1));
        config.limits.steps = 50;
        config.limits.packed_bytes = 64;
        config.limits.page_bytes = 128;
        let placement = Placement::first(&[Site { node: NodeId(1), weight: 100, zone: 0 }], 1, 1);
        let me = Member::new(NodeId(1));
        let seed = Seed([3; 32]);
        let ring = Ring::found(&placement, vec![me.clone()], <_>::default());
        let now = Now { mono: Instant(1), wall: WallTime(1_800_000_000_000) };
        let budget = Budget::default().with_share(Holder::Log, 7 << 20);
        if form == Form::Former {
            config.server.settings = vec![("slowlog-log-slower-than", "0".into())];
        }
        let start = EngineStart::new(now, &config, &placement, (&ring, &me), seed, &[]);
        let start = if form == Form::Former { start.with_budget(budget) } else { start };
        recorder.start(|| Entry::Engine(Box::new(start)));
        let recovery = Recovery::new(config, &Arc::new(placement), seed, &[]).with_ring(ring, me);
        let recovery = if form == Form::Former {
            recovery.with_budget(budget)
        } else {
            let mut extra = ExtraConfig::default();
            let mut clients = ClientSettings::default();
            clients.slow_from_us = 0;
            extra.budget = budget;
            extra.clients = Some(clients);
            extra.shares_from = Some(1_000);
            recorder.with_extra(recovery, extra)
        };
        let mut out = Outputs::default();
        let engine = recorder.finish_recovery(recovery, now, &mut out).unwrap();
        let (work, done, replies) = <_>::default();
        let mut node = Self { recorder, blocks, engine, out, now, work, done, replies };
        node.turn(|turn| turn.give(&Input::ClientOpened(CLIENT)));
        for _ in 0..100 {
            node.turn(|_| ());
            node.done.extend(node.work.drain(..).map(Work::run));
        }
        node
    }

    fn turn(&mut self, inputs: impl FnOnce(&mut RecordedTurn<'_>)) {
        let ops = std::mem::take(&mut self.out.disk.ops);
        self.out.clear();
        self.now.mono = self.now.mono.plus(Span::millis(10));
        self.recorder.turn(&mut self.engine, self.now, &mut self.out, |turn| {
            for op in ops {
                if let DiskOp::Sync { token, .. } | DiskOp::Report { token } = op {
                    turn.give(&Input::DiskSynced(token));
                }
            }
            self.done.drain(..).for_each(|done| turn.work_done(done));
            inputs(turn);
        });
        self.work.append(&mut self.out.work);
        self.out.replies.drain(|_, bytes| self.replies += &String::from_utf8_lossy(bytes));
    }

    fn send(&mut self, client: ClientId, line: &str) {
        let line = format!("{line}\r\n");
        let offered = line.len();
        let bytes = line.as_bytes();
        self.turn(|turn| turn.give(&Input::Commands { client, offered, sent: offered, bytes }));
        (0..5).for_each(|_| self.turn(|_| ()));
    }

    fn blocks(self) -> Vec<Vec<u8>> {
        drop(self.recorder);
        self.blocks.into_iter().collect()
    }
}

fn file_of(blocks: &[Vec<u8>]) -> Vec<u8> {
    let framed =
        (0..).zip(blocks).map(|(number, block)| [&frame(number, block), &**block].concat());
    [first_line().into_bytes()].into_iter().chain(framed).flatten().collect()
}

/// The number of turns that were played, and the difference in the last one.
fn replay(file: &[u8]) -> Result<(u64, Option<Difference>), ReadError> {
    let Some(mut player) = Player::open(file)? else { return Ok((0, None)) };
    let mut difference = None;
    while difference.is_none() && player.next_time()?.is_some() {
        difference = player.step()?.difference;
    }
    Ok((player.turns(), difference))
}

fn sample() -> Vec<Vec<u8>> {
    let mut node = Node::start();
    node.send(CLIENT, "SET key first");
    node.send(CLIENT, "GET key");
    assert_eq!(node.replies, "+OK\r\n$5\r\nfirst\r\n");
    node.blocks()
}

#[test]
fn a_file_may_end_anywhere() {
    let file = file_of(&sample());
    assert_eq!(replay(&file).unwrap(), (114, None));
    let mut before = 0;
    for length in (0..file.len()).step_by(13) {
        let (turns, difference) = replay(&file[..length]).unwrap();
        assert!(difference.is_none() && (before..114).contains(&turns), "{length} bytes");
        before = turns;
    }
}

#[test]
fn every_changed_byte_and_every_missing_block_is_an_error() {
    let blocks = sample();
    let file = file_of(&blocks);
    for at in (0..file.len()).step_by(7) {
        let mut damaged = file.clone();
        damaged[at] ^= 4;
        assert!(replay(&damaged).is_err(), "byte {at}");
    }
    let one = file_of(&blocks[..1]).len();
    let two = file_of(&blocks[..2]).len();
    let error = replay(&[&file[..one], &file[two..]].concat()).unwrap_err();
    assert!(matches!(error, ReadError::Damaged(at) if at == one as u64), "{error}");
}

#[test]
fn a_changed_input_differs_in_its_own_turn() {
    let mut blocks = sample();
    for block in &mut blocks {
        if let Some(at) = block.windows(5).position(|it| it == b"first") {
            block[at] = b'F';
        }
    }
    let difference = Difference::Outputs(vec!["disk operations"]);
    assert_eq!(replay(&file_of(&blocks)).unwrap(), (103, Some(difference)));
}

#[test]
fn a_length_allocates_nothing_that_the_file_lacks() {
    let mut block = Vec::new();
    Entry::Input(Input::ClientEnded(CLIENT, Some("x".into()))).put(&mut block);
    let text = block.len() - 3;
    // In bincode, 253 announces a number of eight bytes.
    block.splice(text..=text, [253].into_iter().chain((1u64 << 60).to_le_bytes()));
    assert!(Entry::take(&mut block.as_slice()).is_err());
}

#[test]
fn the_recording_of_a_panic_replays_it() {
    let mut node = Node::start();
    let broken = || node.turn(|turn| turn.give(&Input::Handoff(EngineId(1), b"no frame")));
    assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(broken)).is_err());
    let (turns, difference) = replay(&file_of(&node.blocks())).unwrap();
    assert_eq!(turns, 103);
    assert!(matches!(difference, Some(Difference::Panic(text)) if text.contains("agree")));
}

/// The node's thread finishes before the writes, and the replay does the work after them.
#[test]
fn the_store_does_not_notice_when_work_has_finished() {
    let mut node = Node::start();
    let other = ClientId(1);
    node.turn(|turn| turn.give(&Input::ClientOpened(other)));
    for round in 0..50 {
        let members: Vec<_> = (0..10).map(|at| format!("member-{round}-{at}")).collect();
        node.send(CLIENT, &format!("SADD set {}", members.join(" ")));
    }
    node.send(CLIENT, "SMEMBERS set");
    let done: Vec<_> = node.work.drain(..).map(Work::run).collect();
    assert_eq!(done.len(), 1, "the read is a long command");
    for line in ["SREM set member-7-7", "SADD set another", "MEMORY USAGE set", "INFO memory"] {
        node.send(other, line);
    }
    node.done = done;
    node.send(other, "INFO memory");
    assert!(node.replies.contains("*500\r\n"));
    assert_eq!(replay(&file_of(&node.blocks())).unwrap().1, None);
}

/// A node that has got a memory report, and commands whose replies show all further inputs.
fn reported_in(form: Form) -> Node {
    let mut node = Node::start_in(form);
    let mut report = Report::default();
    report.evicted_clients = 77;
    let bytes = bincode::serde::encode_to_vec(report, bincode::config::standard()).unwrap();
    node.turn(|turn| match form {
        Form::Former => turn.give(&Input::Handoff(EngineId(255), &bytes)),
        Form::Extra => turn.give_extra(&ExtraInput::MemoryReport(Box::new(report))),
    });
    for line in ["FLUSHALL", "SET key value", "SLOWLOG LEN", "CONFIG GET slowlog-l*", "INFO stats"]
    {
        node.send(CLIENT, line);
    }
    node
}

#[test]
fn a_recording_in_the_former_form_replays_to_the_same_state() {
    let [former, extra] = [Form::Former, Form::Extra].map(|form| {
        let node = reported_in(form);
        let replies = node.replies.clone();
        let mut file = file_of(&node.blocks());
        if form == Form::Former {
            file.splice(..first_line().len(), format!("driftless recording 1 {VERSION}\n").bytes());
        }
        let mut player = Player::open(file.as_slice()).unwrap().unwrap();
        while player.next_time().unwrap().is_some() {
            assert_eq!(player.step().unwrap().difference, None, "{form:?}");
        }
        let Produced::Engine(engine, _) = player.produced() else { panic!("it is an engine") };
        let keys: Vec<_> = engine.partitions().map(|id| engine.view(id).unwrap().digest).collect();
        (replies, keys, *engine.books().budget(), player.turns())
    });
    assert_eq!(former, extra);
    let slow_log = "+OK\r\n+OK\r\n:2\r\n*2\r\n$23\r\nslowlog-log-slower-than\r\n$1\r\n0\r\n";
    assert!(extra.0.starts_with(slow_log) && extra.0.contains("evicted_clients:77"), "{}", extra.0);
    assert_eq!(extra.2.share(Holder::Log), 7 << 20);
}

#[test]
fn a_reader_of_entries_skips_the_further_records() {
    let mut entries = 0;
    let mut further = Vec::new();
    let blocks = reported_in(Form::Extra).blocks();
    for mut rest in blocks.iter().map(Vec::as_slice) {
        while !rest.is_empty() {
            match Record::take(&mut rest).unwrap() {
                Record::Entry(Entry::Input(Input::Handoff(..))) => panic!("it has one engine"),
                Record::Entry(_) => entries += 1,
                other => further.push(other),
            }
        }
    }
    assert!(matches!(further[..], [Record::Config(_), Record::Input(_)]), "{further:?}");
    let count = |mut rest: &[u8]| std::iter::from_fn(|| Entry::take(&mut rest).ok()).count();
    assert_eq!(blocks.iter().map(|block| count(block)).sum::<usize>(), entries);
}

#[test]
fn a_further_event_lasts_a_turn_and_the_former_method_keeps_it() {
    let mut node = Node::start();
    let bytes = b"FLUSHDB\r\n";
    node.turn(|turn| turn.give(&Input::Commands { client: CLIENT, offered: 9, sent: 9, bytes }));
    let events = node.engine.extra_outputs().events.clone();
    let [ExtraEvent::Flush(flush)] = &events[..] else { panic!("{events:?}") };
    node.turn(|_| ());
    assert_eq!(node.engine.extra_outputs().events, []);
    assert_eq!(node.engine.take_flushes(), std::slice::from_ref(flush));
    assert_eq!(node.engine.take_flushes(), []);
}

#[test]
fn a_shared_message_has_the_same_bytes_and_counts_once_until_it_is_sent() {
    let [former, extra] = [Form::Former, Form::Extra].map(|form| {
        let mut node = Node::start_in(form);
        let mut held = Vec::new();
        let one = ClientId(1);
        let other = ClientId(2);
        for client in [one, other] {
            node.turn(|turn| turn.give(&Input::ClientOpened(client)));
        }
        node.send(one, "SUBSCRIBE news");
        node.send(other, "PSUBSCRIBE n*");
        // The publisher gets its own message behind the reply.
        node.send(CLIENT, "HELLO 3");
        node.send(CLIENT, "SUBSCRIBE news");
        node.replies.clear();
        node.send(CLIENT, &format!("PUBLISH news {}", "x".repeat(5_000)));
        for client in [None, Some(one), Some(other), Some(CLIENT)] {
            if let Some(client) = client.filter(|_| form == Form::Extra) {
                node.turn(|turn| turn.give_extra(&ExtraInput::SharedSent(client, 1)));
            }
            (0..60).for_each(|_| node.turn(|_| ()));
            held.push(node.engine.books().held(Holder::Output));
        }
        let replies = node.replies.clone();
        assert_eq!(replay(&file_of(&node.blocks())).unwrap().1, None);
        (replies, held)
    });
    assert!(former.0 == extra.0 && extra.0.contains(":3\r\n>3\r\n$7\r\nmessage"), "{}", extra.0);
    assert_eq!(extra.0.matches('x').count(), 3 * 5_000);
    assert_eq!((former.1, extra.1), (vec![0; 4], vec![5_019, 5_019, 5_019, 0]));
}
