//! The types and metrics of vectors. Their elements are the numbers 0 to 3, so distances are exact.

use super::schema::{Document, Kind, Schema};

/// The name of a type, its bytes, and the bits of those four numbers.
type Element = (&'static str, usize, [u64; 4]);

pub(crate) const ELEMENTS: [Element; 6] = [
    ("FLOAT32", 4, [0, 0x3F80_0000, 0x4000_0000, 0x4040_0000]),
    ("FLOAT64", 8, [0, 0x3FF0 << 48, 0x4000 << 48, 0x4008 << 48]),
    ("FLOAT16", 2, [0, 0x3C00, 0x4000, 0x4200]),
    ("BFLOAT16", 2, [0, 0x3F80, 0x4000, 0x4040]),
    ("INT8", 1, [0, 1, 2, 3]),
    ("UINT8", 1, [0, 1, 2, 3]),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shape {
    pub(crate) element: Element,
    pub(crate) dimensions: usize,
}

/// The vector of a query, and the field that it is compared with.
#[derive(Debug)]
pub(super) struct Probe {
    field: String,
    from: Vec<f64>,
    is_product: bool,
}

impl Shape {
    /// The bytes of a vector that repeats two numbers.
    pub(crate) fn blob(self, pair: [u8; 2]) -> Vec<u8> {
        let (_, width, bits) = self.element;
        let bytes = |number| bits[usize::from(number)].to_le_bytes().into_iter().take(width);
        pair.repeat(self.dimensions / 2).into_iter().flat_map(bytes).collect()
    }

    /// `None` if it does not fit.
    pub(super) fn read(self, blob: &[u8]) -> Option<Vec<f64>> {
        let (_, width, bits) = self.element;
        let number =
            |bytes| (0..4).find(|it: &u8| bits[usize::from(*it)].to_le_bytes().starts_with(bytes));
        (blob.len() == self.dimensions * width).then_some(())?;
        blob.chunks(width).map(|bytes| number(bytes).map(f64::from)).collect()
    }
}

impl Probe {
    pub(super) fn new(field: &str, blob: &[u8], schema: &Schema) -> Option<Self> {
        let Kind::Vector { shape, is_product } = schema.kind_of(field)? else { return None };
        Some(Self { field: field.into(), from: shape.read(blob)?, is_product })
    }

    /// By the metric `IP` or `L2`. `None` if the document has no vector.
    pub(super) fn distance(&self, document: &Document) -> Option<f64> {
        let pairs = document.values.get(&self.field)?.numbers.iter().zip(&self.from);
        if self.is_product {
            return Some(1.0 - pairs.map(|(one, other)| one * other).sum::<f64>());
        }
        Some(pairs.map(|(one, other)| (one - other).powi(2)).sum())
    }
}
