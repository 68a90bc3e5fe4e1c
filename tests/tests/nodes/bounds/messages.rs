//! Large published messages, for many subscribers.

use std::io::Read as _;

use driftless::reply::Reply;
use driftless_tests::cluster::{Cluster, IO_THREADS, until};

use crate::bounds::crowds::figure;
use crate::bounds::{CAP, Client, LARGE, SEND_BUFFER, encoded, small_node};

const SUBSCRIBERS: usize = 32;
const MESSAGES: usize = 14;
const _: () = assert!(SUBSCRIBERS * MESSAGES * LARGE > CAP);

/// A client of the channel `news` and of the shard channel with that name.
struct Subscriber {
    client: Client,
    /// The first byte of a message, which depends on the protocol.
    sign: u8,
    has_pattern: bool,
}

impl Subscriber {
    fn new(cluster: &Cluster, is_resp3: bool, has_pattern: bool) -> Self {
        let sign = if is_resp3 { b'>' } else { b'*' };
        let mut own = Self { client: Client::to(cluster.address(0)), sign, has_pattern };
        if is_resp3 {
            own.client.send(b"CLIENT REPLY SKIP\r\nHELLO 3\r\n");
        }
        let first = if has_pattern { ["psubscribe", "ne*s"] } else { ["subscribe", "news"] };
        for [word, name] in [first, ["ssubscribe", "news"]] {
            own.client.send(&encoded(&[word, name]));
            own.expect(
                format!("*3\r\n${}\r\n{word}\r\n$4\r\n{name}\r\n:1\r\n", word.len()).as_bytes(),
            );
        }
        own
    }

    fn hears(&mut self, is_shard: bool, text: &str) {
        self.expect(&match (is_shard, self.has_pattern) {
            (true, _) => encoded(&["smessage", "news", text]),
            (false, true) => encoded(&["pmessage", "ne*s", "news", text]),
            (false, false) => encoded(&["message", "news", text]),
        });
    }

    fn expect(&mut self, array: &[u8]) {
        let mut read = vec![0; array.len()];
        self.client.stream.read_exact(&mut read).expect("the subscriber stays connected");
        assert!(read[0] == self.sign && read[1..] == array[1..], "{:?}", &read[..20]);
    }
}

#[test]
fn a_message_is_held_once_for_all_its_subscribers() {
    for threads in IO_THREADS {
        let cluster = small_node(&["--engines", "2", "--partitions", "2", threads]);
        let mut subscribers: Vec<_> =
            (0..SUBSCRIBERS).map(|at| Subscriber::new(&cluster, at & 2 > 0, at & 4 > 0)).collect();
        // Small messages are copied, and keep their places between the shared ones.
        let sizes = [LARGE, 10, 2_000].into_iter().cycle().take(3 * MESSAGES);
        let messages: Vec<_> = sizes
            .enumerate()
            .map(|(at, size)| (at % 4 == 0, format!("{at:02}").repeat(size / 2)))
            .collect();
        let mut publisher = Client::to(cluster.address(0));
        for (is_shard, text) in &messages {
            let reached =
                publisher.call(&[if *is_shard { "SPUBLISH" } else { "PUBLISH" }, "news", text]);
            assert_eq!(reached, Reply::Integer(i64::try_from(SUBSCRIBERS).unwrap()));
        }
        let held = || figure(&cluster, "driftless_held_output");
        let counted = until("the messages are counted", || Some(held()).filter(|it| *it >= LARGE));
        let max = 2 * (MESSAGES + 1) * LARGE + SUBSCRIBERS * SEND_BUFFER;
        assert!(counted < max, "each engine counts them once: {counted}");
        for subscriber in &mut subscribers {
            for (is_shard, text) in &messages {
                subscriber.hears(*is_shard, text);
            }
        }
        until("they count no longer", || (held() == 0).then_some(()));
        assert_eq!(figure(&cluster, "evicted_clients"), 0);
    }
}

#[test]
fn subscribers_that_read_nothing_are_closed_and_logged_once() {
    let cluster = small_node(&["--maxmemory-clients", "4mb", "--engines", "1"]);
    let deaf = [(); 3].map(|()| Subscriber::new(&cluster, false, false));
    let mut reader = Subscriber::new(&cluster, true, true);
    let mut publisher = Client::to(cluster.address(0));
    let text = "x".repeat(LARGE);
    until("only the reader is left", || {
        let reached = publisher.call(&["PUBLISH", "news", &text]);
        reader.hears(false, &text);
        (reached == Reply::Integer(1)).then_some(())
    });
    until("they are counted", || (figure(&cluster, "evicted_clients") == 3).then_some(()));
    let log =
        until("it is logged", || Some(cluster.log(0)).filter(|it| it.contains("to free memory")));
    let lines: Vec<_> = log.lines().filter(|line| line.contains("to free memory")).collect();
    let [line] = lines[..] else { panic!("one line stands for all: {lines:?}") };
    let is_named =
        |it: &Subscriber| line.contains(&it.client.stream.local_addr().unwrap().to_string());
    let bytes = line.split_once("bytes=").and_then(|it| it.1.split(' ').next()?.parse().ok());
    assert!(deaf.iter().any(is_named) && bytes > Some(LARGE), "{line}");
}
