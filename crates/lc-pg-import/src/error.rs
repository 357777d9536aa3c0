//! Failures, and whether a retry can resolve them.

use std::fmt;

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Error {
    pub message: String,
    /// The next step, or a server's hint.
    pub remedy: Option<String>,
    /// The SQLSTATE, if a server has sent the error.
    pub code: String,
    pub is_temporary: bool,
}

impl Error {
    pub fn fatal(message: impl Into<String>) -> Error {
        Error { message: message.into(), ..Error::default() }
    }

    pub fn temporary(message: impl Into<String>) -> Error {
        Error { is_temporary: true, ..Error::fatal(message) }
    }

    /// Reads the fields of an `ErrorResponse`.
    pub fn of_server(fields: &[u8]) -> Error {
        let field = |kind: u8| {
            let found = fields.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[kind]));
            found.map(|text| String::from_utf8_lossy(text).into_owned())
        };
        let (code, mut message) = (field(b'C').unwrap_or_default(), field(b'M').unwrap_or_default());
        message.extend(field(b'D').map(|detail| format!(" ({})", detail.trim_end_matches('.'))));
        let is_temporary = code != "08P01" && TEMPORARY_CODES.iter().any(|prefix| code.starts_with(prefix));
        Error { message, remedy: field(b'H'), code, is_temporary }
    }

    /// Names the server or the object that the error is about.
    pub fn about(self, subject: impl fmt::Display) -> Error {
        Error { message: format!("{subject}: {}", self.message), ..self }
    }

    pub fn with_remedy(self, remedy: impl Into<String>) -> Error {
        Error { remedy: Some(remedy.into()), ..self }
    }

    /// Whether a server has refused a value: it is invalid, too large, or violates a constraint.
    pub fn is_about_rows(&self) -> bool {
        ["22", "23", "54"].iter().any(|class| self.code.starts_with(class))
    }

    pub fn lacks_right(&self) -> bool {
        self.code == "42501"
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.remedy.iter().try_for_each(|remedy| write!(f, "; {}", remedy.trim_end_matches('.')))
    }
}

/// Lost connections, conflicts, shutdowns, too many clients, a slot or lock in use, and a transaction that is too old.
const TEMPORARY_CODES: &[&str] = &["08", "40", "57P01", "57P02", "57P03", "53300", "55006", "55P03", "25P03", "72000"];
