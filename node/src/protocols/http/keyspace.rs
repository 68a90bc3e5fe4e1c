//! Requests for another keyspace than that of the listeners.

use driftless_core::Keyspace;
use driftless_core::ids::KEYSPACES;

use super::problem::Problem;
use crate::local_client::{CommandError, Session};
use crate::status::KEYSPACE_OF_LISTENERS;

/// The keyspace with the number in a query.
pub(super) fn numbered(number: u8) -> Result<Keyspace, Problem> {
    if number >= KEYSPACES {
        return Err(Problem::bad_request(format!("keyspace must be below {KEYSPACES}")));
    }
    Ok(Keyspace(number))
}

/// Selects a keyspace. The caller must [`leave`] it, even after an error, because later requests
/// of the connection use the session too.
pub(super) async fn enter(session: &mut Session, keyspace: Keyspace) -> Result<(), CommandError> {
    switch(session, KEYSPACE_OF_LISTENERS, keyspace).await
}

pub(super) async fn leave(session: &mut Session, keyspace: Keyspace) -> Result<(), CommandError> {
    switch(session, keyspace, KEYSPACE_OF_LISTENERS).await
}

async fn switch(session: &mut Session, from: Keyspace, to: Keyspace) -> Result<(), CommandError> {
    if from != to {
        session.run_uncounted(&["SELECT", &to.0.to_string()]).await?;
    }
    Ok(())
}
