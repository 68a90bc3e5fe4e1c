//! Builds the syntax tree by recursive descent. Its messages are those of Lua 5.1.

use alloc::{boxed::Box, format, vec, vec::Vec};

use super::lexer::{END, Lexeme, Lexer, Token};
use super::scopes::Scopes;
use super::tree::{
    Action, Block, Comparison, Expression, Field, Function, Link, LocalId, Loop, Operator,
    Statement, Suffix, Tree, Unary,
};
use super::{Mistake, Result};
use crate::value::{Str, Value};

/// The deepest nesting of blocks and expressions, as in Lua.
const MAX_LEVELS: usize = 200;
/// Binds tighter than every binary operator except `^`.
const UNARY_PRECEDENCE: u8 = 8;

pub(super) fn parse(source: &[u8]) -> Result<Tree> {
    let mut lexer = Lexer::new(source);
    let current = lexer.next()?;
    let scopes = Scopes::default();
    let mut parser = Parser { lexer, current, ahead: None, last_line: 1, levels: 0, scopes };
    parser.scopes.open_function(0);
    parser.scopes.current().function.is_vararg = true;
    let body = parser.statements()?;
    parser.expect(END)?;
    let main = Function { body, ..parser.scopes.close_function() };
    Ok(Tree { main, locals: parser.scopes.locals, strings: parser.lexer.strings })
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    current: Lexeme,
    ahead: Option<Lexeme>,
    /// The line of the token before the current one.
    last_line: u32,
    levels: usize,
    scopes: Scopes,
}

// Statements.
impl Parser<'_> {
    fn statements(&mut self) -> Result<Block> {
        self.descend()?;
        let mut block = Block::new();
        while !self.is_at_end_of_block() {
            let statement = self.statement()?;
            let is_last = matches!(statement.action, Action::Return(_) | Action::Break);
            block.push(statement);
            self.accept(";")?;
            if is_last {
                break;
            }
        }
        self.levels -= 1;
        Ok(block)
    }

    fn is_at_end_of_block(&self) -> bool {
        matches!(self.symbol(), "else" | "elseif" | "end" | "until" | END)
    }

    fn block(&mut self) -> Result<Block> {
        let mark = self.scopes.open_block();
        let block = self.statements()?;
        self.scopes.close_block(mark);
        Ok(block)
    }

    fn statement(&mut self) -> Result<Statement> {
        let line = self.current.line;
        let parse = match self.symbol() {
            "if" => Self::conditional,
            "while" => Self::while_loop,
            "do" => Self::do_block,
            "for" => Self::for_loop,
            "repeat" => Self::repeat_loop,
            "function" => Self::function_statement,
            "local" => Self::local,
            "return" => Self::return_statement,
            "break" => Self::break_statement,
            _ => return self.call_or_assignment(),
        };
        self.advance()?;
        parse(self, line)
    }

    fn conditional(&mut self, line: u32) -> Result<Statement> {
        let mut branches = Vec::new();
        while branches.is_empty() || self.accept("elseif")? {
            let condition = self.expression()?;
            self.expect("then")?;
            branches.push((condition, self.block()?));
        }
        let otherwise = if self.accept("else")? { self.block()? } else { Block::new() };
        self.close("end", "if", line)?;
        Ok(Statement { action: Action::If(branches, otherwise), line })
    }

    fn do_block(&mut self, line: u32) -> Result<Statement> {
        let block = self.block()?;
        self.close("end", "do", line)?;
        Ok(Statement { action: Action::Do(block), line })
    }

    fn while_loop(&mut self, line: u32) -> Result<Statement> {
        let condition = self.expression()?;
        self.expect("do")?;
        let body = self.loop_body("while", line)?;
        Ok(Statement { action: Action::While(condition, body), line })
    }

    fn loop_body(&mut self, opener: &str, line: u32) -> Result<Block> {
        self.scopes.current().loops += 1;
        let body = self.block()?;
        self.scopes.current().loops -= 1;
        self.close("end", opener, line)?;
        Ok(body)
    }

    fn repeat_loop(&mut self, line: u32) -> Result<Statement> {
        let mark = self.scopes.open_block();
        self.scopes.current().loops += 1;
        let body = self.statements()?;
        self.scopes.current().loops -= 1;
        self.close("until", "repeat", line)?;
        let condition = self.expression()?;
        self.scopes.close_block(mark);
        Ok(Statement { action: Action::Repeat(body, condition), line })
    }

    fn for_loop(&mut self, line: u32) -> Result<Statement> {
        let name = self.name()?;
        let is_numeric = self.symbol() == "=";
        if !matches!(self.symbol(), "=" | "," | "in") {
            return Err(self.mistake("'=' or 'in' expected"));
        }
        let mut locals = Vec::new();
        for name in [None, None, None, Some(name)] {
            self.declare(name, &mut locals)?;
        }
        while self.accept(",")? {
            let name = self.name()?;
            self.declare(Some(name), &mut locals)?;
        }
        self.expect(if is_numeric { "=" } else { "in" })?;
        let values_line = self.current.line;
        let values = if is_numeric { self.range()? } else { self.expressions()? };
        self.expect("do")?;
        let do_line = self.last_line;
        let mark = self.scopes.open_block();
        self.scopes.show(&locals);
        let body = self.loop_body("for", line)?;
        self.scopes.close_block(mark);
        let parts = Box::new(Loop { variables: locals.split_off(3), values, body });
        Ok(if is_numeric {
            Statement { action: Action::NumericFor(parts), line: do_line }
        } else {
            Statement { action: Action::GenericFor(parts), line: values_line }
        })
    }

    /// Start, limit and step.
    fn range(&mut self) -> Result<Vec<Expression>> {
        let mut values = vec![self.expression()?];
        self.expect(",")?;
        values.push(self.expression()?);
        let has_step = self.accept(",")?;
        values.push(if has_step { self.expression()? } else { Expression::Constant(1.0.into()) });
        Ok(values)
    }

    fn function_statement(&mut self, line: u32) -> Result<Statement> {
        let mut target = self.variable()?;
        let (mut path, mut is_method) = (Vec::new(), false);
        while !is_method && matches!(self.symbol(), "." | ":") {
            is_method = self.symbol() == ":";
            path.push(self.field_suffix()?);
        }
        if !path.is_empty() {
            target = Expression::Suffixed(Box::new(target), path);
        }
        let function = Expression::Function(self.function(is_method, line)?);
        Ok(Statement { action: Action::Assign(vec![target], vec![function]), line })
    }

    fn local(&mut self, line: u32) -> Result<Statement> {
        let is_function = self.accept("function")?;
        let mut locals = Vec::new();
        while locals.is_empty() || (!is_function && self.accept(",")?) {
            let name = self.name()?;
            self.declare(Some(name), &mut locals)?;
        }
        if is_function {
            self.scopes.show(&locals);
            let function = self.function(false, self.current.line)?;
            return Ok(Statement { action: Action::LocalFunction(locals[0], function), line });
        }
        let values = if self.accept("=")? { self.expressions()? } else { Vec::new() };
        self.scopes.show(&locals);
        Ok(Statement { action: Action::Local(locals, values), line })
    }

    fn return_statement(&mut self, line: u32) -> Result<Statement> {
        let is_bare = self.is_at_end_of_block() || self.symbol() == ";";
        let values = if is_bare { Vec::new() } else { self.expressions()? };
        Ok(Statement { action: Action::Return(values), line })
    }

    fn break_statement(&mut self, line: u32) -> Result<Statement> {
        if self.scopes.current().loops == 0 {
            return Err(self.mistake("no loop to break"));
        }
        Ok(Statement { action: Action::Break, line })
    }

    fn call_or_assignment(&mut self) -> Result<Statement> {
        let mut target = self.suffixed()?;
        if target.is_call() {
            return Ok(Statement { action: Action::Call(target), line: self.last_line });
        }
        let mut targets = Vec::new();
        loop {
            if target.is_call() || matches!(target, Expression::Parenthesized(_)) {
                return Err(self.mistake("syntax error"));
            }
            targets.push(target);
            if !self.accept(",")? {
                break;
            }
            target = self.suffixed()?;
            let max = MAX_LEVELS - self.levels;
            let line = self.current.line;
            if targets.len() > max {
                return Err(self.scopes.current().too_many(max, "variables in assignment", line));
            }
        }
        self.expect("=")?;
        let values = self.expressions()?;
        Ok(Statement { action: Action::Assign(targets, values), line: self.last_line })
    }

    fn function(&mut self, is_method: bool, line: u32) -> Result<Box<Function>> {
        self.scopes.open_function(line);
        self.parameters(is_method)?;
        let body = self.statements()?;
        self.close("end", "function", line)?;
        Ok(Box::new(Function { body, ..self.scopes.close_function() }))
    }

    fn parameters(&mut self, is_method: bool) -> Result<()> {
        self.expect("(")?;
        let (mut locals, mut is_vararg) = (Vec::new(), false);
        if is_method {
            let name = self.lexer.intern(b"self".into());
            self.declare(Some(name), &mut locals)?;
        }
        let mut has_more = self.symbol() != ")";
        while has_more {
            is_vararg = self.symbol() == "...";
            let name = match self.current.token {
                Token::Name(name) => name,
                _ if is_vararg => self.lexer.intern(b"arg".into()),
                _ => return Err(self.mistake("<name> or '...' expected")),
            };
            self.advance()?;
            self.declare(Some(name), &mut locals)?;
            has_more = !is_vararg && self.accept(",")?;
        }
        self.scopes.show(&locals);
        let function = &mut self.scopes.current().function;
        function.is_vararg = is_vararg;
        function.arg = locals.pop_if(|_| is_vararg);
        function.parameters = locals;
        self.expect(")")
    }

    fn declare(&mut self, name: Option<Str>, locals: &mut Vec<LocalId>) -> Result<()> {
        locals.push(self.scopes.declare(name, locals.len(), self.current.line)?);
        Ok(())
    }
}

// Expressions.
impl Parser<'_> {
    fn expressions(&mut self) -> Result<Vec<Expression>> {
        let mut list = vec![self.expression()?];
        while self.accept(",")? {
            list.push(self.expression()?);
        }
        Ok(list)
    }

    fn expression(&mut self) -> Result<Expression> {
        self.binding_tighter_than(0)
    }

    fn binding_tighter_than(&mut self, precedence: u8) -> Result<Expression> {
        self.descend()?;
        let first = match self.symbol() {
            "-" => self.unary(Unary::Negate),
            "not" => self.unary(Unary::Not),
            "#" => self.unary(Unary::Length),
            _ => self.simple(),
        }?;
        let mut links = Vec::new();
        while let Some((operator, left, right)) = binary_operator(self.symbol())
            && left > precedence
        {
            self.advance()?;
            let right = self.binding_tighter_than(right)?;
            // Most chains have one link, and a first `push` would make room for four.
            links.reserve_exact(usize::from(links.is_empty()));
            links.push(Link { operator, right, line: self.last_line });
        }
        self.levels -= 1;
        Ok(if links.is_empty() { first } else { Expression::Chain(Box::new(first), links) })
    }

    fn unary(&mut self, operator: Unary) -> Result<Expression> {
        self.advance()?;
        let operand = self.binding_tighter_than(UNARY_PRECEDENCE)?;
        if let (Unary::Negate, Expression::Constant(value)) = (operator, &operand)
            && let Some(number) = value.as_number()
        {
            return Ok(Expression::Constant((-number).into()));
        }
        Ok(Expression::Unary(operator, Box::new(operand), self.last_line))
    }

    fn simple(&mut self) -> Result<Expression> {
        let expression = match self.current.token {
            Token::Number(number) => Expression::Constant(number.into()),
            Token::String(string) => Expression::Constant(string.into()),
            Token::Symbol("nil") => Expression::Constant(Value::NIL),
            Token::Symbol("true") => Expression::Constant(Value::TRUE),
            Token::Symbol("false") => Expression::Constant(Value::FALSE),
            Token::Symbol("...") => {
                let function = &mut self.scopes.current().function;
                function.uses_dots = true;
                if !function.is_vararg {
                    return Err(self.mistake("cannot use '...' outside a vararg function"));
                }
                Expression::Vararg
            }
            Token::Symbol("{") => return self.table(),
            Token::Symbol("function") => {
                self.advance()?;
                return self.function(false, self.current.line).map(Expression::Function);
            }
            _ => return self.suffixed(),
        };
        self.advance()?;
        Ok(expression)
    }

    fn variable(&mut self) -> Result<Expression> {
        let name = self.name()?;
        let variable = self.scopes.resolve(name, self.current.line)?;
        Ok(Expression::Variable(variable, self.last_line))
    }

    fn primary(&mut self) -> Result<Expression> {
        let line = self.current.line;
        if let Token::Name(_) = self.current.token {
            return self.variable();
        }
        if !self.accept("(")? {
            return Err(self.mistake("unexpected symbol"));
        }
        let inner = self.expression()?;
        self.close(")", "(", line)?;
        Ok(Expression::Parenthesized(Box::new(inner)))
    }

    fn suffixed(&mut self) -> Result<Expression> {
        let primary = self.primary()?;
        let mut suffixes = Vec::new();
        loop {
            let suffix = match self.current.token {
                Token::Symbol(".") => self.field_suffix(),
                Token::Symbol("[") => self.index_suffix(),
                Token::Symbol(":" | "(" | "{") | Token::String(_) => self.call_suffix(),
                _ if suffixes.is_empty() => return Ok(primary),
                _ => return Ok(Expression::Suffixed(Box::new(primary), suffixes)),
            }?;
            suffixes.reserve_exact(usize::from(suffixes.is_empty()));
            suffixes.push(suffix);
        }
    }

    fn field_suffix(&mut self) -> Result<Suffix> {
        self.advance()?;
        let key = Expression::Constant(self.name()?.into());
        Ok(Suffix::Index { key, line: self.last_line })
    }

    fn index_suffix(&mut self) -> Result<Suffix> {
        let key = self.bracketed()?;
        Ok(Suffix::Index { key, line: self.last_line })
    }

    fn bracketed(&mut self) -> Result<Expression> {
        self.advance()?;
        let key = self.expression()?;
        self.expect("]")?;
        Ok(key)
    }

    fn call_suffix(&mut self) -> Result<Suffix> {
        let method = if self.accept(":")? { Some(self.name()?) } else { None };
        let line = self.current.line;
        let arguments = match self.current.token {
            Token::String(_) | Token::Symbol("{") => vec![self.simple()?],
            Token::Symbol("(") if line != self.last_line => {
                return Err(self.mistake("ambiguous syntax (function call x new statement)"));
            }
            Token::Symbol("(") => {
                self.advance()?;
                let list = if self.symbol() == ")" { Vec::new() } else { self.expressions()? };
                self.close(")", "(", line)?;
                list
            }
            _ => return Err(self.mistake("function arguments expected")),
        };
        Ok(Suffix::Call { method, arguments, line })
    }

    fn table(&mut self) -> Result<Expression> {
        let line = self.current.line;
        self.advance()?;
        let mut fields = Vec::new();
        while self.symbol() != "}" {
            fields.push(self.field()?);
            if !self.accept(",")? && !self.accept(";")? {
                break;
            }
        }
        self.close("}", "{", line)?;
        Ok(Expression::Table(fields))
    }

    fn field(&mut self) -> Result<Field> {
        let token = self.current.token;
        let key = match token {
            Token::Name(_) if self.is_before_equals()? => Expression::Constant(self.name()?.into()),
            Token::Symbol("[") => self.bracketed()?,
            _ => return self.expression().map(Field::Item),
        };
        self.expect("=")?;
        let value = self.expression()?;
        Ok(Field::Keyed(key, value, self.last_line))
    }
}

// Tokens.
impl Parser<'_> {
    /// The current keyword or sign. It is empty for other tokens.
    fn symbol(&self) -> &'static str {
        if let Token::Symbol(symbol) = self.current.token { symbol } else { "" }
    }

    fn advance(&mut self) -> Result<()> {
        self.last_line = self.current.line;
        self.current = self.ahead.take().map_or_else(|| self.lexer.next(), Ok)?;
        Ok(())
    }

    fn is_before_equals(&mut self) -> Result<bool> {
        let ahead = *self.ahead.insert(self.lexer.next()?);
        Ok(matches!(ahead.token, Token::Symbol("=")))
    }

    fn accept(&mut self, symbol: &str) -> Result<bool> {
        let is_there = self.symbol() == symbol;
        if is_there {
            self.advance()?;
        }
        Ok(is_there)
    }

    fn expect(&mut self, symbol: &str) -> Result<()> {
        if self.accept(symbol)? {
            Ok(())
        } else {
            Err(self.mistake(&format!("'{symbol}' expected")))
        }
    }

    /// Expects the `closer` for an `opener` on `line`.
    fn close(&mut self, closer: &str, opener: &str, line: u32) -> Result<()> {
        if self.symbol() == closer || line == self.current.line {
            return self.expect(closer);
        }
        Err(self.mistake(&format!("'{closer}' expected (to close '{opener}' at line {line})")))
    }

    fn name(&mut self) -> Result<Str> {
        let Token::Name(name) = self.current.token else {
            return Err(self.mistake("'<name>' expected"));
        };
        self.advance()?;
        Ok(name)
    }

    fn descend(&mut self) -> Result<()> {
        self.levels += 1;
        if self.levels > MAX_LEVELS {
            return Err(Mistake::new(self.current.line, "chunk has too many syntax levels"));
        }
        Ok(())
    }

    fn mistake(&self, text: &str) -> Mistake {
        self.lexer.mistake_near(text, self.current)
    }
}

/// The operator, and how tightly it binds to its left and to its right.
fn binary_operator(symbol: &str) -> Option<(Operator, u8, u8)> {
    let compare = |comparison| (Operator::Compare(comparison), 3, 3);
    Some(match symbol {
        "or" => (Operator::Or, 1, 1),
        "and" => (Operator::And, 2, 2),
        "==" => compare(Comparison::Equal),
        "~=" => compare(Comparison::Unequal),
        "<" => compare(Comparison::Less),
        "<=" => compare(Comparison::LessOrEqual),
        ">" => compare(Comparison::Greater),
        ">=" => compare(Comparison::GreaterOrEqual),
        ".." => (Operator::Concat, 5, 4),
        "+" => (Operator::Add, 6, 6),
        "-" => (Operator::Subtract, 6, 6),
        "*" => (Operator::Multiply, 7, 7),
        "/" => (Operator::Divide, 7, 7),
        "%" => (Operator::Modulo, 7, 7),
        "^" => (Operator::Power, 10, 9),
        _ => return None,
    })
}
