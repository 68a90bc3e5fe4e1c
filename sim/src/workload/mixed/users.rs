//! Clients that manage the users of the cluster, and log in as one of them.

use crate::check::Moment;
use crate::check::acl_enforced::CarriedOut;
use crate::connections::Clients;
use crate::connections::client::Pending;
use crate::connections::commands::UsersInForce;
use crate::workload::eventual::EventualReply;
use crate::workload::mixed::collections::use_collection;
use crate::workload::mixed::other_commands::OnReply;
use crate::workload::mixed::transactions::is_counting;

/// Creates, changes or removes a user, or logs in as one.
pub(super) fn send_user_command(client: usize, clients: &mut Clients<'_>) {
    let rng = &mut clients.machines.rngs.workload;
    let number = rng.up_to(2) as u8;
    let user = name_of(number);
    let password = format!("p{}", rng.up_to(1));
    let added = format!(">{password}");
    let removed = format!("<{password}");
    let (words, on_reply): (&[&str], _) = match rng.up_to(9) {
        0 | 1 => (&["ACL", "SETUSER", &user, "on", &added, "~*", "+@all"], OnReply::Nothing),
        2 => (&["ACL", "SETUSER", &user, &removed, "-@write"], OnReply::Nothing),
        3 => (&["ACL", "SETUSER", &user, "off", "resetpass"], OnReply::Nothing),
        4 => (&["ACL", "DELUSER", &user], OnReply::Nothing),
        5 => (&["ACL", "USERS"], OnReply::Nothing),
        6 => (&["RESET"], OnReply::LoggedIn(None)),
        _ => (&["AUTH", &user, &password], OnReply::LoggedIn(Some(number))),
    };
    if words == ["RESET"] && is_counting(client, clients) {
        // The server would forget the watched key.
        return;
    }
    let parts: Vec<_> = words.iter().map(|word| word.as_bytes()).collect();
    clients.send_unrecorded(client, &parts, on_reply);
    if words == ["RESET"] {
        clients.choose_ack(client);
    }
    if words[0] == "ACL" && clients.options.workload.collections > 0 {
        // Both commands may share an entry, which then may take several turns.
        use_collection(client, clients);
    }
}

/// Checks a completed command against the permissions of its user. `sent_under`: the users in
/// force when it was sent.
pub(crate) fn check_permissions(
    client: usize,
    sent_under: UsersInForce,
    command: &Pending,
    clients: &mut Clients<'_>,
) {
    let writes = match (command.tag(), command.operations) {
        (Some(EventualReply::Known { writes, .. }), _) => writes,
        (_, (_, 0)) => return,
        (_, (first, _)) => !clients.checkers.history().operation(first).kind.is_read(),
    };
    let Some(number) = clients.connections[client].user else { return };
    if clients.users_in_force(client) != Some(sent_under) {
        // The users have changed meanwhile, so either set may have applied. (Their digest may
        // be the same again.)
        return;
    }
    let client = client as u32;
    let user = &name_of(number);
    let command = CarriedOut { client, user, writes, digest: sent_under.1 };
    clients.checkers.carried_out(Moment(clients.machines.now), &command);
}

pub(crate) fn name_of(number: u8) -> String {
    format!("u{number}")
}
