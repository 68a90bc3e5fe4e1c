//! One engine is recorded and replayed.

use std::sync::mpsc;

use driftless_core::budget::{Budget, Holder, Report};
use driftless_core::config::{ClientSettings, EngineConfig};
use driftless_core::placement::{Placement, Site};
use driftless_core::ring::{Member, Ring};
use driftless_core::rng::Seed;
use driftless_core::{
    ClientId, ClusterId, DiskOp, Engine, EngineId, Event, Instant, NodeId, Now, Outputs, Recovery,
    Span, WallTime, Work, WorkDone,
};
use driftless_recording::{
    Difference, EngineStart, Entry, Input, Player, Produced, ReadError, RecordedTurn, Recorder,
    Sink, first_line, frame,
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

impl Node {
    fn start() -> Self {
        Self::sharing_from(Some(1_000))
    }

    fn sharing_from(shares_from: Option<usize>) -> Self {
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
        config.budget = Budget::default().with_share(Holder::Log, 7 << 20);
        config.clients = Some(ClientSettings { slow_from_us: 0, ..ClientSettings::default() });
        config.shares_from = shares_from;
        let start = EngineStart::new(now, &config, (&ring, &me), seed, &[]);
        recorder.start(|| Entry::Engine(Box::new(start)));
        let recovery = Recovery::new(config, (ring, me), seed, &[]);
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

#[test]
fn a_replay_has_the_configuration_and_the_memory_reports_of_its_node() {
    let mut node = Node::start();
    let report = Report { evicted_clients: 77, ..Report::default() };
    node.turn(|turn| turn.give(&Input::MemoryReport(Box::new(report))));
    for line in ["FLUSHALL", "SET key value", "SLOWLOG LEN", "CONFIG GET slowlog-l*", "INFO stats"]
    {
        node.send(CLIENT, line);
    }
    let replies = &node.replies;
    let slow_log = "+OK\r\n+OK\r\n:2\r\n*2\r\n$23\r\nslowlog-log-slower-than\r\n$1\r\n0\r\n";
    assert!(replies.starts_with(slow_log) && replies.contains("evicted_clients:77"), "{replies}");

    let file = file_of(&node.blocks());
    let mut player = Player::open(file.as_slice()).unwrap().unwrap();
    while player.next_time().unwrap().is_some() {
        assert_eq!(player.step().unwrap().difference, None);
    }
    let Produced::Engine(engine, _) = player.produced() else { panic!("it is an engine") };
    assert_eq!(engine.accounts().budget().share(Holder::Log), 7 << 20);
}

#[test]
fn a_flush_is_an_event_of_its_turn() {
    let mut node = Node::start();
    let bytes = b"FLUSHDB\r\n";
    node.turn(|turn| turn.give(&Input::Commands { client: CLIENT, offered: 9, sent: 9, bytes }));
    let events = &node.out.events;
    assert!(matches!(&events[..], [Event::Flush(it)] if it.command == "flushdb"), "{events:?}");
    node.turn(|_| ());
    assert_eq!(node.out.events, []);
}

#[test]
fn a_shared_message_has_the_same_bytes_and_counts_once_until_it_is_sent() {
    let [copied, shared] = [None, Some(1_000)].map(|shares_from| {
        let mut node = Node::sharing_from(shares_from);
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
            if let Some(client) = client.filter(|_| shares_from.is_some()) {
                node.turn(|turn| turn.give(&Input::SharedSent(client, 1)));
            }
            (0..60).for_each(|_| node.turn(|_| ()));
            held.push(node.engine.accounts().held(Holder::Output));
        }
        let replies = node.replies.clone();
        assert_eq!(replay(&file_of(&node.blocks())).unwrap().1, None);
        (replies, held)
    });
    assert!(copied.0 == shared.0 && shared.0.contains(":3\r\n>3\r\n$7\r\nmessage"), "{}", shared.0);
    assert_eq!(shared.0.matches('x').count(), 3 * 5_000);
    assert_eq!((copied.1, shared.1), (vec![0; 4], vec![5_019, 5_019, 5_019, 0]));
}
