//! Commits writes together with the checkpoint, through failovers and lost connections.

use std::io;
use std::thread::sleep;

use driftless_core::ids::KEYSPACES;

use super::RESYNC;
use super::write::{Write, cannot_apply};
use crate::app::migrate::checkpoint::{Checkpoint, KEY, Position};
use crate::app::migrate::{RETRY, Server, is_transient};
use crate::app::replay::{self, Words};
use crate::app::resp::{Answer, Connection, unexpected};

/// The cluster that is migrated to.
#[derive(Debug)]
pub(super) struct Target {
    server: Server,
    connection: Option<Connection>,
    /// The checkpoint that the next transaction builds on.
    checkpoint: Checkpoint,
    /// Whether the target has it. The first one is stored with the first write.
    is_stored: bool,
    /// The latest stamp that this process has given out.
    stamp: (u64, u64),
    request_bytes: usize,
    is_cut_over: bool,
}

/// The fate of a transaction.
enum Fate {
    Applied,
    /// It was applied, except for a command that had this error.
    Failed(io::Error),
    /// Nothing was applied, because of this error.
    Refused(String),
    /// Nothing was applied, because the target has this checkpoint.
    Fenced(Option<Checkpoint>),
}

impl Target {
    pub(super) fn open(server: &Server) -> io::Result<Self> {
        Ok(Self {
            connection: Some(server.connect().map_err(|error| server.blame("target", &error))?),
            server: server.clone(),
            checkpoint: Checkpoint::default(),
            is_stored: false,
            stamp: (random()?, 0),
            request_bytes: usize::MAX,
            is_cut_over: false,
        })
    }

    pub(super) fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    pub(super) fn request_bytes(&self) -> usize {
        self.request_bytes
    }

    /// Whether another process has begun the cutover.
    pub(super) fn is_cut_over(&self) -> bool {
        self.is_cut_over
    }

    /// Fails if the target could lose keys, or has no transactions.
    pub(super) fn check_settings(&mut self) -> io::Result<()> {
        self.request_bytes = self.retry(|connection| {
            let info = connection.info("everything")?;
            let field = |name: &str| info.get(name).map_or("", String::as_str);
            let problem = if field("driftless_version").is_empty() {
                "this is no Driftless node: name one with -h and -p"
            } else if field("maxmemory_policy") != "noeviction" {
                "it may evict keys: set maxmemory-policy to noeviction until the cutover"
            } else if field("eventual_keyspaces").split(',').any(|it| it == "0") {
                "keyspace 0 is eventual, but following needs a consensus keyspace"
            } else {
                return replay::request_limit(connection);
            };
            Err(io::Error::other(problem))
        })?;
        Ok(())
    }

    /// Replaces the stored checkpoint, which fences off its writer. Returns whether there is one.
    pub(super) fn take_over(
        &mut self,
        change: impl Fn(&Checkpoint) -> Result<Checkpoint, String>,
    ) -> io::Result<bool> {
        while let Some(old) = self.retry(Checkpoint::read)? {
            let next = change(&old).map_err(io::Error::other)?;
            (self.checkpoint, self.is_stored) = (old, true);
            match self.transact(&[], next)? {
                Fate::Applied => return Ok(true),
                Fate::Failed(error) => return Err(error),
                Fate::Refused(why) => return Err(cannot_apply(&["SET", KEY], &why)),
                Fate::Fenced(_) => (),
            }
        }
        Ok(false)
    }

    /// Begins a migration, without a write.
    pub(super) fn begin(&mut self, checkpoint: Checkpoint) -> io::Result<()> {
        (self.checkpoint, self.is_stored) = (checkpoint, false);
        self.retry(check_empty)
    }

    /// Notes a new address of the source, with the next commit.
    pub(super) fn rename_source(&mut self, address: &str) {
        address.clone_into(&mut self.checkpoint.source);
    }

    /// Fails if another process has changed the checkpoint.
    pub(super) fn verify(&mut self) -> io::Result<()> {
        let found = self.retry(Checkpoint::read)?;
        let is_own = found.as_ref().map(|it| it.stamp) == self.base();
        if is_own { Ok(()) } else { Err(self.fenced(found.as_ref())) }
    }

    /// Applies writes, and moves a shard to the position behind them. A batch that is refused is
    /// halved, so that an error names one command, and all earlier ones are applied.
    pub(super) fn commit(
        &mut self,
        shard: usize,
        writes: &[Write],
        position: Option<&Position>,
    ) -> io::Result<()> {
        if !self.is_stored {
            self.retry(check_empty)?;
        }
        let mut next = self.checkpoint.clone();
        next.shards[shard].1 = position.cloned();
        match (self.transact(writes, next)?, writes) {
            (Fate::Applied, _) => Ok(()),
            (Fate::Fenced(found), _) => Err(self.fenced(found.as_ref())),
            (Fate::Failed(error), _) => {
                let failure = Some(error.to_string());
                self.transact(&[], Checkpoint { failure, ..self.checkpoint.clone() })?;
                Err(io::Error::other(format!("{error}; {RESYNC}")))
            }
            (Fate::Refused(why), []) => Err(cannot_apply(&["SET", KEY], &why)),
            (Fate::Refused(why), [only]) => Err(cannot_apply(&only.words, &why)),
            (Fate::Refused(_), _) => {
                let (first, second) = writes.split_at(writes.len() / 2);
                let Write { keyspace, end, .. } = first[first.len() - 1];
                let middle = match position.zip(end) {
                    Some((it, offset)) => Some(Position { id: it.id.clone(), offset, keyspace }),
                    None => self.checkpoint.shards[shard].1.clone(),
                };
                self.commit(shard, first, middle.as_ref())?;
                self.commit(shard, second, position)
            }
        }
    }

    /// Repeats an attempt, on a new connection, until it succeeds or cannot.
    pub(super) fn retry<T>(
        &mut self,
        mut attempt: impl FnMut(&mut Connection) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut shown = String::new();
        loop {
            let connection = self.connection.take().map_or_else(|| self.server.connect(), Ok);
            let error = match connection.and_then(|mut it| Ok((attempt(&mut it)?, it))) {
                Ok((outcome, connection)) => {
                    self.connection = Some(connection);
                    return Ok(outcome);
                }
                Err(error) if is_transient(&error) => self.server.blame("target", &error),
                Err(error) => return Err(self.server.blame("target", &error)),
            };
            if std::mem::replace(&mut shown, error.to_string()) != shown {
                eprintln!("Warning: {error}; retrying");
            }
            sleep(RETRY);
        }
    }

    /// The stamp that the target must have.
    fn base(&self) -> Option<(u64, u64)> {
        self.is_stored.then_some(self.checkpoint.stamp)
    }

    fn transact(&mut self, writes: &[Write], mut next: Checkpoint) -> io::Result<Fate> {
        self.stamp.1 += 1;
        next.stamp = self.stamp;
        let (base, json) = (self.base(), serde_json::to_vec(&next)?);
        assert_ne!(base, Some(next.stamp), "each transaction changes the checkpoint");
        let fate = self.retry(|connection| {
            loop {
                let found = Checkpoint::watch(connection)?;
                let stamp = found.as_ref().map(|it| it.stamp);
                if stamp == Some(next.stamp) {
                    return Ok(Fate::Applied);
                } else if stamp != base {
                    return Ok(Fate::Fenced(found));
                } else if let Some(fate) = exec(connection, writes, &json)? {
                    return Ok(fate);
                }
            }
        })?;
        if matches!(fate, Fate::Applied | Fate::Failed(_)) {
            (self.checkpoint, self.is_stored) = (next, true);
        }
        Ok(fate)
    }

    fn fenced(&mut self, found: Option<&Checkpoint>) -> io::Error {
        self.is_cut_over = found.is_some_and(|it| it.is_finished);
        io::Error::other(match found {
            Some(_) => "another follower has taken over the target".to_owned(),
            None => format!("the key {KEY} was deleted on the target"),
        })
    }
}

/// Sends one transaction. `None` if the watched checkpoint may have changed.
fn exec(connection: &mut Connection, writes: &[Write], json: &[u8]) -> io::Result<Option<Fate>> {
    let numbers: Words = (0..KEYSPACES).map(|it| it.to_string().into_bytes()).collect();
    let (key, mut selected) = (KEY.as_bytes(), 0);
    let mut commands: Vec<Vec<&[u8]>> = Vec::new();
    if writes.iter().any(|it| it.words[0].eq_ignore_ascii_case(b"SWAPDB")) {
        commands.push(vec![b"DEL", key]);
    }
    for Write { keyspace, words, .. } in writes {
        if std::mem::replace(&mut selected, *keyspace) != *keyspace {
            commands.push(vec![b"SELECT", &numbers[*keyspace as usize]]);
        }
        commands.push(replay::borrowed(words));
    }
    if selected != 0 {
        commands.push(vec![b"SELECT", b"0"]);
    }
    commands.extend([vec![b"SET".as_slice(), key, json], vec![b"EXEC".as_slice()]]);
    // If MULTI were refused within the pipeline, the writes would run without it.
    connection.ask(&["MULTI"])?;
    let mut answers = connection.call_all(&commands)?;
    if let Some((_, why)) = first_error(&answers) {
        let error = io::Error::other(why);
        return if is_transient(&error) { Err(error) } else { Ok(Some(Fate::Refused(why.into()))) };
    }
    match answers.pop() {
        Some(Answer::Array(results)) if results.len() < commands.len() => {
            let failure = first_error(&results).map(|(at, why)| cannot_apply(&commands[at], why));
            Ok(Some(failure.map_or(Fate::Applied, Fate::Failed)))
        }
        Some(Answer::Null) => Ok(None),
        _ => Err(unexpected()),
    }
}

fn first_error(answers: &[Answer]) -> Option<(usize, &str)> {
    answers.iter().enumerate().find_map(|(at, answer)| match answer {
        Answer::Error(text) => Some((at, text.as_str())),
        _ => None,
    })
}

fn check_empty(connection: &mut Connection) -> io::Result<()> {
    for keyspace in 0..KEYSPACES {
        connection.ask(&["SELECT", &keyspace.to_string()])?;
        if connection.ask(&["DBSIZE"])? != Answer::Integer(0) {
            let text =
                format!("keyspace {keyspace} has keys, but following needs an empty cluster");
            return Err(io::Error::other(text));
        }
    }
    Ok(())
}

pub(super) fn random() -> io::Result<u64> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(u64::from_le_bytes(bytes))
}
