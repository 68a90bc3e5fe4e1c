//! Series of commands on bitmaps, estimates and places. Random arguments alone hardly ever build a
//! long bitmap, a dense estimate, or a crowd of places.

use crate::same_as_redis::commands::{Command, KEYS, Maker};

/// The types of BITFIELD.
pub(super) const ENCODINGS: [&str; 8] = ["u1", "u5", "u8", "u63", "i1", "i8", "i13", "i64"];
/// The digests of `0`, `y` and the empty string, and one of nothing known.
pub(super) const DIGESTS: [&str; 4] =
    ["1982e3a7bb241055", "272b57e6d7c0a9e5", "2D06800538D394C2", "0123456789abcdef"];

impl Maker<'_> {
    /// Adds a series on one of these kinds of values. It leaves out what this Redis lacks.
    pub(super) fn on_encoded_values(&mut self, commands: &mut Vec<Command>) {
        let key = self.one_of(&KEYS);
        let lines = match self.rng.up_to(2) {
            0 => self.on_a_bitmap(key),
            1 => self.on_an_estimate(key),
            _ => self.on_places(key),
        };
        let all =
            [format!("DEL {key}")].into_iter().chain(lines).chain([format!("DEL {key} copy")]);
        let all = all.map(|line| Command::of(&line.split(' ').collect::<Vec<_>>()));
        commands.extend(all.filter(|command| self.known.knows(command)));
    }

    /// Its bits lie in several blocks, and often at their edges.
    fn on_a_bitmap(&mut self, key: &str) -> Vec<String> {
        let mut lines = vec![format!("SETBIT copy {} 1", self.bit_offset())];
        for _ in 0..12 {
            let at = self.bit_offset();
            let other = self.bit_offset();
            let bit = self.rng.up_to(1);
            let encoding = self.one_of(&ENCODINGS);
            let unit = self.one_of(&["BIT", "BYTE"]);
            let number = self.rng.up_to(u64::MAX - 1).cast_signed() >> self.rng.between(1, 63);
            let overflow = self.one_of(&["WRAP", "SAT", "FAIL"]);
            let change = self.one_of(&["SET", "INCRBY"]);
            let operation = self.one_of(&["AND", "OR", "XOR", "DIFF", "DIFF1", "ANDOR", "ONE"]);
            lines.push(match self.rng.up_to(9) {
                0 | 1 => format!("SETBIT {key} {at} {bit}"),
                2..=4 => format!(
                    "BITFIELD {key} OVERFLOW {overflow} {change} {encoding} {at} {number} \
                     {change} {encoding} {at} {number} GET i64 {at}"
                ),
                5 => format!("BITCOUNT {key} {at} -{other} {unit}"),
                6 => format!("BITPOS {key} {bit} {at} {other} {unit}"),
                7 => format!("BITPOS {key} {bit} {}", at / 8),
                8 => format!("BITOP NOT {key} {key}"),
                _ => format!("BITOP {operation} {key} {key} copy {}", self.one_of(&[key, "copy"])),
            });
        }
        lines.extend([format!("BITCOUNT {key}"), format!("DIGEST {key}")]);
        lines
    }

    fn bit_offset(&mut self) -> u64 {
        const BLOCK_BITS: u64 = 8 * (16 << 10);
        let within = self.one_of(&[70, BLOCK_BITS]);
        (self.rng.up_to(4) * BLOCK_BITS + self.rng.up_to(within)).saturating_sub(35).max(1)
    }

    /// It grows from sparse to dense. PFCOUNT of one key gets a copy, which Redis may change.
    fn on_an_estimate(&mut self, key: &str) -> Vec<String> {
        let mut lines = Vec::new();
        for _ in 0..4 {
            let max = self.one_of(&[3, 100, 1_500]);
            let count = 0..self.rng.between(1, max);
            let elements: Vec<_> = count.map(|_| self.rng.up_to(1 << 40).to_string()).collect();
            lines.extend([
                format!("PFADD {} {}", self.one_of(&[key, "copy"]), elements.join(" ")),
                format!("PFCOUNT {key} copy"),
                format!("PFMERGE {key} copy"),
                format!("GET {key}"),
                format!("COPY {key} copy REPLACE"),
                "PFCOUNT copy".to_owned(),
                "DEL copy".to_owned(),
            ]);
        }
        lines
    }

    /// They lie around one point, which may be near a pole or the date line.
    fn on_places(&mut self, key: &str) -> Vec<String> {
        let center = [self.around(0.0, 180.0), self.around(0.0, 85.0)];
        let degrees = self.one_of(&[0.001, 0.1, 3.0, 60.0]);
        let point = |maker: &mut Self| {
            let east = (maker.around(center[0], degrees) + 540.0) % 360.0 - 180.0;
            format!("{east} {}", maker.around(center[1], degrees).clamp(-85.0, 85.0))
        };
        let places: Vec<_> = (0..40).map(|number| format!("{} m{number}", point(self))).collect();
        let mut lines = vec![format!("GEOADD {key} {}", places.join(" "))];
        lines.extend(["GEOPOS", "GEOHASH", "GEODIST"].map(|name| format!("{name} {key} m1 m2")));
        for _ in 0..8 {
            let [width, height] = [(); 2].map(|()| self.around(degrees, degrees) * 70.0);
            let unit = self.one_of(&["km", "mi"]);
            let from = point(self);
            let order = self.one_of(&["", " ASC", " DESC", " COUNT 5", " COUNT 5 ANY DESC"]);
            lines.push(match self.rng.up_to(3) {
                0 => format!("GEORADIUS {key} {from} {width} {unit}{order} WITHDIST WITHCOORD"),
                1 => format!("GEORADIUSBYMEMBER_RO {key} m3 {width} {unit}{order} WITHHASH"),
                2 => format!(
                    "GEOSEARCH {key} FROMLONLAT {from} BYBOX {width} {height} {unit}{order}"
                ),
                _ => format!(
                    "GEOSEARCHSTORE copy {key} FROMMEMBER m4 BYRADIUS {width} {unit}{order}"
                ),
            });
        }
        lines.push("ZRANGE copy 0 -1 WITHSCORES".to_owned());
        lines
    }

    /// A number that is at most `reach` away from `middle`.
    fn around(&mut self, middle: f64, reach: f64) -> f64 {
        middle + reach * (f64::from(self.rng.up_to(2_000_000) as u32) / 1e6 - 1.0)
    }
}
