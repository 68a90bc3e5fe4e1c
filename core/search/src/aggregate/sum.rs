//! Sums of floats that do not depend on the order of their terms.
//!
//! Each finite float is a whole multiple of 2^-1074. So their sum is a long integer, and only its
//! conversion to a float rounds.

use alloc::vec::Vec;

use crate::aggregate::wire::{Wire, malformed};
use crate::error::Error;

const FRACTION_BITS: u32 = f64::MANTISSA_DIGITS - 1;
/// The power of two that is the least positive float.
const MIN_EXPONENT: i32 = -1_074;
/// The bits from one place of the integer to the next.
const PLACE_BITS: u32 = 32;
const PLACES: usize = 64;

#[derive(Clone, Debug, Default)]
pub(super) struct Sum {
    /// Only the places that are in use: usually one or two.
    places: Vec<Place>,
    /// The sum of the terms that are not finite.
    beyond: f64,
}

/// Stands for `amount << at * PLACE_BITS`. A term has at most 85 bits, so 2^42 of them fit.
#[derive(Clone, Copy, Debug)]
struct Place {
    at: u8,
    amount: i128,
}

impl Sum {
    pub(super) fn add(&mut self, term: f64) {
        if !term.is_finite() {
            self.beyond += term;
            return;
        }
        let bits = term.abs().to_bits();
        let exponent = (bits >> FRACTION_BITS) as u32;
        let leading = u64::from(exponent > 0) << FRACTION_BITS;
        let shift = exponent.saturating_sub(1);
        let size = i128::from(leading | (bits % (1 << FRACTION_BITS))) << (shift % PLACE_BITS);
        if size > 0 {
            let amount = if term < 0.0 { -size } else { size };
            self.add_place(Place { at: (shift / PLACE_BITS) as u8, amount });
        }
    }

    pub(super) fn add_product(&mut self, one: f64, other: f64) {
        for part in product(one, other) {
            self.add(part);
        }
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.beyond += other.beyond;
        for place in &other.places {
            self.add_place(*place);
        }
    }

    /// The nearest float.
    #[expect(clippy::cast_precision_loss, reason = "this is the one rounding")]
    pub(super) fn total(&self) -> f64 {
        let used = || self.places.iter().map(|place| usize::from(place.at));
        let range = used().min().zip(used().max()).filter(|_| self.beyond == 0.0);
        let Some((first, mut last)) = range else { return self.beyond };
        let mut digits = [0_i128; PLACES];
        for place in &self.places {
            digits[usize::from(place.at)] = place.amount;
        }
        for at in first..last {
            digits[at + 1] = digits[at + 1].wrapping_add(digits[at] >> PLACE_BITS);
            digits[at] &= (1 << PLACE_BITS) - 1;
        }
        let mut head = digits[last];
        while last > first && head.unsigned_abs() >> u64::BITS == 0 {
            last -= 1;
            head = head << PLACE_BITS | digits[last];
        }
        // The other digits only decide a tie.
        head |= i128::from(digits[first..last].iter().any(|digit| *digit != 0));
        let shift = (last as u32 * PLACE_BITS).cast_signed();
        libm::scalbn(head as f64, shift + MIN_EXPONENT)
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.places)
    }

    fn add_place(&mut self, new: Place) {
        match self.places.iter_mut().find(|place| place.at == new.at) {
            Some(place) => place.amount = place.amount.wrapping_add(new.amount),
            None => self.places.push(new),
        }
    }
}

/// Two floats whose sum is exactly the product.
pub(super) fn product(one: f64, other: f64) -> [f64; 2] {
    let rounded = one * other;
    [rounded, libm::fma(one, other, -rounded)]
}

impl Wire<'_> for Sum {
    fn put(&self, out: &mut Vec<u8>) {
        self.places.put(out);
        self.beyond.put(out);
    }

    fn take(bytes: &mut &[u8]) -> Result<Self, Error> {
        Ok(Self { places: Wire::take(bytes)?, beyond: Wire::take(bytes)? })
    }
}

impl Wire<'_> for Place {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(self.at);
        self.amount.to_le_bytes().put(out);
    }

    fn take(bytes: &mut &[u8]) -> Result<Self, Error> {
        let [at] = Wire::take(bytes)?;
        let amount = i128::from_le_bytes(Wire::take(bytes)?);
        (usize::from(at) < PLACES).then_some(Self { at, amount }).ok_or_else(malformed)
    }
}
