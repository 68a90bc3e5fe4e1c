//! Holds the writes of HTTP and lines until the node knows the users, and refuses those whose
//! client has closed meanwhile. That client has given up, and may have sent its write elsewhere.
//!
//! An engine does the same for Redis clients. But it sees no socket of these listeners.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::context::Context;
use super::hang_up::HangUp;
use crate::local_client::CommandError;
use crate::settings::Settings;
use crate::status::NodeStatus;

const LOOK_EVERY: Duration = Duration::from_millis(20);
/// Engines wait this much longer than the timeout, for the users that another node has stored.
const BEYOND_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Begins to hold writes, until [`release`] ends that.
pub(crate) fn hold(status: &NodeStatus, settings: &Settings) {
    // A lone node knows its users in a moment, and `echo SET a 1 | nc` has to work there.
    if settings.shared.total_nodes > 1 || settings.membership.joined {
        status.early_clients.begin();
    }
}

/// Waits until a write of this client may run.
pub(super) async fn admit(status: &NodeStatus, client: &HangUp) -> Result<(), CommandError> {
    if status.early_clients.has_given_up(client.early()).await {
        let why = "LOADING The client has closed its connection before this node could serve it";
        return Err(CommandError::Unavailable(why.to_owned()));
    }
    Ok(())
}

/// Lets the held writes go on once the engines know the users, or have stopped waiting for them.
pub(super) async fn release(context: Arc<Context>) {
    let status = &context.status;
    let timeout = Duration::from_millis(context.settings.own.patience_ms);
    let until = Instant::now() + timeout + BEYOND_REQUEST_TIMEOUT;
    while !status.early_clients.is_over() {
        context.local_clients.refresh_status().await;
        let knows_users = status.engines().iter().all(|it| it.knows_users);
        if knows_users || status.has_eventual_listeners() || Instant::now() >= until {
            return status.early_clients.end();
        }
        sleep(LOOK_EVERY).await;
    }
}
