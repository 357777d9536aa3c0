//! Reading a command's arguments.

use lc_crdt::Number;

use crate::Error;
use crate::databases::COUNT_OF_DATABASES;

/// A command's arguments, without its name.
pub type Args<'a> = &'a [&'a [u8]];

/// A whole number.
pub fn int(text: &[u8]) -> Result<i64, Error> {
    Number::parse_int(text).ok_or(Error::NotInteger)
}

/// A float, infinities allowed (`inf`, `+inf`, `-inf`).
pub fn float(text: &[u8]) -> Result<f64, Error> {
    Number::parse_float(text).ok_or(Error::NotFloat)
}

/// A score or a weight: a float, but no number that is too large or too small for one.
pub fn score(text: &[u8]) -> Result<f64, Error> {
    let value = float(text)?;
    let mantissa = text.split(|byte| matches!(byte, b'e' | b'E')).next().unwrap_or_default();
    let beyond = value.is_infinite() && text.iter().any(u8::is_ascii_digit);
    let vanished = value == 0.0 && mantissa.iter().any(|byte| matches!(byte, b'1'..=b'9'));
    // A sum over several regions cannot yield minus zero, so no score may be minus zero.
    if beyond || vanished { Err(Error::NotFloat) } else { Ok(value + 0.0) }
}

/// The number of a database.
pub fn database(text: &[u8]) -> Result<u8, Error> {
    match i32::try_from(int(text)?) {
        Ok(number) => u8::try_from(number)
            .ok()
            .filter(|number| *number < COUNT_OF_DATABASES)
            .ok_or(Error::caller("DB index is out of range")),
        Err(_) => Err(Error::caller("value is out of range, value must between -2147483648 and 2147483647")),
    }
}

/// Whether an argument is `word`, in any case.
pub fn is(argument: &[u8], word: &str) -> bool {
    argument.eq_ignore_ascii_case(word.as_bytes())
}

/// The argument as text for an error message: at most 128 bytes, with spaces for control characters.
pub fn shown(argument: &[u8]) -> String {
    String::from_utf8_lossy(&argument[..argument.len().min(128)]).replace(char::is_control, " ")
}
