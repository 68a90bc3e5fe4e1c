//! `driftless redis-server`: one node with the command line and the files of Redis.
//!
//! **Invariant: it is never more open than Redis with the same line, and starts with at least the
//! keys that Redis would load.** A line for which that cannot hold ends the start.

mod aof;
mod config;
mod daemon;
mod directives;
mod dump;
mod first_pass;
mod folder;
mod host;
mod identity;
mod listeners;
mod loader;
mod modules;
mod process;
mod redis_files;
mod schedule;
mod scratch;
mod settings;
mod users;

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Arc;

use driftless::disk::Claim;
use driftless::node::standalone;
use driftless::{log, offline};
use driftless_core::command::connection::VERSION;
use driftless_core::headroom::Policy;

use super::redis_conf;
use crate::app::process::Failure;
use crate::app::process::allow_files;
use crate::app::process::{memory, signals};
use config::Config;
use daemon::Parent;
pub(crate) use directives::is_directive;
use folder::Folder;
pub(crate) use folder::refuse_incomplete;
use host::{RedisHost, Storage};
use listeners::{Listeners, SocketFile};
use process::{PidFile, TimeoutExtension};
use redis_files::RedisFiles;
use scratch::Scratch;
use users::Users;

pub(crate) const USAGE: &str = "\
Usage: redis-server [FILE] [--DIRECTIVE VALUE ...] [-]

  redis-server /etc/redis/redis.conf --port 6380
  redis-server --save \"\" --maxmemory 256mb --maxmemory-policy allkeys-lru
  echo 'requirepass swordfish' | redis-server -

The first start takes over dump.rdb or the append-only files. See docs/redis-server.md for more.";

/// Runs the server with the arguments behind the name of the program.
pub(crate) fn run(words: &[OsString]) -> ExitCode {
    match words.first().and_then(|word| word.to_str()) {
        Some("-v" | "--version") => {
            // Fixtures read the first number, to learn which commands there are.
            let bits = usize::BITS;
            let own = driftless_core::VERSION;
            say!("Redis server v={VERSION} sha=00000000:0 bits={bits} build=driftless-{own}");
            return ExitCode::SUCCESS;
        }
        Some("-h" | "--help") => {
            say!("{USAGE}");
            return ExitCode::SUCCESS;
        }
        _ => (),
    }
    let mut parent = Parent::find();
    let Err(error) = start(words, &mut parent) else {
        log::finish(None);
        return ExitCode::SUCCESS;
    };
    process::report_failure(&error.to_string(), parent);
    ExitCode::FAILURE
}

/// Checks all that needs no file of data, and then serves here or in the background.
fn start(words: &[OsString], parent: &mut Option<Parent>) -> Result<(), Failure> {
    let directives = match parent {
        Some(parent) => parent.directives()?,
        None => redis_conf::read(words)?,
    };
    let config = Config::check(&directives)?;
    if parent.is_none() && daemon::is_wanted(&config) {
        return daemon::start(&directives);
    }
    let dir = config.text("dir");
    std::env::set_current_dir(dir).map_err(|error| format!("dir {dir}: {error}"))?;
    let users = Users::of(&config)?;
    memory::set_up()?;
    process::start_log(&config)?;
    memory::avoid_huge_pages();
    allow_files();
    config.log_idle();
    crate::app::process::debug_build::log();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let served = runtime.block_on(serve(config, users, parent));
    // A load or a save may still run.
    runtime.shutdown_background();
    served
}

async fn serve(config: Config, users: Users, parent: &mut Option<Parent>) -> Result<(), Failure> {
    let signal = signals::first_to_stop()?;
    let starting = TimeoutExtension::ask(&config)?;
    let mut listeners = Listeners::of_ports(&config)?;
    let files = RedisFiles::of(&config)?;
    let folder = if config.is_durable() {
        Some(Folder::take(&files)?)
    } else {
        Folder::refuse_beside(&files)?;
        None
    };
    let is_new = !folder.as_ref().is_some_and(Folder::is_complete);
    if is_new {
        Folder::refuse_renamed(&files)?;
    }
    let data_dir = folder.as_ref().map_or_else(|| Folder::usual_path(&files), Folder::path);
    let mut settings = settings::of(&config, &users, data_dir, folder.is_some()).await?;
    if is_new && files.source()?.is_some() {
        // The end of the load sets the policy of the line.
        settings.own.maxmemory_policy = Policy::NoEviction;
    }
    // A second server with the same line is refused by now, and has left these two files alone.
    let _socket_file = SocketFile::bind(&config, &mut listeners)?;
    let (sockets, kinds) = listeners.finish()?;
    let _pid_file = PidFile::write(&config, parent.is_some());
    if let Some(parent) = parent.take() {
        parent.release();
    }
    let Some(folder) = folder else {
        let scratch = Scratch::new(&files.dir);
        let storage = Storage::Volatile(scratch.clone(), Box::new(settings.clone()));
        let host = Arc::new(RedisHost::new(config, users, files, storage, kinds, starting));
        let stop = host.await_signal(signal);
        let ended = Box::pin(standalone::run(settings, scratch, sockets, host.clone(), stop)).await;
        return ended.map_err(settings::by_directive);
    };
    let storage = Storage::Durable(Box::new(folder));
    let host = Arc::new(RedisHost::new(config, users, files, storage, kinds, starting));
    let claim = Claim::new(&settings).with_any_engines(offline::set_engines);
    let stop = host.await_signal(signal);
    let ended = Box::pin(standalone::run(settings, claim, sockets, host.clone(), stop)).await;
    host.close();
    ended.map_err(|error| host.explain(error))
}
