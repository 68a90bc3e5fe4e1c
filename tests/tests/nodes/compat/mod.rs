//! Programs and scripts that were written for an earlier release still work.

mod client_0c079ce;
mod client_55df6919;
mod client_b460a1a0;
mod client_d6d92da3;
mod client_f3b94622;
mod interfaces;
mod libraries;
mod scripts;

use driftless_tests::cluster::{Cluster, SEVERAL};
use driftless_tests::info::leader;

/// Runs a program against a new node. The program gets the address for gRPC.
fn run(program: impl AsyncFnOnce(String) -> Result<(), driftless_client::Error>) {
    let cluster = Cluster::start(1, SEVERAL);
    leader(&cluster);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(program(cluster.grpc_address(0).to_string())).expect("the program ends well");
}

#[test]
fn a_client_of_0c079ce_works() {
    run(client_0c079ce::main);
}

#[test]
fn a_client_of_d6d92da3_works() {
    run(client_d6d92da3::main);
}

#[test]
fn a_client_of_b460a1a0_works() {
    run(client_b460a1a0::main);
}

#[test]
fn a_client_of_55df6919_works() {
    run(client_55df6919::main);
}

#[test]
fn a_client_of_f3b94622_works() {
    run(client_f3b94622::main);
}
