#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| driftless_tests::decoders::replies(bytes));
