//! A node with a planted bug: its books miss the commands in open transactions. It takes the
//! arguments of `driftless serve`, and has the same allocator.

#[path = "../../../node/src/app/allocator.rs"]
mod allocator;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    use clap::Parser;
    use driftless::disk::Claim;
    use driftless::settings::{Flags, Settings};
    use driftless_core::config::Flaw;

    #[derive(Parser)]
    struct Serve {
        #[command(flatten)]
        flags: Flags,
    }

    // The word `serve` stands where a parser expects the name of the program.
    let settings = Settings::check(&Serve::parse_from(std::env::args().skip(1)).flags)?;
    allocator::serve()?;
    driftless::log::start(settings.own.log, &settings.own.log_level)?;
    driftless::engine::plant(Flaw::TransactionsNotCounted);
    let claim = Claim::new(&settings);
    let node = driftless::node::run(None, settings, claim, std::future::pending(), |_, _, _| ());
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(node)?)
}
