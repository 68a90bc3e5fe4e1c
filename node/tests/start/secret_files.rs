//! The conventions of containers: secrets in files, and flags without the word `serve`.

use std::fs;
use std::process::Command;

/// The output of a check of the settings, with these bytes in the file of the password.
fn check(bytes: &[u8], password: &str) -> String {
    let path = std::env::temp_dir().join(format!("driftless-secret-{}", std::process::id()));
    fs::write(&path, bytes).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_driftless"));
    command.env_clear().env("DRIFTLESS_PASSWORD_FILE", &path);
    command.envs((!password.is_empty()).then_some(("DRIFTLESS_PASSWORD", password)));
    let output = command.args(["--maxmemory=64mb", "--check"]).output().unwrap();
    fs::remove_file(path).unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn a_secret_is_the_only_line_of_its_file() {
    for (bytes, password, words) in [
        (&b"swordfish"[..], "", "password = (set)"),
        (b"\xef\xbb\xbfswordfish\r\n", "", "password = (set)"),
        (b"swordfish \n", "", "remove the space"),
        (b"\n", "", "it is empty"),
        (b"swordfish\nswordfish\n", "", "it must be one line"),
        (b"swordfish", "swordfish", "both DRIFTLESS_PASSWORD and DRIFTLESS_PASSWORD_FILE"),
    ] {
        let said = check(bytes, password);
        assert!(said.contains(words), "{words}: {said}");
        assert!(!said.contains("swordfish") && !said.contains("unknown variable"), "{said}");
    }
}
