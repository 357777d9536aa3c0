#![no_main]

// The server catches the panics of yrs, so the hook must not abort. A panic that escapes is still a finding.
libfuzzer_sys::fuzz_target!(init: drop(std::panic::take_hook()), |data: &[u8]| lc_fuzz::documents::run(data));
