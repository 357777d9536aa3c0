//! The password for `lightcone start`. No option takes the password itself, because every user can read a command line.

use std::ffi::OsString;
use std::path::Path;

use crate::Error;

/// The environment variable with the password.
pub const VARIABLE: &str = "LIGHTCONE_PASSWORD";

/// The password in the file or in the value of [`VARIABLE`]. An empty variable is refused, because it is usually a typo
/// in a script, except beside a file.
///
/// The file's mode is not checked, because container engines mount secrets readable by all. The node keeps its own copy.
pub fn read(file: Option<&Path>, variable: Option<OsString>) -> Result<Option<String>, Error> {
    let (source, password) = match (file, variable.filter(|value| file.is_none() || !value.is_empty())) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => {
            return Err(Error::Usage(format!("both --password-file and {VARIABLE} are set; use one")));
        }
        (Some(file), None) => {
            let source = format!("--password-file {}", file.display());
            let line = lc_env::read_first_line(file).map_err(|error| Error::Usage(format!("{source}: {error}")))?;
            (source, Some(line))
        }
        (None, Some(value)) => (VARIABLE.to_owned(), value.into_string().ok()),
    };
    // Such a password would not be read back from its file unchanged.
    let is_unfit = |text: &str| text.trim().is_empty() || text.contains(|c: char| c.is_control() || c == '\u{feff}');
    match password.filter(|text| !is_unfit(text)) {
        Some(password) => Ok(Some(password)),
        None => Err(Error::Usage(format!("{source}: the password must be one line of printable text, and not blank"))),
    }
}

#[cfg(test)]
mod tests {
    use super::read;

    #[test]
    fn a_password_comes_from_exactly_one_source() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, "from file\r\nrest").expect("written");
        assert_eq!(read(Some(file.path()), Some("".into())).expect("fit").as_deref(), Some("from file"));
        assert_eq!(read(None, Some("a:b 'ü'".into())).expect("fit").as_deref(), Some("a:b 'ü'"));
        assert_eq!(read(None, None).expect("fit"), None);
        assert!(read(Some(file.path()), Some("x".into())).expect_err("both").to_string().contains("use one"));
    }

    #[test]
    fn an_unfit_password_is_refused_without_being_shown() {
        let empty = tempfile::NamedTempFile::new().expect("a file");
        assert!(read(Some(empty.path()), None).is_err());
        for password in ["", " ", "hunter2\n", "hunter2\nmore", "\u{feff}hunter2"] {
            let error = read(None, Some(password.into())).expect_err(password).to_string();
            assert!(error.starts_with("LIGHTCONE_PASSWORD: ") && !error.contains("hunter2"), "{error}");
        }
    }
}
