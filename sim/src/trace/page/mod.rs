//! The trace as one page of HTML, which needs no other file and makes no request.
//!
//! The files beside this one are the page. `run.js` reads what `packed.rs` writes.

mod bands;
mod packed;

use serde_json::json;

use super::{Delivery, Filter, Kind, Party, Record, Trace};
use crate::hardware::queue::Time;
use packed::{Item, Packed};

/// A page has at most this number of bytes, or [`EVENT_BYTES`] for each event if that is more.
const PAGE_BYTES: usize = 3_000_000;
const EVENT_BYTES: usize = 30;
/// Limits on the characters of an event. They are tried in turn until the page is small enough.
const LENGTHS: [usize; 7] = [4_000, 400, 160, 80, 40, 20, 8];

/// The modules of the script. Each needs only those before it.
const SCRIPTS: [&str; 4] = [
    include_str!("run.js"),
    include_str!("chart.js"),
    include_str!("list.js"),
    include_str!("main.js"),
];

impl Trace {
    /// A page with the records that pass a filter, and with the violation. `settings` are names
    /// and values that the page lists.
    pub fn page(&self, title: &str, settings: &[(String, String)], filter: &Filter) -> String {
        let records = self.records();
        let is_shown =
            |record: &Record| record.kind == Kind::Violation || filter.accepts(self, record);
        let mut items: Vec<_> =
            records.iter().filter(|it| is_shown(it)).map(|it| item(it)).collect();
        let max = PAGE_BYTES.max(EVENT_BYTES * items.len());
        let times = items.first().zip(items.last()).map_or(0..0, |(first, last)| first.at..last.at);
        let has_party = |band: &Item| filter.accepts_party(self, band.party);
        items.extend(bands::within(&records, &times).into_iter().filter(has_party));
        items.sort_by_key(|item| item.at);
        let mut page = String::new();
        for length in LENGTHS {
            let packed = Packed::new(&items, length);
            let cut = packed.is_cut().then_some(length);
            let run = packed.into_json(&self.names);
            page = html(&json!({"title": title, "settings": settings, "cut": cut, "run": run}));
            if page.len() <= max {
                break;
            }
        }
        page
    }
}

fn html(data: &serde_json::Value) -> String {
    // Without this character, no text can end the element that holds the data.
    let data = data.to_string().replace('<', "\\u003c");
    let lines = SCRIPTS.iter().flat_map(|script| script.split_inclusive('\n'));
    let script: String = lines.filter(|line| !line.starts_with("import ")).collect();
    let page = include_str!("page.html").replacen("/* style */", include_str!("page.css"), 1);
    page.replacen("/* script */", &script, 1).replacen("\"data goes here\"", &data, 1)
}

/// A record as the page knows it.
fn item(record: &Record) -> Item {
    let Record { at, party, kind, partition, peer, ref text } = *record;
    let (name, span): (_, Time) = match kind {
        Kind::Message(Delivery::Delivered(then)) => ("message", then.saturating_sub(at)),
        Kind::Message(Delivery::Lost) => ("lost", 0),
        Kind::Message(Delivery::InFlight) => ("in flight", 0),
        Kind::Reply { since } => ("answer", at.saturating_sub(since)),
        Kind::Begins | Kind::Ends => ("effect", 0),
        _ => (kind.name(), 0),
    };
    let prefix = match kind {
        Kind::Begins => "begins: ",
        Kind::Ends => "ends: ",
        Kind::Ring => "ring: ",
        _ => "",
    };
    let peer = peer.filter(|peer| *peer != Party::Cluster);
    Item { at, span, party, kind: name, partition, peer, text: format!("{prefix}{text}") }
}
