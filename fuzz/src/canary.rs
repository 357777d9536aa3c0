//! A seeded bug. If the fuzzer does not find it within seconds, the results of the other targets mean nothing.

/// Trusts a length that follows a magic word. A fuzzer cannot guess the word without coverage feedback.
///
/// # Panics
/// On the inputs that the fuzzer is to find.
pub fn run(data: &[u8]) {
    // One branch for each byte. A loop would hide the progress, because libFuzzer counts 4 to 7 iterations as the same.
    let [b'c', b'a', b'n', b'a', b'r', b'y', length, bytes @ ..] = data else { return };
    if *length > 4 && usize::from(*length) > bytes.len() {
        panic!("planted: a length was believed");
    }
}
