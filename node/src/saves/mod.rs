//! Writes backups of the whole cluster into the folder of this node, on a disk or in S3: by
//! schedule, and for SAVE and BGSAVE.
//!
//! **Invariant: a backup that fails harms neither the node nor an older backup.** It runs on a
//! thread of its own, and leaves the node its headroom on a shared volume. Older files go only once
//! the new one is stored.

mod folder;
mod shelf;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use driftless_core::command::connection::Saves;
use tokio::time::{sleep, timeout};

use crate::backup::{Format, Moment, Writer};
use crate::inbox::{Inbox, Note};
use crate::local_client::LocalClients;
use crate::settings::Settings;
use crate::status::{BackupFile, BackupListing, ListedBackup, NodeStatus};
use crate::system::clock;
use folder::Folder;
use shelf::{Shelf, Stored};

/// Tries of one attempt while the cluster answers `TRYAGAIN`, and the pause between them.
const TRIES: u32 = 5;
const PAUSE: Duration = Duration::from_secs(1);
const LOOK_FOR_ID_EVERY: Duration = Duration::from_millis(10);
/// After the start or a failure, the schedule waits this long, unless its interval is shorter.
const RETRY_AFTER: Duration = Duration::from_mins(1);
/// A volume with the data of the node keeps this many times the bytes of its keys free, for
/// snapshots and the log. It also keeps [`SPARE_BYTES`].
const HEADROOM_FOR_KEYS: u64 = 3;
const SPARE_BYTES: u64 = 128 << 20;
/// The backups that the status page can list for one node.
const MAX_LISTED: usize = 100;

/// The task that writes the backups of a node.
#[derive(Debug)]
pub(crate) struct Saver {
    path: PathBuf,
    s3_endpoint: Option<String>,
    cluster: String,
    data_dir: PathBuf,
    every: Option<Duration>,
    keep: usize,
    keep_daily: usize,
    engines: Vec<Arc<Inbox>>,
    status: Arc<NodeStatus>,
    saves: Saves,
    last: Option<BackupFile>,
}

impl Saver {
    /// Tells the engines that the node has a folder for backups. Does not look at it yet.
    pub(crate) fn new(
        path: &Path,
        settings: &Settings,
        engines: Vec<Arc<Inbox>>,
        status: Arc<NodeStatus>,
    ) -> Self {
        let own = &settings.own;
        let saver = Self {
            path: path.to_owned(),
            s3_endpoint: own.s3_endpoint.clone(),
            cluster: settings.shared.cluster.clone(),
            data_dir: own.data_dir.clone(),
            every: (own.backup_every_s > 0).then(|| Duration::from_secs(own.backup_every_s.into())),
            keep: own.backup_keep as usize,
            keep_daily: own.backup_keep_daily as usize,
            engines,
            status,
            saves: Saves::default(),
            last: None,
        };
        saver.report_files(&[]);
        saver.report();
        saver
    }

    /// Writes backups for ever. Files block, so it needs a thread of its own. The node must have
    /// recovered its ring.
    pub(crate) async fn run(mut self) {
        if let Err(error) = self.look_back() {
            self.fail(&error);
        }
        self.report();
        loop {
            let pause = self.pause();
            tokio::select! {
                biased;
                () = self.status.backups.wanted.notified() => {}
                () = sleep(pause.unwrap_or_default()), if pause.is_some() => {}
            }
            self.attempt().await;
        }
    }

    /// Finds the backups of earlier runs. Fails if the last attempt was cut off: its draft stays
    /// until the next attempt, so no further restart hides that.
    fn look_back(&mut self) -> io::Result<()> {
        let folder = self.folder()?;
        let mut backups = folder.backups()?;
        self.report_files(&backups);
        if let Some(Stored { name, bytes, written_at }) = backups.pop() {
            self.last = Some(BackupFile { name, bytes, keys: None });
            self.saves.last_at = Some(written_at);
        }
        let draft = folder.last_draft().unwrap_or_else(|error| {
            tracing::warn!(folder = %self.path.display(), %error, "cannot list unfinished backups");
            None
        });
        match draft.filter(|draft| self.last.as_ref().is_none_or(|last| last.name < *draft)) {
            Some(name) => Err(io::Error::other(format!("the node ended while it wrote {name}"))),
            None => Ok(()),
        }
    }

    /// The time until the next backup of the schedule. A restart does not begin the interval anew.
    fn pause(&self) -> Option<Duration> {
        let every = self.every?;
        let age = self
            .saves
            .last_at
            .map(|at| Duration::from_millis(clock::wall().0.saturating_sub(at.0)));
        Some(every.saturating_sub(age.unwrap_or(every)).max(every.min(RETRY_AFTER)))
    }

    async fn attempt(&mut self) {
        self.saves.begun += 1;
        self.report();
        self.await_ring_id().await;
        let begun = clock::wall();
        let mut tries = 1;
        let outcome = loop {
            match self.write().await {
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy && tries < TRIES => {
                    tries += 1;
                }
                outcome => break outcome,
            }
            sleep(PAUSE).await;
        };
        let now = clock::wall();
        let seconds = now.0.saturating_sub(begun.0) / 1_000;
        self.saves.ended = self.saves.begun;
        self.saves.took_s = Some(seconds);
        match outcome {
            Ok((file, is_whole)) => {
                let folder = self.path.display();
                let BackupFile { name, bytes, keys } = &file;
                tracing::info!(%folder, file = name, keys, bytes, seconds, "a backup is written");
                let prune = |folder: Folder| folder.prune(self.keep, self.keep_daily, name);
                // Without a majority, all replicas of some keys may be on empty disks.
                if is_whole && let Err(error) = self.folder().and_then(prune) {
                    tracing::warn!(%folder, %error, "cannot remove old backups");
                }
                match self.folder().and_then(|it| it.backups()) {
                    Ok(backups) => self.report_files(&backups),
                    Err(error) => tracing::warn!(%folder, %error, "cannot list the backups"),
                }
                self.saves.written += 1;
                self.saves.error = None;
                self.saves.last_at = Some(now);
                self.last = Some(file);
            }
            Err(error) => self.fail(&error),
        }
        self.report();
    }

    /// A new node serves a moment before it knows the id of its ring. A backup without that id in
    /// its name would never be listed or removed.
    async fn await_ring_id(&self) {
        let lacks_id = || self.status.ring().id() == 0;
        let known = async {
            while lacks_id() {
                sleep(LOOK_FOR_ID_EVERY).await;
            }
        };
        // Without a ring, the attempt itself names what is missing.
        _ = timeout(PAUSE * TRIES, known).await;
    }

    fn fail(&mut self, error: &io::Error) {
        let folder = self.path.display();
        tracing::warn!(%folder, %error, "a backup has failed");
        self.saves.error = Some(format!("{folder}: {error}").replace(['\r', '\n'], " "));
    }

    fn folder(&self) -> io::Result<Folder> {
        let shelf = Shelf::open(&self.path, self.s3_endpoint.as_deref())?;
        Ok(Folder::new(shelf, &self.cluster, self.status.ring().id(), self.status.node.0))
    }

    /// Also returns whether the backup is of the whole cluster.
    async fn write(&self) -> io::Result<(BackupFile, bool)> {
        let folder = self.folder()?;
        let shares_volume = folder.shelf.shares_volume(&self.data_dir)?;
        // A moment pauses the writes of the cluster, so a folder that is out of reach fails first.
        folder.backups()?;
        if let Err(error) = folder.remove_drafts() {
            tracing::warn!(folder = %self.path.display(), %error, "cannot remove an unfinished backup");
        }
        let mut session = LocalClients::new(self.engines.clone()).open_own();
        let reply = session.call(&Moment::BEGIN).await?;
        let now = clock::wall();
        // The ring may have got its id only now.
        let folder = self.folder()?;
        let name = folder.name_at(now);
        let endpoint = self.s3_endpoint.as_deref();
        let path = self.path.join(&name);
        let mut writer = Writer::create_via(endpoint, &path, Format::of_name(&path), now.0)?;
        let mut moment = Moment::begin(reply, &mut writer)?;
        if let Some(remark) = moment.remark() {
            tracing::warn!(file = name, others = tracing::field::Empty, "{remark}");
        }
        let reserve = shares_volume.then(|| self.reserve());
        while moment.take(session.call(&Moment::NEXT).await?, &mut writer)? {
            reserve.map_or(Ok(()), |bytes| check_headroom(&self.path, bytes))?;
        }
        let keys = Some(writer.finish()?);
        let stored = folder.shelf.list(&name)?.into_iter().find(|file| file.name == name);
        let stored = stored.ok_or_else(|| io::Error::other(format!("{name} is not listed")))?;
        Ok((BackupFile { name, bytes: stored.bytes, keys }, moment.remark().is_none()))
    }

    /// Bytes that the node needs free on its own volume.
    fn reserve(&self) -> u64 {
        let data = self.status.engines().iter().find_map(|engine| Some(engine.headroom?.used.data));
        HEADROOM_FOR_KEYS * data.unwrap_or(0) + SPARE_BYTES
    }

    /// `backups` has the oldest first.
    fn report_files(&self, backups: &[Stored]) {
        let listed = |file: &Stored| ListedBackup {
            name: file.name.clone(),
            bytes: file.bytes,
            at_ms: file.written_at.0,
        };
        self.status.backups.note_listing(BackupListing {
            folder: self.path.display().to_string(),
            count: backups.len(),
            files: backups.iter().rev().take(MAX_LISTED).map(listed).collect(),
        });
    }

    fn report(&self) {
        self.status.backups.note(self.saves.clone(), self.last.clone());
        for engine in &self.engines {
            engine.push(Note::Saves(Box::new(self.saves.clone())));
        }
    }
}

fn check_headroom(folder: &Path, reserve: u64) -> io::Result<()> {
    if crate::system::usage::volume(folder).is_none_or(|volume| volume.free >= reserve) {
        return Ok(());
    }
    let text = format!("the node needs the last {} MB of this volume", reserve >> 20);
    Err(io::Error::new(io::ErrorKind::StorageFull, text))
}
