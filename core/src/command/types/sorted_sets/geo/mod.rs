//! Places on the Earth: GEOADD and its relatives. They are the members of a sorted set, whose
//! scores are the same geohashes of 52 bits as in Redis.

mod area;
mod cells;
mod polygon;
mod search;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use driftless_search::globe::{FINEST, Point, meters_in};

use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Run, View};
use crate::command::spec::access::{ACCESS, OW, RO, UPDATE};
use crate::command::spec::category::GEO;
use crate::command::spec::flag::{DENYOOM, READONLY, WRITE};
use crate::command::spec::{Argument, EDIT, KEY, KeySpec, Places, Spec, TAKE};
use crate::command::texts;
use crate::command::types::sorted_sets::MEMBER;
use crate::command::types::sorted_sets::geo::cells::{Cell, point_at, text_of};
use crate::command::types::sorted_sets::geo::search::{Syntax, read, write};
use crate::command::types::sorted_sets::members::{Options, add_and_reply};
use crate::command::types::sorted_sets::score::{parse_score, put_score};
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::{Items, Score, Type, score_of};

const fn reading(name: &'static str, arity: i8, run: Run) -> Spec {
    Spec::new(name, arity, run, READONLY).categories(GEO).level(Level::FURTHER_COMMANDS).keys(TAKE)
}

const fn writing(name: &'static str, arity: i8, run: Run) -> Spec {
    Spec::new(name, arity, run, WRITE | DENYOOM).categories(GEO).level(Level::FURTHER_COMMANDS)
}

/// The key that GEORADIUS stores.
const fn stored(find: fn(&Args<'_>) -> Option<usize>) -> KeySpec {
    KeySpec::new(Places::Found(find), OW | UPDATE).notes("The last STORE or STOREDIST counts")
}

const SOURCE: KeySpec = KeySpec::one(1, RO | ACCESS);
const LONGITUDE: Argument = Argument::double("longitude");
const LATITUDE: Argument = Argument::double("latitude");
const RADIUS: Argument = Argument::double("radius");
const UNIT: Argument = Argument::one_of(
    "unit",
    &[
        Argument::word("m", "M"),
        Argument::word("km", "KM"),
        Argument::word("ft", "FT"),
        Argument::word("mi", "MI"),
    ],
);
const FROM: Argument = Argument::one_of(
    "from",
    &[
        MEMBER.after("FROMMEMBER"),
        Argument::block("fromlonlat", &[LONGITUDE, LATITUDE]).after("FROMLONLAT"),
    ],
);
const BY: Argument = Argument::one_of(
    "by",
    &[
        Argument::block("circle", &[RADIUS, UNIT]).after("BYRADIUS"),
        Argument::block("box", &[Argument::double("width"), Argument::double("height"), UNIT])
            .after("BYBOX"),
    ],
);
const ORDER: Argument =
    Argument::one_of("order", &[Argument::word("asc", "ASC"), Argument::word("desc", "DESC")])
        .optional();
const COUNT: Argument = Argument::block(
    "count-block",
    &[Argument::integer("count").after("COUNT"), Argument::word("any", "ANY").optional()],
)
.optional();
const COORD: Argument = Argument::word("withcoord", "WITHCOORD").optional();
const DIST: Argument = Argument::word("withdist", "WITHDIST").optional();
const HASH: Argument = Argument::word("withhash", "WITHHASH").optional();
const STORE: Argument = Argument::one_of(
    "store",
    &[
        Argument::key("destination", 1).after("STORE"),
        Argument::key("destination", 1).after("STOREDIST"),
    ],
)
.optional();

const EACH: &str = "O(1) for each member.";
const AROUND: &str =
    "O(N+log(M)) where N is the number of members near the area, and M the size of the set.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    writing("geoadd", -5, Run::Write(geoadd))
        .merges(Merging::Assign)
        .keys(EDIT)
        .docs(
            "geo",
            "3.2.0",
            "Adds members with their positions to a sorted set, or moves them.",
            "O(log(N)) for each member, where N is the size of the set.",
        )
        .arguments(&[
            KEY,
            Argument::one_of(
                "condition",
                &[Argument::word("nx", "NX"), Argument::word("xx", "XX")],
            )
            .optional(),
            Argument::word("change", "CH").optional(),
            Argument::block("data", &[LONGITUDE, LATITUDE, MEMBER]).multiple(),
        ]),
    reading("geodist", -4, Run::Read(geodist))
        .docs("geo", "3.2.0", "Returns the distance between two members.", "O(1)")
        .arguments(&[
            KEY,
            Argument::string("member1"),
            Argument::string("member2"),
            UNIT.optional(),
        ]),
    reading("geohash", -2, Run::Read(geohash))
        .docs("geo", "3.2.0", "Returns the positions of members as geohashes.", EACH)
        .arguments(&[KEY, MEMBER.optional().multiple()]),
    reading("geopos", -2, Run::Read(geopos))
        .docs("geo", "3.2.0", "Returns the longitudes and latitudes of members.", EACH)
        .arguments(&[KEY, MEMBER.optional().multiple()]),
    writing("georadius", -6, Run::Write(|args, to, reply| write(Syntax::Radius, args, to, reply)))
        .amplifying()
        .returning()
        .merges(Merging::Varies(|args| merging_of(Syntax::Radius, args)))
        .event("georadiusstore")
        .keys(&[SOURCE, stored(|args| Syntax::Radius.destination(args))])
        .docs("geo", "3.2.0", "Returns or stores the members around a position.", AROUND)
        .replaced("6.2.0", "`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` argument")
        .arguments(&[
            KEY, LONGITUDE, LATITUDE, RADIUS, UNIT, COORD, DIST, HASH, COUNT, ORDER, STORE,
        ]),
    reading("georadius_ro", -6, Run::Read(|args, view, to| read(Syntax::Radius, args, view, to)))
        .docs("geo", "3.2.10", "Returns the members around a position.", AROUND)
        .replaced("6.2.0", "`GEOSEARCH` with the `BYRADIUS` argument")
        .arguments(&[KEY, LONGITUDE, LATITUDE, RADIUS, UNIT, COORD, DIST, HASH, COUNT, ORDER]),
    writing(
        "georadiusbymember",
        -5,
        Run::Write(|args, apply, reply| write(Syntax::RadiusByMember, args, apply, reply)),
    )
    .amplifying()
    .returning()
    .merges(Merging::Varies(|args| merging_of(Syntax::RadiusByMember, args)))
    .event("georadiusstore")
    .keys(&[SOURCE, stored(|args| Syntax::RadiusByMember.destination(args))])
    .docs("geo", "3.2.0", "Returns or stores the members around a member.", AROUND)
    .replaced("6.2.0", "`GEOSEARCH` and `GEOSEARCHSTORE` with the `FROMMEMBER` argument")
    .arguments(&[KEY, MEMBER, RADIUS, UNIT, COORD, DIST, HASH, COUNT, ORDER, STORE]),
    reading(
        "georadiusbymember_ro",
        -5,
        Run::Read(|args, view, reply| read(Syntax::RadiusByMember, args, view, reply)),
    )
    .docs("geo", "3.2.10", "Returns the members around a member.", AROUND)
    .replaced("6.2.0", "`GEOSEARCH` with the `FROMMEMBER` argument")
    .arguments(&[KEY, MEMBER, RADIUS, UNIT, COORD, DIST, HASH, COUNT, ORDER]),
    reading(
        "geosearch",
        -7,
        Run::Read(|args, view, reply| read(Syntax::Search, args, view, reply)),
    )
    .revised()
    .docs("geo", "6.2.0", "Returns the members within a circle, box or polygon.", AROUND)
    .arguments(&[KEY, FROM, BY, ORDER, COUNT, COORD, DIST, HASH]),
    writing(
        "geosearchstore",
        -8,
        Run::Write(|args, apply, reply| write(Syntax::SearchStore, args, apply, reply)),
    )
    .amplifying()
    .merges(Merging::Refused(Reason::Copies))
    .keys(&[KeySpec::one(1, OW | UPDATE), KeySpec::one(2, RO | ACCESS)])
    .revised()
    .docs("geo", "6.2.0", "Stores the members within a circle, box or polygon in a key.", AROUND)
    .arguments(&[
        Argument::key("destination", 0),
        Argument::key("source", 1),
        FROM,
        BY,
        ORDER,
        COUNT,
        Argument::word("storedist", "STOREDIST").optional(),
    ]),
];

fn merging_of(syntax: Syntax, args: &Args<'_>) -> Merging {
    let stores = syntax.destination(args).is_some();
    if stores { Merging::RefusedWith("STORE", Reason::Copies) } else { Merging::Nothing }
}

/// The error for wrong arguments. Some of these texts show numbers.
#[derive(Debug)]
struct Wrong(String);

impl Wrong {
    /// Ends a command with this error.
    fn put(self, reply: &mut Reply<'_>) -> Done<'static> {
        reply.error(&self.0);
        Ok(())
    }
}

impl From<&'static str> for Wrong {
    fn from(text: &'static str) -> Self {
        Self(text.into())
    }
}

fn parse_point(longitude: &[u8], latitude: &[u8]) -> Result<Point, Wrong> {
    let longitude = parse_score(longitude)?;
    let latitude = parse_score(latitude)?;
    let wrong =
        || Wrong(format!("ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}"));
    Some(Point { longitude, latitude }).filter(|point| point.is_valid()).ok_or_else(wrong)
}

/// The meters in a unit.
fn parse_unit(word: &[u8]) -> Result<f64, &'static str> {
    meters_in(word).ok_or("ERR unsupported unit provided. please use M, KM, FT, MI")
}

fn put_point(point: Point, reply: &mut Reply<'_>) {
    reply.array(2);
    put_score(Score::new(point.longitude), reply);
    put_score(Score::new(point.latitude), reply);
}

/// Replies with a distance, to four decimal places.
fn put_distance(distance: f64, reply: &mut Reply<'_>) {
    let digits = libm::rint(distance * 10_000.0) as i64;
    reply.bulk(format!("{}.{:04}", digits / 10_000, digits % 10_000).as_bytes());
}

fn point_of(set: Option<Items<'_>>, member: &[u8]) -> Option<Point> {
    Some(point_at(score_of(set?.get(member)?).0))
}

/// GEOADD key [NX | XX] [CH] longitude latitude member [longitude latitude member ...].
fn geoadd<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let (options, start) = Options::parse_for_places(args)?;
    let count = args.len() - start;
    if count == 0 || !count.is_multiple_of(3) {
        return Err(texts::SYNTAX.into());
    }
    let member = |at| {
        let cell = Cell::of(parse_point(args.at(at), args.at(at + 1))?, FINEST);
        Ok((cell.scores().start.number(), args.at(at + 2)))
    };
    match (start..args.len()).step_by(3).map(member).collect::<Result<Vec<_>, Wrong>>() {
        Ok(members) => add_and_reply(args.at(1), options, &members, apply, reply),
        Err(wrong) => wrong.put(reply),
    }
}

/// GEODIST key member1 member2 [M | KM | FT | MI].
fn geodist<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if args.len() > 5 {
        return Err(texts::SYNTAX.into());
    }
    let unit = args.get(4).map_or(Ok(1.0), parse_unit)?;
    let set = view.look_items(args.at(1), Type::SortedSet)?;
    match point_of(set, args.at(2)).zip(point_of(set, args.at(3))) {
        Some((one, other)) => put_distance(one.distance(other) / unit, reply),
        None => reply.null(),
    }
    Ok(())
}

/// GEOHASH key [member ...].
fn geohash<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    put_each(args, view, reply, |point, reply| match point {
        Some(point) => reply.bulk(&text_of(point)),
        None => reply.null(),
    })
}

/// GEOPOS key [member ...].
fn geopos<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    put_each(args, view, reply, |point, reply| match point {
        Some(point) => put_point(point, reply),
        None => reply.null_array(),
    })
}

/// Replies with the position of each member that the command names.
fn put_each<'a>(
    args: &Args<'a>,
    view: &View<'_>,
    reply: &mut Reply<'_>,
    put: impl Fn(Option<Point>, &mut Reply<'_>),
) -> Done<'a> {
    let set = view.look_items(args.at(1), Type::SortedSet)?;
    view.afford(args.len())?;
    reply.array(args.len() - 2);
    args.iter().skip(2).for_each(|member| put(point_of(set, member), reply));
    Ok(())
}
