//! The options of `COPY`.

use lc_sql_syntax::ast::{Copy, NamedOption};
use lc_sql_types::{Encoding, Result, bail, error};

use crate::schema::Table;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Text,
    Csv,
    Binary,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Header {
    Absent,
    Present,
    /// Present, and must have the names of the columns.
    Match,
}

pub(super) struct Options {
    pub format: Format,
    pub header: Header,
    /// The binary format ignores it, and follows `client_encoding`.
    pub encoding: Encoding,
    pub delimiter: u8,
    pub quote: u8,
    pub escape: u8,
    pub null: Vec<u8>,
    /// These three list positions among the copied columns.
    pub force_quote: Vec<usize>,
    pub force_null: Vec<usize>,
    pub force_not_null: Vec<usize>,
}

impl Options {
    /// `columns` are the names of the copied columns, and `encoding` is the client's.
    pub fn new(copy: &Copy, table: Option<&Table>, columns: &[&str], encoding: Encoding) -> Result<Self> {
        let format = copy.options.iter().find(|option| option.name == "format").map_or(Ok(Format::Text), format)?;
        let (delimiter, null) = if format == Format::Csv { (b',', Vec::new()) } else { (b'\t', b"\\N".to_vec()) };
        let (force_quote, force_null, force_not_null) = Default::default();
        let mut options = Self {
            format,
            header: Header::Absent,
            encoding,
            delimiter,
            quote: b'"',
            escape: 0,
            null,
            force_quote,
            force_null,
            force_not_null,
        };
        let mut escape = None;
        for (at, option) in copy.options.iter().enumerate() {
            if copy.options[..at].iter().any(|earlier| earlier.name == option.name) {
                return Err(error!(SYNTAX_ERROR, "conflicting or redundant options").at(option.pos.0));
            }
            check_applies(&option.name, format, copy.from_client)?;
            match &*option.name {
                "format" => {}
                // Rows have no versions to freeze.
                "freeze" => _ = boolean(option)?,
                "encoding" => {
                    options.encoding = Encoding::named(text(option)?).map_err(|error| error.at(option.pos.0))?
                }
                "header" => options.header = header(option, format, copy.from_client)?,
                "delimiter" => options.delimiter = byte(option)?,
                "quote" => options.quote = byte(option)?,
                "escape" => escape = Some(byte(option)?),
                "null" => options.null = text(option)?.into(),
                "force_quote" if option.value.as_deref() == Some("*") => options.force_quote.extend(0..columns.len()),
                "force_quote" => options.force_quote = listed(option, table, columns)?,
                "force_null" => options.force_null = listed(option, table, columns)?,
                "force_not_null" => options.force_not_null = listed(option, table, columns)?,
                name => return Err(error!(SYNTAX_ERROR, "option \"{name}\" not recognized").at(option.pos.0)),
            }
        }
        options.escape = escape.unwrap_or(options.quote);
        options.check_characters()?;
        Ok(options)
    }

    /// Refuses the choices that would make the data ambiguous.
    fn check_characters(&self) -> Result<()> {
        let is_csv = self.format == Format::Csv;
        if self.null.iter().chain([&self.delimiter]).any(|byte| matches!(byte, b'\r' | b'\n')) {
            bail!(
                INVALID_PARAMETER_VALUE,
                "COPY delimiter and null representation cannot use newline or carriage return"
            );
        }
        if !is_csv && matches!(self.delimiter, b'\\' | b'.' | b'a'..=b'z' | b'0'..=b'9') {
            bail!(INVALID_PARAMETER_VALUE, "COPY delimiter cannot be \"{}\"", char::from(self.delimiter));
        }
        if is_csv && self.delimiter == self.quote {
            bail!(INVALID_PARAMETER_VALUE, "COPY delimiter and quote must be different");
        }
        if self.null.contains(&self.delimiter) || is_csv && self.null.contains(&self.quote) {
            bail!(FEATURE_NOT_SUPPORTED, "COPY delimiter and quote must not appear in the NULL specification");
        }
        Ok(())
    }
}

fn check_applies(name: &str, format: Format, from_client: bool) -> Result<()> {
    match name {
        "delimiter" | "null" if format == Format::Binary => {
            bail!(SYNTAX_ERROR, "cannot specify {} in BINARY mode", name.to_uppercase())
        }
        "quote" | "escape" | "force_quote" | "force_null" | "force_not_null" if format != Format::Csv => {
            bail!(FEATURE_NOT_SUPPORTED, "COPY {name} available only in CSV mode")
        }
        "force_quote" if from_client => bail!(FEATURE_NOT_SUPPORTED, "COPY {name} only available using COPY TO"),
        "force_null" | "force_not_null" if !from_client => {
            bail!(FEATURE_NOT_SUPPORTED, "COPY {name} only available using COPY FROM")
        }
        _ => Ok(()),
    }
}

fn format(option: &NamedOption) -> Result<Format> {
    match text(option)? {
        "text" => Ok(Format::Text),
        "csv" => Ok(Format::Csv),
        "binary" => Ok(Format::Binary),
        other => Err(error!(INVALID_PARAMETER_VALUE, "COPY format \"{other}\" not recognized").at(option.pos.0)),
    }
}

fn header(option: &NamedOption, format: Format, from_client: bool) -> Result<Header> {
    let must_match = option.value.as_ref().is_some_and(|value| value.eq_ignore_ascii_case("match"));
    match must_match {
        false if !boolean(option)? => Ok(Header::Absent),
        _ if format == Format::Binary => bail!(FEATURE_NOT_SUPPORTED, "cannot specify HEADER in BINARY mode"),
        false => Ok(Header::Present),
        true if from_client => Ok(Header::Match),
        true => bail!(FEATURE_NOT_SUPPORTED, "cannot use \"match\" with HEADER in COPY TO"),
    }
}

fn text(option: &NamedOption) -> Result<&str> {
    option.value.as_deref().ok_or_else(|| error!(SYNTAX_ERROR, "{} requires a parameter", option.name))
}

fn boolean(option: &NamedOption) -> Result<bool> {
    option.as_bool().ok_or_else(|| error!(SYNTAX_ERROR, "{} requires a Boolean value", option.name))
}

fn byte(option: &NamedOption) -> Result<u8> {
    match text(option)?.as_bytes() {
        [byte] => Ok(*byte),
        _ => bail!(FEATURE_NOT_SUPPORTED, "COPY {} must be a single one-byte character", option.name),
    }
}

fn listed(option: &NamedOption, table: Option<&Table>, columns: &[&str]) -> Result<Vec<usize>> {
    if option.columns.is_empty() {
        let error =
            error!(INVALID_PARAMETER_VALUE, "argument to option \"{}\" must be a list of column names", option.name);
        return Err(error.at(option.pos.0));
    }
    let position = |name: &String| match columns.iter().position(|column| column == name) {
        Some(at) => Ok(at),
        None if table.is_some_and(|table| table.find_column(name).is_some()) => {
            bail!(INVALID_COLUMN_REFERENCE, "{} column \"{name}\" not referenced by COPY", option.name.to_uppercase())
        }
        None => bail!(UNDEFINED_COLUMN, "column \"{name}\" does not exist"),
    };
    option.columns.iter().map(position).collect()
}
