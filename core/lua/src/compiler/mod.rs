//! From text to instructions: lexer, parser, generator.
//!
//! The parser builds a tree first. So the generator knows which variables closures capture, and
//! gives each of them a cell from the start. The machine then has no open upvalues.

mod expressions;
mod generator;
mod lexer;
mod parser;
mod scopes;
mod statements;
mod tree;

use alloc::{boxed::Box, format, vec::Vec};

use crate::program::{Chunk, SyntaxError, short_name};

/// The longest text. It keeps the ids of strings within 24 bits.
const MAX_SOURCE: usize = 16 << 20;

/// A syntax error without the name of its chunk. Boxed, so that the parser's frames stay small.
struct Mistake(Box<(u32, Vec<u8>)>);

impl Mistake {
    fn new(line: u32, text: impl Into<Vec<u8>>) -> Self {
        Self(Box::new((line, text.into())))
    }
}

type Result<T> = core::result::Result<T, Mistake>;

pub(crate) fn compile(source: &[u8], name: &[u8]) -> core::result::Result<Chunk, SyntaxError> {
    translate(source, name).map_err(|mistake| {
        let (line, text) = *mistake.0;
        SyntaxError { message: [short_name(name, 80), format!(":{line}: ").into(), text].concat() }
    })
}

fn translate(source: &[u8], name: &[u8]) -> Result<Chunk> {
    if source.len() > MAX_SOURCE {
        return Err(Mistake::new(1, format!("chunk has more than {MAX_SOURCE} bytes")));
    }
    let tree::Tree { main, mut locals, strings } = parser::parse(source)?;
    let mut prototypes = Vec::new();
    generator::generate(&main, &mut locals, &mut prototypes)?;
    Ok(Chunk { name: name.into(), prototypes, strings })
}
