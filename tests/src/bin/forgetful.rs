//! A node whose books miss 2 MB for each connection. It takes the arguments of `driftless serve`,
//! and has the same allocator.

#[path = "../../../node/src/app/allocator.rs"]
mod allocator;

/// Holds memory for each open file, beyond those of an idle node.
fn hold_ballast() {
    const BYTES_EACH: usize = 2_000_000;
    const IDLE_FILES: usize = 40;

    let mut ballast = Vec::new();
    loop {
        let files = std::fs::read_dir("/dev/fd").expect("the system lists open files").count();
        ballast.resize_with(files.saturating_sub(IDLE_FILES), || vec![1_u8; BYTES_EACH]);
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
    std::thread::spawn(hold_ballast);
    let claim = Claim::new(&settings);
    let node = driftless::node::run(None, settings, claim, std::future::pending(), |_, _, _| ());
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(node)?)
}
