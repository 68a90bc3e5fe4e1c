//! `--pipe`: sends the standard input as it is, and counts the replies.
//!
//! The client does not parse the input. An ECHO of a random text follows it, whose reply is the
//! last one.

use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use driftless::reply::put_command;

use super::stop::Stop;
use super::wire::Wire;
use crate::app::connect::resp::{Replies, Reply, is_silence};
use crate::app::connect::secure::Link;

const READ_BYTES: usize = 64 << 10;

#[derive(Default)]
struct Tally {
    errors: u64,
    replies: u64,
}

/// `timeout` is the time limit for a reply once all input is sent.
pub(super) fn run(wire: Wire, timeout: Option<Duration>) -> Result<(), Stop> {
    let Wire { mut link, replies: mut responses, .. } = wire;
    let broken = |error| Stop::broken_connection(&error);
    let mut mark = [0; 20];
    getrandom::fill(&mut mark).map_err(|error| Stop::Failed(format!("Error: {error}")))?;
    responses.socket().set_read_timeout(timeout).map_err(broken)?;
    let socket = responses.socket().try_clone().map_err(broken)?;
    let (sender, sent) = channel();
    // Nothing waits for this thread, because its input may never end.
    thread::spawn(move || {
        let outcome = send_input(&mut link, &mark);
        let has_failed = outcome.is_err();
        _ = sender.send(outcome);
        if has_failed {
            _ = socket.shutdown(Shutdown::Write);
        }
    });
    let Tally { errors, replies } = count_replies(&mut responses, &mark, &sent, timeout)?;
    say!("errors: {errors}, replies: {replies}");
    if errors == 0 { Ok(()) } else { Err(Stop::Reported) }
}

fn send_input(link: &mut Link, mark: &[u8]) -> Result<(), Stop> {
    let broken = |error| Stop::broken_connection(&error);
    let mut bytes = vec![0; READ_BYTES];
    loop {
        match io::stdin().read(&mut bytes).map_err(|error| Stop::unreadable_input(&error))? {
            0 => break,
            count => link.write_all(&bytes[..count]).map_err(broken)?,
        }
    }
    say!("All data transferred. Waiting for the last reply...");
    // The last line of the input may lack its end.
    let mut last = b"\r\n".to_vec();
    put_command(&mut last, &[b"ECHO", mark]);
    link.write_all(&last).map_err(broken)
}

fn count_replies(
    replies: &mut Replies,
    mark: &[u8],
    sent: &Receiver<Result<(), Stop>>,
    timeout: Option<Duration>,
) -> Result<Tally, Stop> {
    let mut tally = Tally::default();
    let mut is_all_sent = false;
    loop {
        match replies.next() {
            Ok(Reply::Bulk(text)) if text == mark => {
                say!("Last reply received from server.");
                return Ok(tally);
            }
            Ok(reply) => {
                tally.replies += 1;
                if let Reply::Error(error) = reply {
                    eprintln!("{error}");
                    tally.errors += 1;
                }
            }
            Err(error) if !is_silence(&error) => {
                sent.try_recv().unwrap_or(Ok(()))?;
                return Err(Stop::broken_connection(&error));
            }
            Err(_) if is_all_sent => {
                let seconds = timeout.unwrap_or_default().as_secs_f64();
                eprintln!("No replies for {seconds} seconds: exiting.");
                tally.errors += 1;
                return Ok(tally);
            }
            // This silence may have begun before the end of the input, so only the next one counts.
            Err(_) => is_all_sent = sent.try_recv().ok().transpose()?.is_some(),
        }
    }
}
