//! One shard of the source, and the search for its primary after a failover.
//!
//! **Invariant: a shard moves only to a server that its cluster or its Sentinels name, or that
//! continues its replication history.** So a stranger at the address of a former replica is never
//! followed.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{sleep, spawn};
use std::time::Duration;

use super::sentinel::Sentinels;
use super::source::Slots;
use super::{PROBE, Server, TIMEOUT};
use crate::app::connect::info::Info;
use crate::app::connect::resp::{Connection, unexpected};

/// Time between two looks at the replicas of a shard.
const WATCH_EVERY: Duration = Duration::from_secs(2);
/// Further servers that a shard remembers. The oldest one is forgotten first.
const MAX_OTHERS: usize = 16;
/// A replica hears its primary every 10 s. After this many seconds of silence, it is stale.
const SILENT_S: u64 = 25;

/// A primary and its replicas. Clones share what they learn.
#[derive(Clone, Debug)]
pub(super) struct Shard {
    pub(super) slots: Slots,
    known: Arc<Mutex<Known>>,
}

/// Who decides which server is the primary.
#[derive(Clone, Debug)]
pub(super) enum Authority {
    /// The shard stays with the replica that the operator has named, until that is promoted.
    Operator,
    /// The replication IDs.
    History,
    /// Redis Cluster: any of its servers that has the role.
    Cluster,
    Sentinels(Sentinels),
}

#[derive(Clone, Debug)]
struct Known {
    current: Server,
    /// Its replication ID at the last contact.
    id: Option<String>,
    /// Servers that were its replicas or its primary.
    others: Vec<Server>,
    authority: Authority,
}

/// A connection, and what its server has said about replication.
#[derive(Debug)]
pub(super) struct Contact {
    pub(super) connection: Connection,
    server: Server,
    info: Info,
}

impl Shard {
    pub(super) fn new(
        slots: Slots,
        current: Server,
        others: Vec<Server>,
        authority: Authority,
    ) -> Self {
        Self { slots, known: Arc::new(Mutex::new(Known { current, id: None, others, authority })) }
    }

    /// The address of the server that was reached last.
    pub(super) fn address(&self) -> String {
        self.known().current.address()
    }

    pub(super) fn blame(&self, error: &io::Error) -> io::Error {
        self.known().current.blame("source", error)
    }

    /// Connects to the current primary, or else to the server that was reached last.
    pub(super) fn contact(&self) -> io::Result<Contact> {
        let known = self.known().clone();
        let contact = known.search()?;
        self.known().learn(&contact);
        contact.connection.set_timeout(TIMEOUT)?;
        Ok(contact)
    }

    /// Fails if the shard has moved away from this address, so that its user reconnects.
    pub(super) fn check_stays_at(&self, address: &str) -> io::Result<()> {
        if self.address() == address {
            return Ok(());
        }
        let text = format!("it has replaced {address} as the primary");
        Err(io::Error::new(io::ErrorKind::ConnectionAborted, text))
    }

    /// Keeps learning the replicas, because a dead primary cannot name them.
    pub(super) fn watch(&self) {
        let shard = self.clone();
        spawn(move || {
            loop {
                sleep(WATCH_EVERY);
                // The thread that copies the shard reports an outage.
                _ = shard.contact();
            }
        });
    }

    /// The replication ID and offset of its latest write.
    pub(super) fn head(&self) -> io::Result<(String, u64)> {
        let contact = self.contact().map_err(|error| self.blame(&error))?;
        let head = contact.field("master_replid").map(str::to_owned).zip(contact.offset());
        head.ok_or_else(|| self.blame(&unexpected()))
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Known {
    fn search(&self) -> io::Result<Contact> {
        if let Authority::Sentinels(sentinels) = &self.authority
            && let Ok((host, port)) = sentinels.primary()
        {
            return Contact::open(&self.current.at(&host, port), PROBE);
        }
        if matches!(self.authority, Authority::Operator) {
            return Contact::open(&self.current, TIMEOUT);
        }
        let current =
            Contact::open(&self.current, if self.others.is_empty() { TIMEOUT } else { PROBE });
        let id = self.id.as_deref();
        let is_unchanged = |it: &Contact| id.is_none_or(|id| it.field("master_replid") == Some(id));
        if current.as_ref().is_ok_and(|it| it.is_primary() && is_unchanged(it)) {
            return current;
        }
        let named = current.as_ref().ok().and_then(Contact::primary);
        let is_heir = |it: &Contact| {
            let is_trusted = matches!(self.authority, Authority::Cluster);
            it.is_primary() && (is_trusted || id.is_some_and(|id| it.continues(id)))
        };
        let others =
            self.others.iter().chain(&named).filter_map(|it| Contact::open(it, PROBE).ok());
        // A primary that has restarted may have lost writes that its promoted replica has.
        let rank = |it: &Contact| (it.is_primary(), id.map(|id| it.continues(id)), it.offset());
        match (others.filter(is_heir).max_by_key(rank), current) {
            (Some(heir), Ok(current)) if rank(&current) >= rank(&heir) => Ok(current),
            (Some(heir), _) => Ok(heir),
            (None, current) => current,
        }
    }

    fn learn(&mut self, contact: &Contact) {
        let former = std::mem::replace(&mut self.current, contact.server.clone());
        for server in [former].into_iter().chain(contact.primary()).chain(contact.replicas()) {
            self.others.retain(|it| it.address() != server.address());
            self.others.extend((server.address() != self.current.address()).then_some(server));
        }
        self.others.retain(|it| it.address() != self.current.address());
        self.others.drain(..self.others.len().saturating_sub(MAX_OTHERS));
        self.id = contact.field("master_replid").map(str::to_owned);
        if contact.is_primary() && matches!(self.authority, Authority::Operator) {
            self.authority = Authority::History;
        }
    }
}

impl Contact {
    fn open(server: &Server, timeout: Duration) -> io::Result<Self> {
        let mut connection = server.connect_within(timeout)?;
        let info = connection.info_if_any("replication")?;
        Ok(Self { connection, server: server.clone(), info })
    }

    pub(super) fn address(&self) -> String {
        self.server.address()
    }

    pub(super) fn field(&self, name: &str) -> Option<&str> {
        self.info.get(name).map(String::as_str)
    }

    pub(super) fn is_primary(&self) -> bool {
        self.field("role") != Some("slave")
    }

    /// Whether it has the history of this replication ID, at least in part.
    pub(super) fn continues(&self, id: &str) -> bool {
        ["master_replid", "master_replid2"].into_iter().any(|name| self.field(name) == Some(id))
    }

    /// Fails if it is a replica that does not get the writes of its primary.
    pub(super) fn check_fresh(&self) -> io::Result<()> {
        let silence = self.field("master_last_io_seconds_ago").and_then(|it| it.parse().ok());
        let is_linked = self.field("master_link_status") == Some("up") && silence <= Some(SILENT_S);
        if self.is_primary() || is_linked {
            return Ok(());
        }
        let primary = self.primary().map_or_else(String::new, |it| format!(" {}", it.address()));
        Err(io::Error::other(format!(
            "this replica has lost its primary{primary}, so it may lack writes: repair the link, or \
             name the primary"
        )))
    }

    fn offset(&self) -> Option<u64> {
        self.field("master_repl_offset")?.parse().ok()
    }

    fn primary(&self) -> Option<Server> {
        self.relative(self.field("master_host")?, self.field("master_port")?)
    }

    fn replicas(&self) -> impl Iterator<Item = Server> {
        let lines = (0..).map_while(|number| self.field(&format!("slave{number}")));
        lines.filter_map(|line| {
            let part = |name| line.split(',').find_map(|it| it.strip_prefix(name));
            self.relative(part("ip=")?, part("port=")?)
        })
    }

    /// A follower announces no port.
    fn relative(&self, host: &str, port: &str) -> Option<Server> {
        Some(self.server.at(host, port.parse().ok().filter(|port| *port != 0)?))
    }
}
