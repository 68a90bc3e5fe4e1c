//! The members within an area: GEOSEARCH, GEORADIUS and their relatives.

use alloc::format;
use alloc::vec::Vec;

use driftless_search::globe::Point;

use crate::command::edition::Edition;
use crate::command::run::{Apply, Done, Stop, View};
use crate::command::texts;
use crate::command::types::numbers::{integer, parse_float};
use crate::command::types::sorted_sets::geo::area::{Area, Shape};
use crate::command::types::sorted_sets::geo::cells::{Cell, point_at};
use crate::command::types::sorted_sets::geo::polygon::Polygon;
use crate::command::types::sorted_sets::geo::{
    Wrong, parse_point, parse_unit, put_distance, put_point,
};
use crate::resp::{Args, Reply};
use crate::store::{Items, Score, Type, score_of};

/// To measure the distance of a member takes as long as to visit this many items.
const MEASURE_STEPS: usize = 2;

/// The commands differ in their arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Syntax {
    /// GEORADIUS.
    Radius,
    /// GEORADIUSBYMEMBER.
    RadiusByMember,
    /// GEOSEARCH.
    Search,
    /// GEOSEARCHSTORE.
    SearchStore,
}

impl Syntax {
    /// The positions of the key to search, and of the first option.
    fn positions(self) -> (usize, usize) {
        match self {
            Self::Radius => (1, 6),
            Self::RadiusByMember => (1, 5),
            Self::Search => (1, 2),
            Self::SearchStore => (2, 3),
        }
    }

    /// The position of the key that GEORADIUS or GEORADIUSBYMEMBER stores. The last one counts.
    pub(super) fn destination(self, args: &Args<'_>) -> Option<usize> {
        let mut at = self.positions().1;
        let mut found = None;
        while at + 1 < args.len() {
            let is = |name: &[u8]| args.at(at).eq_ignore_ascii_case(name);
            if is(b"STORE") || is(b"STOREDIST") {
                at += 1;
                found = Some(at);
            }
            at += 1;
        }
        found
    }
}

/// The arguments of a search.
#[derive(Clone, Debug, Default)]
struct Query<'a> {
    center: Option<Point>,
    /// Whether the center is a member.
    is_member: bool,
    shape: Option<Shape>,
    /// It takes the place of the center and the shape.
    polygon: Option<Polygon>,
    /// Meters in the unit of the shape, and of the distances in the result.
    unit: f64,
    with_distance: bool,
    with_hash: bool,
    with_point: bool,
    /// `Some` if the result is sorted by distance.
    descending: Option<bool>,
    count: Option<usize>,
    /// The search ends once it has `count` members.
    takes_any: bool,
    destination: Option<&'a [u8]>,
    /// Distances are stored as scores, not geohashes.
    stores_distance: bool,
}

/// A member within the area.
#[derive(Clone, Copy, Debug)]
struct Found<'s> {
    member: &'s [u8],
    score: Score,
    meters: f64,
}

impl<'a> Query<'a> {
    /// Reads the arguments. `set` has the member that may be the center.
    fn parse(
        args: &Args<'a>,
        (syntax, may_store): (Syntax, bool),
        set: Option<Items<'_>>,
        edition: Edition,
    ) -> Result<Self, Wrong> {
        let mut query = Self::default();
        match syntax {
            Syntax::Radius => {
                query.center = Some(parse_point(args.at(2), args.at(3))?);
                query.by_radius(args.at(4), args.at(5))?;
            }
            // Redis reads neither the member nor the radius if the key is missing.
            Syntax::RadiusByMember if set.is_some() => {
                query.around_member(args.at(2), set)?;
                query.by_radius(args.at(3), args.at(4))?;
            }
            Syntax::SearchStore => query.destination = Some(args.at(1)),
            Syntax::RadiusByMember | Syntax::Search => {}
        }
        let options: Vec<_> = args.iter().skip(syntax.positions().1).collect();
        let mut rest = &options[..];
        let takes_polygon =
            edition == Edition::Current && matches!(syntax, Syntax::Search | Syntax::SearchStore);
        while let [word, behind @ ..] = rest {
            if takes_polygon
                && word.eq_ignore_ascii_case(b"BYPOLYGON")
                && let [count, vertices @ ..] = behind
            {
                let polygon = query.polygon.insert(Polygon::parse(count, vertices)?);
                rest = &vertices[2 * polygon.vertices()..];
                query.unit = 1.0;
                continue;
            }
            rest = &behind[query.add_option(word, behind, (syntax, may_store), set)?..];
        }
        query.check(syntax).map(|()| query)
    }

    /// Reads an option. Returns how many of the words behind it belong to it.
    fn add_option(
        &mut self,
        word: &[u8],
        behind: &[&'a [u8]],
        (syntax, may_store): (Syntax, bool),
        set: Option<Items<'_>>,
    ) -> Result<usize, Wrong> {
        let is = |name: &[u8]| word.eq_ignore_ascii_case(name);
        let searches = matches!(syntax, Syntax::Search | Syntax::SearchStore);
        let (is_circle, is_box) = match self.shape {
            Some(shape) => {
                (matches!(shape, Shape::Circle { .. }), matches!(shape, Shape::Box { .. }))
            }
            None => (false, false),
        };
        let has_point = self.center.is_some() && !self.is_member;
        match *behind {
            _ if is(b"WITHDIST") => self.with_distance = true,
            _ if is(b"WITHHASH") => self.with_hash = true,
            _ if is(b"WITHCOORD") => self.with_point = true,
            _ if is(b"ANY") => self.takes_any = true,
            _ if is(b"ASC") || is(b"DESC") => self.descending = Some(is(b"DESC")),
            _ if is(b"STOREDIST") && syntax == Syntax::SearchStore => self.stores_distance = true,
            [count, ..] if is(b"COUNT") => {
                let count = usize::try_from(integer(count)?).ok().filter(|count| *count > 0);
                self.count = Some(count.ok_or("ERR COUNT must be > 0")?);
                return Ok(1);
            }
            [name, ..] if (is(b"STORE") || is(b"STOREDIST")) && may_store && !searches => {
                self.destination = Some(name);
                self.stores_distance = is(b"STOREDIST");
                return Ok(1);
            }
            [member, ..] if is(b"FROMMEMBER") && searches && !has_point => {
                return self.around_member(member, set).map(|()| 1);
            }
            [longitude, latitude, ..] if is(b"FROMLONLAT") && searches && !self.is_member => {
                self.center = Some(parse_point(longitude, latitude)?);
                return Ok(2);
            }
            [radius, unit, ..] if is(b"BYRADIUS") && searches && !is_box => {
                return self.by_radius(radius, unit).map(|()| 2);
            }
            [width, height, unit, ..] if is(b"BYBOX") && searches && !is_circle => {
                return self.by_box(width, height, unit).map(|()| 3);
            }
            _ => return Err(texts::SYNTAX.into()),
        }
        Ok(0)
    }

    fn around_member(&mut self, member: &[u8], set: Option<Items<'_>>) -> Result<(), Wrong> {
        let item =
            set.map(|set| set.get(member).ok_or("ERR could not decode requested zset member"));
        self.center = item.transpose()?.map(|item| point_at(score_of(item).0));
        self.is_member = true;
        Ok(())
    }

    fn by_radius(&mut self, radius: &[u8], unit: &[u8]) -> Result<(), Wrong> {
        let radius = parse_float(radius).ok_or("ERR need numeric radius")?;
        if radius < 0.0 {
            return Err("ERR radius cannot be negative".into());
        }
        self.unit = parse_unit(unit)?;
        self.shape = Some(Shape::Circle { radius: radius * self.unit });
        Ok(())
    }

    fn by_box(&mut self, width: &[u8], height: &[u8], unit: &[u8]) -> Result<(), Wrong> {
        let width = parse_float(width).ok_or("ERR need numeric width")?;
        let height = parse_float(height).ok_or("ERR need numeric height")?;
        if width < 0.0 || height < 0.0 {
            return Err("ERR height or width cannot be negative".into());
        }
        self.unit = parse_unit(unit)?;
        self.shape = Some(Shape::Box { width: width * self.unit, height: height * self.unit });
        Ok(())
    }

    /// Refuses options that do not fit together.
    fn check(&self, syntax: Syntax) -> Result<(), Wrong> {
        let (name, storing) = match syntax {
            Syntax::Radius | Syntax::RadiusByMember => (None, "STORE option in GEORADIUS"),
            Syntax::Search => (Some("GEOSEARCH"), ""),
            Syntax::SearchStore => (Some("GEOSEARCHSTORE"), "GEOSEARCHSTORE"),
        };
        let lacks =
            |options, name| format!("ERR exactly one of {options} can be specified for {name}");
        let has_area = self.center.is_some() || self.is_member || self.shape.is_some();
        Err(Wrong(match name.filter(|_| self.polygon.is_none()) {
            _ if has_area && self.polygon.is_some() => texts::SYNTAX.into(),
            _ if self.destination.is_some() && self.extras() > 0 => format!(
                "ERR {storing} is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
            ),
            Some(name) if self.center.is_none() && !self.is_member => {
                lacks("FROMMEMBER or FROMLONLAT", name)
            }
            Some(name) if self.shape.is_none() => lacks("BYRADIUS and BYBOX", name),
            _ if self.takes_any && self.count.is_none() => {
                "ERR the ANY argument requires COUNT argument".into()
            }
            _ => return Ok(()),
        }))
    }

    /// The number of values that the reply has beside each member.
    fn extras(&self) -> usize {
        [self.with_distance, self.with_hash, self.with_point].map(usize::from).iter().sum()
    }

    /// The members of the result, in their order.
    fn find<'s>(
        &self,
        set: Option<Items<'s>>,
        afford: impl FnOnce(usize) -> Done<'static>,
    ) -> Result<Vec<Found<'s>>, Stop<'static>> {
        match (set, &self.polygon, self.center.zip(self.shape)) {
            (Some(set), Some(polygon), _) => {
                let center = polygon.center();
                let measure = |point| polygon.contains(point).then(|| center.distance(point));
                let afford = |steps: usize| afford(steps.saturating_mul(polygon.vertices()));
                self.find_in(set, polygon.cells(), measure, afford)
            }
            (Some(set), None, Some((center, shape))) => {
                let area = Area { center, shape };
                self.find_in(set, area.cells(), |point| area.distance_within(point), afford)
            }
            _ => Ok(Vec::new()),
        }
    }

    /// The same among the members of some cells. `measure` gives the distance of those within.
    fn find_in<'s>(
        &self,
        set: Items<'s>,
        cells: Vec<Cell>,
        measure: impl Fn(Point) -> Option<f64>,
        afford: impl FnOnce(usize) -> Done<'static>,
    ) -> Result<Vec<Found<'s>>, Stop<'static>> {
        let rank = |score: Score| set.rank_of(score.0, b"");
        let scores = cells.into_iter().map(Cell::scores);
        let ranks: Vec<_> = scores.map(|scores| rank(scores.start)..rank(scores.end)).collect();
        afford(ranks.iter().map(|ranks| ranks.len() * MEASURE_STEPS).sum())?;
        let within = ranks.into_iter().flat_map(|ranks| set.range(ranks)).filter_map(|item| {
            let (score, member) = score_of(item);
            Some(Found { member, score, meters: measure(point_at(score))? })
        });
        let count = self.count.unwrap_or(usize::MAX);
        let mut found: Vec<_> =
            within.take(if self.takes_any { count } else { usize::MAX }).collect();
        let wants_nearest = self.count.is_some() && !self.takes_any;
        match self.descending.or(wants_nearest.then_some(false)) {
            Some(false) => found.sort_by(|one, other| one.meters.total_cmp(&other.meters)),
            Some(true) => found.sort_by(|one, other| other.meters.total_cmp(&one.meters)),
            None => {}
        }
        found.truncate(count);
        Ok(found)
    }

    fn put(&self, found: &[Found<'_>], reply: &mut Reply<'_>) {
        reply.array(found.len());
        for Found { member, score, meters } in found {
            if self.extras() > 0 {
                reply.array(1 + self.extras());
            }
            reply.bulk(member);
            if self.with_distance {
                put_distance(meters / self.unit, reply);
            }
            if self.with_hash {
                reply.integer(score.number() as i64);
            }
            if self.with_point {
                put_point(point_at(*score), reply);
            }
        }
    }
}

/// A search that stores nothing.
pub(super) fn read<'a>(
    syntax: Syntax,
    args: &Args<'a>,
    view: &View<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let set = view.look_items(args.at(1), Type::SortedSet)?;
    match Query::parse(args, (syntax, false), set, view.edition) {
        Ok(query) => query.put(&query.find(set, |steps| view.afford(steps))?, reply),
        Err(Wrong(text)) => reply.error(&text),
    }
    Ok(())
}

/// A search that may store its result.
pub(super) fn write<'a>(
    syntax: Syntax,
    args: &Args<'a>,
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let mut keys = apply.keys()?;
    let set = keys.items(args.at(syntax.positions().0), Type::SortedSet)?;
    let query = match Query::parse(args, (syntax, true), set, keys.spec.edition) {
        Ok(query) => query,
        Err(wrong) => return wrong.put(reply),
    };
    let found = query.find(set, |steps| keys.afford(steps))?;
    let Some(destination) = query.destination else {
        reply.bounded(|reply| query.put(&found, reply));
        return Ok(());
    };
    let items = found.iter().map(|Found { member, score, meters }| {
        let score = if query.stores_distance { Score::new(meters / query.unit) } else { *score };
        [&score.0.to_be_bytes(), *member].concat()
    });
    let result = keys.collect(Type::SortedSet, items)?;
    keys.replace(destination, &result, reply);
    Ok(())
}
