//! Prints canonical text with indentation.

use alloc::vec::Vec;

use crate::string;

/// The white space to add to a text. The default adds none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layout<'a> {
    /// Begins a line, once for each level.
    pub indent: &'a [u8],
    /// Ends a line.
    pub newline: &'a [u8],
    /// Follows the colon of a member.
    pub space: &'a [u8],
}

impl Layout<'_> {
    /// The steps for measuring and printing a byte of a text.
    pub const STEPS_PER_BYTE: usize = 4;

    /// The size of the printed text. It can be far larger than `text`, but this takes one pass.
    pub fn printed_len(&self, text: &[u8]) -> usize {
        let mut len = 0_usize;
        self.each_chunk(text, |chunk, times| len = len.saturating_add(chunk.len() * times));
        len
    }

    /// Appends the printed text.
    pub fn print(&self, text: &[u8], out: &mut Vec<u8>) {
        self.each_chunk(text, |chunk, times| {
            if !chunk.is_empty() {
                (0..times).for_each(|_| out.extend_from_slice(chunk));
            }
        });
    }

    /// Visits the chunks of the printed text, each with the number of its repetitions.
    fn each_chunk(&self, text: &[u8], mut visit: impl FnMut(&[u8], usize)) {
        let mut depth = 0_usize;
        let mut copied = 0;
        let mut at = 0;
        while let Some(&byte) = text.get(at) {
            at = if byte == b'"' { string::end(text, at) } else { at + 1 };
            // White space goes behind this byte, or before it if it closes a value.
            let gap = match byte {
                b'[' | b'{' if matches!(text.get(at), Some(b']' | b'}')) => {
                    at += 1;
                    continue;
                }
                b'[' | b'{' => {
                    depth += 1;
                    at
                }
                b']' | b'}' => {
                    depth = depth.saturating_sub(1);
                    at - 1
                }
                b',' | b':' => at,
                _ => continue,
            };
            visit(&text[copied..gap], 1);
            copied = gap;
            if byte == b':' {
                visit(self.space, 1);
            } else {
                visit(self.newline, 1);
                visit(self.indent, depth);
            }
        }
        visit(&text[copied..], 1);
    }
}
