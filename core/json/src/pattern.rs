//! The regular expressions of `=~`, in the syntax of Rust's `regex`, which Redis uses too.
//!
//! Each phase counts its steps before it runs: reading, folding case, compiling and matching. A
//! lazy DFA matches in one step for each byte. Where it gives up, the NFA does without
//! backtracking, in a time that is the size of the pattern times that of the text.
//!
//! **Invariant: a pattern matches the same texts in all releases.** Logs hold paths, so the
//! versions of the libraries are fixed, and with them the tables of Unicode.

use regex_automata::Input;
use regex_automata::hybrid::dfa::{self, DFA};
use regex_automata::nfa::thompson::pikevm::{self, PikeVM};
use regex_automata::nfa::thompson::{Compiler, Config, WhichCaptures};
use regex_syntax::ast::parse::ParserBuilder;
use regex_syntax::ast::{self, Ast, ClassSetBinaryOp, ClassSetItem, Flag, Visitor};
use regex_syntax::hir::translate::Translator;
use regex_syntax::hir::{Class, Hir, HirKind};

use crate::limit::{Limit, PATTERN_BYTES_MAX, PATTERN_SIZE_MAX, Steps};

/// How deeply the parts of a pattern may nest. The compiler recurses.
const NESTING_MAX: u32 = 32;

/// The steps for any pattern, and those for reading each of its bytes.
const BASE_STEPS: usize = 1 << 16;
const BYTE_STEPS: usize = 1 << 11;
/// The steps for folding the case of one character of a class, and of all characters.
const FOLD_STEPS: usize = 4;
const FOLD_ALL_STEPS: usize = FOLD_STEPS * char::MAX as usize;
/// The steps for compiling a unit of [`Size::whole`].
const COMPILE_STEPS: usize = 512;
/// The steps for a byte of a text at one of [`Size::positions`].
const MATCH_STEPS: usize = 16;
/// The transitions that a DFA may compute. They bound its memory, so it never clears its cache: the
/// moment of that, and so the count of steps, would depend on the platform.
const TRANSITIONS_MAX: usize = 1 << 12;

/// A compiled pattern.
#[derive(Debug)]
pub(crate) struct Pattern {
    dfa: DFA,
    dfa_cache: dfa::Cache,
    transitions: usize,
    nfa: PikeVM,
    nfa_cache: pikevm::Cache,
    positions: usize,
}

impl Pattern {
    pub(crate) fn compile(text: &[u8], steps: &mut Steps) -> Result<Self, Limit> {
        if text.len() > PATTERN_BYTES_MAX {
            return Err(Limit::PatternSize);
        }
        steps.take(BASE_STEPS + text.len() * BYTE_STEPS)?;
        let text = str::from_utf8(text).map_err(|_| Limit::PatternSyntax)?;
        let tree = ParserBuilder::new().nest_limit(NESTING_MAX).build().parse(text);
        let tree = tree.map_err(|_| Limit::PatternSyntax)?;

        steps.take(ast::visit(&tree, Folding::default())?)?;
        let meaning = Translator::new().translate(text, &tree).map_err(|_| Limit::PatternSyntax)?;

        let size = Size::of(&meaning)?;
        steps.take(size.whole * COMPILE_STEPS)?;
        let config = Config::new().which_captures(WhichCaptures::None);
        let automaton = Compiler::new().configure(config).build_from_hir(&meaning);
        let automaton = automaton.map_err(|_| Limit::PatternSize)?;
        let config = DFA::config().unicode_word_boundary(true).cache_capacity(usize::MAX);
        let dfa = DFA::builder().configure(config).build_from_nfa(automaton.clone());
        let dfa = dfa.map_err(|_| Limit::PatternSize)?;
        let nfa = PikeVM::new_from_nfa(automaton).map_err(|_| Limit::PatternSize)?;
        Ok(Self {
            dfa_cache: dfa.create_cache(),
            dfa,
            transitions: 0,
            nfa_cache: nfa.create_cache(),
            nfa,
            positions: size.positions,
        })
    }

    /// Whether it matches some part of a text.
    pub(crate) fn is_in(&mut self, text: &[u8], steps: &mut Steps) -> Result<bool, Limit> {
        if let Some(is_in) = self.run_dfa(text, steps)? {
            return Ok(is_in);
        }
        let work = steps.take((text.len() + 1) * self.positions * MATCH_STEPS);
        work.map_err(|limit| if limit == Limit::Steps { Limit::PatternWork } else { limit })?;
        Ok(self.nfa.is_match(&mut self.nfa_cache, text))
    }

    /// `None` if it needs too many transitions, or would have to find a word boundary beyond ASCII.
    fn run_dfa(&mut self, text: &[u8], steps: &mut Steps) -> Result<Option<bool>, Limit> {
        const NEVER_CLEARED: &str = "the cache has room for all transitions";
        let Self { dfa, dfa_cache: cache, transitions, positions, .. } = self;
        // The DFA would find such a boundary within a character too.
        if dfa.get_nfa().look_set_any().contains_word_ascii() {
            return Ok(None);
        }
        steps.take(text.len() + MATCH_STEPS)?;
        let mut state = dfa.start_state_forward(cache, &Input::new(text)).expect(NEVER_CLEARED);
        for &byte in text {
            if state.is_tagged() {
                break;
            }
            let known = dfa.next_state_untagged(cache, state, byte);
            if !known.is_unknown() {
                state = known;
                continue;
            }
            if *transitions == TRANSITIONS_MAX {
                return Ok(None);
            }
            *transitions += 1;
            steps.take((*positions + dfa.byte_classes().alphabet_len()) * MATCH_STEPS)?;
            state = dfa.next_state(cache, state, byte).expect(NEVER_CLEARED);
        }
        // A state shows a match one byte late.
        if !state.is_tagged() {
            state = dfa.next_eoi_state(cache, state).expect(NEVER_CLEARED);
        }
        Ok((!state.is_quit()).then(|| state.is_match()))
    }
}

/// The size of a pattern, with its repetitions written out.
#[derive(Clone, Copy, Debug)]
struct Size {
    /// The places at which the matcher can be at one time.
    positions: usize,
    /// Those, and the ranges of characters in its classes.
    whole: usize,
}

impl Size {
    fn of(part: &Hir) -> Result<Self, Limit> {
        let mut size = Self { positions: 1, whole: 1 };
        match part.kind() {
            HirKind::Empty | HirKind::Look(_) => {}
            HirKind::Literal(bytes) => size.add(size, bytes.0.len())?,
            HirKind::Class(Class::Unicode(class)) => size.whole += class.ranges().len(),
            HirKind::Class(Class::Bytes(class)) => size.whole += class.ranges().len(),
            HirKind::Capture(capture) => return Self::of(&capture.sub),
            HirKind::Repetition(repetition) => {
                let times = repetition.max.unwrap_or(repetition.min).max(1);
                size.add(Self::of(&repetition.sub)?, times as usize)?;
            }
            HirKind::Concat(parts) | HirKind::Alternation(parts) => {
                parts.iter().try_for_each(|part| size.add(Self::of(part)?, 1))?;
            }
        }
        Ok(size)
    }

    fn add(&mut self, part: Self, times: usize) -> Result<(), Limit> {
        self.positions += part.positions * times;
        self.whole += part.whole * times;
        if self.whole > PATTERN_SIZE_MAX { Err(Limit::PatternSize) } else { Ok(()) }
    }
}

/// Counts the steps for ignoring case, which visits each character of a class in brackets.
#[derive(Debug, Default)]
struct Folding {
    may_ignore_case: bool,
    steps: usize,
}

impl Visitor for Folding {
    type Output = usize;
    type Err = Limit;

    fn visit_pre(&mut self, part: &Ast) -> Result<(), Limit> {
        let flags = match part {
            Ast::Flags(set) => Some(&set.flags),
            Ast::Group(inner) => inner.flags(),
            _ => None,
        };
        let ignores_case = flags.and_then(|it| it.flag_state(Flag::CaseInsensitive));
        self.may_ignore_case |= ignores_case == Some(true);
        if let Ast::ClassUnicode(_) = part {
            self.steps += FOLD_ALL_STEPS;
        }
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), Limit> {
        self.steps += match item {
            ClassSetItem::Range(it) => (it.end.c as usize - it.start.c as usize) * FOLD_STEPS,
            ClassSetItem::Empty(_) | ClassSetItem::Literal(_) | ClassSetItem::Union(_) => 0,
            ClassSetItem::Ascii(class) if !class.negated => 0,
            ClassSetItem::Perl(class) if !class.negated => FOLD_ALL_STEPS / 8,
            _ => FOLD_ALL_STEPS,
        };
        Ok(())
    }

    fn visit_class_set_binary_op_pre(&mut self, _: &ClassSetBinaryOp) -> Result<(), Limit> {
        self.steps += FOLD_ALL_STEPS;
        Ok(())
    }

    fn finish(self) -> Result<usize, Limit> {
        Ok(if self.may_ignore_case { self.steps } else { 0 })
    }
}
