//! The model of SCRIPT and FUNCTION. It knows only the scripts and the library of the generator.

use std::rc::Rc;

use super::request::Request;
use crate::check::model::database::{Expected, Order, Shape};
use crate::generate::body::{BODIES, Body};
use crate::generate::script::{self, LIBRARY, READER};

/// Whether a partition has each text; `None` if that is not known.
#[derive(Clone, Debug, Default)]
pub(super) struct Texts {
    /// By the numbers of their bodies.
    scripts: Rc<Vec<Option<bool>>>,
    pub(super) library: Option<bool>,
    /// Whether a cache was ever too small for all scripts.
    may_forget: bool,
}

impl Texts {
    pub(super) fn empty() -> Self {
        Self {
            scripts: Rc::new(vec![Some(false); BODIES.len()]),
            library: Some(false),
            may_forget: false,
        }
    }

    pub(super) fn has(&self, body: &Body) -> Option<bool> {
        self.scripts.get(body.number)?.filter(|has| !(*has && self.may_forget))
    }

    /// Takes the size of the caches, in which each script counts 1 KB more than its text.
    pub(super) fn limit(&mut self, bytes: usize) {
        self.may_forget |= BODIES.iter().map(|body| body.text.len() + 1_024).sum::<usize>() > bytes;
    }

    /// Whether a command is a subcommand of SCRIPT or FUNCTION that the partitions answer.
    pub(super) fn concern(request: &Request) -> bool {
        let parts = request.spec.name.split_once('|');
        matches!(parts, Some(("script" | "function", name)) if !["help", "kill"].contains(&name))
    }

    /// What two partitions agree on.
    pub(super) fn common(&self, other: &Self) -> Self {
        let both = |body| self.has(body).filter(|_| self.has(body) == other.has(body));
        Self {
            scripts: Rc::new(BODIES.iter().map(both).collect()),
            library: self.library.filter(|_| self.library == other.library),
            may_forget: self.may_forget || other.may_forget,
        }
    }

    /// The model does not know through which nodes a change has come, so it allows any repeat.
    pub(super) fn run(&mut self, request: &Request) -> Expected {
        match self.run_once(request) {
            refusal @ Expected::Error(_) if request.may_repeat => {
                let is_load = request.spec.name == "function|load";
                let done = if is_load { Expected::bulk(LIBRARY) } else { Expected::OK };
                Expected::OneOf(vec![refusal, done])
            }
            reply => reply,
        }
    }

    fn run_once(&mut self, request: &Request) -> Expected {
        let has = |text: &str| request.args().iter().any(|word| word == text.as_bytes());
        match request.spec.name {
            "script|load" | "script|cache" if let Some(body) = Body::named(&request.args()[0]) => {
                let scripts = Rc::make_mut(&mut self.scripts);
                scripts.resize(BODIES.len(), None);
                scripts[body.number] = Some(true);
                Expected::bulk(&body.sha)
            }
            "script|flush" => {
                self.scripts = Self::empty().scripts;
                Expected::OK
            }
            "script|exists" => Expected::array(request.args().iter().map(|sha| {
                match Body::named(sha).and_then(|body| self.has(body)) {
                    Some(has) => Expected::Integer(has.into()),
                    None => Expected::Between(0, (sha.len() == 40).into()),
                }
            })),
            "function|flush" => {
                self.library = Some(false);
                Expected::OK
            }
            "function|load" if has(&script::library()) => {
                self.add(has("REPLACE"), Expected::bulk(LIBRARY))
            }
            "function|restore" if request.args()[0] == script::library_payload() => {
                self.add(has("REPLACE") || has("FLUSH"), Expected::OK)
            }
            "function|load" | "function|restore" => {
                self.library = None;
                Expected::Any
            }
            "function|delete" if has(LIBRARY) => match self.library.replace(false) {
                Some(had) => {
                    if had {
                        Expected::OK
                    } else {
                        Expected::Error("ERR Library not found")
                    }
                }
                None => Expected::Any,
            },
            "function|list" if let Some(exists) = self.library => {
                Expected::array((exists && !has("none")).then(|| described(has("WITHCODE"))))
            }
            "function|stats" if let Some(exists) = self.library => {
                let count = i64::from(exists);
                let counts = [("libraries_count", count), ("functions_count", 2 * count)];
                let counts =
                    Expected::map(counts.map(|(name, count)| (name, Expected::Integer(count))));
                Expected::map([
                    ("running_script", Expected::Null),
                    ("engines", Expected::map([("LUA", counts)])),
                ])
            }
            _ => Expected::Any,
        }
    }

    fn add(&mut self, replaces: bool, reply: Expected) -> Expected {
        match self.library.replace(true) {
            Some(true) if !replaces && reply == Expected::OK => {
                Expected::Error("ERR Library model already exists")
            }
            Some(true) if !replaces => Expected::Error("ERR Library 'model' already exists"),
            None if !replaces => Expected::Any,
            _ => reply,
        }
    }
}

/// The library in the reply of FUNCTION LIST.
fn described(with_code: bool) -> Expected {
    let functions =
        [(LIBRARY, None), (READER, Some(Expected::Status("no-writes")))].map(|(name, flag)| {
            let flags = Expected::Rows(vec![Vec::from_iter(flag)], Order::Fixed, Shape::Set);
            vec![Expected::map([
                ("name", Expected::bulk(name)),
                ("description", Expected::Null),
                ("flags", flags),
            ])]
        });
    let fields = [
        ("library_name", Expected::bulk(LIBRARY)),
        ("engine", Expected::bulk("LUA")),
        ("functions", Expected::unordered(functions.into(), Shape::Array)),
    ];
    Expected::map(
        fields
            .into_iter()
            .chain(with_code.then(|| ("library_code", Expected::bulk(script::library())))),
    )
}
