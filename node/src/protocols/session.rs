//! The engine sessions of one connection. Requests with the same login share a session.

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, PoisonError};

use axum::http::{HeaderMap, HeaderValue, Uri, header};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use driftless_core::command::connection::is_password;

use super::context::Context;
use crate::bounds::Bounds;
use crate::local_client::{CommandError, Login, Session};
use crate::memory::Meter;
use crate::status::{NodeStatus, PageClient};

/// The header, or metadata of gRPC, with the acknowledgement level of a request.
const ACK: &str = "ack";
/// The header that marks the requests of the status page.
pub(super) const OF_PAGE: &str = "driftless-page";
/// Idle sessions of one connection.
const MAX_IDLE: usize = 16;

/// The sessions of one connection, whose requests may run one after the other or at once.
#[derive(Debug)]
pub(super) struct Sessions {
    context: Arc<Context>,
    addresses: (String, String),
    pub(super) meter: Arc<Meter>,
    /// Sessions that no request uses, each with its owner.
    idle: Mutex<Vec<(Owner, Session)>>,
}

/// The client for which a session was opened.
#[derive(Debug, Default)]
struct Owner {
    login: Option<Login>,
    /// Present if that client is the status page.
    _page: Option<PageClient>,
}

/// A session for the duration of one request.
#[derive(Debug)]
pub(super) struct SessionGuard<'a> {
    sessions: &'a Sessions,
    owner: Owner,
    session: Option<Session>,
}

impl Sessions {
    pub(super) fn new(context: Arc<Context>, peer: SocketAddr, local: SocketAddr) -> Self {
        let meter = Meter::new(&context.runtime_settings.memory, peer);
        Self::with_meter(context, peer, local, meter)
    }

    /// The same for a connection that has its meter already.
    pub(super) fn with_meter(
        context: Arc<Context>,
        peer: SocketAddr,
        local: SocketAddr,
        meter: Arc<Meter>,
    ) -> Self {
        let addresses = (peer.to_string(), local.to_string());
        Self { context, addresses, meter, idle: Mutex::default() }
    }

    /// The status of the node.
    pub(super) fn status(&self) -> &Arc<NodeStatus> {
        &self.context.status
    }

    /// Returns a session with the login and the acknowledgement level in the headers of a request.
    pub(super) async fn session(
        &self,
        headers: &HeaderMap,
    ) -> Result<SessionGuard<'_>, CommandError> {
        let mut session = self.with_login(headers).await?;
        session.set_ack(headers.get(ACK).map(HeaderValue::as_bytes)).await?;
        Ok(session)
    }

    async fn with_login(&self, headers: &HeaderMap) -> Result<SessionGuard<'_>, CommandError> {
        let login = login(headers)?;
        let known = self.take(login.as_ref());
        let (owner, mut session) = match known {
            Some(known) => known,
            None => self.open(login, headers.contains_key(OF_PAGE)).await?,
        };
        session.begin_response(&self.meter);
        Ok(SessionGuard { sessions: self, owner, session: Some(session) })
    }

    /// Checks that the headers authenticate a client. Requests that need no engine use this.
    pub(super) async fn allow(&self, headers: &HeaderMap) -> Result<(), CommandError> {
        self.session(headers).await?.check_login().await
    }

    /// Checks the login in the headers before a body is read. Later requests of the connection
    /// with the same login cost no command.
    pub(super) async fn admit(&self, headers: &HeaderMap) -> Result<(), CommandError> {
        self.with_login(headers).await?.admit().await
    }

    /// The largest request and the largest result.
    pub(super) fn bounds(&self) -> Bounds {
        self.context.runtime_settings.bounds()
    }

    fn take(&self, login: Option<&Login>) -> Option<(Owner, Session)> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        // The engine closes the sessions of users that were changed or deleted.
        idle.retain_mut(|(_, session)| session.is_open());
        let at = idle.iter().position(|(owner, _)| owner.login.as_ref() == login)?;
        Some(idle.swap_remove(at))
    }

    async fn open(
        &self,
        login: Option<Login>,
        is_page: bool,
    ) -> Result<(Owner, Session), CommandError> {
        let (peer, local) = self.addresses.clone();
        let page = is_page.then(|| self.context.status.page_clients.add(&peer));
        let mut session = self.context.local_clients.open(peer, local);
        if let Some(login) = &login {
            session.run_uncounted(&["AUTH", &login.user, &login.password]).await?;
        }
        Ok((Owner { login, _page: page }, session))
    }
}

const HELD: &str = "the session is returned only when the guard is dropped";

impl Deref for SessionGuard<'_> {
    type Target = Session;

    fn deref(&self) -> &Session {
        self.session.as_ref().expect(HELD)
    }
}

impl DerefMut for SessionGuard<'_> {
    fn deref_mut(&mut self) -> &mut Session {
        self.session.as_mut().expect(HELD)
    }
}

impl Drop for SessionGuard<'_> {
    fn drop(&mut self) {
        let meter = &self.sessions.meter;
        self.end_response(meter);
        let session = self.session.take().filter(Session::is_in_step);
        let mut idle = self.sessions.idle.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(session) = session
            && idle.len() < MAX_IDLE
        {
            idle.push((std::mem::take(&mut self.owner), session));
        }
    }
}

/// Adds the parameter `ack` of a request to its headers.
pub(super) fn with_ack(mut headers: HeaderMap, uri: &Uri) -> HeaderMap {
    let level =
        uri.query().and_then(|query| query.split('&').find_map(|it| it.strip_prefix("ack=")));
    if let Some(level) = level.and_then(|level| HeaderValue::from_str(level).ok()) {
        headers.insert(ACK, level);
    }
    headers
}

/// Whether the headers have the password of the settings. That can be checked without the users.
pub(super) fn has_password(headers: &HeaderMap, password: &str) -> bool {
    let given = login(headers).ok().flatten();
    given.is_some_and(|it| is_password(it.password.as_bytes(), password.as_bytes()))
}

/// The login in a header, by Basic or Bearer authentication.
fn login(headers: &HeaderMap) -> Result<Option<Login>, CommandError> {
    let Some(given) = headers.get(header::AUTHORIZATION) else { return Ok(None) };
    let wrong = || CommandError::Invalid("ERR the Authorization header is malformed".to_owned());
    let (scheme, rest) =
        given.to_str().ok().and_then(|text| text.split_once(' ')).ok_or_else(wrong)?;
    let text = match scheme.to_ascii_lowercase().as_str() {
        "bearer" => rest.trim().to_owned(),
        "basic" => {
            let bytes = BASE64_STANDARD.decode(rest.trim()).map_err(|_| wrong())?;
            let text = String::from_utf8(bytes).map_err(|_| wrong())?;
            if text.contains(':') { text } else { return Err(wrong()) }
        }
        _ => return Err(wrong()),
    };
    let (user, password) = text.split_once(':').unwrap_or(("", &text));
    Ok(Some(Login::new(user, password)))
}
