//! The settings on which a start depends.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::greeting::Greeting;
use super::reasons::Difference;
use crate::ids::NodeId;

/// A founding needs this many of the first founders, which vote on the ring.
pub(super) const RING_VOTERS: u32 = 3;

/// When a founder with an empty directory takes part in a founding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Founding {
    /// Unless a peer shows a cluster. A silent peer holds nothing up.
    Auto,
    /// Once every peer has answered, and none shows a cluster.
    #[default]
    Unanimous,
    /// After an [`Order`](super::Order) of the operator.
    Explicit,
}

impl Founding {
    /// The value of the setting.
    pub fn name(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Unanimous => "unanimous",
            Self::Explicit => "explicit",
        }
    }

    /// The inverse of [`Founding::name`], in any case.
    pub fn named(name: &str) -> Option<Self> {
        let all = [Self::Auto, Self::Unanimous, Self::Explicit];
        all.into_iter().find(|it| it.name().eq_ignore_ascii_case(name))
    }
}

/// The settings that all nodes of a cluster have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedSettings {
    name: String,
    founders: u32,
    listed: Vec<(&'static str, String)>,
}

impl SharedSettings {
    /// `listed` has all settings by name, the first two included. Of several that differ, an error
    /// names the earliest.
    pub fn new(name: String, founders: u32, listed: Vec<(&'static str, String)>) -> Self {
        Self { name, founders, listed }
    }

    /// The number of nodes that found the cluster.
    pub fn founders(&self) -> u32 {
        self.founders
    }

    pub(super) fn has_name_of(&self, other: &Self) -> bool {
        self.name == other.name
    }

    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.listed.iter().find(|(own, _)| *own == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn difference(&self, other: &Self) -> Option<Difference> {
        other.contradicts(&self.listed)
    }

    /// The first of some settings that has another value here.
    pub(super) fn contradicts(&self, settings: &[(&'static str, String)]) -> Option<Difference> {
        settings.iter().find_map(|(name, ours)| {
            let theirs = self.value(name).filter(|theirs| theirs != ours)?;
            Some(Difference { name, ours: ours.clone(), theirs: theirs.into() })
        })
    }
}

/// What the settings of a node say about its start.
#[derive(Clone, Debug)]
pub struct StartConfig {
    /// Its number, or the default one.
    pub node: NodeId,
    /// The address at which other nodes reach it.
    pub address: SocketAddr,
    /// Its settings for the whole cluster.
    pub settings: SharedSettings,
    /// Its peers, by name or address.
    pub peers: Vec<String>,
    /// Whether the operator has chosen them. The default ones are all on this machine.
    pub names_peers: bool,
    /// When it founds.
    pub founding: Founding,
}

impl StartConfig {
    /// A node without peers.
    pub fn new(node: NodeId, address: SocketAddr, settings: SharedSettings) -> Self {
        Self {
            node,
            address,
            settings,
            peers: Vec::new(),
            names_peers: false,
            founding: Founding::default(),
        }
    }

    /// Whether a node has the ring of a cluster that this one could have founded.
    pub(super) fn could_have_founded(&self, theirs: &Greeting) -> bool {
        theirs.ring.is_founded()
            && theirs.settings.has_name_of(&self.settings)
            && theirs.settings.founders == self.settings.founders
    }

    /// Whether a founding can do without this member.
    pub(super) fn is_later(&self, member: &Greeting) -> bool {
        member.node.0 > self.settings.founders.min(RING_VOTERS)
    }

    /// Whether a node may have outlived the founders that this one would found a cluster with.
    pub(super) fn may_survive(&self, theirs: &Greeting) -> bool {
        self.could_have_founded(theirs) && theirs.ring.has_first && self.is_later(theirs)
    }
}
