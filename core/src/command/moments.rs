//! Unix times in commands. Deadlines count in the time of the log, which keeps its pace when a wall
//! clock is set. So the leader adds the difference, the *skew*, to each Unix time of a client.

use alloc::borrow::Cow;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use crate::command::expiry::{End, Unit};
use crate::command::restore::has_absolute_time;
use crate::command::spec::Spec;
use crate::command::table::CommandId;
use crate::command::transaction::{EXEC, Transaction};
use crate::command::types::field_values::Options;
use crate::command::types::numbers::parse_integer;
use crate::resp::Args;

const SET: CommandId = CommandId::named("set");
const GETEX: CommandId = CommandId::named("getex");
const MSETEX: CommandId = CommandId::named("msetex");
const HGETEX: CommandId = CommandId::named("hgetex");
const HSETEX: CommandId = CommandId::named("hsetex");
const RESTORE: CommandId = CommandId::named("restore");
const EXPIREAT: CommandId = CommandId::named("expireat");
const PEXPIREAT: CommandId = CommandId::named("pexpireat");
const HEXPIREAT: CommandId = CommandId::named("hexpireat");
const HPEXPIREAT: CommandId = CommandId::named("hpexpireat");
const EXPIRETIME: CommandId = CommandId::named("expiretime");
const PEXPIRETIME: CommandId = CommandId::named("pexpiretime");
const HEXPIRETIME: CommandId = CommandId::named("hexpiretime");
const HPEXPIRETIME: CommandId = CommandId::named("hpexpiretime");

/// Whether a write may name a Unix time.
#[inline]
pub(crate) fn may_name_moment(spec: &Spec, args: &Args<'_>) -> bool {
    match spec.id {
        SET | RESTORE => args.len() > 4,
        MSETEX | HGETEX | HSETEX => true,
        id => matches!(id, GETEX | EXEC | EXPIREAT | PEXPIREAT | HEXPIREAT | HPEXPIREAT),
    }
}

/// Whether a read may answer with Unix times.
#[inline]
pub(crate) fn shows_moment(spec: &Spec) -> bool {
    matches!(spec.id, EXEC | EXPIRETIME | PEXPIRETIME | HEXPIRETIME | HPEXPIRETIME)
}

/// The words of a write with each Unix time `skew` milliseconds later; `None` if it names none.
pub(crate) fn shift_moments<'a>(
    spec: &Spec,
    args: &Args<'a>,
    skew: i64,
) -> Option<Vec<Cow<'a, [u8]>>> {
    let mut words: Vec<Cow<'a, [u8]>> = args.iter().map(Cow::Borrowed).collect();
    if spec.id == EXEC {
        let Transaction { watched, commands, .. } = Transaction::parse(args).ok()?;
        let mut rest = &mut words[2 + 2 * watched.len()..];
        for command in commands {
            // One word of the transaction stands before each command.
            let own;
            (own, rest) = rest[1..].split_at_mut(command.args.len());
            shift(command.spec, &command.args, own, skew);
        }
    } else {
        shift(spec, args, &mut words, skew);
    }
    words.iter().any(|word| matches!(word, Cow::Owned(_))).then_some(words)
}

/// Shifts the times of one command. Seconds become milliseconds, so the command or its option gets
/// another name.
fn shift(spec: &Spec, args: &Args<'_>, words: &mut [Cow<'_, [u8]>], skew: i64) {
    let (name, unit): (&[u8], _) = match spec.id {
        EXPIREAT => (b"pexpireat", Unit::AtSeconds),
        PEXPIREAT => (b"pexpireat", Unit::AtMillis),
        HEXPIREAT => (b"hpexpireat", Unit::AtSeconds),
        HPEXPIREAT => (b"hpexpireat", Unit::AtMillis),
        RESTORE if has_absolute_time(words) => (b"restore", Unit::AtMillis),
        SET => return shift_options(&mut words[3..], skew),
        GETEX => return shift_options(&mut words[2..], skew),
        MSETEX => {
            let Some((last_key, _)) = spec.keys_in(args).last() else { return };
            return shift_options(&mut words[last_key + 2..], skew);
        }
        HGETEX | HSETEX => {
            let Ok(Options { fields, .. }) = Options::parse(args, spec.id == HSETEX) else {
                return;
            };
            shift_options(&mut words[2..fields.start], skew);
            return shift_options(&mut words[fields.end..], skew);
        }
        _ => return,
    };
    if let Some(number) = shifted(unit, &words[2], skew) {
        words[0] = Cow::Borrowed(name);
        words[2] = Cow::Owned(number);
    }
}

fn shift_options(options: &mut [Cow<'_, [u8]>], skew: i64) {
    for at in 1..options.len() {
        let unit = Unit::of_option(&options[at - 1]);
        if let Some(number) = unit.and_then(|unit| shifted(unit, &options[at], skew)) {
            options[at - 1] = Cow::Borrowed(b"PXAT".as_slice());
            options[at] = Cow::Owned(number);
        }
    }
}

/// A Unix time in the milliseconds of the log. Spans and wrong numbers stay as they are.
fn shifted(unit: Unit, number: &[u8], skew: i64) -> Option<Vec<u8>> {
    let End::At(millis @ 1..) = unit.end(parse_integer(number)?)? else { return None };
    Some(millis.saturating_add(skew).max(1).to_string().into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::table::resolve;
    use crate::command::transaction::Collected;
    use crate::ids::Keyspace;
    use crate::resp::ArgsBuffer;

    const CASES: [(&str, &str); 15] = [
        ("restore k 900 payload ABSTTL", "restore k 400 payload ABSTTL"),
        ("RESTORE k 900 ABSTTL REPLACE", "RESTORE k 900 ABSTTL REPLACE"),
        ("SET exat 7 NX exat 10", "SET exat 7 NX PXAT 9500"),
        ("SET k v PX 900", "SET k v PX 900"),
        ("SET k v PXAT 0", "SET k v PXAT 0"),
        ("SET k v IFEQ exat EXAT 10", "SET k v IFEQ exat PXAT 9500"),
        ("MSETEX 1 exat 7 EXAT 10", "MSETEX 1 exat 7 PXAT 9500"),
        ("HGETEX k EXAT 10 FIELDS 2 exat 7", "HGETEX k PXAT 9500 FIELDS 2 exat 7"),
        ("HSETEX k FIELDS 1 exat 7 EXAT 10", "HSETEX k FIELDS 1 exat 7 PXAT 9500"),
        ("GETEX k PXAT 400", "GETEX k PXAT 1"),
        ("GETEX k EXAT soon", "GETEX k EXAT soon"),
        ("EXPIREAT k 10 GT", "pexpireat k 9500 GT"),
        ("PEXPIREAT k 900", "pexpireat k 400"),
        ("HEXPIREAT k 10 FIELDS 1 f", "hpexpireat k 9500 FIELDS 1 f"),
        ("HPEXPIREAT k 900 FIELDS 1 f", "hpexpireat k 400 FIELDS 1 f"),
    ];

    /// The words of encoded arguments, shifted if they name a time.
    fn words_of(bytes: &[u8], skew: Option<i64>) -> Vec<Vec<u8>> {
        let mut buffer = ArgsBuffer::default();
        let args = buffer.decode(bytes).expect("arguments");
        let spec = resolve(&args).expect("a command");
        assert!(may_name_moment(spec, &args));
        match skew.and_then(|skew| shift_moments(spec, &args, skew)) {
            Some(words) => words.into_iter().map(Cow::into_owned).collect(),
            None => args.iter().map(<[u8]>::to_vec).collect(),
        }
    }

    #[test]
    fn unix_times_are_shifted_alone_and_in_a_transaction() {
        let mut transactions = [Collected::default(), Collected::default()];
        for transaction in &mut transactions {
            transaction.watch(&[0; 9], b"k");
        }
        for (sent, logged) in CASES {
            let mut encoded = [Vec::new(), Vec::new()];
            for (at, line) in [sent, logged].into_iter().enumerate() {
                let mut buffer = ArgsBuffer::default();
                let mut bytes = Vec::new();
                let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
                let args = buffer.compose(&mut bytes, &words);
                args.put(&mut encoded[at]);
                transactions[at].add(Keyspace(0), &args);
            }
            assert_eq!(words_of(&encoded[0], Some(-500)), words_of(&encoded[1], None), "{sent}");
        }
        let [sent, logged] = transactions.map(Collected::finish);
        assert_eq!(words_of(&sent, Some(-500)), words_of(&logged, None));
    }
}
