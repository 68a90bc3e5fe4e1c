//! The driver of a node reports what only it knows, and the commands of operators show it.

use driftless_core::command::connection::{Measured, Saves};
use driftless_core::resp::{Proto, Reply};
use driftless_core::{Span, WallTime};

use super::Outcome;
use super::conversation::{Conversation, Line};
use crate::machines::reports::Report;
use crate::queue::SECOND;

const ADDRESS: &str = "client:5000";

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    let (node, _) = talk.any_place();
    let [admin, line] = [(); 2].map(|()| talk.place_at(node)).map(|place| talk.open(place));
    the_slow_log_has_arguments(talk, admin, node)?;
    long_turns_are_spikes(talk, admin, line)?;
    bytes_count_since_a_reset(talk, admin, line)?;
    save_waits_for_the_driver(talk, line)?;
    a_client_that_has_ended_gets_its_answers(talk, line)
}

fn the_slow_log_has_arguments(talk: &mut Conversation<'_>, admin: Line, node: usize) -> Outcome {
    // Generated clients may have changed the length.
    talk.expect(admin, "CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 128", "+OK")?;
    let place = talk.place_at(node);
    let line = talk.open(place);
    talk.report_on(line, |client| Report::Address(client, ADDRESS));
    let long = |bytes: usize| {
        let shown = format!("[ECHO, {}... ({} more bytes)]", "x".repeat(128), bytes - 128);
        (format!("ECHO {}", "x".repeat(bytes)), shown)
    };
    let many = format!("[EXISTS, {}... (9 more arguments)]", "k, ".repeat(30));
    for (command, shown) in [
        ("SET drilled 1".into(), "[SET, drilled, 1]".into()),
        ("AUTH default secret".into(), "[AUTH, (redacted), (redacted)]".into()),
        (format!("EXISTS{}", " k".repeat(39)), many),
        long(200),
        long(3_000),
    ] {
        let (words, mut bytes) = (command.split(' '), Vec::new());
        let mut encoded = Reply::new(&mut bytes, Proto::Resp2);
        encoded.array(words.clone().count());
        words.for_each(|word| encoded.bulk(word.as_bytes()));
        talk.send(line, &command);
        talk.report_on(line, |client| Report::Sent(client, bytes));
        talk.answer(line)?;
        talk.rest();
        talk.expect(admin, "SLOWLOG GET 1", &format!("[[:..., {shown}, {ADDRESS}, ]]"))?;
    }
    talk.expect(admin, "CONFIG SET slowlog-log-slower-than -1", "+OK")
}

fn long_turns_are_spikes(talk: &mut Conversation<'_>, admin: Line, line: Line) -> Outcome {
    talk.expect(admin, "LATENCY DOCTOR", "Spikes are not recorded...")?;
    talk.expect(admin, "CONFIG SET latency-monitor-threshold 5000", "+OK")?;
    talk.expect(admin, "LATENCY DOCTOR", "No event has taken as long...")?;
    // The turns take 8 s, 1 s and 6 s.
    for busy in [8_000, 9_000, 15_000].map(Span::millis) {
        talk.report(talk.place_of(line), Report::Measured(Measured { busy, ..<_>::default() }));
        talk.pass(3 * SECOND / 5);
    }
    [
        ("LATENCY LATEST", "[[turn, :..., :6000, :8000]]"),
        ("LATENCY HISTORY turn", "[[:..., :8000], [:..., :6000]]"),
        ("LATENCY GRAPH turn", "turn - high 8000 ms, low 6000 ms (all time...-\n# \n...\n##\n"),
        ("LATENCY DOCTOR", "turn: 2 spikes of 7000 ms on average, 8000 ms at most..."),
        ("LATENCY RESET command", ":0"),
        ("LATENCY RESET command turn", ":1"),
        ("LATENCY LATEST", "[]"),
    ]
    .into_iter()
    .try_for_each(|(command, answer)| talk.expect(admin, command, answer))
}

fn bytes_count_since_a_reset(talk: &mut Conversation<'_>, admin: Line, line: Line) -> Outcome {
    let report = |talk: &mut Conversation<'_>, count: u64| {
        let (input_bytes, output_bytes, busy) = (count, 2 * count, Span::millis(15_000));
        let measured = Measured { busy, input_bytes, output_bytes, ..Measured::default() };
        talk.report(talk.place_of(line), Report::Measured(measured));
        talk.rest();
    };
    report(talk, 100);
    talk.expect(admin, "CONFIG RESETSTAT", "+OK")?;
    report(talk, 130);
    talk.expect(admin, "INFO stats", "...net_input_bytes:30\r\n...net_output_bytes:60\r\n...")
}

fn save_waits_for_the_driver(talk: &mut Conversation<'_>, line: Line) -> Outcome {
    let report = |talk: &mut Conversation<'_>, (begun, ended), error: Option<&str>| {
        let (error, last_at) = (error.map(String::from), Some(WallTime(1_000 * ended)));
        let saves = Saves { begun, ended, error, last_at, ..Saves::default() };
        for thread in 0..talk.world.options.engines {
            talk.report((talk.place_of(line).0, thread.into()), Report::Saves(saves.clone()));
        }
    };
    report(talk, (0, 0), None);
    talk.expect(line, "BGSAVE SCHEDULE", "+Background saving started")?;
    talk.expect(line, "SAVE", "-ERR Background save already in progress")?;
    report(talk, (1, 1), None);
    talk.expect(line, "LASTSAVE", ":1")?;
    for (attempt, error, right) in [(2, None, "+OK"), (3, Some("full"), "-ERR ...failed: full")] {
        talk.send(line, "SAVE");
        talk.rest();
        report(talk, (attempt, attempt - 1), None);
        talk.rest();
        if let Some(early) = talk.arrived(line).pop() {
            return Err(format!("SAVE gets {early} before its backup has ended"));
        }
        report(talk, (attempt, attempt), error);
        talk.gets(line, right)?;
    }
    Ok(())
}

fn a_client_that_has_ended_gets_its_answers(talk: &mut Conversation<'_>, line: Line) -> Outcome {
    talk.send(line, "SET drilled 2");
    talk.report_on(line, Report::Ended);
    talk.gets(line, "+OK")?;
    talk.is_closed(line).then_some(()).ok_or("a client that has ended stays connected".into())
}
