//! What the folder, the machines and the cluster report. This is plain data.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::app::connect::own_node::parse_variables;
use crate::app::deploy::init::authority::{self, NODE_CERTIFICATE, NODE_KEY, TRUSTED};
use crate::app::deploy::init::choices::{Variables, setting_in};
use crate::app::deploy::init::folder::Folder;
use crate::app::deploy::init::founding;
use crate::app::deploy::init::machine::{ORIGIN, Origin, SETTINGS, UNIT};
use crate::app::deploy::init::plan::{Node, Plan, Values};
use crate::app::deploy::init::secrets::{Kind, Secrets};
use crate::app::process::Failure;

/// The files of a machine, in the order of their installation.
pub(super) const INSTALLED: [&str; 6] =
    [ORIGIN, TRUSTED, NODE_KEY, NODE_CERTIFICATE, UNIT, SETTINGS];
/// The data directory that the unit gives to a node.
pub(super) const USUAL_DATA: &str = "/var/lib/driftless";

/// The texts of files, by their names in [`INSTALLED`].
pub(super) type Files = BTreeMap<&'static str, String>;

#[derive(Clone, Debug)]
pub(super) struct Facts {
    /// Whether the folder has founded its cluster.
    pub(super) is_marked: bool,
    /// The nodes of the folder and of the last run, also those whose entries are deleted.
    pub(super) folders: Vec<Node>,
    /// The secrets that the folders of the nodes had first.
    pub(super) first_secrets: BTreeSet<String>,
    /// The authorities of the folder.
    pub(super) trusted: String,
    /// One for each node of the plan, in the same order.
    pub(super) machines: Vec<Machine>,
    /// The machines of `--remove` that do not answer.
    pub(super) silent: Vec<String>,
    /// Those that still have the secrets of this cluster.
    pub(super) unretired: Vec<String>,
    /// Or why no node has told.
    pub(super) cluster: Result<Cluster, String>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Machine {
    /// Those that exist.
    pub(super) files: Files,
    pub(super) program: Option<Build>,
    pub(super) record: Option<Record>,
    pub(super) data: Option<Data>,
    /// The folder of the `redis-server` that `--adopt` names.
    pub(super) adoptee: Option<Data>,
    pub(super) obstacle: Option<Obstacle>,
    pub(super) process: Option<Process>,
}

/// Why a machine cannot be changed.
#[derive(Clone, Debug)]
pub(super) enum Obstacle {
    /// The words of `ssh`. Nothing else is known of the machine.
    Silent(String),
    /// What is wrong with one of its volumes.
    Volume(String),
}

/// One build of the program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Build {
    pub(super) digest: String,
    pub(super) version: String,
}

/// A data directory that is not empty. It may have lost the file with the first two facts.
#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct Data {
    pub(super) node: Option<usize>,
    pub(super) cluster: Option<String>,
    /// Whether it has belonged to a founded cluster.
    #[serde(skip)]
    pub(super) has_past: bool,
}

/// The running node of a machine.
#[derive(Clone, Debug, Default)]
pub(super) struct Process {
    pub(super) variables: Variables,
    /// The digest of the program that it runs.
    pub(super) program: String,
    /// Whether an interrupted `apply` owes it a restart.
    pub(super) is_outdated: bool,
    pub(super) health: Health,
    /// The users and known passwords that log in here.
    pub(super) logins: BTreeSet<(String, String)>,
    /// The values of the settings that `CONFIG SET` can change.
    pub(super) live: BTreeMap<&'static str, String>,
    /// Whether it has no backup yet, or its last one has failed.
    pub(super) lacks_backup: bool,
    pub(super) usage: Usage,
}

/// Bytes, as `INFO memory` has them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    /// What counts against the limit of memory, and that limit.
    pub(super) memory: u64,
    pub(super) memory_limit: u64,
    pub(super) system_memory: u64,
    /// What counts against a third of the disk.
    pub(super) data: u64,
    pub(super) has_full_disk: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Health {
    #[default]
    NotReady,
    Ready,
    CaughtUp,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Cluster {
    pub(super) members: Vec<Member>,
    pub(super) factor: usize,
    pub(super) partitions: u32,
    pub(super) level: u64,
    /// The settings of the ring whose values are numbers.
    pub(super) numbers: BTreeMap<String, u64>,
    /// How many passwords it stores for each user of the file. It lacks those that are missing or
    /// off, and `default` while each node uses its setting.
    pub(super) stored_passwords: BTreeMap<String, usize>,
}

#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) number: usize,
    pub(super) is_removed: bool,
    pub(super) is_heard: bool,
    /// Whether any majority depends on it.
    pub(super) has_replicas: bool,
}

/// What `apply` leaves on each machine: the facts that nothing else there shows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Record {
    pub(super) revision: u64,
    /// A file must descend from one of these runs. The last one has written this record, and the
    /// others count while it is unfinished. Release 0.7 has named no runs.
    #[serde(default)]
    pub(super) lineage: Vec<String>,
    pub(super) stage: Stage,
    /// The backup from which the cluster was begun.
    pub(super) restored: Option<String>,
    /// Secrets that the file no longer has, and that may still work or have connections.
    pub(super) revoking: Vec<Revoked>,
    /// The digests of all secrets that any run has revoked.
    #[serde(default)]
    pub(super) revoked: BTreeSet<String>,
    /// The settings of the ring that `apply` has set.
    pub(super) ring: BTreeMap<String, String>,
    /// The text of `init.toml`. Its secrets work.
    pub(super) file: String,
    #[serde(default)]
    pub(super) values: Values,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Revoked {
    /// See [`Kind::key`].
    pub(super) key: String,
    pub(super) value: String,
    /// Whether only the settings of nodes still have it.
    #[serde(default)]
    pub(super) is_closed: bool,
}

/// How far the beginning of a cluster has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Stage {
    /// Keys of a backup are still missing.
    Restoring,
    /// Applications may not have their user yet.
    Founding,
    #[default]
    Serving,
}

impl Facts {
    /// The facts that need no machine.
    pub(super) fn of_folder(folder: &Folder) -> Result<Self, Failure> {
        let mut folders = Vec::new();
        let mut first_secrets = BTreeSet::new();
        for name in folder.folders()? {
            let origin = folder.read(&format!("{name}/{ORIGIN}"))?;
            let origin = origin.as_deref().and_then(Origin::parse);
            let Some(origin) = origin.filter(|it| it.host.folder() == name) else { continue };
            let settings = format!("{name}/{SETTINGS}");
            let present = parse_variables(&folder.read(&settings)?.unwrap_or_default());
            let zone = setting_in(&present, "zone").map(str::to_owned);
            folders.push(Node::new(origin.number, origin.host, zone));
            let first = parse_variables(&folder.read_first(&settings).unwrap_or_default());
            let secrets = Kind::USUAL.iter().filter_map(|it| setting_in(&first, it.setting()?));
            first_secrets.extend(secrets.map(str::to_owned));
        }
        Ok(Self {
            is_marked: folder.has(founding::DONE),
            folders,
            first_secrets,
            trusted: authority::trusted(folder)?,
            machines: Vec::new(),
            silent: Vec::new(),
            unretired: Vec::new(),
            cluster: Err("no node is ready".to_owned()),
        })
    }

    pub(super) fn record(&self) -> Option<&Record> {
        Record::newest(&self.machines)
    }

    /// Takes the machines, and the nodes that their last run had.
    pub(super) fn learn(&mut self, machines: Vec<Machine>) {
        self.machines = machines;
        for node in self.record().and_then(Record::plan).iter().flat_map(Plan::nodes) {
            let name = node.host.name();
            match self.folders.iter_mut().find(|it| it.host.name() == name) {
                Some(known) => known.ssh.clone_from(&node.ssh),
                None => self.folders.push(node.clone()),
            }
        }
    }

    pub(super) fn ready(&self) -> impl Iterator<Item = &Process> {
        self.machines.iter().filter_map(Machine::ready)
    }

    /// Whether any node has the data of a founded cluster.
    pub(super) fn has_past(&self) -> bool {
        self.machines.iter().any(|it| it.data.as_ref().is_some_and(|data| data.has_past))
    }

    /// The member with this number, unless the ring has removed it.
    pub(super) fn member(&self, number: usize) -> Option<&Member> {
        let members = &self.cluster.as_ref().ok()?.members;
        members.iter().find(|it| it.number == number && !it.is_removed)
    }
}

impl Machine {
    /// The variables in its file of settings.
    pub(super) fn variables(&self) -> Variables {
        parse_variables(self.files.get(SETTINGS).map_or("", String::as_str))
    }

    pub(super) fn origin(&self) -> Option<Origin> {
        Origin::parse(self.files.get(ORIGIN)?)
    }

    /// Its node, if that serves.
    pub(super) fn ready(&self) -> Option<&Process> {
        self.process.as_ref().filter(|it| it.health >= Health::Ready)
    }

    pub(super) fn is_silent(&self) -> bool {
        matches!(self.obstacle, Some(Obstacle::Silent(_)))
    }
}

impl Process {
    /// Whether it takes this value of a secret.
    pub(super) fn accepts(&self, kind: Kind<'_>, value: &str) -> bool {
        if let Some(user) = kind.user() {
            return self.logins.contains(&(user.to_owned(), value.to_owned()));
        }
        let mut settings = kind.setting().into_iter().chain(kind.previous_setting());
        settings.any(|it| setting_in(&self.variables, it) == Some(value))
    }
}

impl Record {
    /// That of the last run. Two interrupted runs may have left one revision on different machines.
    pub(super) fn newest(machines: &[Machine]) -> Option<&Self> {
        let records = || machines.iter().filter_map(|it| it.record.as_ref());
        let copies =
            |of: &Self| records().filter(|it| it.lineage.last() == of.lineage.last()).count();
        records().max_by_key(|it| (it.revision, copies(it), it.stage))
    }

    /// Completes it with a file. Its lineage lacks the last run of that file until now.
    pub(super) fn with_file(&self, plan: &Plan) -> Self {
        let own = plan.ancestry.last();
        let earlier = self.lineage.iter().filter(|it| Some(*it) != own);
        Self {
            revision: plan.revision,
            lineage: earlier.chain(own).cloned().collect(),
            file: plan.text().to_owned(),
            values: plan.values.clone(),
            ..self.clone()
        }
    }

    pub(super) fn plan(&self) -> Option<Plan> {
        Plan::parse(&self.file, self.values.clone()).ok()
    }

    pub(super) fn secrets(&self) -> Option<Secrets> {
        self.plan().map(|plan| plan.secrets)
    }

    /// The values of a secret that worked in that run, or before it.
    pub(super) fn values_of(&self, kind: Kind<'_>) -> Vec<String> {
        let revoked = self.revoking.iter().filter(|it| it.key == kind.key());
        let mut values: Vec<_> = revoked.map(|it| it.value.clone()).collect();
        values.extend(self.secrets().iter().flat_map(|it| it.valid(kind)).map(str::to_owned));
        values
    }
}
