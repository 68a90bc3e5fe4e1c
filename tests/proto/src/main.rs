//! Writes `node/proto/generated` from the `.proto` file. Run it as `cargo proto`; it needs no
//! `protoc`. With `--check`, it changes nothing, and fails if a file is out of date.

use std::error::Error;
use std::fs;
use std::path::Path;

use prost::Message as _;
use tonic_prost_build::{Builder, configure};

fn main() -> Result<(), Box<dyn Error>> {
    let only_checks = match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [] => false,
        [flag] if flag == "--check" => true,
        _ => return Err("the only flag is --check".into()),
    };
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../node/proto");
    let described = protox::compile(["driftless/v1/driftless.proto"], [&folder])?;
    let code = |builder: Builder| -> std::io::Result<Vec<u8>> {
        let scratch = std::env::temp_dir().join(format!("driftless-proto-{}", std::process::id()));
        fs::create_dir(&scratch)?;
        let compiled =
            builder.emit_rerun_if_changed(false).out_dir(&scratch).compile_fds(described.clone());
        let code = compiled.and_then(|()| fs::read(scratch.join("driftless.v1.rs")));
        fs::remove_dir_all(&scratch).and(code)
    };
    for (name, bytes) in [
        ("description.bin", described.encode_to_vec()),
        ("node.rs", code(configure())?),
        ("client.rs", code(configure().build_server(false).build_transport(false))?),
    ] {
        let path = folder.join("generated").join(name);
        if !only_checks {
            fs::write(path, bytes)?;
        } else if fs::read(path)? != bytes {
            return Err(format!("{name} is out of date: run `cargo proto`").into());
        }
    }
    Ok(())
}
