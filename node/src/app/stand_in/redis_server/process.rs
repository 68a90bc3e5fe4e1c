//! What fixtures and service managers expect of the process: its log, its `pidfile`, and the
//! notifications for systemd.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, stderr, stdout};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;
use std::{env, process, thread};

use driftless::log::{self, LogFormat};
use rustix::fs::fstat;
use socket2::{Domain, SockAddr, Socket, Type};

use super::config::Config;
use super::daemon::Parent;
use crate::app::process::Failure;

const NOTIFY_SOCKET: &str = "NOTIFY_SOCKET";
const ONE_MORE_MINUTE: &str = "EXTEND_TIMEOUT_USEC=60000000\n";
const ASK_EVERY: Duration = Duration::from_secs(5);
/// The `pidfile` of a daemon whose line names none.
const USUAL_PID_FILE: &str = "/var/run/redis.pid";

/// Set once the log has started: whether its lines arrive where those of the standard error do.
static LOG_IS_STDERR: OnceLock<bool> = OnceLock::new();

/// Starts the log in `logfile`, or on the standard output.
pub(super) fn start_log(config: &Config) -> Result<(), Failure> {
    let path = config.optional("logfile");
    if let Some(path) = path {
        let opened = File::options().append(true).create(true).open(path);
        opened.map_err(|error| format!("logfile {path}: cannot open it: {error}"))?;
    }
    log::send_to(path.map(PathBuf::from));
    log::start(LogFormat::Text, config.text("loglevel"))?;
    let [out, error] = [fstat(stdout()), fstat(stderr())].map(|it| it.map(|it| it.st_ino));
    LOG_IS_STDERR.get_or_init(|| path.is_none() && out == error);
    tracing::info!(version = driftless_core::VERSION, "driftless starts as redis-server");
    Ok(())
}

/// Names the cause of a failure in the log, and to whoever has started the process.
pub(super) fn report_failure(cause: &str, parent: Option<Parent>) {
    let text = format!("driftless: {cause}");
    log::finish(Some(&text));
    if LOG_IS_STDERR.get() == Some(&false) {
        eprintln!("{text}");
    }
    if let Some(parent) = parent {
        parent.tell(cause);
    }
}

/// Whether systemd waits for notifications.
pub(super) fn is_supervised(config: &Config) -> bool {
    matches!(config.text("supervised"), "systemd" | "auto") && env::var_os(NOTIFY_SOCKET).is_some()
}

/// Tells systemd the state of the server, such as `READY=1`.
pub(super) fn notify(config: &Config, state: &str) {
    if is_supervised(config) {
        tell_systemd(state);
    }
}

/// While it lives, systemd does not time out a start or a stop. Both take longer with more keys.
#[derive(Debug)]
pub(super) struct TimeoutExtension(
    #[expect(dead_code, reason = "its end ends the thread")] Sender<()>,
);

impl TimeoutExtension {
    pub(super) fn ask(config: &Config) -> io::Result<Self> {
        let (alive, end) = mpsc::channel();
        if is_supervised(config) {
            tell_systemd(ONE_MORE_MINUTE);
            thread::Builder::new().name("systemd".into()).spawn(move || {
                while end.recv_timeout(ASK_EVERY) == Err(RecvTimeoutError::Timeout) {
                    tell_systemd(ONE_MORE_MINUTE);
                }
            })?;
        }
        Ok(Self(alive))
    }
}

fn tell_systemd(state: &str) {
    let address = env::var_os(NOTIFY_SOCKET).unwrap_or_default();
    if let Err(error) = send(address.as_bytes(), state) {
        tracing::warn!(%error, "cannot notify systemd");
    }
}

fn send(address: &[u8], state: &str) -> io::Result<()> {
    let address = match address {
        [b'@', abstract_name @ ..] => [b"\0", abstract_name].concat(),
        path => path.to_vec(),
    };
    let address = SockAddr::unix(OsStr::from_bytes(&address))?;
    Socket::new(Domain::UNIX, Type::DGRAM, None)?.send_to(state.as_bytes(), &address).map(drop)
}

/// The file with the number of this process. Dropping this removes it.
#[derive(Debug)]
pub(super) struct PidFile(PathBuf);

impl PidFile {
    /// As in Redis, the server also runs if it cannot write the file.
    pub(super) fn write(config: &Config, is_daemon: bool) -> Option<Self> {
        let path = config.optional("pidfile").or(is_daemon.then_some(USUAL_PID_FILE))?;
        let written = fs::write(path, format!("{}\n", process::id()));
        written.inspect_err(|error| tracing::warn!(path, %error, "cannot write pidfile")).ok()?;
        Some(Self(path.into()))
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        // A service manager may have removed it already.
        _ = fs::remove_file(&self.0);
    }
}
