//! The claim on a data directory. A directory belongs to one process, and forever to one node of
//! one cluster.
//!
//! It stores the settings that decide which node holds which keys. With other settings, a node
//! could take itself for a majority over partitions of several nodes.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use driftless_core::ring::Level;
use driftless_core::start::Refusal;
use driftless_core::{EngineId, NodeId};
use serde::{Deserialize, Serialize};

use super::CLUSTER_FILE;
use super::drafts::refuse_unfinished;
use super::errors::check_access;
use super::guard::Watched;
use super::past::Past;
use super::private::{create_directory, private_draft, private_file};
use super::rescue::{Rescue, refuse_beside_rescue, report_rescue};
use super::retention::{Policy, Retention};
use super::spare;
use super::synced::{HadLog, prepare_folders};
use super::{Directory, Disk, Disks, Found, Keeping, engine_folder, with_advice};
use crate::error::NodeError;
use crate::settings::{Flags, MAX_NODES, Membership, Settings, Shared, node_dir, without_return};

/// Version of the directory's layout, at level 0 of the protocol. Each level adds one, so that a
/// release refuses a directory with rings and entries that it cannot read.
const FIRST_FORMAT: u32 = 4;
pub(super) const LOCK: &str = "lock";
pub(crate) const IDENTITY: &str = "node.toml";
/// The number and address of other nodes, one a line.
pub(super) const ADDRESSES: &str = "addresses";
/// An empty file that a node creates once it knows of scheduled backups in its cluster.
pub(super) const HAD_BACKUPS: &str = "had-backups";

/// The slow hashes of the setting `password`, and of the passwords that admit a new node.
pub(crate) const LOGINS: &str = "logins.toml";

/// The part of an [`Identity`] that all versions have.
#[derive(Deserialize)]
struct Layout {
    format: u32,
}

/// The owner of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) format: u32,
    pub(crate) node: u32,
    /// A random number that identifies the directory.
    pub(super) instance: u64,
    #[serde(flatten)]
    pub(super) membership: Membership,
    #[serde(flatten)]
    pub(crate) shared: Shared,
}

impl Identity {
    /// Reads the identity of a directory, if it has one. An emptied file counts as a deleted one.
    pub(crate) fn read(path: &Path) -> Result<Option<Self>, NodeError> {
        let problem = |problem| NodeError::Directory { path: path.to_owned(), problem };
        let text = match fs::read_to_string(path.join(IDENTITY)) {
            Ok(text) if text.is_empty() => return Ok(None),
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => {
                return Err(problem(format!("cannot read {IDENTITY}: {}", with_advice(&error))));
            }
        };
        let unreadable = |error: toml::de::Error| {
            problem(format!("cannot read {IDENTITY}: {}", error.message()))
        };
        let Layout { format } = toml::from_str(&text).map_err(unreadable)?;
        if format == 1 {
            let path = path.display();
            return Err(problem(format!(
                "its format is 1: start its node with node-num and total-nodes to migrate it, or \
                 read its keys with `driftless export {path} --output backup.resp`"
            )));
        }
        let last = format_of(Level::SPOKEN);
        if format > last {
            return Err(problem(format!(
                "its format is {format}, but release {} reads formats up to {last}: start the later \
                 release that wrote it, or load a backup into a new cluster",
                driftless_core::VERSION
            )));
        }
        if !(FIRST_FORMAT..=last).contains(&format) {
            return Err(problem(format!(
                "its format is {format}, but this version uses {FIRST_FORMAT} to {last}: copy the \
                 keys with `driftless cli --save` and `--load`"
            )));
        }
        toml::from_str(&text).map(Some).map_err(unreadable)
    }

    /// Whether the directory has the format of a level, or a later one.
    pub(crate) fn has_level(&self, level: Level) -> bool {
        self.format >= format_of(level)
    }

    pub(crate) fn write(&self, path: &Path) -> io::Result<()> {
        replace(path, IDENTITY, &toml::to_string(self).map_err(io::Error::other)?)
    }

    /// The stored settings by name, as text.
    fn listed(&self) -> impl Iterator<Item = (&'static str, String)> {
        [("node-num", self.node.to_string())].into_iter().chain(self.shared.listed())
    }
}

/// The number of the directory that the text of a `node.toml` belongs to.
pub(super) fn instance_in(text: &str) -> Option<u64> {
    toml::from_str(text).ok().map(|identity: Identity| identity.instance)
}

/// Completes the flags with the settings in the data directory. Fails if a flag differs from them.
/// `None`: the directory is new.
pub fn recall(flags: &Flags) -> Result<Option<(Flags, Membership)>, NodeError> {
    let mut flags = flags.without_ring_settings();
    let path = flags.data_dir();
    let Some(kept) = Identity::read(&path)? else {
        refuse_beside_return(&path)?;
        return Ok(None);
    };
    // Earlier releases have stored the CR of a variable as a part of the name.
    flags.cluster.take_if(|given| without_return(&kept.shared.cluster) == given.as_str());
    for (name, kept) in kept.listed() {
        if let Some(given) = flags.given(name).filter(|given| *given != kept) {
            return Err(NodeError::Kept { name, path, kept, given });
        }
    }
    let total = kept.shared.total_nodes;
    // No flag mentions other nodes, so the user expects a node that serves alone.
    if total > 1 && flags.total_nodes.or(flags.node_num).is_none() && flags.peers.is_none() {
        let whole = path.parent().filter(|above| above.join(CLUSTER_FILE).exists());
        let cluster = whole.map(Path::to_owned);
        return Err(NodeError::OneOfSeveral { path, node: kept.node, total, cluster });
    }
    // A node that has joined finds the others by the addresses in its directory.
    let peers = (kept.node > total).then(Vec::new);
    let flags = flags.or(Flags { node_num: Some(kept.node), peers, ..kept.shared.into() });
    Ok(Some((flags, kept.membership)))
}

/// Earlier releases have made a directory with the CR of a variable in its name. A new node beside
/// that one would hide its keys.
fn refuse_beside_return(path: &Path) -> Result<(), NodeError> {
    let mut beside = path.to_owned();
    beside.as_mut_os_string().push("\r");
    if !matches!(Identity::read(&beside), Ok(Some(_))) {
        return Ok(());
    }
    let problem = format!(
        "{0} holds no node, but \"{0}\\r\" does, whose name ends with a CR: rename that directory",
        path.display()
    );
    Err(NodeError::setting("data-dir", problem))
}

/// For a node with peers and without a number: a default directory that such a node has left.
/// Returns the number, and the lock for [`Claim::holding`].
pub fn vacant_directory(flags: &Flags) -> Option<(u32, File)> {
    let founders = flags.founders();
    let ranked = (1..=MAX_NODES).filter_map(|node| {
        let total = Identity::read(&node_dir(node)).ok()??.shared.total_nodes;
        let rank = match node {
            // The only peer is node 1 itself.
            1 if founders == Some(1) => return None,
            1 if founders == Some(total) => 0,
            1 => 2,
            _ if node > total => 1,
            _ => return None,
        };
        Some((rank, node))
    });
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_unstable();
    ranked.into_iter().find_map(|(_, node)| {
        let lock = OpenOptions::new().write(true).open(node_dir(node).join(LOCK)).ok()?;
        lock.try_lock().ok().map(|()| (node, lock))
    })
}

/// Gives a data directory the format of a level, unless it has that or a later one.
pub(super) fn raise_format(path: &Path, level: Level) -> io::Result<()> {
    change_identity(path, |identity| identity.format = identity.format.max(format_of(level)))
}

/// Rewrites the identity of a directory, if it has one and the change has an effect.
fn change_identity(path: &Path, change: impl FnOnce(&mut Identity)) -> io::Result<()> {
    /// All engines of a node raise the format at about the same time.
    static CHANGING: Mutex<()> = Mutex::new(());
    let _alone = CHANGING.lock().unwrap_or_else(PoisonError::into_inner);
    let Some(before) = Identity::read(path).map_err(io::Error::other)? else { return Ok(()) };
    let mut identity = before.clone();
    change(&mut identity);
    if identity != before {
        identity.write(path)?;
        spare::refresh(path);
    }
    Ok(())
}

/// Gives a data directory a number of engines, with its lock and a place for remarks.
pub type SetEngines = fn(&Path, u8, Option<&File>, &mut dyn FnMut(&str)) -> Result<(), NodeError>;

/// A claim on a data directory, held until it is dropped.
#[derive(Debug)]
pub struct Claim {
    path: PathBuf,
    pub(super) identity: Identity,
    lock: Option<File>,
    policy: Policy,
    retention: Option<Arc<Retention>>,
    set_engines: Option<SetEngines>,
    changes_engines: bool,
    accepts_loss: bool,
    past: Past,
    watched: Option<Arc<Watched>>,
}

impl Claim {
    /// A claim that does not hold the directory yet.
    pub fn new(settings: &Settings) -> Self {
        let level =
            if settings.shared.eventual.is_empty() { Level::FIRST } else { Level::EVENTUAL };
        let identity = Identity {
            format: format_of(level.max(level_of(settings.membership))),
            node: settings.node.0,
            instance: 0,
            membership: settings.membership,
            shared: settings.shared.clone(),
        };
        Self {
            path: settings.own.data_dir.clone(),
            identity,
            lock: None,
            policy: Policy::default(),
            retention: None,
            set_engines: None,
            changes_engines: false,
            accepts_loss: settings.accept_loss,
            past: Past::default(),
            watched: None,
        }
    }

    /// The same claim, with the lock that [`vacant_directory`] has taken, if any.
    #[must_use]
    pub fn holding(self, lock: Option<File>) -> Self {
        Self { lock, ..self }
    }

    /// The same claim, which also takes a directory with another number of engines, and changes
    /// that. So a start that is refused before the claim has rewritten nothing.
    #[must_use]
    pub fn with_any_engines(self, set_engines: SetEngines) -> Self {
        Self { set_engines: Some(set_engines), ..self }
    }

    fn problem(&self, problem: impl Into<String>) -> NodeError {
        NodeError::Directory { path: self.path.clone(), problem: problem.into() }
    }

    fn failed(&self, what: &str) -> impl Fn(io::Error) -> NodeError + use<> {
        let path = self.path.clone();
        let what = what.to_owned();
        move |error| NodeError::Directory {
            path: path.clone(),
            problem: format!("{what}: {}", with_advice(&error)),
        }
    }

    fn take_lock(&mut self, create: bool) -> Result<(), NodeError> {
        if self.lock.is_none() {
            self.lock = Some(lock_directory(&self.path, create)?);
        }
        Ok(())
    }

    /// Whether the directory belongs to this node already. Fails if it belongs to another one.
    fn check_identity(&mut self) -> Result<bool, NodeError> {
        let Some(mut theirs) = Identity::read(&self.path)? else { return Ok(false) };
        if self.set_engines.is_some() {
            self.changes_engines = theirs.shared.engines != self.identity.shared.engines;
            theirs.shared.engines = self.identity.shared.engines;
        }
        let differs = |((_, kept), (_, given)): &((_, String), (_, String))| kept != given;
        if let Some(((name, kept), (_, given))) =
            theirs.listed().zip(self.identity.listed()).find(differs)
        {
            return Err(NodeError::Kept { name, path: self.path.clone(), kept, given });
        }
        if theirs.membership != self.identity.membership {
            return Err(self.problem("it belongs to another cluster: choose another data-dir"));
        }
        if self.set_engines.is_none() {
            refuse_unfinished(&self.path, theirs.shared.engines)?;
        }
        self.identity.instance = theirs.instance;
        Ok(true)
    }

    /// Reads what the files say about the past. A new `node.toml` beside old logs would belong to
    /// a new cluster, unless it comes from the old one.
    fn check_past(&mut self) -> Result<(), NodeError> {
        let kept = Identity::read(&self.path)?;
        self.past = Past::read(&self.path, kept.as_ref()).map_err(self.failed("cannot list it"))?;
        let has_lost_identity = kept.is_none() && self.past != Past::default();
        let may_begin_anew = self.accepts_loss && !self.past.has_logs;
        if has_lost_identity && !self.identity.membership.joined && !may_begin_anew {
            return Err(self.problem(Refusal::Orphaned.to_string()));
        }
        Ok(())
    }

    fn watched(&mut self) -> io::Result<Arc<Watched>> {
        if let Some(watched) = &self.watched {
            return Ok(watched.clone());
        }
        let history = self.retention().ledger.clone();
        let rescue = Rescue::new(&self.path, self.identity.shared.engines, history)?;
        let watched = Watched::new(&self.path, self.identity.instance, rescue);
        Ok(self.watched.insert(Arc::new(watched)).clone())
    }

    fn settle_engines(&self) -> Result<(), NodeError> {
        let Some(set_engines) = self.set_engines else { return Ok(()) };
        let tell = &mut |text: &str| tracing::warn!("{text}");
        set_engines(&self.path, self.identity.shared.engines, self.lock.as_ref(), tell)
    }

    fn retention(&mut self) -> Arc<Retention> {
        let open = || Retention::open(&self.path, self.identity.shared.engines, self.policy).into();
        self.retention.get_or_insert_with(open).clone()
    }
}

impl Disks for Claim {
    fn peek(&mut self) -> Result<Found, NodeError> {
        if self.path.join(CLUSTER_FILE).exists() {
            let path = self.path.display();
            let problem = format!(
                "{path} holds a whole cluster: start it again (driftless cluster start --data-dir {path}), or name the \
                 directory of one node ({path}/node1)"
            );
            return Err(NodeError::setting("data-dir", problem));
        }
        self.identity.instance = draw()?;
        if self.path.join(LOCK).exists() {
            self.take_lock(false)?;
        }
        check_access(&self.path)?;
        refuse_beside_rescue(&self.path)?;
        let used = self.check_identity()?;
        self.check_past()?;
        let has_risen = Identity::read(&self.path)?.is_some_and(|it| it.has_level(Level::LOWEST));
        Ok(Found { instance: self.identity.instance, used, has_risen })
    }

    fn changes_engines(&self) -> bool {
        self.changes_engines
    }

    fn was_founded(&self) -> bool {
        self.past.had_ring || self.identity.membership.joined || !self.addresses().is_empty()
    }

    fn path(&self) -> Option<&Path> {
        Some(&self.path)
    }

    fn claim(&mut self) -> Result<(), NodeError> {
        // The directory stays if the claim fails: another process may have claimed it meanwhile.
        create_directory(&self.path).map_err(self.failed("cannot create it"))?;
        self.take_lock(true)?;
        let failed = self.failed("cannot write to it");
        self.check_identity()?;
        self.check_past()?;
        let kept = Identity::read(&self.path)?;
        // A folder that was lost stays so, until its engine begins.
        if !self.past.had_ring {
            let engines = kept.as_ref().unwrap_or(&self.identity).shared.engines;
            prepare_folders(&self.path, engines).map_err(&failed)?;
        }
        match kept {
            Some(_) => self.settle_engines()?,
            None => self.identity.write(&self.path).map_err(failed)?,
        }
        spare::refresh(&self.path);
        report_rescue(&self.path);
        Ok(())
    }

    fn retain_for(&mut self, period: Duration, limit: u64) {
        self.policy.period = period;
        self.policy.limit = limit;
        self.retention = None;
    }

    fn retain_after_flush(&mut self, period: Duration) -> Arc<Retention> {
        self.policy.after_flush = period;
        self.retention = None;
        self.retention()
    }

    fn remember(&mut self, keeping: Keeping) -> io::Result<()> {
        keeping.write(&self.path)
    }

    fn had_backups(&self) -> bool {
        self.path.join(HAD_BACKUPS).exists()
    }

    fn note_backups(&mut self) -> io::Result<()> {
        replace(&self.path, HAD_BACKUPS, "")
    }

    fn open(&mut self, engine: EngineId) -> Result<Box<dyn Disk>, NodeError> {
        let failed = self.failed(&format!("cannot open {}", engine_folder(engine)));
        let directory = Directory::as_it_is(&self.path.join(engine_folder(engine)))
            .map_err(&failed)?
            .retaining(self.retention())
            .expecting(HadLog::of(engine, self.past.had_ring));
        let watched = self.watched().map_err(&failed)?;
        Ok(Box::new(directory.watched_by(watched, engine).map_err(failed)?))
    }

    fn addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        let text = fs::read_to_string(self.path.join(ADDRESSES)).unwrap_or_default();
        let pairs = text.lines().filter_map(|line| line.split_once(' '));
        pairs
            .filter_map(|(node, at)| Some((NodeId(node.parse().ok()?), at.parse().ok()?)))
            .collect()
    }

    fn change_membership(&mut self, change: &dyn Fn(&mut Membership)) -> io::Result<()> {
        change_identity(&self.path, |identity| {
            change(&mut identity.membership);
            identity.format = identity.format.max(format_of(level_of(identity.membership)));
        })
    }

    fn keep_addresses(&mut self, addresses: &BTreeMap<NodeId, SocketAddr>) -> io::Result<()> {
        let lines = addresses.iter().map(|(node, at)| format!("{} {at}\n", node.0));
        replace(&self.path, ADDRESSES, &lines.collect::<Vec<_>>().concat())
    }
}

/// Takes a directory for this process. `create`: whether its lock file may be missing.
pub(crate) fn lock_directory(path: &Path, create: bool) -> Result<File, NodeError> {
    let opened = private_file().create(create).open(path.join(LOCK)).map_err(TryLockError::Error);
    opened.and_then(|file| file.try_lock().map(|()| file)).map_err(|error| {
        let problem = match error {
            TryLockError::WouldBlock => {
                "another process uses it: stop that one, or choose another data-dir".to_owned()
            }
            TryLockError::Error(error) => format!("cannot lock it: {}", with_advice(&error)),
        };
        NodeError::Directory { path: path.to_owned(), problem }
    })
}

/// The level that a release must speak to honour a membership.
fn level_of(membership: Membership) -> Level {
    let has_secrets = membership.hash_secret.is_some() || membership.demands_proofs;
    if has_secrets { Level::SECRETS } else { Level::FIRST }
}

pub(super) fn format_of(level: Level) -> u32 {
    FIRST_FORMAT + u32::from(level.0)
}

/// Writes a file of a directory, so that a crash leaves its old content or the new one.
pub(crate) fn replace(path: &Path, name: &str, text: &str) -> io::Result<()> {
    let draft = path.join(format!("{name}.new"));
    let mut file = private_draft(&draft)?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    if let Err(error) = written.and_then(|()| fs::rename(&draft, path.join(name))) {
        let _ = fs::remove_file(&draft);
        return Err(error);
    }
    File::open(path)?.sync_all()
}

/// A random number that fits into TOML.
fn draw() -> Result<u64, NodeError> {
    let number = getrandom::u64().map_err(|error| {
        NodeError::system("random numbers")(io::Error::other(error.to_string()))
    })?;
    Ok((number >> 1).max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A directory that does not exist yet, and is removed after the test.
    struct Place(PathBuf);

    impl Drop for Place {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    fn place(name: &str) -> (Place, Flags) {
        let above = std::env::temp_dir().join(format!("driftless-{name}-{}", std::process::id()));
        let data_dir = Some(above.join("node1"));
        (Place(above), Flags { data_dir, ..Flags::default() })
    }

    fn claim(flags: &Flags) -> Claim {
        Claim::new(&Settings::check(flags).unwrap())
    }

    #[test]
    fn the_loser_of_a_race_for_a_directory_changes_nothing() {
        let (place, flags) = place("race");
        let barrier = std::sync::Barrier::new(2);
        for _ in 0..200 {
            let race = || {
                let mut claim = claim(&flags);
                assert!(!claim.peek().unwrap().used);
                barrier.wait();
                let claimed = claim.claim().map_err(|error| error.to_string());
                // The winner keeps its claim until the loser is refused.
                barrier.wait();
                claimed
            };
            let results = std::thread::scope(|scope| {
                [scope.spawn(race), scope.spawn(race)].map(|thread| thread.join().unwrap())
            });
            let refused: Vec<&String> =
                results.iter().filter_map(|claimed| claimed.as_ref().err()).collect();
            assert_eq!(refused.len(), 1, "{refused:?}");
            assert!(refused[0].contains("another process uses it"), "{refused:?}");
            assert!(place.0.join("node1").join(IDENTITY).exists());
            fs::remove_dir_all(&place.0).unwrap();
        }
    }

    #[test]
    fn a_node_refuses_the_directory_of_a_whole_cluster() {
        let (place, flags) = place("whole");
        fs::create_dir_all(&place.0).unwrap();
        fs::write(place.0.join(CLUSTER_FILE), "").unwrap();
        let whole = Flags { data_dir: Some(place.0.clone()), ..flags.clone() };
        let refused = claim(&whole).peek().unwrap_err().to_string();
        assert!(refused.starts_with("setting data-dir: "), "{refused}");
        assert!(!claim(&flags).peek().unwrap().used);
    }

    #[test]
    fn settings_of_the_directory_complete_the_flags() {
        let (_place, flags) = place("kept");
        let made = Flags {
            total_nodes: Some(3),
            replication_factor: Some(2),
            zones: Some(["a", "b", "c"].map(str::to_owned).into()),
            ..flags.clone()
        };
        claim(&made).claim().unwrap();
        let peers = Some(vec!["other:1".to_owned()]);
        let outdated =
            Flags { peers, replication_factor: Some(1), partitions: Some(3), ..flags.clone() };
        let (again, _) = recall(&outdated).unwrap().unwrap();
        assert_eq!(Settings::check(&again).unwrap().shared, Settings::check(&made).unwrap().shared);
        assert!(matches!(recall(&flags), Err(NodeError::OneOfSeveral { total: 3, .. })));
        let other = recall(&Flags { engines: Some(3), ..flags });
        assert!(matches!(other, Err(NodeError::Kept { name: "engines", .. })), "{other:?}");
    }
}
