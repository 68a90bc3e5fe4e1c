//! Clients that manage the users of the cluster, and log in as one of them.

use driftless_core::{ClientId, Index, PartitionId};

use super::Pending;
use super::other_commands::OnAnswer;
use crate::check::Moment;
use crate::check::acl_enforced::CarriedOut;
use crate::coverage::Situation;
use crate::world::World;

/// The partition and log index that some users are from, and their digest.
pub(super) type UsersInForce = ((PartitionId, Index), u128);

impl World {
    /// Creates, changes or removes a user, or logs in as one.
    pub(super) fn send_user_command(&mut self, client: usize) {
        let chance = &mut self.chances.workload;
        let number = chance.up_to(2) as u8;
        let (user, password) = (name_of(number), format!("p{}", chance.up_to(1)));
        let (added, removed) = (format!(">{password}"), format!("<{password}"));
        let (words, on_answer): (&[&str], _) = match chance.up_to(9) {
            0 | 1 => (&["ACL", "SETUSER", &user, "on", &added, "~*", "+@all"], OnAnswer::Nothing),
            2 => (&["ACL", "SETUSER", &user, &removed, "-@write"], OnAnswer::Nothing),
            3 => (&["ACL", "SETUSER", &user, "off", "resetpass"], OnAnswer::Nothing),
            4 => (&["ACL", "DELUSER", &user], OnAnswer::Nothing),
            5 => (&["ACL", "USERS"], OnAnswer::Nothing),
            6 => (&["RESET"], OnAnswer::LoggedIn(None)),
            _ => (&["AUTH", &user, &password], OnAnswer::LoggedIn(Some(number))),
        };
        if words == ["RESET"] && self.is_counting(client) {
            // The server would forget the watched key.
            return;
        }
        let parts: Vec<_> = words.iter().map(|word| word.as_bytes()).collect();
        self.send_unrecorded(client, &parts, on_answer);
        if words == ["RESET"] {
            self.choose_ack(client);
        }
        if words[0] == "ACL" && self.options.workload.collections > 0 {
            // Both commands may share an entry, which then may take several turns.
            self.use_collection(client);
        }
    }

    /// The users in force at the node of a client. `None` if the workload has no users.
    pub(super) fn users_in_force(&self, client: usize) -> Option<UsersInForce> {
        if self.options.workload.users == 0 {
            return None;
        }
        let (node, thread) = self.place_of(client);
        let engine = self.nodes[node].threads[thread].engine.as_ref()?;
        engine.users_known()
    }

    /// Checks a completed command against the permissions of its user. `sent_under`: the users in
    /// force when it was sent.
    pub(super) fn check_permissions(
        &mut self,
        client: usize,
        sent_under: UsersInForce,
        command: &Pending,
    ) {
        let writes = match (command.on_answer, command.operations) {
            (OnAnswer::Eventual { writes, .. }, _) => writes,
            (_, (_, 0)) => return,
            (_, (first, _)) => !self.checkers.history().operation(first).kind.is_read(),
        };
        let Some(number) = self.clients[client].user else { return };
        if self.users_in_force(client) != Some(sent_under) {
            // The users have changed meanwhile, so either set may have applied. (Their digest may
            // be the same again.)
            return;
        }
        let (client, user) = (client as u32, &name_of(number));
        let command = CarriedOut { client, user, writes, digest: sent_under.1 };
        self.checkers.carried_out(Moment(self.now), &command);
    }

    /// A node closes a client's connection.
    pub(in crate::world) fn connection_closed(&mut self, client: ClientId) {
        let client = client.0 as usize;
        if let Some(number) = self.clients[client].user
            && let Some((_, digest)) = self.users_in_force(client)
            && self.checkers.has_user(digest, &name_of(number)) == Some(false)
        {
            self.counts.coverage.reach(Situation::UserRemovedInUse);
        }
        if self.clients[client].works && self.waits(client) {
            self.popped.outcome_lost();
        }
        self.disconnect_client(client);
    }
}

fn name_of(number: u8) -> String {
    format!("u{number}")
}
