//! The counts of the simulator's trips experiment.

#[test]
fn requests_take_the_known_round_trips() {
    let tables = driftless_sim::experiment::trips::measure().expect("all requests succeed");
    insta::with_settings!({ omit_expression => true, prepend_module_to_snapshot => false }, {
        insta::assert_snapshot!("trips", tables);
    });
}
