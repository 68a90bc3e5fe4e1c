//! The changes that `init` and `apply` make in `init.toml`. They keep its comments and its order.

use toml_edit::{Array, ArrayOfTables, DocumentMut, InlineTable, Item, Table, TableLike, Value};

use super::sources::on_machines;
use super::{NO_NUMBER, Node, Plan, USUAL_DAYS, Values};
use crate::app::deploy::init::folder::names_a_secret;
use crate::app::deploy::init::host::Host;
use crate::app::deploy::init::random_hex;
use crate::app::deploy::init::secrets::{Kind, PREVIOUS, Secrets};
use crate::app::process::Failure;

/// Random bytes of a secret.
const SECRET_BYTES: usize = 24;

/// The choices that a new file begins with.
#[derive(Debug)]
pub(crate) struct Beginning {
    pub(crate) id: String,
    pub(crate) cluster: String,
    pub(crate) partitions: u32,
    pub(crate) first_port: u16,
    pub(crate) founders: usize,
}

/// The tables that hold a setting or a variable.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Place {
    AllNodes,
    /// The node at this position in the file.
    Node(usize),
}

impl Plan {
    /// A cluster with new secrets, and without nodes.
    pub(crate) fn new(beginning: &Beginning) -> Result<Self, Failure> {
        let Beginning { id, cluster, partitions, first_port, founders, .. } = beginning;
        let mut lines = vec![format!(
            r#"# The cluster. Edit this file, and run `driftless apply`.
cluster = "{cluster}"
id = "{id}"
partitions = {partitions}
first-port = {first_port}
founders = {founders}
proxies = []

# After a change, `apply` keeps the old value in a further line. It works until you delete that line.
[secrets]"#
        )];
        for kind in Kind::USUAL {
            lines.push(format!(r#"{} = "{}""#, kind.key(), random_hex(SECRET_BYTES)?));
        }
        lines.push(
            "\n# For all nodes. `driftless config list` prints the names.\n[settings]".into(),
        );
        Ok(Self::parse(&(lines.join("\n") + "\n"), Values::new())?)
    }

    /// Gives each host the next number.
    pub(crate) fn add(&mut self, hosts: &[Host], zones: &[String]) -> Result<(), String> {
        let has_zones = self.nodes.first().map_or(!zones.is_empty(), |it| it.zone.is_some());
        if !has_zones && !zones.is_empty() {
            return Err("the other nodes have no zones: leave --zones out".to_owned());
        }
        if has_zones && zones.len() != hosts.len() {
            let hosts = hosts.len();
            let zones = zones.len();
            return Err(format!("--zones needs one zone for each host: {hosts}, not {zones}"));
        }
        for (at, host) in hosts.iter().enumerate() {
            let node = Node::new(self.next_number(), host.clone(), zones.get(at).cloned());
            self.add_node(&node)?;
        }
        Ok(())
    }

    pub(crate) fn next_number(&self) -> usize {
        self.all().map(|node| node.number).max().unwrap_or(NO_NUMBER) + 1
    }

    pub(crate) fn add_node(&mut self, node: &Node) -> Result<(), String> {
        self.edit(|file| entries(file, "nodes").push(entry_of(node)))
    }

    pub(crate) fn add_removed(&mut self, node: &Node) -> Result<(), String> {
        self.edit(|file| entries(file, "removed").push(entry_of(node)))
    }

    /// Takes a host out of all files that are written from now on. Returns its node.
    pub(crate) fn remove(&mut self, name: &str) -> Result<Node, String> {
        let at = self.position_of(name).ok_or_else(|| format!("the cluster has no host {name}"))?;
        if self.nodes.len() == 1 {
            return Err("the cluster would have no host left".to_owned());
        }
        let node = self.nodes[at].clone();
        self.edit(|file| _ = entries(file, "nodes").remove(at))?;
        self.add_removed(&node)?;
        Ok(node)
    }

    /// Numbers the node at a position in the file.
    pub(crate) fn set_number(&mut self, at: usize, number: usize) -> Result<(), String> {
        self.edit(|file| put(entry_at(file, at), "number", integer(number)))
    }

    /// Lets present nodes take the numbers of the founders that are gone. No node may have data.
    pub(crate) fn renumber(&mut self) -> Result<(), String> {
        let founders = self.founders.clamp(1, self.nodes.len());
        self.edit(|file| {
            file.remove("removed");
            put(file.as_table_mut(), "founders", integer(founders));
        })?;
        for number in 1..=founders {
            if self.nodes.iter().all(|it| it.number != number) {
                let at = self.nodes.iter().position(|it| !(1..=founders).contains(&it.number));
                self.set_number(at.expect("there are as many nodes as founders"), number)?;
            }
        }
        Ok(())
    }

    pub(crate) fn add_proxies(&mut self, names: &[String]) -> Result<(), String> {
        for name in names {
            if !self.proxies.contains(name) {
                let all: Array = self.proxies.iter().chain([name]).collect();
                self.edit(|file| put(file.as_table_mut(), "proxies", all))?;
            }
        }
        Ok(())
    }

    pub(crate) fn set_certificate_days(&mut self, days: u32) -> Result<(), String> {
        if days == USUAL_DAYS {
            return Ok(());
        }
        self.edit(|file| put(file.as_table_mut(), "certificate-days", i64::from(days)))
    }

    pub(crate) fn set_partitions(&mut self, count: u32) -> Result<(), String> {
        self.edit(|file| put(file.as_table_mut(), "partitions", i64::from(count)))
    }

    /// Makes the node at a position the only founder, of a cluster with this name.
    pub(crate) fn begin_with(&mut self, first: usize, cluster: &str) -> Result<(), String> {
        let others = (0..self.nodes.len()).filter(move |at| *at != first);
        self.edit(|file| {
            file.remove("removed");
            put(file.as_table_mut(), "cluster", cluster);
            put(file.as_table_mut(), "founders", 1);
            for (at, number) in [first].into_iter().chain(others).zip(1_i64..) {
                put(entry_at(file, at), "number", number);
            }
        })
    }

    pub(crate) fn set_maintenance(&mut self, at: usize, is_out: bool) -> Result<(), String> {
        self.edit(|file| match entry_at(file, at) {
            entry if is_out => put(entry, "maintenance", true),
            entry => _ = entry.remove("maintenance"),
        })
    }

    /// Names a new run. It follows the machines' `revision`, and their runs in `lineage`.
    pub(crate) fn begin_run(&mut self, revision: u64, lineage: &[String]) -> Result<(), Failure> {
        let mut ancestry: Array = self.ancestry.iter().filter(|it| lineage.contains(it)).collect();
        ancestry.push(random_hex(4)?);
        Ok(self.edit(|file| {
            put(file.as_table_mut(), "revision", integer(revision + 1));
            put(file.as_table_mut(), "ancestry", ancestry);
        })?)
    }

    pub(crate) fn set_secret(&mut self, kind: Kind<'_>, value: &str) -> Result<(), String> {
        let key = kind.key();
        if self.written_secrets.has_source(&key) {
            return Err(format!("the machines have another {key}: put theirs into its source"));
        }
        self.edit(|file| put(table(file.as_table_mut(), "secrets"), &key, value))
    }

    /// If the secret has a source, the file gets no previous value either: the machines keep that.
    pub(crate) fn set_previous(&mut self, kind: Kind<'_>, value: &str) -> Result<(), String> {
        let key = kind.previous_key();
        let mut written = Value::from(value);
        if self.written_secrets.has_source(&kind.key()) {
            self.values.insert(on_machines(&key), value.to_owned());
            written = source("from", "machines");
        }
        self.edit(|file| put(table(file.as_table_mut(), "secrets"), &key, written))
    }

    /// Takes the previous values that the machines keep, from the secrets of their last run.
    pub(crate) fn recall(&mut self, applied: &Secrets) -> Result<(), String> {
        for kind in applied.kinds() {
            let key = kind.previous_key();
            let value = applied.valid(kind).filter(|it| *it != self.secrets.current(kind)).last();
            if let Some(value) = value.filter(|_| self.is_on_machines(&key)) {
                self.values.insert(on_machines(&key), value.to_owned());
            }
        }
        self.edit(|_| ())
    }

    /// Whether a line of `[secrets]` leaves its value to the machines.
    pub(crate) fn is_on_machines(&self, key: &str) -> bool {
        self.written_secrets.choices().0.contains_key(&format!("{key}.from"))
    }

    /// Replaces each secret by the name of a file. Returns those names, each with its value.
    pub(crate) fn move_secrets(&mut self) -> Result<Vec<(String, String)>, String> {
        if self.secrets.0.keys().any(|it| it.starts_with(PREVIOUS)) {
            return Err(format!(
                "finish the change of secrets first: the file has a line {PREVIOUS}"
            ));
        }
        let mut file: DocumentMut = self.text.parse().map_err(|_| "it is not TOML")?;
        let mut moved = Vec::new();
        let mut move_out = |table: Option<&mut Item>, prefix: &str| {
            let Some(table) = table.and_then(Item::as_table_like_mut) else { return };
            let texts = table.iter().filter_map(|(key, it)| Some((key, it.as_str()?)));
            let secrets = texts.filter(|(key, text)| names_a_secret(key) && !text.is_empty());
            let secrets: Vec<_> = secrets.map(|it| (it.0.to_owned(), it.1.to_owned())).collect();
            for (key, value) in secrets {
                let path = format!("secrets/{prefix}{key}");
                put(table, &key, source("file", &path));
                moved.push((path, value));
            }
        };
        move_out(file.get_mut("secrets"), "");
        move_out(file.as_table_mut().get_mut("variables"), "");
        for (at, node) in self.nodes.iter().enumerate() {
            let prefix = format!("{}-", node.host.folder());
            move_out(entry_at(&mut file, at).get_mut("variables"), &prefix);
        }
        self.values.extend(moved.iter().map(|(path, it)| (format!("file {path}"), it.clone())));
        self.edit(|it| *it = file)?;
        Ok(moved)
    }

    /// Sets a line of the table `settings` or `variables`.
    pub(crate) fn choose(
        &mut self,
        place: Place,
        table_name: &str,
        name: &str,
        value: &str,
    ) -> Result<(), String> {
        self.edit(|file| {
            let above = match place {
                Place::AllNodes => file.as_table_mut(),
                Place::Node(at) => entry_at(file, at),
            };
            put(table(above, table_name), name, value);
        })
    }

    fn edit(&mut self, change: impl FnOnce(&mut DocumentMut)) -> Result<(), String> {
        let mut file: DocumentMut = self.text.parse().map_err(|_| "it is not TOML")?;
        change(&mut file);
        *self = Self::parse(&file.to_string(), self.values.clone())?;
        Ok(())
    }
}

/// Sets a value, and keeps the comment behind it.
fn put(table: &mut dyn TableLike, key: &str, value: impl Into<Value>) {
    let mut value = value.into();
    if let Some(old) = table.get_mut(key).and_then(Item::as_value_mut) {
        value.decor_mut().clone_from(old.decor());
        *old = value;
    } else {
        table.insert(key, Item::Value(value));
    }
}

fn source(how: &str, what: &str) -> Value {
    InlineTable::from_iter([(how, what)]).into()
}

fn table<'a>(above: &'a mut Table, name: &str) -> &'a mut dyn TableLike {
    let item = above.entry(name).or_insert_with(toml_edit::table);
    item.as_table_like_mut().expect("the file was read as a plan")
}

/// The entries of a list, also if the operator has written it in one line.
fn entries<'a>(file: &'a mut DocumentMut, name: &str) -> &'a mut ArrayOfTables {
    let item = file.entry(name).or_insert_with(toml_edit::array);
    *item = Item::ArrayOfTables(std::mem::take(item).into_array_of_tables().unwrap_or_default());
    item.as_array_of_tables_mut().expect("it was just made one")
}

fn entry_at(file: &mut DocumentMut, at: usize) -> &mut Table {
    entries(file, "nodes").get_mut(at).expect("each node has an entry")
}

fn entry_of(node: &Node) -> Table {
    let mut entry = Table::new();
    put(&mut entry, "number", integer(node.number));
    put(&mut entry, "host", String::from(node.host.clone()));
    if let Some(zone) = &node.zone {
        put(&mut entry, "zone", zone);
    }
    if let Some(ssh) = &node.ssh {
        put(&mut entry, "ssh", ssh);
    }
    entry
}

fn integer(number: impl TryInto<i64>) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}
