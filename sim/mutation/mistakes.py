"""Lists the small mistakes that can be made in the core.

Most real mistakes leave something out: a statement, a guard or one term. The others here are those
of cargo-mutants: another operator, a missing `!`, the guard of a `match` arm that always or never
holds, a function that does nothing.

The code of each mutant does what the source does, until its switch is on. Where it can, it asks
for the switch only if that would make a difference. The source stays in place, so it moves and
borrows as before, and nearly every mutant compiles.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import tree_sitter_rust
from tree_sitter import Language, Node, Parser

from .table import ROOT

SOURCES = [Path("core/src"), Path("core/json/src"), Path("core/search/src")]
# Stands for the number of a mutant in its code. No source has this character.
NUMBER = "\0"
ON = f"crate::mutant::on({NUMBER})"
# The end of each crate's root. A mutant reports its 1st, 2nd, 4th, 8th... use.
SWITCH = """
#[allow(warnings)]
pub(crate) mod mutant {
    extern crate std;
    use std::sync::{LazyLock, atomic::{AtomicU64, Ordering::Relaxed}};
    static CHOSEN: LazyLock<Option<usize>> =
        LazyLock::new(|| std::env::var("MUTANT").ok()?.parse().ok());
    static USES: [AtomicU64; 4096] = [const { AtomicU64::new(0) }; 4096];
    #[inline(never)]
    pub(crate) fn on(number: usize) -> bool {
        let uses = USES[number].load(Relaxed) + 1;
        USES[number].store(uses, Relaxed);
        if uses.is_power_of_two() {
            std::eprintln!("mutant {number}");
        }
        *CHOSEN == Some(number)
    }
    pub(crate) fn pick<T: PartialEq>(number: usize, right: T, wrong: T) -> T {
        if right != wrong && on(number) { wrong } else { right }
    }
    pub(crate) fn zero<T: Default + PartialEq>(number: usize, right: T) -> T {
        pick(number, right, T::default())
    }
}
"""

COMPARISONS = {"==": "!=", "!=": "==", "<": "== > <=", ">": "== < >=", "<=": ">", ">=": "<"}
OPERATORS = {
    "&&": "||", "||": "&&", "<<": ">>", ">>": "<<", "&": "| ^", "|": "& ^", "^": "| &",
    "+": "- *", "-": "+ /", "*": "+ /", "/": "% *", "%": "/ +",
    "+=": "-= *=", "-=": "+= /=", "*=": "+= /=", "|=": "&= ^=", "&=": "|= ^=",
}
RESULTS = {r"\(\)": "()", "bool": "true false", "Option<.*": "None", r"[ui](\d+|size)": "0 1"}
RESULTS |= {r"Result<\(\),.*|Outcome": "Ok(())", "Vec<.*": "Default::default()"}

OMISSIONS = ["statement", "guard", "term"]
EFFECTS = ["call_expression", "try_expression", "assignment_expression", "compound_assignment_expr"]
EXITS = ["return_expression", "continue_expression", "break_expression"]
CONSTANTS = ["const_block", "array_type", "type_arguments", "enum_item"]
# Statements that only log, count for statistics, or tune the use of memory.
INCIDENTAL = r"[\w.\s]*\b(events\.push\(|counts\.|tally\.|delays\.|effort::|reserve|shrink_to|prefetch)"


@dataclass(frozen=True)
class Mutant:
    """Replaces the bytes from `start` to `end` by `code`."""

    path: Path
    line: int
    start: int
    end: int
    code: str
    what: str

    def __str__(self) -> str:
        return f"{self.path}:{self.line}: {self.what}"

    def omits(self) -> str | None:
        """A statement, a guard or a term. Summands and links are terms."""
        verb, noun, *_ = self.what.split()
        if verb != "omits":
            return None
        return noun if noun in OMISSIONS else "term"

    def overlaps(self, other: "Mutant") -> bool:
        return self.path == other.path and self.start < other.end and other.start < self.end


# The part to replace, its new code, and a description.
Change = tuple[Node, str, str]


def possible() -> list[Mutant]:
    parser, found = Parser(Language(tree_sitter_rust.language())), list[Mutant]()
    for path in sorted(it.relative_to(ROOT) for folder in SOURCES for it in (ROOT / folder).rglob("*.rs")):
        if not re.search("test|fixture|harness|shortage|effort", str(path)):
            found += mutants_of(path, parser.parse((ROOT / path).read_bytes()).root_node)
    return found


def mutants_of(path: Path, node: Node) -> Iterator[Mutant]:
    if is_spared(node):
        return
    for changes in [replacements, omitted_statement, omitted_guard, omitted_terms, omitted_link]:
        for part, code, what in changes(node):
            yield Mutant(path, part.start_point.row + 1, part.start_byte, part.end_byte, code, what)
    for child in node.named_children:
        yield from mutants_of(path, child)


def is_spared(node: Node) -> bool:
    """Tests, probes and constants do not run in a node. Assertions are macros, which are not parsed."""
    before = node.prev_named_sibling
    if before and before.type == "attribute_item" and re.match(r"#\[(cfg\(|test)", text(before)):
        return True
    if node.type.endswith("_item") and re.match(r"(pub\S* )?(const|static) ", text(node)):
        return True
    if node.type == "expression_statement" and re.match(INCIDENTAL, text(node)):
        return node.children[0].type in EFFECTS
    return node.type in CONSTANTS


def replacements(node: Node) -> Iterator[Change]:
    names = ["left", "operator", "right", "name", "return_type"]
    left, operator, right, name, result = (field(node, it) for it in names)
    body, guard = node.child_by_field_name("body"), node.child_by_field_name("condition")
    for other in COMPARISONS.get(operator, "").split():
        both = pick(f"*l {operator} *r", f"*l {other} *r")
        yield node, f"(match (&({left}), &({right})) {{ (l, r) => {both} }})", f"{other} in {brief(node)}"
    for other in OPERATORS.get(operator, "").split():
        code = f"(if {ON} {{ ({left}) {other} ({right}) }} else {{ {text(node)} }})"
        yield node, code, f"{other} in {brief(node)}"
    if node.type == "unary_expression" and re.match(r"![^A-Z\d]", text(node)):
        yield node, f"({text(node)} != {ON})", f"no ! in {brief(node)}"
    if node.type == "match_pattern" and guard and not binds(guard):
        for value in ["true", "false"]:
            yield guard, pick(text(guard), value), f"guard {value} for {brief(guard)}"
    if node.type == "function_item" and body:
        values = (it for pattern, it in RESULTS.items() if re.fullmatch(pattern, result or "()"))
        for value in next(values, "").split():
            yield body.children[0], f"{{ if {ON} {{ return {value}; }}", f"{name} returns {value}"


def omitted_statement(node: Node) -> Iterator[Change]:
    """A call or an assignment whose value is unused."""
    if node.type == "expression_statement" and node.children[0].type in EFFECTS and not initializes(node):
        yield node, f"if !{ON} {{ {text(node)} }}", f"omits statement {brief(node)}"


def initializes(statement: Node) -> bool:
    """Whether it gives its first value to the variable of a `let x;`."""
    assigned, outer = re.match(r"(\w+) = ", text(statement)), statement.parent
    while outer and outer.type != "function_item":
        outer = outer.parent
    return bool(assigned and re.search(rf"\blet (mut )?{assigned[1]}(: [^=;]*)?;", text(outer)))


def omitted_guard(node: Node) -> Iterator[Change]:
    """An `if` without `else` that ends with `return`, `continue` or `break`."""
    condition, body = node.child_by_field_name("condition"), node.child_by_field_name("consequence")
    if not condition or not body or node.child_by_field_name("alternative"):
        return
    ends = [it.children[0] if it.type == "expression_statement" else it for it in body.named_children[-1:]]
    if any(it.type in EXITS for it in ends):
        # A chain with `let` allows no parentheses, and `||` needs them.
        holds = text(condition) if binds(condition) else f"({text(condition)})"
        yield condition, f"{holds} && !{ON}", f"omits guard {brief(condition)}"


def omitted_terms(node: Node) -> Iterator[Change]:
    """One side of `&&` or `||`, or one summand."""
    if node.type not in ["binary_expression", "let_chain"]:
        return
    operator = field(node, "operator") or "&&"
    terms = [it for it in node.named_children if not it.is_extra and not binds(it)]
    if operator in ["&&", "||"]:
        neutral = "true" if operator == "&&" else "false"
        # `a && b && c` nests, but has only three terms.
        for term in (it for it in terms if field(it, "operator") != operator):
            yield term, pick(text(term), neutral), f"omits term {brief(term)} of {brief(node)}"
    elif operator in ["+", "-"]:
        left, right = terms
        # Nobody forgets the `x` of `x - y` or `x + 1`, or the time to which a span is added.
        is_base = operator == "-" or right.type == "integer_literal" or re.search(r"\b(now|mono)\b", text(left))
        for term in [right] if is_base or field(left, "operator") in ["+", "-"] else terms:
            yield term, zero(text(term)), f"omits summand {brief(term)} of {brief(node)}"


def omitted_link(node: Node) -> Iterator[Change]:
    """One call of a chain that filters, bounds or adds."""
    method, arguments = node.child_by_field_name("function"), node.child_by_field_name("arguments")
    if not method or not arguments or method.type != "field_expression" or arguments.named_child_count != 1:
        return
    name, [argument] = field(method, "field"), arguments.named_children
    what = f"omits link .{name}({brief(argument)})"
    if name in ["min", "max"]:
        both = pick(f"l.{name}(r)", "l")
        yield node, f"(match ({field(method, 'value')}, {text(argument)}) {{ (l, r) => {both} }})", what
    elif name in ["saturating_add", "saturating_sub"]:
        yield argument, zero(text(argument)), what
    elif name == "filter" and (body := argument.child_by_field_name("body")):
        yield body, f"{{ {pick(text(body), 'true')} }}", what
    elif name == "filter":
        yield argument, f"|it| {pick(f'({text(argument)})(it)', 'true')}", what


def pick(right: str, wrong: str) -> str:
    return f"crate::mutant::pick({NUMBER}, {right}, {wrong})"


def zero(summand: str) -> str:
    return f"crate::mutant::zero({NUMBER}, {summand})"


def binds(condition: Node) -> bool:
    return condition.type in ["let_condition", "let_chain"]


def field(node: Node, name: str) -> str:
    return text(node.child_by_field_name(name))


def brief(node: Node) -> str:
    return " ".join(text(node).split())[:70]


def text(node: Node | None) -> str:
    return (node.text or b"").decode() if node else ""
