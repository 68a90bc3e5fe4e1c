//! A client in cluster mode that wants notices of moves, and then ignores them. It may get `MOVED`
//! only for slots that an `SMIGRATED` on its connection has named.

use super::other_commands::OnAnswer;
use crate::check::rings;
use crate::coverage::Situation;
use crate::world::World;

impl World {
    /// Makes a client want notices. It connects and pauses like a subscriber.
    pub(in crate::world) fn start_wanting_notices(&mut self, client: usize) {
        self.start_listening(client);
        let state = &mut self.clients[client];
        (state.in_cluster_mode, state.notices) = (true, Some(Vec::new()));
    }

    /// Turns notices on for a new connection, if the client wants them.
    pub(super) fn ask_for_notices(&mut self, client: usize) {
        let Some(named) = &mut self.clients[client].notices else { return };
        named.clear();
        self.send_unrecorded(client, &[b"HELLO", b"3"], OnAnswer::Nothing);
        let parts: [&[u8]; 3] = [b"CLIENT", b"MAINT_NOTIFICATIONS", b"ON"];
        self.send_unrecorded(client, &parts, OnAnswer::Nothing);
    }

    /// Reads one of a few keys, whichever node leads it.
    pub(super) fn read_any_slot(&mut self, client: usize) {
        let key = format!("slot{}", self.chances.channels.up_to(2));
        self.send_unrecorded(client, &[b"EXISTS", key.as_bytes()], OnAnswer::Nothing);
    }

    /// Remembers the slots of a notice, and checks `MOVED`. Returns whether it is a notice.
    pub(super) fn take_notice(&mut self, client: usize, answer: &[u8]) -> bool {
        let named = self.clients[client].notices.as_mut().expect("it wants them");
        let text = String::from_utf8_lossy(answer);
        if let Some(rest) = text.strip_prefix("-MOVED ") {
            let slot = rest.split(' ').next().and_then(|slot| slot.parse::<u16>().ok());
            if slot.is_some_and(|slot| named.iter().any(|[a, b]| (*a..=*b).contains(&slot))) {
                self.counts.coverage.reach(Situation::NoticeIgnored);
            } else {
                let what = format!("client {client} got no notice before {}", text.trim_end());
                self.report_violation(rings::UNNOTICED, what);
            }
        } else if text.contains("SMIGRATED") {
            // Of all its lines, only those with slots look like `0-1023,2048-3071`.
            let ranges = text.split(['\r', '\n', ',']).filter_map(|it| it.split_once('-'));
            named.extend(ranges.filter_map(|(a, b)| Some([a.parse().ok()?, b.parse().ok()?])));
        }
        answer.starts_with(b">")
    }
}
