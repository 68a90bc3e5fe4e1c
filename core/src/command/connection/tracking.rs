//! The options of CLIENT TRACKING, and the commands that show and change them.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::command::connection::{Caller, Effect, integer};
use crate::resp::{Args, Reply};

/// The prefixes of one client, and the bytes of each. Every change is compared with all of them.
const MAX_PREFIXES: usize = 256;
const PREFIX_BYTES: usize = 1 << 10;

const SYNTAX: &str = "ERR syntax error";
const TOO_MANY: &str = "ERR a client has at most 256 prefixes of at most 1024 bytes";
const EVENTUAL: &str = "ERR CLIENT TRACKING with BCAST does not work in an eventual keyspace: no \
                        leader knows all changes of a key";

/// The keys that a client hears of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TrackingMode {
    /// Those that it has read.
    #[default]
    Read,
    /// Those that it has read right after CLIENT CACHING YES.
    OptIn,
    /// Those that it has read, except right after CLIENT CACHING NO.
    OptOut,
    /// Those that begin with one of its prefixes.
    Broadcast,
}

/// How a client tracks keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrackingOptions {
    /// The keys that it hears of.
    pub mode: TrackingMode,
    /// The prefixes of [`TrackingMode::Broadcast`], sorted.
    pub prefixes: Vec<Vec<u8>>,
    /// Whether it wants no invalidations for its own writes.
    pub no_loop: bool,
    /// The number of the connection that gets its invalidations instead.
    pub redirect: Option<u64>,
    /// Whether an invalidation has found that connection closed.
    pub is_redirect_broken: bool,
    /// Whether it has sent CLIENT CACHING for its next command or transaction.
    pub is_caching: bool,
}

impl TrackingOptions {
    /// Whether the client may keep what its next command reads of a key.
    pub(crate) fn covers(&self, name: &[u8]) -> bool {
        match self.mode {
            TrackingMode::Read => true,
            TrackingMode::OptIn => self.is_caching,
            TrackingMode::OptOut => !self.is_caching,
            TrackingMode::Broadcast => self.prefixes.iter().any(|prefix| name.starts_with(prefix)),
        }
    }

    /// Reads the options behind ON or OFF. `Err` is the error to reply with.
    fn parse(args: &Args<'_>) -> Result<Self, &'static str> {
        let mut options = Self::default();
        let mut words = args.iter().skip(3);
        let mut broadcast = false;
        let mut opt_in = false;
        let mut opt_out = false;
        while let Some(word) = words.next() {
            match word.to_ascii_lowercase().as_slice() {
                b"bcast" => broadcast = true,
                b"optin" => opt_in = true,
                b"optout" => opt_out = true,
                b"noloop" => options.no_loop = true,
                b"prefix" => match words.next().ok_or(SYNTAX)? {
                    prefix if prefix.len() > PREFIX_BYTES => return Err(TOO_MANY),
                    _ if options.prefixes.len() == MAX_PREFIXES => return Err(TOO_MANY),
                    prefix => options.prefixes.push(prefix.to_vec()),
                },
                b"redirect" => {
                    let id = integer(words.next().ok_or(SYNTAX)?);
                    let id = id.ok_or("ERR value is not an integer or out of range")?;
                    if options.redirect.replace(id.cast_unsigned()).is_some() {
                        return Err("ERR A client can only redirect to a single other client");
                    }
                }
                _ => return Err(SYNTAX),
            }
        }
        options.mode = match (broadcast, opt_in, opt_out) {
            (false, ..) if !options.prefixes.is_empty() => {
                return Err("ERR PREFIX option requires BCAST mode to be enabled");
            }
            (true, false, false) => TrackingMode::Broadcast,
            (true, ..) => return Err("ERR OPTIN and OPTOUT are not compatible with BCAST"),
            (_, true, true) => return Err("ERR You can't specify both OPTIN mode and OPTOUT mode"),
            (_, true, _) => TrackingMode::OptIn,
            (_, _, true) => TrackingMode::OptOut,
            _ => TrackingMode::Read,
        };
        Ok(options)
    }

    /// Adds the options that the client has had so far. `Err` has the parts of the error.
    fn extend(&mut self, old: Option<&Self>) -> Result<(), Vec<u8>> {
        use TrackingMode::{Broadcast, OptIn, OptOut};
        let switched = match (old.map_or(self.mode, |old| old.mode), self.mode) {
            (old, new) if (old == Broadcast) != (new == Broadcast) => "BCAST mode on/off",
            (OptIn, OptOut) | (OptOut, OptIn) => "OPTIN/OPTOUT mode",
            _ => "",
        };
        if !switched.is_empty() {
            let end = " before disabling tracking for this client, and then re-enabling it with a \
                       different mode.";
            return Err(["ERR You can't switch ", switched, end].concat().into_bytes());
        }
        let existing = old.map_or(&[][..], |old| &old.prefixes);
        for (at, prefix) in self.prefixes.iter().enumerate() {
            refuse_overlap(prefix, existing, "an existing")?;
            refuse_overlap(prefix, &self.prefixes[at + 1..], "another provided")?;
        }
        if self.mode == Broadcast && self.prefixes.is_empty() {
            self.prefixes.push(Vec::new());
        }
        self.prefixes.extend_from_slice(existing);
        self.prefixes.sort_unstable();
        self.prefixes.dedup();
        if self.prefixes.len() > MAX_PREFIXES { Err(TOO_MANY.into()) } else { Ok(()) }
    }
}

fn refuse_overlap(prefix: &[u8], others: &[Vec<u8>], which: &str) -> Result<(), Vec<u8>> {
    let overlaps = |other: &&Vec<u8>| other.starts_with(prefix) || prefix.starts_with(other);
    let Some(other) = others.iter().find(overlaps) else { return Ok(()) };
    let end = b"'. Prefixes for a single client must not overlap.";
    let parts: [&[u8]; 7] =
        [b"ERR Prefix '", prefix, b"' overlaps with ", which.as_bytes(), b" prefix '", other, end];
    Err(parts.concat())
}

/// Whether CLIENT TRACKING with these arguments turns tracking on.
fn turns_on(args: &Args<'_>) -> bool {
    args.at(2).eq_ignore_ascii_case(b"on")
}

/// CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP].
pub(super) fn tracking(
    args: &Args<'_>,
    caller: &mut Caller<'_, '_>,
    reply: &mut Reply<'_>,
) -> Effect {
    let connection = &mut *caller.connection;
    if args.at(2).eq_ignore_ascii_case(b"off") {
        connection.tracking = None;
        reply.ok();
        return Effect::None;
    }
    let is_eventual = caller.facts.eventual_keyspaces.has(connection.keyspace);
    match TrackingOptions::parse(args) {
        Err(text) => reply.error(text),
        Ok(_) if !turns_on(args) => reply.error(SYNTAX),
        Ok(it) if is_eventual && it.mode == TrackingMode::Broadcast => reply.error(EVENTUAL),
        Ok(mut options) => match options.extend(connection.tracking.as_deref()) {
            Ok(()) => return Effect::Track(Box::new(options)),
            Err(text) => reply.error_bytes(&[&text]),
        },
    }
    Effect::None
}

/// CLIENT CACHING YES|NO.
pub(super) fn caching(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let Some(options) = &mut caller.connection.tracking else {
        return reply.error(
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN \
             or OPTOUT mode enabled",
        );
    };
    let (word, mode, name) = match args.at(2).to_ascii_lowercase().as_slice() {
        b"yes" => ("YES", TrackingMode::OptIn, "OPTIN"),
        b"no" => ("NO", TrackingMode::OptOut, "OPTOUT"),
        _ => return reply.error(SYNTAX),
    };
    if options.mode != mode {
        return reply.error_format(format_args!(
            "ERR CLIENT CACHING {word} is only valid when tracking is enabled in {name} mode."
        ));
    }
    options.is_caching = true;
    reply.ok();
}

/// CLIENT GETREDIR.
pub(super) fn redirection(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    reply.integer(caller.connection.redirection());
}

/// CLIENT TRACKINGINFO.
pub(super) fn info(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let is_on = caller.connection.tracking.is_some();
    let off = TrackingOptions::default();
    let options = caller.connection.tracking.as_deref().unwrap_or(&off);
    let is = |mode| options.mode == mode;
    let flags = [
        (if is_on { "on" } else { "off" }, true),
        ("bcast", is(TrackingMode::Broadcast)),
        ("optin", is(TrackingMode::OptIn)),
        ("caching-yes", is(TrackingMode::OptIn) && options.is_caching),
        ("optout", is(TrackingMode::OptOut)),
        ("caching-no", is(TrackingMode::OptOut) && options.is_caching),
        ("noloop", options.no_loop),
        ("broken_redirect", options.is_redirect_broken),
    ];
    let flags = flags.iter().filter(|(_, is_set)| *is_set);
    reply.map(3);
    reply.bulk(b"flags");
    reply.set(flags.clone().count());
    flags.for_each(|(flag, _)| reply.bulk(flag.as_bytes()));
    reply.bulk(b"redirect");
    reply.integer(caller.connection.redirection());
    reply.bulk(b"prefixes");
    reply.array(options.prefixes.len());
    options.prefixes.iter().for_each(|prefix| reply.bulk(prefix));
}
