//! A thread for the work on files that nobody waits for. Otherwise the log would stand still while
//! the system writes a whole segment back, or frees a file: tens of milliseconds for each.

use std::fs::{self, File};
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::sync::Weak;
use std::sync::mpsc::{Sender, channel};
use std::{io, thread};

use crate::system::{SMALL_STACK, start_writeback};

/// The way to that thread, which ends with it.
#[derive(Debug)]
pub(super) struct Sweeper(Sender<Job>);

#[derive(Debug)]
pub(super) enum Job {
    /// Starts to write the first bytes of a file back. Those that are on the disk leave the page
    /// cache: nobody reads them there, and the next writes can use their pages.
    WriteBack(Weak<File>, NonZeroU64),
    /// Closes a file that has no name any more.
    Close(File),
    Remove(PathBuf),
    /// Tells that all earlier jobs are done.
    Tell(Sender<()>),
}

impl Sweeper {
    pub(super) fn start() -> io::Result<Self> {
        let (sender, jobs) = channel();
        thread::Builder::new()
            .name("sweeper".into())
            .stack_size(SMALL_STACK)
            .spawn(|| jobs.into_iter().for_each(run))?;
        Ok(Self(sender))
    }

    pub(super) fn give(&self, job: Job) {
        self.0.send(job).unwrap_or_else(|unsent| run(unsent.0));
    }

    /// Waits for all jobs.
    pub(super) fn finish(&self) {
        let (tell, told) = channel();
        self.give(Job::Tell(tell));
        _ = told.recv();
    }
}

impl Drop for Sweeper {
    fn drop(&mut self) {
        self.finish();
    }
}

fn run(job: Job) {
    match job {
        Job::WriteBack(file, length) => {
            if let Some(file) = file.upgrade() {
                start_writeback(&file, length);
            }
        }
        Job::Close(file) => drop(file),
        Job::Remove(path) => match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(path = %path.display(), %error, "an old file stays until the next start");
            }
            _ => {}
        },
        Job::Tell(tell) => _ = tell.send(()),
    }
}
