//! The node's own folder within `dir`, and its record of the files of Redis that it has seen.
//!
//! **Invariant: a folder holds all keys of the files of Redis, or counts as empty.** Its record
//! exists before any other file, says `complete` only once all keys are synced, and goes last.

use std::fs::{self, File, Metadata, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use driftless::NodeError;
use driftless::disk::{RECORD_FILE, create_directory, private_draft, with_advice};
use serde::{Deserialize, Serialize};

use super::aof::TempAof;
use super::dump::{self, TempDump};
use super::identity::{ChangeTimes, Identity, Stayed};
use super::redis_files::{Names, RedisFiles, Source, at};

/// The name of the folder for the usual names of files, and the beginning of all others.
const USUAL: &str = "driftless";
/// What the data directory of every node has.
const OF_NODE: [&str; 2] = ["node.toml", "engine-0"];

/// A folder that this process has locked. Dropping an incomplete one removes it.
#[derive(Debug)]
pub(super) struct Folder {
    path: PathBuf,
    record: Record,
    lock: File,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Record {
    complete: bool,
    /// The name of the folder. One that has another by now was moved away.
    folder: String,
    /// That of the record's own file. It has another if the folder has been copied.
    identity: Option<Identity>,
    #[serde(flatten)]
    names: Names,
    #[serde(flatten)]
    known: Known,
    #[serde(default)]
    change_times: ChangeTimes,
}

/// The digests of the files whose keys the folder has, or has had.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Known {
    /// There are two while one dump replaces another.
    dumps: Vec<String>,
    aof: Option<String>,
    /// Those that are about to replace it.
    #[serde(default)]
    next_aofs: Vec<String>,
    /// Whether this server has written `aof`.
    #[serde(default)]
    is_own_aof: bool,
    /// A dump that was left unread because of `appendonly yes`, or that lay beside a torn folder.
    unread_dump: Option<String>,
    #[serde(default)]
    stayed: Stayed,
}

/// Why a start neither loads a file of Redis nor goes on beside it.
#[derive(Clone, Copy, Debug)]
enum Doubt {
    Changed,
    PutBack,
    Unread,
}

impl Doubt {
    /// `is_known`: by its contents. `has_stayed` is `None` if the folder is a copy.
    fn of(is_known: bool, has_stayed: Option<bool>) -> Option<Self> {
        match (is_known, has_stayed) {
            (true, Some(true) | None) => None,
            (true, Some(false)) => Some(Self::PutBack),
            (false, Some(true)) => Some(Self::Unread),
            (false, Some(false) | None) => Some(Self::Changed),
        }
    }

    fn text(self) -> &'static str {
        match self {
            Self::Changed => {
                "is not what this server has taken over or saved, so Redis may have run here \
                 meanwhile"
            }
            Self::PutBack => "has been put back or written again, as when a backup is restored",
            Self::Unread => "has never been loaded, because `appendonly` had another value",
        }
    }
}

impl Known {
    /// The files that lie there now, if the node has the keys that Redis would load.
    pub(super) fn now(files: &RedisFiles) -> io::Result<Self> {
        let Names { appendonly, uses_dump, .. } = files.names;
        let stayed = Stayed::now(files);
        let dump = if uses_dump { files.digest_of_dump()? } else { None };
        let aof = if appendonly { files.digest_of_aof()? } else { None };
        Ok(if appendonly && aof.is_none() {
            Self { unread_dump: dump, stayed, ..Self::default() }
        } else {
            Self { dumps: Vec::from_iter(dump), aof, stayed, ..Self::default() }
        })
    }

    /// All files that lie there now. Redis would replace them with the keys in its memory.
    pub(super) fn superseded(files: &RedisFiles) -> io::Result<Self> {
        let dumps = Vec::from_iter(files.digest_of_dump()?);
        Ok(Self {
            dumps,
            aof: files.digest_of_aof()?,
            stayed: Stayed::now(files),
            ..Self::default()
        })
    }
}

impl Folder {
    /// Locks the folder of the server with these files, or makes one. Fails if the files of
    /// Redis have been written or put back since the last run.
    pub(super) fn take(files: &RedisFiles) -> io::Result<Self> {
        // Two servers that start at once must not make two folders for the same files.
        let _choosing = lock_dir(files)?;
        let path = match find(files)? {
            Some((path, _)) => path,
            None => vacant_path(files),
        };
        create_directory(&path).map_err(|error| {
            let owner = fs::metadata(&files.dir).map_or(0, |dir| dir.uid());
            io::Error::other(format!(
                "cannot create {} in a dir of uid {owner}: {}. Or choose another dir, or store \
                 nothing with `--save \"\"`",
                path.display(),
                with_advice(&error)
            ))
        })?;
        let lock = lock(&path)?;
        let record = Record { folder: name_of(&path), ..Record::read(&path)?.unwrap_or_default() };
        let mut folder = Self { path, record, lock };
        if folder.record.complete {
            folder.check_files(files)?;
            folder.check_own_files(files)?;
        } else {
            folder.record.names = files.names.clone();
            folder.write()?;
            folder.empty()?;
        }
        Ok(folder)
    }

    /// Refuses a server that stores nothing beside the keys of an earlier run. Redis would load
    /// them, and a later durable run would bring back old values.
    pub(super) fn refuse_beside(files: &RedisFiles) -> io::Result<()> {
        let Some((path, Record { complete: true, .. })) = find(files)? else { return Ok(()) };
        Err(io::Error::other(format!(
            "this line stores nothing, but {} holds the keys of a server that does. To use those \
             keys, start with save rules or `appendonly yes`. To start without them, move that \
             folder away, or choose another dir or dbfilename",
            path.display()
        )))
    }

    /// Refuses to load a file that a stopped server has had under another name, because the folder
    /// of that server may have newer writes. Beside a running one, the file is a copy for a second
    /// server.
    pub(super) fn refuse_renamed(files: &RedisFiles) -> io::Result<()> {
        let Some(Source::Dump(file) | Source::Aof(file)) = files.source()? else { return Ok(()) };
        let mut others = Vec::new();
        for path in folders(files)? {
            let record = Record::read(&path)?.unwrap_or_default();
            if record.complete && record.folder == name_of(&path) {
                others.push((path, record));
            }
        }
        if others.is_empty() {
            return Ok(());
        }
        let now = Known::now(files)?;
        for (path, Record { known, names, .. }) in others {
            let has_had_it = if files.names.appendonly {
                known.aof == now.aof
            } else {
                now.dumps.iter().any(|it| known.dumps.contains(it))
            };
            if has_had_it && !is_running(files, &path)? {
                let file = file.display();
                let other = path.display();
                let flags = names.flags();
                return Err(io::Error::other(format!(
                    "a server with other file names has taken over or saved {file}, and its folder \
                     {other} may have newer writes. To go on with the keys of that folder, start \
                     with `{flags}`. To go on with those of the file, move {other} away"
                )));
            }
        }
        Ok(())
    }

    /// The folder that these names get, unless another server has it.
    pub(super) fn usual_path(files: &RedisFiles) -> PathBuf {
        let Names { dbfilename, appenddirname, appendfilename, .. } = &files.names;
        let unusual = [dbfilename, appenddirname, appendfilename]
            .into_iter()
            .zip(["dump.rdb", "appendonlydir", "appendonly.aof"])
            .filter(|(name, usual)| name != usual);
        // Without a dot, it matches no pattern such as `*.rdb`.
        let parts = unusual.map(|(name, _)| name.replace('.', "-"));
        files.dir.join([USUAL.to_owned()].into_iter().chain(parts).collect::<Vec<_>>().join("-"))
    }

    pub(super) fn path(&self) -> PathBuf {
        self.path.clone()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.record.complete
    }

    /// Ends the first start: the node has acknowledged all keys of the `known` files.
    pub(super) fn complete(&mut self, known: Known) -> io::Result<()> {
        self.change(|record| {
            record.complete = true;
            record.known = known;
        })
    }

    /// Makes all files durable, whatever `appendfsync` is.
    pub(super) fn sync(&self) -> io::Result<()> {
        sync_tree(&self.path).map_err(at(&self.path))
    }

    /// Notes the names of this run, and the state of their files.
    pub(super) fn note_run(&mut self, files: &RedisFiles) -> io::Result<()> {
        let times = ChangeTimes::now(files, &self.path);
        self.change(|record| {
            record.names = files.names.clone();
            record.change_times = times;
        })
    }

    /// Puts a dump with this digest in the place of the present one.
    pub(super) fn replace_dump(
        &mut self,
        files: &RedisFiles,
        (draft, digest): (&TempDump, String),
        mode: u32,
    ) -> io::Result<()> {
        let identity = draft.identity()?;
        let mut either = self.record.known.clone();
        either.dumps.push(digest.clone());
        either.stayed.dumps.push(identity.clone());
        // An older dump that returns has been put there on purpose.
        let mut new = Known { dumps: vec![digest], ..either.clone() };
        new.stayed.dumps = vec![identity];
        let has_stayed = self.record.known.stayed.has_dump_of(&Stayed::now(files));
        let is_put_there = !has_stayed && files.dump().is_file();
        let is_unread = new.unread_dump.take().is_some() || is_put_there;
        self.replace(files, either, new, || draft.publish(mode, is_unread))
    }

    /// The same for the append-only files, with their [marks](TempAof::marks).
    pub(super) fn replace_aof(
        &mut self,
        files: &RedisFiles,
        draft: &mut TempAof,
        (digest, identities): (String, Vec<Identity>),
    ) -> io::Result<()> {
        let mut either = self.record.known.clone();
        let are_own = either.is_own_aof && either.stayed.has_aof_of(&Stayed::now(files));
        either.next_aofs.push(digest.clone());
        either.stayed.aof.extend_from_slice(&identities);
        let mut new =
            Known { aof: Some(digest), next_aofs: Vec::new(), is_own_aof: true, ..either.clone() };
        new.stayed.aof = identities;
        self.replace(files, either, new, || draft.publish(files, are_own))
    }

    /// While `publish` runs, the record knows the files of `either` side. So a kill at any step
    /// leaves known files.
    fn replace(
        &mut self,
        files: &RedisFiles,
        either: Known,
        new: Known,
        publish: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        self.check_in_place()?;
        let old = self.record.known.clone();
        let before = Stayed::now(files);
        self.change(|record| record.known = either)?;
        let published = publish();
        let times = ChangeTimes::now(files, &self.path);
        let noted = self.change(|record| {
            record.change_times = times;
            if published.is_ok() {
                record.known = new;
            } else if Stayed::now(files) == before {
                record.known = old;
            }
        });
        published.and(noted)
    }

    /// Fails if a volume was mounted over this folder. The files on it are those of other keys.
    fn check_in_place(&self) -> io::Result<()> {
        let place = |folder: Metadata| (folder.dev(), folder.ino());
        if fs::metadata(&self.path).map(place).ok() == Some(place(self.lock.metadata()?)) {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "{} is no longer the folder of this server, as after a late mount: stop it with \
             SHUTDOWN NOSAVE, and start it again",
            self.path.display()
        )))
    }

    /// The error for a folder whose own files do not fit together. The files of Redis may have more
    /// keys than are left of it, so a later save keeps them aside.
    pub(super) fn refuse_torn(&mut self, files: &RedisFiles, problem: &str) -> io::Error {
        // The refusal matters more than this note.
        _ = self.change(|Record { known, .. }| {
            known.unread_dump = known.dumps.last().cloned().or(known.unread_dump.take());
            known.is_own_aof = false;
        });
        let own = self.path.display();
        let with_redis = match files.source() {
            Ok(Some(Source::Dump(file) | Source::Aof(file))) => {
                format!("To go on with the keys of {}, which may be older", file.display())
            }
            _ => "To start empty, or with a backup that you put here".to_owned(),
        };
        io::Error::other(format!(
            "{own} is torn or damaged, as in a copy of a running server ({problem}). {with_redis}, \
             move {own} away. To go on with what is left of that folder, run `driftless serve \
             --accept-loss --data-dir {own}` until it is ready, and stop it"
        ))
    }

    /// Refuses a folder with only a record. It would start empty, and then save that.
    fn check_own_files(&mut self, files: &RedisFiles) -> io::Result<()> {
        match OF_NODE.iter().find(|name| !self.path.join(name).exists()) {
            Some(name) => Err(self.refuse_torn(files, &format!("{name} is missing"))),
            None => Ok(()),
        }
    }

    /// Refuses files of Redis that may be meant to be loaded, and notes which ones lie there.
    fn check_files(&mut self, files: &RedisFiles) -> io::Result<()> {
        let now = Known::now(files)?;
        let is_copy = self.record.identity != Identity::at(&self.path.join(RECORD_FILE));
        let doubts = self.doubts(files, &now, is_copy)?;
        if !doubts.is_empty() {
            return Err(self.refusal(&doubts));
        }
        if is_copy {
            self.record.known.stayed = now.stayed;
            return self.write();
        }
        self.change(|record| record.known.stayed.keep_only(&now.stayed))
    }

    fn doubts(
        &self,
        files: &RedisFiles,
        now: &Known,
        is_copy: bool,
    ) -> io::Result<Vec<(PathBuf, Doubt)>> {
        let known = &self.record.known;
        let is_overwritten =
            |file: &Path| self.record.change_times.is_overwritten(file, &self.path);
        let mut doubts = Vec::new();
        if now.aof.is_some() {
            let is_known =
                now.aof == known.aof || now.aof.iter().any(|it| known.next_aofs.contains(it));
            let is_overwritten = files.aof_parts()?.iter().any(|it| is_overwritten(it));
            let has_stayed = known.stayed.has_aof_of(&now.stayed) && !is_overwritten;
            let doubt = Doubt::of(is_known, (!is_copy).then_some(has_stayed));
            doubts.extend(files.aof()?.zip(doubt));
        }
        let Some(dump) = now.dumps.first().or(now.unread_dump.as_ref()) else { return Ok(doubts) };
        let is_known = known.dumps.contains(dump);
        let is_unread = known.unread_dump.as_ref() == Some(dump);
        let has_stayed = known.stayed.has_dump_of(&now.stayed) && !is_overwritten(&files.dump());
        let has_stayed = (!is_copy).then_some(has_stayed);
        let doubt = if files.names.appendonly {
            // Redis would not load this dump, so it only shows whether Redis has run here.
            let is_void = is_known || is_unread || has_stayed == Some(true);
            (!is_void && !dump::is_own(&files.dump())?).then_some(Doubt::Changed)
        } else if is_unread && !is_known {
            Some(Doubt::Unread)
        } else {
            Doubt::of(is_known, has_stayed)
        };
        doubts.extend(doubt.map(|doubt| (files.dump(), doubt)));
        Ok(doubts)
    }

    fn refusal(&self, doubts: &[(PathBuf, Doubt)]) -> io::Error {
        let (file, doubt) = &doubts[0];
        let all: Vec<_> = doubts.iter().map(|(file, _)| file.display().to_string()).collect();
        let file = file.display();
        let doubt = doubt.text();
        let all = all.join(" and ");
        let own = self.path.display();
        io::Error::other(format!(
            "{file} {doubt}. It may have keys that {own} lacks, and lack newer writes. To go on \
             with the keys of Redis, move {own} away. To go on with those of Driftless, move {all} \
             away"
        ))
    }

    fn change(&mut self, change: impl FnOnce(&mut Record)) -> io::Result<()> {
        let before = self.record.clone();
        change(&mut self.record);
        if self.record == before {
            return Ok(());
        }
        self.write().inspect_err(|_| self.record = before)
    }

    fn write(&mut self) -> io::Result<()> {
        let path = self.path.join(RECORD_FILE);
        let mut write = || {
            let draft = path.with_extension("new");
            let mut file = private_draft(&draft)?;
            let empty = file.metadata()?;
            self.record.identity = Some(Identity::of(&empty));
            file.write_all(toml::to_string(&self.record).map_err(io::Error::other)?.as_bytes())?;
            // Where the time cannot be set, each start takes the folder for a copy.
            _ = empty.modified().and_then(|time| file.set_modified(time));
            file.sync_all()?;
            fs::rename(draft, &path)?;
            File::open(&self.path)?.sync_all()
        };
        write().map_err(at(&path))
    }

    /// Removes all but the record.
    fn empty(&self) -> io::Result<()> {
        assert!(!self.record.complete, "no client has written here");
        for entry in fs::read_dir(&self.path)? {
            let (path, kind) = entry.and_then(|it| Ok((it.path(), it.file_type()?)))?;
            if kind.is_dir() {
                fs::remove_dir_all(&path).map_err(at(&path))?;
            } else if !path.ends_with(RECORD_FILE) {
                fs::remove_file(&path).map_err(at(&path))?;
            }
        }
        Ok(())
    }

    /// Removes the folder unless it is complete. What is left of it goes at the next start.
    pub(super) fn remove_if_incomplete(&self) {
        if !self.record.complete && self.empty().is_ok() {
            _ = fs::remove_dir_all(&self.path);
        }
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        self.remove_if_incomplete();
    }
}

impl Record {
    /// A data directory without a record is that of `serve`, or has lost its record.
    /// It counts as complete, and knows no file of Redis.
    fn read(folder: &Path) -> io::Result<Option<Self>> {
        let path = folder.join(RECORD_FILE);
        match fs::read_to_string(&path) {
            Ok(text) => toml::from_str(&text).map(Some).map_err(|error| {
                io::Error::other(format!("{}: {}", path.display(), error.message()))
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let is_of_node = OF_NODE.iter().any(|it| folder.join(it).exists());
                Ok(is_of_node.then(|| Self { complete: true, ..Self::default() }))
            }
            Err(error) => Err(at(&path)(error)),
        }
    }
}

/// Keeps `serve` from a folder that has only some of the keys of Redis. The next start of
/// `redis-server` would also empty it.
pub(crate) fn refuse_incomplete(data_dir: &Path) -> Result<(), NodeError> {
    let Ok(Some(Record { complete: false, .. })) = Record::read(data_dir) else { return Ok(()) };
    let problem = "`redis-server` has not loaded all files of Redis into it: start that again";
    Err(NodeError::Directory { path: data_dir.to_owned(), problem: problem.to_owned() })
}

/// The folder of an earlier run of this server.
fn find(files: &RedisFiles) -> io::Result<Option<(PathBuf, Record)>> {
    let usual = Folder::usual_path(files);
    let others = folders(files)?.into_iter().filter(|path| *path != usual);
    for path in usual.is_dir().then(|| usual.clone()).into_iter().chain(others) {
        let Some(record) = Record::read(&path)? else { continue };
        if path != usual && record.folder != name_of(&path) {
            continue;
        }
        if record.names == Names::default() || files.names.continues(&record.names) {
            return Ok(Some((path, record)));
        }
    }
    Ok(None)
}

/// The folders in `dir` that have a record, by name.
fn folders(files: &RedisFiles) -> io::Result<Vec<PathBuf>> {
    let mut all = Vec::new();
    for entry in fs::read_dir(&files.dir).map_err(at(&files.dir))? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(USUAL) {
            all.push(entry.path());
        }
    }
    all.sort_unstable();
    // A folder that this user cannot enter is that of another server.
    all.retain(|path| path.join(RECORD_FILE).exists());
    Ok(all)
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn vacant_path(files: &RedisFiles) -> PathBuf {
    let usual = Folder::usual_path(files);
    // A kill may have left a folder with only the draft of its record.
    let is_vacant = |path: &Path| match fs::read_dir(path) {
        Ok(mut entries) => {
            let draft = path.join(RECORD_FILE).with_extension("new");
            entries.all(|entry| entry.is_ok_and(|it| it.path() == draft))
        }
        Err(_) => path.symlink_metadata().is_err(),
    };
    let mut path = usual.clone();
    let mut number = 1;
    while !is_vacant(&path) {
        number += 1;
        path = format!("{}-{number}", usual.display()).into();
    }
    path
}

/// Waits until no other server chooses its folder.
fn lock_dir(files: &RedisFiles) -> io::Result<File> {
    let dir = File::open(&files.dir).map_err(at(&files.dir))?;
    dir.lock().map_err(at(&files.dir))?;
    Ok(dir)
}

fn is_running(files: &RedisFiles, folder: &Path) -> io::Result<bool> {
    // Its server must not find the folder locked by this test.
    let _choosing = lock_dir(files)?;
    Ok(lock(folder).is_err())
}

fn lock(path: &Path) -> io::Result<File> {
    let folder = File::open(path).map_err(at(path))?;
    match folder.try_lock() {
        Ok(()) => Ok(folder),
        Err(TryLockError::Error(error)) => Err(at(path)(error)),
        Err(TryLockError::WouldBlock) => Err(io::Error::other(format!(
            "another server uses {}: give this one another dir, another dbfilename and \
             appendfilename, or stop the other one",
            path.display()
        ))),
    }
}

fn sync_tree(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| sync_tree(&entry?.path()))?;
    }
    match File::open(path) {
        // The node removes a file only once its successor is synced.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        file => file?.sync_all(),
    }
}
