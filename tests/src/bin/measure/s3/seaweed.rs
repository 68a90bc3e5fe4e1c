//! A `SeaweedFS` server on loopback, with one bucket.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::{fs, thread};

use driftless_tests::cluster::{free_port, until};
use driftless_tests::http::{Kept, Response};

use crate::Failure;

pub(super) const BUCKET: &str = "backups";
/// Anybody may look into the bucket, so that the checks need no client of S3.
const USERS: &str = r#"{"identities": [
    {"name": "anonymous", "actions": ["List", "Read"]},
    {"name": "node", "actions": ["List", "Read", "Write"],
     "credentials": [{"accessKey": "the-key", "secretKey": "the-secret"}]}
]}"#;
const SERVICES: [&str; 4] = ["master", "volume", "filer", "s3"];
const MASTER: usize = 0;
const FILER: usize = 2;
const S3: usize = 3;

pub(super) struct Seaweed {
    program: PathBuf,
    folder: PathBuf,
    /// For each service, its ports for HTTP and gRPC.
    ports: [[u16; 2]; 4],
    process: Option<Child>,
}

impl Seaweed {
    pub(super) fn start(program: &Path, folder: &Path) -> Result<Self, Failure> {
        fs::create_dir_all(folder)?;
        fs::write(folder.join("users.json"), USERS)?;
        let ports = SERVICES.map(|_| [free_port(), free_port()]);
        // The server runs in its folder, where a relative path would mean another file.
        let program = program.canonicalize().unwrap_or_else(|_| program.to_owned());
        let folder = folder.to_owned();
        let mut server = Self { program, folder, ports, process: None };
        server.spawn()?;
        until("it has a bucket", || server.ask(FILER, "POST", &format!("/buckets/{BUCKET}/")));
        Ok(server)
    }

    /// The variables with which a client reaches the server.
    pub(super) fn variables(&self) -> [(&'static str, String); 6] {
        [
            ("AWS_ENDPOINT_URL_S3", format!("http://127.0.0.1:{}", self.ports[S3][0])),
            ("AWS_ACCESS_KEY_ID", "the-key".to_owned()),
            ("AWS_SECRET_ACCESS_KEY", "the-secret".to_owned()),
            ("AWS_SESSION_TOKEN", String::new()),
            ("AWS_MAX_ATTEMPTS", "3".to_owned()),
            ("no_proxy", "*".to_owned()),
        ]
    }

    /// The keys of all objects.
    pub(super) fn objects(&self) -> Result<Vec<String>, Failure> {
        self.list("?list-type=2", "Key").ok_or_else(|| "the bucket cannot be listed".into())
    }

    /// The keys of all unfinished uploads.
    pub(super) fn uploads(&self) -> Result<Vec<String>, Failure> {
        self.list("?uploads", "Key").ok_or_else(|| "the uploads cannot be listed".into())
    }

    /// Kills the server once it has a part of a new upload, and starts it again after the work.
    pub(super) fn die_amid<T: Send>(
        &mut self,
        work: impl FnOnce() -> T + Send,
    ) -> Result<T, Failure> {
        let before = self.uploads()?;
        let outcome = thread::scope(|scope| {
            let working = scope.spawn(work);
            until("a part arrives", || {
                let keys = self.uploads().ok()?;
                let ids = self.list("?uploads", "UploadId")?;
                let (key, id) = keys.iter().zip(ids).find(|(key, _)| !before.contains(key))?;
                self.list(&format!("/{key}?uploadId={id}"), "PartNumber")?.pop()
            });
            self.kill();
            working.join()
        });
        self.spawn()?;
        outcome.map_err(|_| "the backup has panicked".into())
    }

    fn spawn(&mut self) -> Result<(), Failure> {
        let mut command = Command::new(&self.program);
        command.args(["server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-filer", "-s3"]);
        command.args(["-master.telemetry=false", "-master.peers=none", "-s3.port.iceberg=0"]);
        command.args([
            "-s3.config=users.json",
            "-volume.max=100",
            "-master.volumeSizeLimitMB=1024",
        ]);
        command.args(["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]);
        for (service, [http, grpc]) in SERVICES.iter().zip(self.ports) {
            command
                .args([format!("-{service}.port={http}"), format!("-{service}.port.grpc={grpc}")]);
        }
        command.current_dir(&self.folder).stdin(Stdio::null()).stdout(Stdio::null());
        let process = command.stderr(fs::File::create(self.folder.join("log"))?).spawn();
        let missing = |error| {
            format!("{} cannot be started ({error}): install SeaweedFS", self.program.display())
        };
        self.process = Some(process.map_err(missing)?);
        until("the server has a volume", || self.ask(MASTER, "GET", "/dir/assign"));
        until("the server speaks S3", || self.ask(S3, "GET", "/status"));
        Ok(())
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            // It may have ended already.
            _ = process.kill();
            _ = process.wait();
        }
        for (service, [_, grpc]) in SERVICES.iter().zip(self.ports) {
            _ = fs::remove_file(format!("/tmp/seaweedfs-{service}-grpc-{grpc}.sock"));
        }
    }

    /// The texts of the elements with this name, in the reply to a question about the bucket.
    fn list(&self, question: &str, name: &str) -> Option<Vec<String>> {
        let body = self.ask(S3, "GET", &format!("/{BUCKET}{question}"))?.body;
        let xml = String::from_utf8(body).ok()?;
        let open = format!("<{name}>");
        xml.split(&open).skip(1).map(|rest| Some(rest.split_once('<')?.0.to_owned())).collect()
    }

    /// The reply of a service, if it is a good one.
    fn ask(&self, service: usize, method: &str, path: &str) -> Option<Response> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, self.ports[service][0]));
        let response =
            Kept::connect(address).ok()?.ask(method, path, &[("connection", "close")], b"").ok()?;
        (response.status < 300).then_some(response)
    }
}

impl Drop for Seaweed {
    fn drop(&mut self) {
        self.kill();
    }
}
