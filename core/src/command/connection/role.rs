//! The role of a node, as ROLE, HELLO and INFO show it.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{self, Write as _};

use crate::command::connection::{Caller, ReplicaFacts};
use crate::command::types::numbers::parse_integer;
use crate::resp::{Args, Items, Reply, Value, put_decimal};

/// What a node is to one client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Role {
    #[default]
    Master,
    /// A replica of the master at this address.
    Replica { host: String, port: u16, is_linked: bool },
}

impl Role {
    /// Its name in HELLO.
    pub(super) fn name(&self) -> &'static str {
        if *self == Self::Master { "master" } else { "replica" }
    }
}

/// ROLE.
pub(super) fn role(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let facts = caller.facts;
    if caller.is_at_sentinel_port() {
        reply.array(2);
        reply.bulk(b"sentinel");
        reply.array(1);
        return reply.bulk(facts.settings.clients().master_name.as_bytes());
    }
    if let Role::Replica { host, port, is_linked } = &caller.facts.role {
        reply.array(5);
        reply.bulk(b"slave");
        reply.bulk(host.as_bytes());
        reply.integer(i64::from(*port));
        reply.bulk(if *is_linked { b"connected" } else { b"connect" });
        return reply.integer(if *is_linked { facts.log_offset.cast_signed() } else { -1 });
    }
    let replicas = facts.replicas.iter().filter(|replica| replica.alive);
    reply.array(3);
    reply.bulk(b"master");
    reply.count(facts.log_offset);
    reply.array(replicas.clone().count());
    for ReplicaFacts { host, port, offset, .. } in replicas {
        put_replica((host.as_bytes(), u64::from(*port)), *offset, reply);
    }
}

/// Merges the replies of all engines to ROLE. Offsets are added, as in INFO. All else comes from
/// the first engine, which has the client: the others may see another role for a moment.
pub(crate) fn merge_roles(parts: &[Items<'_>], reply: &mut Reply<'_>) {
    let mut own = parts[0].clone();
    reply.array(own.len());
    let Some((place, _)) = offset_in(&own) else { return reply.raw(own.encoded()) };
    for field in core::iter::from_fn(|| own.next_encoded()).take(place) {
        reply.raw(field);
    }
    reply.count(parts.iter().filter_map(offset_in).map(|(_, offset)| offset).sum());
    if is_master(&parts[0]) {
        let replicas = replicas_in(&parts[0]);
        reply.array(replicas.len());
        for (address, _) in replicas {
            let same = parts.iter().flat_map(replicas_in).filter(|it| it.0 == address);
            put_replica(address, same.map(|(_, offset)| offset).sum(), reply);
        }
    }
}

/// The host and the port of a replica.
type Address<'a> = (&'a [u8], u64);

fn put_replica((host, port): Address<'_>, offset: u64, reply: &mut Reply<'_>) {
    reply.array(3);
    reply.bulk(host);
    for number in [port, offset] {
        reply.bulk_with(|out| put_decimal(out, number));
    }
}

fn is_master(role: &Items<'_>) -> bool {
    role.clone().next() == Some(Value::Bulk(b"master"))
}

/// The place and the value of the offset. A Sentinel and a replica without a link have none.
fn offset_in(role: &Items<'_>) -> Option<(usize, u64)> {
    let place = if is_master(role) { 1 } else { 4 };
    let Value::Integer(offset) = role.clone().nth(place)? else { return None };
    Some((place, u64::try_from(offset).ok()?))
}

/// The replicas of a master, each with its offset.
fn replicas_in<'a>(role: &Items<'a>) -> Vec<(Address<'a>, u64)> {
    let Some(Value::Array(replicas)) = role.clone().nth(2) else { return Vec::new() };
    let number = |text: &[u8]| parse_integer(text).map(i64::cast_unsigned);
    let parse = |replica: Value<'a>| {
        let Value::Array(mut fields) = replica else { return None };
        match (fields.next()?, fields.next()?, fields.next()?) {
            (Value::Bulk(host), Value::Bulk(port), Value::Bulk(offset)) => {
                Some(((host, number(port)?), number(offset)?))
            }
            _ => None,
        }
    };
    replicas.filter_map(parse).collect()
}

/// The first fields of INFO replication.
pub(super) fn put_fields(caller: &Caller<'_, '_>, out: &mut String) -> fmt::Result {
    let Role::Replica { host, port, is_linked } = &caller.facts.role else {
        return out.write_str("role:master\r\n");
    };
    let (status, silence) = if *is_linked { ("up", 0) } else { ("down", -1) };
    write!(out, "role:slave\r\nmaster_host:{host}\r\nmaster_port:{port}\r\n")?;
    write!(out, "master_link_status:{status}\r\nmaster_last_io_seconds_ago:{silence}\r\n")?;
    write!(out, "master_sync_in_progress:0\r\nslave_repl_offset:{}\r\n", caller.facts.log_offset)
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;
    use crate::command::{Merge, merge};
    use crate::resp::Proto;

    #[test]
    fn offsets_are_added_and_the_first_engine_decides_the_role() {
        let master =
            |own: u8, other: u8| format!("*3 $6 master :{own} *1 *3 $1 h $1 9 $1 {other} ");
        let replica = |offset: u8| format!("*5 $5 slave $1 h :9 $9 connected :{offset} ");
        let cut_off = || String::from("*5 $5 slave $1 h :9 $7 connect :-1 ");
        let sentinel = || String::from("*2 $8 sentinel *1 $1 m ");
        for row in [
            [master(3, 2), master(4, 4), master(7, 6)],
            [replica(3), replica(4), replica(7)],
            [replica(3), master(4, 4), replica(7)],
            [master(3, 2), cut_off(), master(3, 2)],
            [cut_off(), master(4, 4), cut_off()],
            [sentinel(), master(4, 4), sentinel()],
        ] {
            let [own, other, wanted] = row.map(|text| text.replace(' ', "\r\n"));
            let parts = [own.as_bytes(), other.as_bytes()];
            let mut out = Vec::new();
            let mut reply = Reply::new(&mut out, Proto::Resp2);
            merge(Merge::Roles, &parts, core::iter::empty(), &mut reply).expect("both are roles");
            assert_eq!(String::from_utf8_lossy(&out), wanted);
        }
    }
}
