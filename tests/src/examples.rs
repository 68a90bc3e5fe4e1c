//! Examples from documents, in readable files: `1> line` sends a line to the first node, and `<
//! answer` is the expected answer. Lines that begin with `#` are comments.

use serde_json::Value;

/// One example.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Example<'a> {
    /// Its line number.
    pub line: usize,
    /// The node, counted from 0.
    pub node: usize,
    /// The line to send.
    pub asked: &'a str,
    /// The expected reply.
    pub reply: &'a str,
}

/// The examples of a file.
pub fn examples(text: &str) -> Vec<Example<'_>> {
    let mut question = None;
    let mut examples = Vec::new();
    for (number, text) in (1..).zip(text.lines()) {
        if let Some(reply) = text.strip_prefix("< ") {
            let (line, node, asked) = question.take().expect("an answer follows a question");
            examples.push(Example { line, node, asked, reply });
        } else if let Some((node, asked)) = text.split_once("> ") {
            let node: usize = node.parse().expect("a question follows the number of a node");
            question = Some((number, node - 1, asked));
        } else {
            assert!(text.is_empty() || text.starts_with('#'), "line {number}: {text}");
        }
    }
    assert!(question.is_none(), "the last question has no answer");
    examples
}

/// Whether a reply equals the expected one, field by field. `"*"` stands for any value.
pub fn matches(reply: &Value, expected: &Value) -> bool {
    match (reply, expected) {
        (_, Value::String(any)) if any == "*" => true,
        (Value::Object(reply), Value::Object(expected)) => {
            let same = |(name, value): (&String, &Value)| {
                reply.get(name).is_some_and(|reply| matches(reply, value))
            };
            reply.len() == expected.len() && expected.iter().all(same)
        }
        _ => reply == expected,
    }
}
