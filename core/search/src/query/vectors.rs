//! KNN and ranges of vectors.

use crate::error::{Error, invalid, quoted, unsupported};
use crate::field::FieldId;
use crate::query::parser::{Attribute, Parser};
use crate::query::{Knn, Node, Probe};
use crate::words::{keyword, parse};

/// The steps for reading a byte of a vector.
const BYTE_STEPS: usize = 4;

impl Parser<'_> {
    /// Reads `[KNN count @field $vector [attribute value ...]]`, and further attributes.
    pub(super) fn knn(&mut self) -> Result<Knn, Error> {
        self.expect("[")?;
        self.expect_keyword("KNN")?;
        let count = self.value()?;
        let neighbours =
            parse(count).ok_or_else(|| invalid!("KNN cannot be `{}`", quoted(count)))?;
        self.expect("@")?;
        let field = self.field()?;
        let probe = self.probe(field, f64::INFINITY)?;
        let name = &self.definition.field(field).name;
        self.probes[probe].name = Some([b"__", &name[..], b"_score"].concat());
        while !self.take("]") {
            let name = keyword(self.value()?);
            let attribute = Attribute { name, value: self.value()? };
            self.tune(probe, &attribute)?;
        }
        self.attributes()?.iter().try_for_each(|attribute| self.tune(probe, attribute))?;
        Ok(Knn { probe, neighbours })
    }

    /// Reads `VECTOR_RANGE radius $vector`.
    pub(super) fn vector_range(&mut self, field: FieldId) -> Result<Node, Error> {
        self.expect_keyword("VECTOR_RANGE")?;
        let radius = self.number()?;
        self.probe(field, radius).map(Node::Near)
    }

    /// Applies an attribute of KNN or of a range.
    pub(super) fn tune(&mut self, probe: usize, attribute: &Attribute<'_>) -> Result<(), Error> {
        match attribute.name.as_str() {
            "AS" | "YIELD_DISTANCE_AS" => self.probes[probe].name = Some(attribute.value.to_vec()),
            // These trade accuracy for time, and the exact result is always allowed.
            "EF_RUNTIME" | "EPSILON" | "HYBRID_POLICY" | "BATCH_SIZE" | "SHARD_K_RATIO" => {}
            name => return Err(unsupported(format_args!("The attribute {name} of a vector"))),
        }
        Ok(())
    }

    /// Reads the parameter with a vector. Returns the position of its probe.
    fn probe(&mut self, field: FieldId, radius: f64) -> Result<usize, Error> {
        self.check_type(field, "VECTOR")?;
        let shape = self.definition.field(field).shape().expect("its type was checked");
        let blob = self.parameter_costing(BYTE_STEPS)?.ok_or_else(|| self.syntax_error())?;
        let vector = shape.read_blob(blob);
        let vector =
            vector.map_err(|why| invalid!("Error parsing vector similarity query: {why}"))?;
        self.probes.push(Probe { field, vector, radius: shape.round(radius), name: None });
        Ok(self.probes.len() - 1)
    }

    fn expect_keyword(&mut self, expected: &str) -> Result<(), Error> {
        let before = self.rest;
        if keyword(self.value()?) == expected {
            return Ok(());
        }
        self.rest = before;
        Err(self.syntax_error())
    }
}
