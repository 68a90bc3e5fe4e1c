//! What subscribers, caches and blocked clients can rely on, across nodes and engines.

use driftless_tests::cluster::Cluster;

use super::client::Client;

const SPREAD: &[&str] = &["--engines=2", "--partitions=4"];

#[test]
fn pipelined_messages_keep_their_order_across_channels() {
    let cluster = Cluster::start_steady(3, SPREAD);
    let mut subscriber = Client::connect(cluster.address(0));
    let mut publisher = Client::connect(cluster.address(1));
    assert_eq!(subscriber.ask("PSUBSCRIBE ch*"), "[psubscribe ch* 1]");
    for number in 0..100 {
        publisher.send(&format!("PUBLISH channel{number} {number}"));
    }
    for number in 0..100 {
        assert_eq!(publisher.read(), "1");
        assert_eq!(subscriber.read(), format!("[pmessage ch* channel{number} {number}]"));
    }
}

#[test]
fn the_key_of_a_script_is_invalidated_before_a_later_pong() {
    let cluster = Cluster::start_steady(3, SPREAD);
    let mut reader = Client::connect(cluster.address(0));
    let mut listener = Client::connect(cluster.address(0));
    let mut writer = Client::connect(cluster.address(1));
    let id = listener.ask("CLIENT ID");
    listener.ask("SUBSCRIBE __redis__:invalidate");
    assert_eq!(reader.ask(&format!("CLIENT TRACKING ON REDIRECT {id}")), "OK");
    for number in 0..50 {
        let script = "return(redis.call('get',ARGV[1]))";
        assert_eq!(reader.ask(&format!("EVAL_RO {script} 0 price{number}")), "nil");
        assert_eq!(writer.ask(&format!("SET price{number} 1")), "OK");
        assert_eq!(listener.ask("PING"), format!("[message __redis__:invalidate [price{number}]]"));
        assert!(listener.read().starts_with("[pong"));
    }
}
