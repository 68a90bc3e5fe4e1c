use alloc::format;

use super::*;
use crate::command::Subscribers;
use crate::rng::{Rng, Seed};
use crate::store::{Store, Version};

#[test]
fn a_log_counts_as_the_leader_of_a_channel_does_however_many_changes_it_has_missed() {
    let mut rng = Rng::new(Seed::from_number(1), 0);
    let [mut here, mut there] = [(); 2].map(|()| Audience::default());
    let mut leader = Subscribers::default();
    let mut store = Store::new(1);
    let mut known = None;
    let other = Party::Node(NodeId(2));
    for round in 1..=40 {
        for _ in 0..1 << (round % 10) {
            let kind = ChannelKind::ALL[rng.up_to(2) as usize];
            let end = if kind == ChannelKind::Pattern { "*" } else { "" };
            let name = format!("{}{end}", rng.up_to(59));
            let count = rng.up_to(2) as u32;
            let is_here = rng.chance(1, 2);
            let audience = if is_here { &mut here } else { &mut there };
            audience.set_own(kind, name.as_bytes(), count);
            leader.set(kind, name.as_bytes(), is_here, count);
        }
        let news = there.news_for_nodes().filter(|_| round % 7 > 0);
        here.take(other, Update::decode(&news.unwrap_or_else(|| there.all_local())).unwrap());
        let update = here.since(known.replace(here.changes()));
        stored::apply(Update::decode(&update).unwrap(), &mut store, Version(round));
        for number in 0..120 {
            let name = format!("{}", number / 2);
            let channel = Channel { name: name.as_bytes(), is_shard: number % 2 == 0 };
            let counts = leader.matching(channel.is_shard, channel.name).flat_map(|(_, it)| it);
            let reach = stored::reach(channel, &store);
            assert_eq!(reach.receivers, counts.map(|(_, count)| u64::from(*count)).sum::<u64>());
            assert_eq!(reach, here.reach(channel));
        }
    }
    here.forget(other);
    here.forget(Party::Own);
    assert_eq!((here.memory(), here.patterns.len()), (AudienceMemory::default(), 0));
}

#[test]
fn an_update_has_whole_records_in_order() {
    let record = |topic| [topic, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0];
    let update = |[one, next]: [u8; 2]| [&[0][..], &record(one), &record(next)].concat();
    assert!(Update::decode(&update([1, 2])).is_ok());
    for bytes in [&[][..], &[2], &update([1, 2])[..24], &update([2, 1]), &update([1, 1])] {
        assert!(Update::decode(bytes).is_err(), "{bytes:?}");
    }
}
