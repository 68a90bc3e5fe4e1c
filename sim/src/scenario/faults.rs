//! Parses the lines of faults that end by themselves, such as `crash n1 for 2s`, and the other
//! actions that the nemesis emits.

use super::parse::{Parsed, Parser, drift, span, step};
use super::syntax::{Action, Arrow, Side};
use crate::hardware::disk::Damage;
use crate::hardware::queue::Time;
use crate::options::MAX_ENGINES;
use crate::settings::Value as _;
use crate::world::{self, LinkFault, NodeFault};

impl Parser<'_> {
    /// A fault that ends with `for` and a duration.
    pub(super) fn lasting_fault(&mut self, verb: &str) -> Parsed<Action> {
        let duration = self.words.pop().expect("the line ends with `for` and a duration");
        self.words.pop();
        if (verb, duration.as_str()) == ("power-cut", "ever") {
            return Ok(Action::OnNodes(self.targets()?, NodeFault::Lost));
        }
        let lasts = span(&duration)?;
        if let Some(fault) = LinkFault::ALL.into_iter().find(|fault| fault.verb() == verb) {
            return Ok(Action::OnLinks { arrows: self.arrows()?, fault, span: lasts });
        }
        let fault = match verb {
            "lose" => return Ok(Action::Apply(world::Action::Lose(self.word()?, lasts))),
            "copy" => return Ok(Action::CopyMessages(self.arrows()?, lasts)),
            "engines" => {
                let engines = u8::read(&self.word()?)?.clamp(1, MAX_ENGINES as u8);
                return Ok(Action::Apply(world::Action::Engines(engines, lasts)));
            }
            "quiet" => return Ok(Action::Apply(world::Action::Quiet(lasts))),
            "slow-cpu" | "drift" | "clock" | "disk" => return self.fault_with_detail(verb, lasts),
            "slow-syncs" => NodeFault::SlowSyncs(span(&self.word()?)?, lasts),
            "crash" => NodeFault::Crash(lasts),
            "power-cut" => NodeFault::PowerCut(lasts),
            "ambush" => NodeFault::Ambush(lasts),
            "pause" => NodeFault::Pause(lasts),
            "suspend" => NodeFault::Suspend(lasts),
            other => return Err(format!("`{other}` takes no `for`")),
        };
        Ok(Action::OnNodes(self.targets()?, fault))
    }

    fn fault_with_detail(&mut self, verb: &str, lasts: Time) -> Parsed<Action> {
        let target = self.target()?;
        let detail = self.word()?;
        let fault = match (verb, detail.as_str()) {
            ("slow-cpu", turn) => NodeFault::SlowCpu(span(turn)?, lasts),
            ("drift", rate) => NodeFault::Drift(drift(rate)?, lasts),
            ("clock", "freeze") => NodeFault::FreezeClock(lasts),
            ("disk", "slow") => NodeFault::SlowDisk(lasts),
            ("disk", "late") => NodeFault::LateVolume(lasts),
            ("disk", "stall") => NodeFault::StallDisk(lasts),
            ("disk", name) if let Some(how) = damage(name) => NodeFault::Damage(how, lasts),
            _ => return Err(format!("`{verb} {detail}` takes no `for`")),
        };
        Ok(Action::OnNodes(vec![target], fault))
    }

    /// The rest of `visit n1`, or of `visit n1 to read s0`.
    pub(super) fn visit(&mut self) -> Parsed<Action> {
        let targets = vec![self.target()?];
        if !self.optional("to") {
            return Ok(Action::OnNodes(targets, NodeFault::Visit));
        }
        let writes = self.optional("write");
        if !writes {
            self.expect("read")?;
        }
        let name = self.word()?;
        let key = name.strip_prefix('s').and_then(|digits| digits.parse().ok());
        let key = key.ok_or_else(|| format!("`{name}` is not a key from s0 to s255"))?;
        Ok(Action::OnNodes(targets, NodeFault::Contend { key, writes }))
    }

    /// The rest of `export n1 n2`, or of `export until 2s ago all`.
    pub(super) fn export(&mut self) -> Parsed<Action> {
        let mut ago = None;
        if self.optional("until") {
            ago = Some(span(&self.word()?)?);
            self.expect("ago")?;
        }
        Ok(Action::Export(self.targets()?, ago))
    }

    /// The rest of `clock n1 off +5s`.
    pub(super) fn clock_error(&mut self) -> Parsed<NodeFault> {
        let word = self.word()?;
        step(&word)?
            .map(NodeFault::SetClock)
            .ok_or(format!("expected +5s or -5s instead of `{word}`"))
    }

    /// Arrows such as `n1 n2 <-> rest, n3 -> n4`. A side alone stands for all of its links.
    fn arrows(&mut self) -> Parsed<Vec<Arrow>> {
        let mut arrows = Vec::new();
        loop {
            let from = self.side()?;
            let one_way = self.optional("->");
            let to = if one_way || self.optional("<->") { self.side()? } else { Side::Rest };
            arrows.push(Arrow { from, to, both: !one_way });
            if !self.optional(",") {
                return Ok(arrows);
            }
        }
    }

    pub(super) fn side(&mut self) -> Parsed<Side> {
        if self.optional("rest") {
            return Ok(Side::Rest);
        }
        let mut nodes = vec![self.target()?];
        while self.peek().is_some_and(|word| !["|", "->", "<->", ","].contains(&word)) {
            nodes.push(self.target()?);
        }
        Ok(Side::Nodes(nodes))
    }
}

/// The damage with this name.
pub(super) fn damage(name: &str) -> Option<Damage> {
    let mut all = Damage::ALL.into_iter().chain([Damage::RotWithRing]).chain(Damage::WHOLE);
    all.find(|how| how.name() == name)
}
