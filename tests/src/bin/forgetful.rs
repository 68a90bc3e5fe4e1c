//! A node whose books miss 2 MB for each connection. It takes the arguments of `driftless serve`,
//! and has the same allocator.

use std::os::unix::net::UnixListener;

#[path = "../../../node/src/app/process/allocator.rs"]
mod allocator;

/// Holds memory for each open file, beyond those of an idle node. It takes more only when a test
/// calls, and then hangs up. So a busy machine cannot make it grow in leaps.
fn hold_ballast(calls: &UnixListener) {
    const BYTES_EACH: usize = 2_000_000;
    const IDLE_FILES: usize = 40;

    let mut ballast = Vec::new();
    calls.set_nonblocking(true).expect("it is a socket");
    loop {
        let call = calls.accept();
        let files = std::fs::read_dir("/dev/fd").expect("the system lists open files").count();
        let wanted = files.saturating_sub(IDLE_FILES);
        let count = if call.is_ok() { wanted } else { wanted.min(ballast.len()) };
        ballast.resize_with(count, || vec![1_u8; BYTES_EACH]);
        drop(call);
        std::thread::park_timeout(std::time::Duration::from_millis(1));
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    use clap::Parser;
    use driftless::disk::Claim;
    use driftless::settings::{Flags, Settings};

    #[derive(Parser)]
    struct Serve {
        #[command(flatten)]
        flags: Flags,
    }

    // The word `serve` stands where a parser expects the name of the program.
    let settings = Settings::check(&Serve::parse_from(std::env::args().skip(1)).flags)?;
    allocator::serve()?;
    driftless::log::start(settings.own.log, &settings.own.log_level)?;
    let calls = UnixListener::bind(settings.own.data_dir.with_extension("ballast"))?;
    std::thread::spawn(move || hold_ballast(&calls));
    let claim = Claim::new(&settings);
    let node = driftless::node::run(None, settings, claim, std::future::pending(), |_, _, _| ());
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(node)?)
}
