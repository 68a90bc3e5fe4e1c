//! A program with the calls that the manual of 0.7.0 shows of the Rust client. If it fails, mend
//! the client, not the program.

use driftless_client::{Client, Error};
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use tokio::net::TcpStream;

#[test]
fn a_program_for_the_last_release_works() {
    let cluster = Cluster::start(1, &[]);
    let admin = || connect(&cluster.url(0));
    until("the node takes a write", || redis::cmd("DEL").arg("k").exec(&mut admin().ok()?).ok());
    let address = cluster.grpc_address(0).to_string();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(write(&address)).unwrap();

    let mut set_password = redis::cmd("ACL");
    set_password.arg(&["SETUSER", "default", ">swordfish"]).exec(&mut admin().unwrap()).unwrap();
    runtime.block_on(read_with_a_password(&address)).unwrap();
}

async fn write(address: &str) -> Result<(), Error> {
    let client = Client::connect([address]).await?;
    client.put("user:1", "Alice").await?;
    Ok(())
}

async fn read_with_a_password(address: &str) -> Result<(), Error> {
    let connect = move |address: String| async move { TcpStream::connect(&address).await };
    let builder = Client::builder().password("swordfish").connector(connect);
    let client = builder.connect([address]).await?;
    assert_eq!(client.get("user:1").await?, Some(b"Alice".to_vec()));
    Ok(())
}
