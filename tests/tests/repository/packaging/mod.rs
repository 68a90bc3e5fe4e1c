//! The files in `node/packaging/` fit the node: settings, ports, paths and metrics.

mod crates;
mod dist;
mod network;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::{Command, Output};

use driftless_tests::cargo::root;
use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::http::{get, request};
use driftless_tests::info::connect;
use driftless_tests::ring;
use saphyr::{LoadableYamlNode as _, YamlOwned};
use serde_json::Value;

type Variables = BTreeMap<String, String>;

const ZONE_LABEL: &str = "metadata.labels['topology.kubernetes.io/zone']";

fn file(name: &str) -> String {
    let path = root().join("node/packaging").join(name);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// All variables that `config list` prints.
fn known() -> BTreeSet<String> {
    let output = Command::new(binary()).args(["config", "list"]).output().expect("it starts");
    let table = String::from_utf8(output.stdout).expect("it prints text");
    let known: BTreeSet<_> =
        table.lines().filter_map(|row| row.split('`').nth(3)).map(str::to_owned).collect();
    assert!(known.contains("NODE_NUM"), "the table has changed its shape:\n{table}");
    known
}

/// `NAME=value` pairs.
fn pairs<'a>(lines: impl Iterator<Item = &'a str>) -> Variables {
    let pairs = lines.filter_map(|line| line.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Instructions of the Dockerfile, one a line.
fn instructions() -> Vec<String> {
    let text = file("Dockerfile").replace("\\\n", " ");
    let lines = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).collect()
}

/// The arguments of all instructions with this name.
fn instruction(name: &str) -> Vec<String> {
    let all = instructions();
    all.iter()
        .filter_map(|line| line.strip_prefix(name))
        .map(|rest| rest.trim().to_owned())
        .collect()
}

fn image_variables() -> Variables {
    let given = instruction("ENV ").join(" ");
    pairs(given.split(' '))
}

/// The variables of the service. The file beats the unit.
fn service_variables() -> Variables {
    let unit = file("driftless.service").replace("%S", "/var/lib");
    let mut all = pairs(unit.lines().filter_map(|line| line.strip_prefix("Environment=")));
    let settings = file("driftless.env");
    all.extend(pairs(settings.lines().filter(|line| !line.starts_with('#'))));
    all
}

fn json(yaml: &YamlOwned) -> Value {
    if let Some(pairs) = yaml.as_mapping() {
        let name = |key: &YamlOwned| key.as_str().expect("keys are text").to_owned();
        return Value::Object(pairs.iter().map(|(key, value)| (name(key), json(value))).collect());
    }
    if let Some(items) = yaml.as_sequence() {
        return items.iter().map(json).collect();
    }
    let number = yaml.as_integer().map(Value::from).or_else(|| yaml.as_bool().map(Value::from));
    number.or_else(|| yaml.as_str().map(Value::from)).unwrap_or(Value::Null)
}

/// The objects of the file for Kubernetes.
fn objects() -> Vec<Value> {
    let documents = YamlOwned::load_from_str(&file("kubernetes.yaml")).expect("it is YAML");
    documents.iter().map(json).collect()
}

fn objects_of(kind: &str) -> Vec<Value> {
    objects().into_iter().filter(|object| object["kind"] == kind).collect()
}

fn stateful_set() -> Value {
    objects_of("StatefulSet").pop().expect("nodes have files")
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap_or_else(|| panic!("{value} is a list"))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is text"))
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_else(|| panic!("{value} is a number"))
}

/// The variables of a pod, those of the image included.
fn pod_variables(set: &Value, ordinal: u64) -> Variables {
    let mut variables = image_variables();
    for variable in list(&set["spec"]["template"]["spec"]["containers"][0]["env"]) {
        let from = &variable["valueFrom"];
        let value = match (&variable["value"], &from["fieldRef"]["fieldPath"]) {
            (Value::String(value), _) => variables
                .iter()
                .fold(value.clone(), |text, (name, own)| text.replace(&format!("$({name})"), own)),
            (_, Value::String(path)) if path == "metadata.namespace" => "shop".to_owned(),
            (_, Value::String(path)) if path == "status.podIP" => "10.1.2.3".to_owned(),
            (_, Value::String(path)) if path == ZONE_LABEL => "eu-west-1a".to_owned(),
            (_, Value::String(path)) => {
                assert_eq!(path, "metadata.labels['apps.kubernetes.io/pod-index']");
                ordinal.to_string()
            }
            _ => format!("from the secret {}", text(&from["secretKeyRef"]["name"])),
        };
        variables.insert(text(&variable["name"]).to_owned(), value);
    }
    // Only Kubernetes reads this one.
    variables.remove("POD_NAMESPACE");
    variables
}

/// Checks the settings of a node with these variables alone.
fn checked(variables: &Variables) -> Output {
    let mut node = Command::new(binary());
    node.args(["serve", "--check"]).env_clear().envs(variables);
    node.output().expect("the node starts")
}

/// The settings of such a node by name.
fn settings(variables: &Variables) -> Variables {
    let output = checked(variables);
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{variables:?}: {complaint}");
    let text = String::from_utf8(output.stdout).expect("it prints text");
    pairs(text.lines())
        .into_iter()
        .map(|(name, value)| (name.trim().into(), value.trim().into()))
        .collect()
}

fn ports(settings: &Variables) -> BTreeSet<u64> {
    let names = ["port", "cluster-port", "lines-port", "http-port", "grpc-port", "gossip-port"];
    names.iter().map(|name| settings[*name].parse().expect("a port is a number")).collect()
}

#[test]
fn every_variable_is_a_setting() {
    let known = known();
    let commented = file("driftless.env");
    let commented = pairs(commented.lines().filter_map(|line| line.strip_prefix('#')));
    let all =
        [image_variables(), service_variables(), pod_variables(&stateful_set(), 1), commented];
    assert!(all.iter().all(|variables| !variables.is_empty()));
    for name in all.iter().flat_map(BTreeMap::keys) {
        assert!(known.contains(name), "{name} is no setting");
    }
}

#[test]
fn the_image_runs_a_node_that_needs_a_password() {
    let mut variables = image_variables();
    let refused = checked(&variables);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("no password is set"));
    variables.insert("DRIFTLESS_PASSWORD".to_owned(), "secret".to_owned());
    let settings = settings(&variables);
    let exposed = instruction("EXPOSE ").join(" ");
    let exposed = exposed.split(' ').map(|port| port.split('/').next().unwrap_or_default());
    let exposed: BTreeSet<u64> = exposed.map(|port| port.parse().expect("a number")).collect();
    assert_eq!(exposed, ports(&settings));
    assert_eq!(instruction("VOLUME "), [settings["data-dir"].as_str()]);
    assert_eq!(instruction("ENTRYPOINT "), [r#"["/usr/local/bin/driftless"]"#]);
    assert_eq!(instruction("CMD "), [r#"["serve"]"#]);
    let users = instruction("USER ");
    assert!(!users.is_empty() && users.iter().all(|user| !user.starts_with('0')), "{users:?}");
}

/// The health check of the image, for a node at another port.
fn health_check(port: u16) -> Command {
    let given = instruction("HEALTHCHECK ").pop().expect("the image has one");
    let (_, words) = given.split_once("CMD ").expect("it is a command");
    let words: Vec<String> = serde_json::from_str(words).expect("without a shell");
    assert_eq!(words[0], "/usr/local/bin/driftless");
    let mut command = Command::new(binary());
    command.args(&words[1..]).envs(image_variables()).env("DRIFTLESS_PORT", port.to_string());
    command
}

#[test]
fn the_health_check_of_the_image_works() {
    let mut cluster = Cluster::start(1, &["--password", "secret"]);
    let port = cluster.address(0).port();
    let well = |password: &str| {
        let mut check = health_check(port);
        check.env("DRIFTLESS_PASSWORD", password).output().expect("it starts").status.success()
    };
    until("the node serves", || well("secret").then_some(()));
    // Until a leader has confirmed the users, the node names its HTTP port to anyone.
    let mut stranger = connect(&format!("redis://{}", cluster.address(0))).expect("it listens");
    until("the node knows its users", || {
        let denial = redis::cmd("PING").exec(&mut stranger).expect_err("it needs a password");
        (!denial.to_string().contains("HTTP port")).then_some(())
    });
    assert!(!well("another"));
    cluster.kill(0);
    assert!(!well("secret"));
}

#[test]
fn the_service_runs_a_node_that_needs_a_password() {
    let unit = file("driftless.service");
    let given = |name: &str| {
        let mut values = unit.lines().filter_map(|line| line.strip_prefix(name));
        values.next().unwrap_or_else(|| panic!("the unit has {name}")).to_owned()
    };
    assert_eq!(given("ExecStart="), "/usr/local/bin/driftless serve");
    let mut variables = service_variables();
    let refused = checked(&variables);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("no password is set"));
    variables.insert("DRIFTLESS_PASSWORD".to_owned(), "secret".to_owned());
    let settings = settings(&variables);
    assert_eq!(settings["data-dir"], format!("/var/lib/{}", given("StateDirectory=")));
    let advised = file("driftless.env");
    let (_, backups) = advised.split_once("BACKUP_DIR=/var/lib/").expect("it names a directory");
    let writable = format!("StateDirectory={}", backups.lines().next().unwrap_or_default());
    assert!(unit.lines().any(|line| line == writable), "the service cannot write backups");
    let clients: u64 = settings["max-clients"].parse().expect("a number");
    let files: u64 = given("LimitNOFILE=").parse().expect("a number");
    assert!(files > 2 * clients, "{files} files are too few for {clients} clients");
}

#[test]
fn the_service_waits_for_a_late_network_but_not_for_a_wrong_value() {
    let unit = file("driftless.service");
    let unit = pairs(unit.lines().filter(|line| !line.starts_with('#') && line.contains('=')));
    assert_eq!(unit["Restart"], "on-failure");
    assert_eq!(unit["StartLimitIntervalSec"], "0", "systemd would give up");
    assert!(unit["RestartSec"].parse::<u32>().expect("seconds") >= 5, "it would be a tight loop");
    let cluster = Cluster::reserved(1);
    let status = |flags: &[&str]| {
        let mut serve = Command::new(binary());
        serve.args(["serve", "--allow-open", "--data-dir"]).arg(cluster.data_dir(0)).args(flags);
        serve.output().expect("it starts").status.code().expect("it ends by itself").to_string()
    };
    assert_eq!(status(&["--port", "many"]), unit["RestartPreventExitStatus"]);
    // No machine has this address, which is reserved for documentation.
    assert_eq!(status(&["--bind", "192.0.2.213"]), "1");
}

#[test]
fn each_pod_is_a_node_of_one_cluster() {
    let set = stateful_set();
    let spec = &set["spec"];
    let pod = &spec["template"]["spec"];
    let container = &pod["containers"][0];
    let first = number(&spec["ordinals"]["start"]);
    let count = number(&spec["replicas"]);
    // Kubernetes would set DRIFTLESS_PORT to the address of the Service `driftless`.
    assert_eq!(pod["enableServiceLinks"], false);
    assert_eq!(spec["podManagementPolicy"], "Parallel");
    let named: BTreeSet<u64> =
        list(&container["ports"]).iter().map(|port| number(&port["containerPort"])).collect();
    for ordinal in first..first + count {
        let settings = settings(&pod_variables(&set, ordinal));
        assert_eq!(settings["node-num"], ordinal.to_string());
        assert_eq!(settings["total-nodes"], count.to_string());
        assert_eq!(settings["advertise"], "10.1.2.3");
        assert_eq!(settings["machine-zone"], "eu-west-1a");
        assert_eq!(
            settings["advertise-name"],
            format!("driftless-{ordinal}.driftless-nodes.shop.svc")
        );
        assert_eq!(settings["cluster-secret"], "(set)");
        assert_eq!(settings["password"], "(set)");
        assert_eq!(ports(&settings), named);
        let peer = |ordinal: u64| {
            let name = text(&set["metadata"]["name"]);
            let service = text(&spec["serviceName"]);
            format!("{name}-{ordinal}.{service}:{}", settings["gossip-port"])
        };
        let peers: Vec<_> = (first..first + count).map(peer).collect();
        assert_eq!(settings["peers"], peers.join(","));
        let mount = &container["volumeMounts"][0];
        assert_eq!(mount["mountPath"], settings["data-dir"].as_str());
        assert_eq!(mount["name"], spec["volumeClaimTemplates"][0]["metadata"]["name"]);
    }
    let secret = list(&container["env"]).iter().find(|it| it["name"] == "DRIFTLESS_PASSWORD");
    let secret = secret.expect("there is a password");
    assert!(secret["value"].is_null() && secret["valueFrom"]["secretKeyRef"].is_object());
    let pause = number(&container["lifecycle"]["preStop"]["sleep"]["seconds"]);
    // The node takes 4 s to transfer leaderships and flush, if its disk is well.
    assert!(number(&pod["terminationGracePeriodSeconds"]) > pause + 4);
}

#[test]
fn probes_and_services_fit_the_node() {
    let set = stateful_set();
    let pod = &set["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    let names: BTreeSet<&str> =
        list(&container["ports"]).iter().map(|port| text(&port["name"])).collect();
    let described = root().join("node/src/protocols/http/openapi.json");
    let described = fs::read_to_string(described).expect("the API describes itself");
    let described: Value = serde_json::from_str(&described).expect("in JSON");
    for (probe, path) in [
        ("startupProbe", "/health/live"),
        ("livenessProbe", "/health/live"),
        ("readinessProbe", "/health/ready?after-catch-up=true"),
    ] {
        let asked = &container[probe]["httpGet"];
        assert_eq!((&asked["path"], &asked["port"]), (&path.into(), &"http".into()), "{probe}");
        let path = path.split_once('?').map_or(path, |(path, _)| path);
        assert!(described["paths"][path]["get"].is_object(), "{path} is described");
    }
    let labels = &set["spec"]["template"]["metadata"]["labels"];
    let services = objects_of("Service");
    for service in &services {
        assert_eq!(&service["spec"]["selector"], labels);
        for port in list(&service["spec"]["ports"]) {
            let target =
                if port["targetPort"].is_null() { &port["name"] } else { &port["targetPort"] };
            assert!(names.contains(text(target)), "{port}");
        }
    }
    let is_for_nodes = |it: &&Value| it["metadata"]["name"] == set["spec"]["serviceName"];
    let for_nodes = &services.iter().find(is_for_nodes).expect("pods have names")["spec"];
    assert_eq!(for_nodes["clusterIP"], "None");
    assert_eq!(for_nodes["publishNotReadyAddresses"], true);
    for kind in ["PodDisruptionBudget", "StatefulSet"] {
        assert_eq!(&objects_of(kind)[0]["spec"]["selector"]["matchLabels"], labels, "{kind}");
    }
    assert_eq!(objects_of("PodDisruptionBudget")[0]["spec"]["maxUnavailable"], 1);
}

/// Names of metrics in a text, without the suffix of histogram buckets.
fn metrics_in(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let names = words.filter(|word| word.starts_with("driftless_") || word.starts_with("process_"));
    names.map(|name| name.trim_end_matches("_bucket").to_owned()).collect()
}

#[test]
fn alerts_and_dashboard_use_existing_metrics() {
    let cluster = Cluster::start(1, &["--password", "secret", "--metrics-token", "scrape"]);
    let shown = [("authorization", "Bearer scrape")];
    // The limits appear once the engine has measured its keys.
    let response = until("the node has measured", || {
        let response = request(cluster.http_address(0), "GET", "/metrics", &shown, b"");
        let has_limits = String::from_utf8_lossy(&response.body).contains("driftless_data_bytes");
        (has_limits || response.status != 200).then_some(response)
    });
    assert_eq!(response.status, 200, "the token is enough");
    assert_eq!(request(cluster.http_address(0), "GET", "/stats", &shown, b"").status, 401);
    let text = String::from_utf8(response.body).expect("it is text");
    let there: BTreeSet<_> =
        text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()).collect();
    for name in ["alerts.yaml", "grafana.json"] {
        let asked = metrics_in(&file(name));
        assert!(asked.len() >= 10, "{name} asks for many: {asked:?}");
        for metric in asked {
            assert!(there.contains(metric.as_str()), "{name}: there is no {metric}");
        }
    }
}

#[test]
fn all_files_name_the_same_image() {
    let tag = format!("driftless:{}", driftless_core::VERSION);
    assert_eq!(stateful_set()["spec"]["template"]["spec"]["containers"][0]["image"], tag.as_str());
    assert!(file("compose.yaml").contains(&format!("image: {tag}\n")));
    assert!(
        file("helm/Chart.yaml").contains(&format!("appVersion: {}\n", driftless_core::VERSION))
    );
    let manual = fs::read_to_string(root().join("docs/containers.md")).expect("it is text");
    assert!(file("redis/Dockerfile").contains(&format!("ARG MAIN={tag}\n")));
    for text in [&file("redis/Dockerfile"), &manual] {
        assert!(text.contains(&format!("docker build -t {tag}-redis node/packaging/redis")));
    }
    for text in [file("Dockerfile"), file("redis/Dockerfile"), manual] {
        assert!(text.contains(&format!("docker build -f node/packaging/Dockerfile -t {tag} .")));
    }
}

#[test]
fn a_pod_suits_a_service_by_default() {
    let defaults = settings(&pod_variables(&stateful_set(), 1));
    assert_eq!([&defaults["cluster-wide-clients"], &defaults["withhold-moving"]], ["true"; 2]);
}

#[test]
fn the_image_is_built_from_all_that_a_checkout_uses() {
    let ignored = file("Dockerfile.dockerignore");
    let kept: BTreeSet<_> = ignored.lines().filter_map(|line| line.strip_prefix('!')).collect();
    for needed in [".cargo", "Cargo.lock", "Cargo.toml", "core", "node", "sim", "tests"] {
        assert!(kept.contains(needed), "{needed} is left out");
    }
}

#[test]
fn a_pod_listens_in_the_family_of_its_address() {
    let mut variables = pod_variables(&stateful_set(), 1);
    assert_eq!(settings(&variables)["bind"], "0.0.0.0");
    variables.insert("DRIFTLESS_ADVERTISE".to_owned(), "2001:db8::1".to_owned());
    assert_eq!(settings(&variables)["bind"], "::");
}

#[test]
fn the_scrape_of_pods_shows_their_token() {
    let set = stateful_set();
    assert_eq!(settings(&pod_variables(&set, 1))["metrics-token"], "(set)");
    let variables = list(&set["spec"]["template"]["spec"]["containers"][0]["env"]);
    let token = variables.iter().find(|it| it["name"] == "DRIFTLESS_METRICS_TOKEN").unwrap();
    let key = text(&token["valueFrom"]["secretKeyRef"]["key"]);
    assert!(file("kubernetes.yaml").contains(&format!("--from-literal={key}=")));
    let scrape = YamlOwned::load_from_str(&file("prometheus-kubernetes.yaml")).expect("it is YAML");
    let job = &json(&scrape[0])["scrape_configs"][0];
    assert!(text(&job["authorization"]["credentials_file"]).ends_with(key));
    assert!(file("alerts.yaml").contains(&format!("job=\"{}\"", text(&job["job_name"]))));
}

#[test]
fn counters_do_not_fall_when_replicas_leave() {
    let cluster = Cluster::start(2, &["--partitions", "4", "--replication-factor", "1"]);
    let metric = |name: &str| {
        let page = String::from_utf8(get(cluster.http_address(1), "/metrics").body).unwrap();
        let value = page.lines().find_map(|line| line.strip_prefix(&format!("driftless_{name} ")));
        value.expect("the metric exists").parse::<u64>().expect("it is a whole number")
    };
    let counters = || [metric("terms_total"), metric("committed_total")];
    let before = until("node 2 has led", || Some(counters()).filter(|all| !all.contains(&0)));
    ring::change(&cluster, &["drain", "2"]);
    until("node 2 holds nothing", || (metric("partitions_held") == 0).then_some(()));
    let after = counters();
    assert!(after[0] >= before[0] && after[1] >= before[1], "{before:?}, then {after:?}");
}
