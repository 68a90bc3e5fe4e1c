//! `driftless`: the commands for a node, a local cluster, a client and a demonstration.

#[cfg(not(madsim))]
mod app;

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    app::main()
}

#[cfg(madsim)]
fn main() {
    eprintln!("this build runs only in a simulated network");
}
