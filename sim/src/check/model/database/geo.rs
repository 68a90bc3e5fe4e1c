//! Places: members of sorted sets whose scores are geohashes. A search looks at all members.

use super::args::{Args, Parsed, SYNTAX, float, require};
use super::value::SortedSet;
use super::{Bytes, Commands, Expected, Keys, Order, Outcome, Shape, sorted_sets};

pub(super) const COMMANDS: Commands = &[
    ("geoadd", add),
    ("geodist", distance_of_members),
    ("geohash", |args, keys| describe(args, keys, |place| Expected::bulk(place.text()))),
    ("geopos", |args, keys| describe(args, keys, Point::reply)),
    ("georadius", |args, keys| search(args, keys, &["FROMLONLAT", "BYRADIUS"], Stores::ByOption)),
    ("georadius_ro", |args, keys| search(args, keys, &["FROMLONLAT", "BYRADIUS"], Stores::Never)),
    ("georadiusbymember", |args, keys| {
        search(args, keys, &["FROMMEMBER", "BYRADIUS"], Stores::ByOption)
    }),
    ("georadiusbymember_ro", |args, keys| {
        search(args, keys, &["FROMMEMBER", "BYRADIUS"], Stores::Never)
    }),
    ("geosearch", |args, keys| search(args, keys, &[], Stores::Never)),
    ("geosearchstore", |mut args, keys| {
        let target = args.word()?;
        search(args, keys, &[], Stores::In(target))
    }),
];

const EARTH_RADIUS: f64 = 6_372_797.560_856;
const MAX_LATITUDE: f64 = 85.051_128_78;
/// The cells along each axis.
const CELLS: f64 = 67_108_864.0;
/// Distances are printed with four decimals.
const PRINTED: f64 = 0.000_051;

/// A longitude and a latitude.
#[derive(Clone, Copy)]
struct Point(f64, f64);

#[expect(clippy::cast_sign_loss, clippy::cast_precision_loss, reason = "a geohash has 52 bits")]
impl Point {
    fn parse(args: &mut Args<'_>) -> Parsed<Self> {
        require(args.len() >= 2, SYNTAX)?;
        let point = Self(args.float()?, args.float()?);
        let is_valid = point.0.abs() <= 180.0 && point.1.abs() <= MAX_LATITUDE;
        require(is_valid, "ERR invalid longitude,latitude pair").map(|()| point)
    }

    /// The bits of both cells in turn, where latitudes reach up to `max`.
    fn hash(self, max: f64) -> u64 {
        let cell = |degrees: f64, max: f64| ((degrees + max) / (2.0 * max) * CELLS) as u64;
        let x = cell(self.0, 180.0);
        let y = cell(self.1, max);
        (0..32).map(|bit| (x >> bit & 1) << (2 * bit + 1) | (y >> bit & 1) << (2 * bit)).sum()
    }

    /// The middle of the cell of a score; `None` if the score is no geohash.
    fn of(score: f64) -> Option<Self> {
        let middle = |shift: u32, max: f64| {
            let cell: u64 = (0..26).map(|bit| (score as u64 >> (2 * bit + shift) & 1) << bit).sum();
            let edge = |cell: u64| -max + cell as f64 / CELLS * (2.0 * max);
            edge(cell).midpoint(edge(cell + 1))
        };
        (0.0..CELLS * CELLS)
            .contains(&score)
            .then(|| Self(middle(1, 180.0), middle(0, MAX_LATITUDE)))
    }

    fn text(self) -> Bytes {
        let letter = |at: u64| {
            b"0123456789bcdefghjkmnpqrstuvwxyz"[(self.hash(90.0) >> (47 - 5 * at) & 31) as usize]
        };
        (0..10).map(letter).chain(*b"0").collect()
    }

    fn reply(self) -> Expected {
        Expected::array([self.0, self.1].map(|degrees| Expected::Near(degrees, 1e-12)))
    }

    /// The point above the mean of some points in space.
    fn mean(points: &[Self]) -> Self {
        let sum = |part: fn(f64, f64) -> f64| -> f64 {
            points.iter().map(|it| part(it.0.to_radians(), it.1.to_radians())).sum()
        };
        let x = sum(|east, north| north.cos() * east.cos());
        let y = sum(|east, north| north.cos() * east.sin());
        Self(y.atan2(x).to_degrees(), sum(|_, north| north.sin()).atan2(x.hypot(y)).to_degrees())
    }

    /// Whether an odd number of a polygon's edges lies north of it.
    fn is_within(self, vertices: &[Self]) -> bool {
        let edges = vertices.iter().zip(vertices.iter().cycle().skip(1));
        let spanning = edges.filter(|(a, b)| (a.0 < self.0) != (b.0 < self.0));
        spanning.filter(|(a, b)| a.1 + (b.1 - a.1) * (self.0 - a.0) / (b.0 - a.0) > self.1).count()
            % 2
            == 1
    }

    /// Meters, by the haversine formula.
    fn distance(self, other: Self) -> f64 {
        let half = |one: f64, other: f64| ((one - other).to_radians() / 2.0).sin().powi(2);
        let scale = self.1.to_radians().cos() * other.1.to_radians().cos();
        2.0 * EARTH_RADIUS * (half(self.1, other.1) + scale * half(self.0, other.0)).sqrt().asin()
    }
}

/// The meters of a unit.
fn unit(args: &mut Args<'_>) -> Parsed<f64> {
    match args.option().ok_or(SYNTAX)?.as_str() {
        "M" => Ok(1.0),
        "KM" => Ok(1_000.0),
        "FT" => Ok(0.3048),
        "MI" => Ok(1_609.34),
        _ => Err("ERR unsupported unit provided"),
    }
}

fn add(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let mut words = args.words(1)?.to_vec();
    let options: Vec<_> =
        std::iter::from_fn(|| ["NX", "XX", "CH"].into_iter().find(|it| args.take(it))).collect();
    let is_contradiction = options.contains(&"NX") && options.contains(&"XX");
    require(args.len().is_multiple_of(3) && !is_contradiction, SYNTAX)?;
    words.extend(options.into_iter().map(Bytes::from));
    while !args.is_empty() {
        let score = Point::parse(&mut args)?.hash(MAX_LATITUDE);
        words.extend([score.to_string().into(), args.word()?.to_vec()]);
    }
    sorted_sets::add(Args::new(&words), keys)
}

fn describe(mut args: Args<'_>, keys: &Keys<'_>, show: fn(Point) -> Expected) -> Outcome {
    let set: SortedSet = keys.get(args.word()?)?;
    Ok(Expected::array(args.rest().iter().map(|member| {
        set.get(member)
            .map_or(Expected::Null, |score| Point::of(*score).map_or(Expected::Any, show))
    })))
}

fn distance_of_members(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let one = args.word()?;
    let other = args.word()?;
    require(args.len() <= 1, SYNTAX)?;
    let meters = if args.is_empty() { 1.0 } else { unit(&mut args)? };
    let set: SortedSet = keys.get(name)?;
    let Some((one, other)) = set.get(one).zip(set.get(other)) else { return Ok(Expected::Null) };
    let points = Point::of(*one).zip(Point::of(*other));
    Ok(points.map_or(Expected::Any, |(one, other)| {
        Expected::Near(one.distance(other) / meters, PRINTED)
    }))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stores<'a> {
    Never,
    ByOption,
    In(&'a [u8]),
}

/// The options of a search.
#[derive(Default)]
struct Search<'a> {
    /// The options so far, without their arguments.
    given: Vec<String>,
    center: Option<Point>,
    /// A radius, or a width and a height, in the unit.
    size: Vec<f64>,
    vertices: Vec<Point>,
    meters: f64,
    rises: Option<bool>,
    count: Option<usize>,
    target: Option<&'a [u8]>,
    stores_distances: bool,
}

impl<'a> Search<'a> {
    fn has(&self, option: &str) -> bool {
        self.given.iter().any(|given| given == option)
    }

    fn take(
        &mut self,
        option: &str,
        args: &mut Args<'a>,
        set: &SortedSet,
        stores: Stores<'_>,
    ) -> Parsed<()> {
        match option {
            "WITHDIST" | "WITHHASH" | "WITHCOORD" | "ANY" => {}
            "ASC" | "DESC" => self.rises = Some(option == "ASC"),
            "COUNT" => {
                let count = usize::try_from(args.integer()?).ok().filter(|count| *count > 0);
                self.count = Some(count.ok_or("ERR COUNT must be > 0")?);
            }
            "STORE" | "STOREDIST" if stores == Stores::ByOption => {
                self.target = Some(args.word()?);
                self.stores_distances = option == "STOREDIST";
            }
            "STOREDIST" if stores != Stores::Never => self.stores_distances = true,
            "FROMLONLAT" if !self.has("FROMMEMBER") => self.center = Some(Point::parse(args)?),
            "FROMMEMBER" if !self.has("FROMLONLAT") => {
                let score = set.get(args.word()?);
                require(score.is_some() || set.is_empty(), "ERR could not decode requested zset")?;
                self.center = score.copied().and_then(Point::of);
            }
            "BYRADIUS" | "BYBOX"
                if !self.has(if option == "BYBOX" { "BYRADIUS" } else { "BYBOX" }) =>
            {
                let size = args.words(if option == "BYBOX" { 2 } else { 1 })?.iter();
                let size = size.map(|length| float(length).filter(|length| *length >= 0.0));
                self.size = size.collect::<Option<_>>().ok_or("ERR")?;
                self.meters = unit(args)?;
            }
            "BYPOLYGON" => {
                let count = args.at_least(3, "ERR")?;
                self.vertices = (0..count).map(|_| Point::parse(args)).collect::<Parsed<_>>()?;
                self.center = Some(Point::mean(&self.vertices));
                self.meters = 1.0;
            }
            _ => return Err(SYNTAX),
        }
        self.given.push(option.into());
        Ok(())
    }

    /// The members within the shape, each with its score, place and distance. `None` if a score is
    /// no geohash.
    fn find(&self, set: &SortedSet) -> Option<Vec<(Bytes, f64, Point, f64)>> {
        let mut found = Vec::new();
        for (member, score) in set {
            let center = self.center?;
            let point = Point::of(*score)?;
            let distance = |from: Point| from.distance(point) / self.meters;
            let is_within = match self.size[..] {
                [] => point.is_within(&self.vertices),
                [width, height] => {
                    distance(Point(center.0, point.1)) <= width / 2.0
                        && distance(Point(point.0, center.1)) <= height / 2.0
                }
                _ => distance(center) <= self.size[0],
            };
            found.extend(is_within.then(|| (member.clone(), *score, point, distance(center))));
        }
        found.sort_by(|one, other| one.3.total_cmp(&other.3));
        if self.rises == Some(false) {
            found.reverse();
        }
        Some(found)
    }

    fn row(&self, (member, score, point, distance): (Bytes, f64, Point, f64)) -> Vec<Expected> {
        let details = [
            ("WITHDIST", Expected::Near(distance, PRINTED)),
            ("WITHHASH", Expected::Integer(score as i64)),
            ("WITHCOORD", point.reply()),
        ];
        let mut row = vec![Expected::Bulk(member)];
        row.extend(details.into_iter().filter(|(option, _)| self.has(option)).map(|it| it.1));
        if row.len() == 1 { row } else { vec![Expected::array(row)] }
    }
}

/// The older commands have the arguments of the `implied` options first.
fn search<'a>(
    mut args: Args<'a>,
    keys: &mut Keys<'_>,
    implied: &[&str],
    stores: Stores<'a>,
) -> Outcome {
    let set = keys.get::<SortedSet>(args.word()?)?;
    let mut search = Search::default();
    if let Stores::In(target) = stores {
        search.target = Some(target);
    }
    // Without a key, GEORADIUSBYMEMBER does not look at its member and radius.
    let is_unread = set.is_empty() && implied.contains(&"FROMMEMBER");
    args.words(if is_unread { 3 } else { 0 })?;
    for option in implied.iter().filter(|_| !is_unread) {
        search.take(option, &mut args, &set, stores).map_err(|_| "ERR")?;
    }
    while let Some(option) = args.option() {
        require(
            implied.is_empty() || !option.starts_with("FROM") && !option.starts_with("BY"),
            SYNTAX,
        )?;
        search.take(&option, &mut args, &set, stores).map_err(|_| "ERR")?;
    }
    require(
        search.target.is_none() || !search.given.iter().any(|it| it.starts_with("WITH")),
        "ERR",
    )?;
    let has_center = search.given.iter().any(|it| it.starts_with("FROM"));
    let parts = [has_center, !search.size.is_empty()];
    require(is_unread || parts == [search.vertices.is_empty(); 2], "ERR")?;
    require(search.count.is_some() || !search.has("ANY"), "ERR the ANY argument requires COUNT")?;
    let Some(mut found) = search.find(&set) else {
        return Ok(if search.target.is_some() { keys.unsure() } else { Expected::Any });
    };
    let count = search.count.unwrap_or(usize::MAX).min(found.len());
    let has_ties = found.windows(2).any(|pair| (pair[0].3 - pair[1].3).abs() < 1e-6);
    let is_chosen = count < found.len() && (search.has("ANY") || has_ties);
    let is_sorted = search.rises.is_some() || search.count.is_some() && !search.has("ANY");
    if !is_chosen {
        found.truncate(count);
    }
    let Some(target) = search.target else {
        let order = if is_sorted && !is_chosen && !has_ties {
            Order::Fixed
        } else {
            Order::Different(count)
        };
        return Ok(Expected::Rows(
            found.into_iter().map(|it| search.row(it)).collect(),
            order,
            Shape::Array,
        ));
    };
    // A stored distance may differ in its last digit.
    keys.is_unsure |= is_chosen || search.stores_distances && count > 0;
    keys.replace(target, found.into_iter().map(|it| (it.0, it.1)).collect::<SortedSet>());
    Ok(Expected::count(count))
}
