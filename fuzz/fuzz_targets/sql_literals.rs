#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| lc_fuzz::sql_literals::run(data));
