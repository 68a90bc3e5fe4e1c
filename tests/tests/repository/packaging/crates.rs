//! Each published crate is whole without the rest of the repository.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use driftless_core::VERSION;
use driftless_tests::cargo::{cargo, root};

/// The published crates, and a file of each that lies elsewhere in the repository or is no code.
const CRATES: [(&str, &str); 9] = [
    ("driftless", "proto/driftless/v1/driftless.proto"),
    ("driftless-client", "proto/driftless/v1/driftless.proto"),
    ("driftless-core", "ARCHITECTURE.md"),
    ("driftless-json", "README.md"),
    ("driftless-keys", "README.md"),
    ("driftless-lua", "README.md"),
    ("driftless-recording", "README.md"),
    ("driftless-search", "README.md"),
    ("driftless-sim", "scenarios/torn_tail.scn"),
];

#[test]
fn each_package_holds_all_that_it_includes() {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("packages");
    let _ = fs::remove_dir_all(&target);
    let mut package = cargo();
    package.args(["package", "--workspace", "--exclude", "driftless-tests", "--no-verify"]);
    package.args(["--exclude", "driftless-proto"]);
    package.args(["--locked", "--offline", "--allow-dirty", "--target-dir"]).arg(&target);
    let output = package.output().expect("cargo starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let mut includes = 0;
    for (name, needed) in CRATES {
        let mut tar = Command::new("tar");
        tar.current_dir(&target).arg("xzf").arg(format!("package/{name}-{VERSION}.crate"));
        assert!(tar.status().expect("tar starts").success(), "{name} is a package");
        let folder = target.join(format!("{name}-{VERSION}")).canonicalize().unwrap();
        let read = |file: &str| fs::read_to_string(folder.join(file)).unwrap_or_default();
        assert_eq!(read("LICENSE"), fs::read_to_string(root().join("LICENSE")).unwrap(), "{name}");
        assert!(!read(needed).is_empty(), "{name} lacks {needed}");
        for key in ["description", "license", "readme"] {
            assert!(read("Cargo.toml").contains(&format!("\n{key} = \"")), "{name} has no {key}");
        }
        assert!(!read("build.rs").contains("../"), "the build of {name} reads from outside");
        assert!(!folder.join("python").exists(), "{name} holds the Python client");
        for file in included(&folder) {
            let is_inside = file.canonicalize().is_ok_and(|file| file.starts_with(&folder));
            assert!(is_inside, "{name} lacks {}", file.display());
            includes += 1;
        }
    }
    assert!(includes >= 10, "only {includes} included files were found");
}

#[test]
fn the_python_client_has_the_version_of_the_crates() {
    let project = fs::read_to_string(root().join("node/python/pyproject.toml")).unwrap();
    assert!(project.contains(&format!("\nversion = \"{VERSION}\"\n")));
}

/// The files that the code in a folder includes. Of a composed path, it is the first part.
fn included(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(included(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let code = fs::read_to_string(&path).unwrap();
            for start in ["include!(", "include_str!(", "include_bytes!(", "#[path ="] {
                let files = code.split(start).skip(1).filter_map(|rest| {
                    let rest = rest.trim_start().trim_start_matches("concat!(").trim_start();
                    rest.strip_prefix('"')?.split('"').next()
                });
                found.extend(files.map(|file| folder.join(file)));
            }
        }
    }
    found
}
