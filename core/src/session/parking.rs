//! Parked commands: those that have their place among the replies, and hold back all later commands
//! of their client.
//!
//! **Invariant: a client has at most one parked command, and only the reason that has parked it
//! resumes it.** [`Parked`] is only a tag. The state of the command stays with its owner, because
//! that may outlive it: a pop puts its element back, and a backup waits for the next page.
//!
//! The commands of an EXEC that run one by one wait here too. They begin before any later command.

use alloc::collections::VecDeque;

use crate::command::connection::Other;
use crate::ids::ClientId;
use crate::message::Ticket;
use crate::session::{Client, Sessions, State};

/// Why a command is parked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Parked {
    /// BLPOP or a relative waits for an element.
    Element,
    /// WAIT or WAITAOF counts replicas.
    Replicas,
    /// A password is being hashed, or the users are being fetched.
    Login,
    /// ACL SETUSER or DELUSER waits for its write, since later commands depend on the users.
    Users,
    /// A change of the users, the settings or the pause waits until it holds on all nodes.
    Everywhere,
    /// The driver writes the backup of SAVE.
    Save,
    /// BACKUP waits for its moment, or for a page.
    Backup,
    /// CLIENT TRACKING waits for its feeds, or for the engine of its target.
    Tracking,
    /// INFO waits until the keys of other nodes are counted.
    Census,
    /// WATCH waits for the versions of its keys.
    Watch,
    /// EXEC waits for its write, and then runs its commands without keys.
    Exec,
    /// A command or transaction runs across partitions.
    Across,
    /// The first commands of a pipeline run as one EXEC of their partition.
    Pipeline,
    /// A command across eventual partitions waits for one of its stages.
    Stage,
    /// KEYRANGE waits for a round of steps, or for its turn to begin one.
    Range,
    /// SCAN waits for a step, and may go on in the next partition.
    Scan,
    /// A command on a search index waits for a round, or for the time to begin one.
    Search,
}

impl Parked {
    /// Whether the reply of the partitions goes to the owner of the command instead of the client.
    fn catches_reply(self) -> bool {
        matches!(
            self,
            Self::Watch
                | Self::Exec
                | Self::Across
                | Self::Pipeline
                | Self::Stage
                | Self::Users
                | Self::Range
                | Self::Scan
                | Self::Search
        )
    }

    /// Whether the command begins only once all earlier replies of its client are out. Its owner
    /// gets a notice then.
    fn follows_replies(self) -> bool {
        matches!(
            self,
            Self::Element
                | Self::Replicas
                | Self::Save
                | Self::Backup
                | Self::Across
                | Self::Range
                | Self::Search
        )
    }

    /// Whether the client counts as blocked, as in Redis. That may last any time.
    fn blocks(self) -> bool {
        matches!(self, Self::Element | Self::Replicas)
    }
}

/// What holds back the next command of a client.
#[derive(Debug, Default)]
pub(super) struct Parking {
    command: Option<(Ticket, Parked)>,
    /// Whether that command still waits for earlier replies.
    pub(super) is_behind: bool,
    /// The commands of its EXEC that have not begun, each with its place among the replies.
    rest: VecDeque<(Other, Ticket)>,
    rest_bytes: usize,
}

impl Parking {
    pub(super) fn memory(&self) -> usize {
        self.rest_bytes
    }
}

impl Client {
    /// Whether its next command has to wait for a parked or kept one, or for the rest of an EXEC.
    #[inline]
    pub(crate) fn is_held(&self) -> bool {
        self.parking.command.is_some() || !self.parking.rest.is_empty() || self.keeping.holds()
    }

    pub(super) fn parked_ticket(&self) -> Option<Ticket> {
        self.parking.command.map(|(ticket, _)| ticket)
    }

    /// Whether it awaits the reply to a change of its own. That reply precedes any close.
    pub(crate) fn awaits_change(&self) -> bool {
        matches!(self.parked(), Some(Parked::Users | Parked::Everywhere))
    }

    /// The reason of its parked command.
    pub(crate) fn parked(&self) -> Option<Parked> {
        self.parking.command.map(|(_, reason)| reason)
    }
}

impl Sessions {
    /// Parks an open command. Later commands of its client wait until it is resumed.
    pub(crate) fn park(&mut self, ticket: Ticket, reason: Parked) {
        let slot = self.slot(ticket).expect("only an open command is parked");
        if reason.catches_reply() {
            slot.state = State::Caught;
        }
        let client = self.client_mut(ticket.client).expect("it has a slot");
        let before = client.parking.command.replace((Ticket { part: 0, ..ticket }, reason));
        assert_eq!(before, None, "{reason:?} has begun behind a parked command");
        client.connection.blocked = reason.blocks();
        client.parking.is_behind = reason.follows_replies();
        self.resumed.remove(&ticket.client);
        self.review_behind(ticket.client);
    }

    /// Ends that. The owner then answers the command, sends it on, or parks it again.
    pub(crate) fn resume(&mut self, ticket: Ticket, reason: Parked) {
        let client = self.client_mut(ticket.client).expect("its owner hears when a client leaves");
        let parked = client.parking.command.take();
        assert_eq!(
            parked,
            Some((Ticket { part: 0, ..ticket }, reason)),
            "only its owner resumes a command"
        );
        client.connection.blocked = false;
        client.parking.is_behind = false;
        if !client.parking.rest.is_empty() {
            self.resumed.insert(ticket.client);
        }
        self.notices.remove(&ticket.client);
    }

    /// Gives the notice if a parked command has waited for earlier replies, and all are out.
    pub(super) fn review_behind(&mut self, id: ClientId) {
        let Some(client) = self.client_mut(id).filter(|it| it.parking.is_behind) else { return };
        let (ticket, _) = client.parking.command.expect("only a parked command is behind");
        if client.is_next(ticket) {
            client.parking.is_behind = false;
            self.notices.insert(id);
        }
    }

    /// Takes a notice: all replies before this parked command are out.
    #[inline]
    pub(crate) fn take_notice(&mut self) -> Option<(Ticket, Parked)> {
        let id = self.notices.pop_first()?;
        self.client(id).expect("a notice ends with its client").parking.command
    }

    /// Whether the engine has to take a notice, to go on with an EXEC, or to resend a command.
    #[inline]
    pub(crate) fn has_work(&self) -> bool {
        !self.notices.is_empty() || !self.resumed.is_empty() || self.ready_to_resend().is_some()
    }

    /// The reason of the parked command of a client.
    pub(crate) fn parked(&self, client: ClientId) -> Option<Parked> {
        self.client(client)?.parked()
    }

    /// Takes the commands of an EXEC that run one by one.
    pub(crate) fn leave_rest(&mut self, id: ClientId, rest: VecDeque<(Other, Ticket)>) {
        let client = self.client_mut(id).expect("its EXEC is open");
        assert!(!client.is_held(), "an EXEC has ended behind a parked command");
        client.parking.rest_bytes = rest.iter().map(|(other, _)| other.args.len()).sum();
        client.parking.rest = rest;
        self.resumed.insert(id);
    }

    /// A client whose EXEC can go on.
    #[inline]
    pub(crate) fn resumed(&self) -> Option<ClientId> {
        self.resumed.first().copied()
    }

    /// The next command of a client's EXEC, unless an earlier one is parked.
    pub(crate) fn next_in_exec(&mut self, id: ClientId) -> Option<(Other, Ticket)> {
        let parking = &mut self.client_mut(id).expect("its EXEC is open").parking;
        if parking.command.is_some() {
            return None;
        }
        let next = parking.rest.pop_front();
        parking.rest_bytes -= next.as_ref().map_or(0, |(other, _)| other.args.len());
        if parking.rest.is_empty() {
            parking.rest = VecDeque::new();
            self.resumed.remove(&id);
        }
        next
    }
}
