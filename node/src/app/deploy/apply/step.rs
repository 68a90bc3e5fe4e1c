//! The steps of a run. Each is safe to repeat.

use std::fmt;

use super::facts::Record;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Lets a user log in with further passwords.
    Grant {
        user: String,
        passwords: Vec<String>,
        /// Whether they take the place of the nodes' setting, which may differ between nodes.
        replace_setting: bool,
    },
    /// Gives a user the rights and the passwords of the file.
    DefineUser(String),
    WriteFolder,
    /// Leaves a record on each machine. The runner fills in the file.
    Record(Record),
    /// Takes passwords from a user, and closes its connections.
    Revoke {
        user: String,
        passwords: Vec<String>,
    },
    DeleteUser(String),
    /// Lets `default` log in with the nodes' setting again, which all of them have by now.
    FollowSetting,
    /// Changes settings of a running node.
    Tune {
        target: Target,
        settings: Vec<Tuning>,
    },
    Install(Installation),
    /// Starts a node that does not serve.
    Start(Target),
    /// Starts a node, or starts it again, so that it goes on with the best replica that is left.
    AcceptLoss(Target),
    /// Stops a node for maintenance, while all others have caught up.
    Stop(Target),
    /// Stops a `redis-server`, and gives the node a copy of this folder.
    Adopt {
        target: Target,
        folder: String,
    },
    /// Restarts a node while all others have caught up, and waits until it has too.
    Restart(Target),
    /// Waits until a node has caught up.
    Await(Target),
    Found,
    Load {
        backup: String,
    },
    /// Gives applications their user.
    SetUp,
    SetRing {
        name: String,
        value: String,
    },
    /// Waits until all replicas are where they belong.
    Settle,
    Retire {
        number: usize,
        host: String,
        /// Whether its machine answers.
        can_stop: bool,
    },
    /// Takes the node and the secrets from a machine that was removed in its absence.
    Disable {
        host: String,
    },
    Backup(Target),
    /// Notes in the folder that the cluster exists.
    Mark,
    /// Decides again, now that the cluster answers.
    LookAgain,
}

/// A node of the plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Target {
    /// Its position in the plan.
    pub(super) at: usize,
    pub(super) host: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Tuning {
    pub(super) setting: &'static str,
    pub(super) from: String,
    pub(super) to: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Installation {
    pub(super) target: Target,
    pub(super) files: Vec<&'static str>,
    pub(super) has_program: bool,
    pub(super) then: Afterwards,
    /// What it changes, for the operator. No line has a secret.
    pub(super) changes: Vec<String>,
}

/// How a node learns of its new files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Afterwards {
    /// It reloads its certificates, and needs the rest only at its next start.
    Reload,
    /// A later step starts it. The machine remembers that, in case this run ends before.
    Restart,
}

impl Afterwards {
    /// Its name for the agent.
    pub(super) fn word(self) -> &'static str {
        if self == Self::Restart { "restart" } else { "reload" }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Grant { user, .. } => write!(f, "let the new password of {user} work"),
            Self::DefineUser(user) => write!(f, "give the user {user} its rights"),
            Self::DeleteUser(user) => write!(f, "delete the user {user}"),
            Self::WriteFolder => write!(f, "write the folder"),
            Self::Record(_) => write!(f, "note this run on the machines"),
            Self::Revoke { user, .. } => {
                write!(f, "revoke the old password of {user}, and close its connections")
            }
            Self::FollowSetting => write!(f, "let the nodes use the password of their settings"),
            Self::Tune { target, .. } => write!(f, "{target}: change the running node"),
            Self::Install(Installation { target, files, has_program, .. }) => {
                let program = has_program.then_some("the program");
                let names: Vec<_> = program.into_iter().chain(files.iter().copied()).collect();
                write!(f, "{target}: install {}", names.join(", "))
            }
            Self::Start(target) => write!(f, "{target}: start"),
            Self::AcceptLoss(target) => write!(f, "{target}: start, and accept the loss"),
            Self::Stop(target) => write!(f, "{target}: stop until it is taken back in"),
            Self::Adopt { target, folder } => {
                write!(f, "{target}: stop the server of {folder} for good, and copy its data")
            }
            Self::Restart(target) => write!(f, "{target}: restart"),
            Self::Await(target) => write!(f, "{target}: wait until it has caught up"),
            Self::Found => write!(f, "begin the cluster"),
            Self::Load { backup } => write!(f, "load {backup}"),
            Self::SetUp => write!(f, "let applications log in"),
            Self::SetRing { name, value } => write!(f, "set {name} of the ring to {value}"),
            Self::Settle => write!(f, "wait until all replicas are in place"),
            Self::Retire { number, host, can_stop: true } => {
                write!(f, "{host}: drain and remove node {number}; its data stays, its secrets go")
            }
            Self::Retire { number, host, can_stop: false } => {
                write!(f, "{host}: replace the replicas of node {number}, and remove it")
            }
            Self::Disable { host } => {
                write!(f, "{host}: stop its removed node, and delete its secrets")
            }
            Self::Backup(target) => write!(f, "{target}: write a backup"),
            Self::Mark => write!(f, "note in the folder that the cluster exists"),
            Self::LookAgain => write!(f, "look at the cluster, and plan the rest"),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.host)
    }
}
