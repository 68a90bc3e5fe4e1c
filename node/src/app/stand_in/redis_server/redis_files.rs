//! The files of Redis in `dir`: which of them Redis would load, and what they hold.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use driftless::disk::with_advice;

use super::config::Config;
use super::dump::is_own;

/// The first line of a manifest that Driftless has written. To Redis, it is a comment.
pub(super) const OWN_MANIFEST: &str = "# Written by Driftless\n";

/// The names of a server's files, and which of them it writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Names {
    pub(super) dbfilename: String,
    pub(super) appenddirname: String,
    pub(super) appendfilename: String,
    pub(super) appendonly: bool,
    /// Whether Redis would load or write `dbfilename` by itself.
    pub(super) uses_dump: bool,
}

#[derive(Debug)]
pub(super) struct RedisFiles {
    pub(super) dir: PathBuf,
    pub(super) names: Names,
}

/// What Redis would load.
#[derive(Debug)]
pub(super) enum Source {
    Dump(PathBuf),
    /// A manifest, or the single file of Redis 6.
    Aof(PathBuf),
}

impl Names {
    /// The flags that choose the files which a start loads.
    pub(super) fn flags(&self) -> String {
        let Self { dbfilename, appenddirname, appendfilename, .. } = self;
        if self.appendonly {
            format!(
                "--appendonly yes --appenddirname {appenddirname} --appendfilename {appendfilename}"
            )
        } else {
            format!("--dbfilename {dbfilename}")
        }
    }

    /// Whether both are of one server: Redis would find the keys of `earlier` under these names.
    pub(super) fn continues(&self, earlier: &Self) -> bool {
        let same_dump = self.dbfilename == earlier.dbfilename;
        let same_aof = self.appenddirname == earlier.appenddirname
            && self.appendfilename == earlier.appendfilename;
        if self.appendonly {
            same_aof && (same_dump || earlier.appendonly)
        } else {
            same_dump && (same_aof || earlier.uses_dump)
        }
    }
}

impl RedisFiles {
    /// The process must be in `dir`.
    pub(super) fn of(config: &Config) -> io::Result<Self> {
        let appendonly = config.is_on("appendonly");
        let names = Names {
            dbfilename: config.text("dbfilename").to_owned(),
            appenddirname: config.text("appenddirname").to_owned(),
            appendfilename: config.text("appendfilename").to_owned(),
            appendonly,
            uses_dump: !appendonly || config.optional("save").is_some(),
        };
        Ok(Self { dir: std::env::current_dir()?, names })
    }

    pub(super) fn dump(&self) -> PathBuf {
        self.dir.join(&self.names.dbfilename)
    }

    pub(super) fn aof_folder(&self) -> PathBuf {
        self.dir.join(&self.names.appenddirname)
    }

    pub(super) fn manifest(&self) -> PathBuf {
        self.aof_folder().join(format!("{}.manifest", self.names.appendfilename))
    }

    /// An empty `dbfilename` names no file.
    pub(super) fn existing_dump(&self) -> io::Result<Option<PathBuf>> {
        if self.names.dbfilename.is_empty() { Ok(None) } else { existing(self.dump()) }
    }

    /// With `appendonly yes`, Redis never reads the dump, even if there is no append-only file.
    pub(super) fn source(&self) -> io::Result<Option<Source>> {
        if self.names.appendonly {
            Ok(self.aof()?.map(Source::Aof))
        } else {
            Ok(self.existing_dump()?.map(Source::Dump))
        }
    }

    /// The manifest, or else the single file.
    pub(super) fn aof(&self) -> io::Result<Option<PathBuf>> {
        match existing(self.manifest())? {
            Some(manifest) => Ok(Some(manifest)),
            None => existing(self.dir.join(&self.names.appendfilename)),
        }
    }

    pub(super) fn digest_of_dump(&self) -> io::Result<Option<String>> {
        self.existing_dump()?.map(|path| digest(&[path])).transpose()
    }

    /// One digest of all append-only files.
    pub(super) fn digest_of_aof(&self) -> io::Result<Option<String>> {
        let parts = self.aof_parts()?;
        if parts.is_empty() { Ok(None) } else { digest(&parts).map(Some) }
    }

    /// All append-only files, in the order of their names. Those that a kill has left on either
    /// side of their [replacement](super::aof) are none.
    pub(super) fn aof_parts(&self) -> io::Result<Vec<PathBuf>> {
        let Some(first) = self.aof()? else { return Ok(Vec::new()) };
        if first != self.manifest() {
            return Ok(vec![first]);
        }
        let manifest = String::from_utf8_lossy(&fs::read(&first).map_err(at(&first))?).into_owned();
        let is_own_manifest = manifest.starts_with(OWN_MANIFEST);
        let is_part = |(path, end): &(PathBuf, String)| match end.as_str() {
            ".manifest" => true,
            "" => !is_own_manifest,
            end if manifest.contains(end) => true,
            _ => !is_own_manifest && !has_no_keys_of_redis(path),
        };
        Ok(self.in_aof_folder()?.into_iter().filter(is_part).map(|(path, _)| path).collect())
    }

    /// The files that a kill has left, and that Driftless has written. Beside stray files of Redis
    /// there are none, because an increment of Redis may need them.
    pub(super) fn own_leftovers_of_aof(&self) -> io::Result<Vec<PathBuf>> {
        let parts = self.aof_parts()?;
        let all = self.in_aof_folder()?.into_iter().map(|(path, _)| path);
        let stray: Vec<_> = all.filter(|it| !parts.contains(it)).collect();
        Ok(if stray.iter().all(|it| has_no_keys_of_redis(it)) { stray } else { Vec::new() })
    }

    /// The highest number in the name of an append-only file.
    pub(super) fn last_number_of_aof(&self) -> io::Result<u64> {
        let all = self.in_aof_folder()?;
        Ok(all.iter().filter_map(|(_, end)| end.split('.').nth(1)?.parse().ok()).max().unwrap_or(0))
    }

    /// The files with names of parts, in order, each with its end behind `appendfilename`.
    fn in_aof_folder(&self) -> io::Result<Vec<(PathBuf, String)>> {
        let folder = self.aof_folder();
        let mut all = Vec::new();
        for entry in fs::read_dir(&folder).map_err(at(&folder))? {
            let entry = entry?;
            let name = entry.file_name();
            let end = name.to_str().and_then(|it| it.strip_prefix(&self.names.appendfilename));
            all.extend(end.filter(|it| is_end_of_part(it)).map(|it| (entry.path(), it.to_owned())));
        }
        all.sort_unstable();
        Ok(all)
    }
}

fn has_no_keys_of_redis(part: &Path) -> bool {
    part.metadata().is_ok_and(|it| it.len() == 0) || is_own(part).unwrap_or(false)
}

/// Whether Redis gives a part of an AOF this end behind `appendfilename`.
fn is_end_of_part(end: &str) -> bool {
    let is_number = |it: &str| it.parse::<u64>().is_ok();
    match end.split('.').collect::<Vec<_>>()[..] {
        [""] | ["", "manifest"] => true,
        ["", number, "base" | "incr", "aof" | "rdb"] => is_number(number),
        _ => false,
    }
}

/// A file that cannot be looked at is an error, because it may hold keys.
fn existing(path: PathBuf) -> io::Result<Option<PathBuf>> {
    Ok(path.try_exists().map_err(at(&path))?.then_some(path))
}

/// A digest of the contents alone, so a copy of a volume is recognized.
pub(super) fn digest(paths: &[PathBuf]) -> io::Result<String> {
    let mut sum = Box::new(Xxh3::new());
    let mut chunk = vec![0; 1 << 20];
    for path in paths {
        let mut file = File::open(path).map_err(at(path))?;
        while let count @ 1.. = file.read(&mut chunk).map_err(at(path))? {
            sum.update(&chunk[..count]);
        }
    }
    Ok(format!("{:032x}", sum.digest128()))
}

/// Adds a path to an error, for `map_err`.
pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| {
        io::Error::new(error.kind(), format!("{}: {}", path.display(), with_advice(&error)))
    }
}
