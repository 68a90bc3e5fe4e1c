//! The tests play the engine. The I/O thread is a task of the same runtime, so it works only while
//! a test waits.

use std::future::poll_fn;

use driftless_core::budget::{Budget, Holder};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::engine::arena::Arena;
use crate::engine::connection::{Connection, ReadOutcome, State};
use crate::engine::stream::Stream;
use crate::inbox::Token;
use crate::memory::{MODEST_BYTES, Memory};

const INPUT_SHARE: usize = 64 << 10;

struct Engine {
    inbox: Arc<Inbox>,
    threads: IoThreads,
    memory: Memory,
}

impl Engine {
    fn new() -> Self {
        let inbox = Inbox::new();
        let mut threads = IoThreads::default();
        tokio::spawn(threads.add(std::slice::from_ref(&inbox)));
        let memory = Memory::new(Budget::default(), 1, 1 << 20);
        memory.limit_clients(INPUT_SHARE as u64);
        Self { inbox, threads, memory }
    }

    /// Connects a client that has sent `bytes`.
    async fn accept(&mut self, bytes: &[u8]) -> (Connection, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        client.write_all(bytes).await.unwrap();
        let stream = Stream::Socket(net::Stream::Plain(listener.accept().await.unwrap().0));
        let connection = Connection::new(stream, self.inbox.ready_queue().waker(Token::Client(0)));
        let claim = self.memory.input.claim(Arc::default());
        (connection.relayed(&mut self.threads, claim).unwrap(), client)
    }

    /// Ends a batch, and waits for news of the connection.
    async fn wait(&self, connection: &Connection) {
        self.threads.wake();
        poll_fn(|context| self.inbox.ready_queue().poll(context.waker(), &mut Vec::new())).await;
        connection.ready().reset();
    }

    fn held(&self) -> usize {
        self.memory.report(0).held.by(Holder::Input)
    }
}

fn pattern(length: usize) -> Vec<u8> {
    (0..=250).cycle().take(length).collect()
}

async fn read_all(mut client: TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    client.read_to_end(&mut bytes).await.unwrap();
    bytes
}

#[tokio::test]
async fn a_thread_reads_only_as_much_as_the_share_for_input_allows() {
    let mut engine = Engine::new();
    let sent = pattern(20_000);
    let mut others = engine.memory.input.claim(Arc::default());
    for (held_by_others, ahead) in [(0, sent.len()), (INPUT_SHARE, MODEST_BYTES)] {
        others.set(held_by_others);
        let (mut connection, _client) = engine.accept(&sent).await;
        let mut arena = Arena::new();
        while arena.len() < sent.len() {
            engine.wait(&connection).await;
            let before = arena.len();
            let claimed = engine.held() - held_by_others;
            while connection.read(&mut arena, usize::MAX).outcome != ReadOutcome::Nothing {}
            assert!(arena.len() - before <= claimed.clamp(MODEST_BYTES, ahead));
        }
        assert_eq!((arena.bytes(), engine.held()), (&sent[..], held_by_others));
    }
}

#[tokio::test]
async fn all_but_short_replies_count_until_they_are_written() {
    let mut engine = Engine::new();
    let long = pattern(3 << 20);
    let (mut connection, client) = engine.accept(b"").await;
    connection.send(b"short").unwrap();
    assert_eq!(connection.unsent_len(), 0);
    connection.send(&long).unwrap();
    connection.send(b"last").unwrap();
    let buffered = connection.buffered();
    assert_eq!([buffered.output, buffered.output_capacity], [long.len() + 9; 2]);

    let reading = tokio::spawn(read_all(client));
    while !connection.has_sent_all() {
        engine.wait(&connection).await;
    }
    assert_eq!(connection.buffered().output_capacity, 0);
    connection.close();
    engine.threads.wake();
    assert!(reading.await.unwrap() == [b"short", &long[..], b"last"].concat());
}

/// The core sends `UNKNOWN` to an evicted client only if it has no unread output.
#[tokio::test]
async fn replies_that_wait_for_the_thread_are_not_unread_and_precede_a_close() {
    let mut engine = Engine::new();
    let reply = pattern(2 * MODEST_BYTES);
    let (mut connection, client) = engine.accept(b"GET k\r\nINCR n\r\n").await;
    engine.wait(&connection).await;
    connection.send(&reply).unwrap();
    let buffered = connection.buffered();
    assert_eq!([buffered.output, buffered.output_capacity], [0, reply.len()]);

    connection.send(b"-UNKNOWN\r\n").unwrap();
    connection.close();
    engine.threads.wake();
    assert!(read_all(client).await == [&reply[..], b"-UNKNOWN\r\n"].concat());
}

#[tokio::test]
async fn replies_are_unread_once_the_socket_refuses_them() {
    let mut engine = Engine::new();
    let reply = pattern(2 * MODEST_BYTES);
    let (mut connection, _client) = engine.accept(b"GET k\r\n").await;
    engine.wait(&connection).await;
    while connection.has_sent_all() {
        connection.send(&reply).unwrap();
        engine.wait(&connection).await;
    }
    assert_eq!(connection.buffered().output, connection.unsent_len());
}

#[tokio::test]
async fn the_engine_learns_of_a_failed_write() {
    let mut engine = Engine::new();
    let (mut connection, _) = engine.accept(b"").await;
    connection.send_buffer(&mut vec![0; 30 << 20]).unwrap();
    while connection.flush().is_ok() {
        engine.wait(&connection).await;
    }
    connection.degrade(State::Unwritable);
    assert_eq!(connection.unsent_len(), 0);
}

#[tokio::test]
async fn the_last_replies_of_an_engine_are_written_after_its_end() {
    let mut engine = Engine::new();
    let (mut connection, client) = engine.accept(b"SET k v\r\n").await;
    engine.wait(&connection).await;
    connection.send(b"+OK\r\n").unwrap();
    drop((connection, engine));
    assert_eq!(read_all(client).await, b"+OK\r\n");
}
