//! Splits the input of `COPY` into records and fields. The input arrives in chunks that can end anywhere.

use std::ops::Range;

use lc_sql_types::{Result, bail, utf8};
use memchr::{memchr2, memchr3};

use super::decoder::Decoder;
use super::options::{Format, Options};
use super::{ESCAPES, SIGNATURE};

/// The longest record. The text of the largest row fits.
const RECORD_BYTES_MAX: usize = 32 << 20;

pub(super) struct Records {
    options: Options,
    columns: usize,
    decoder: Option<Decoder>,
    input: Vec<u8>,
    /// Where the next record starts in `input`.
    start: usize,
    /// How much of the next line is known to lack its end, and whether a CSV quote is open there.
    scanned: (usize, bool),
    /// The end of the first line, which all others must have too.
    line_end: Option<&'static [u8]>,
    stage: Stage,
    fields: Fields,
}

#[derive(PartialEq)]
enum Stage {
    Signature,
    Rows,
    Ended,
}

/// The fields of a record, without quotes and escapes.
#[derive(Default)]
pub(super) struct Fields {
    bytes: Vec<u8>,
    ranges: Vec<Option<Range<usize>>>,
}

impl Records {
    pub fn new(options: Options, columns: usize) -> Self {
        let stage = if options.format == Format::Binary { Stage::Signature } else { Stage::Rows };
        let converts = options.format != Format::Binary && options.encoding.needs_conversion();
        Self {
            decoder: converts.then(|| Decoder::new(options.encoding)),
            options,
            columns,
            input: Vec::new(),
            start: 0,
            scanned: (0, false),
            line_end: None,
            stage,
            fields: Fields::default(),
        }
    }

    pub fn push(&mut self, chunk: &[u8]) -> Result<()> {
        self.input.drain(..std::mem::take(&mut self.start));
        if self.input.len() > RECORD_BYTES_MAX {
            bail!(PROGRAM_LIMIT_EXCEEDED, "a row of COPY data exceeds the limit of {} MiB", RECORD_BYTES_MAX >> 20);
        }
        match &mut self.decoder {
            Some(decoder) => decoder.push(chunk, false, &mut self.input),
            None => self.input.extend_from_slice(chunk),
        }
        Ok(())
    }

    pub fn memory_bytes(&self) -> usize {
        self.input.capacity() + self.fields.bytes.capacity()
    }

    /// The next complete record, with at most one field too many. `is_last` means that no more input follows.
    pub fn next(&mut self, is_last: bool) -> Result<Option<&Fields>> {
        self.fields.bytes.clear();
        self.fields.ranges.clear();
        if let Some(decoder) = self.decoder.as_mut().filter(|_| is_last) {
            decoder.push(&[], true, &mut self.input);
        }
        let error = self.decoder.as_ref().and_then(|decoder| decoder.error.clone());
        let (is_binary, is_last) = (self.options.format == Format::Binary, is_last && error.is_none());
        let found = self.stage != Stage::Ended && if is_binary { self.next_tuple()? } else { self.next_line(is_last)? };
        if found {
            return Ok(Some(&self.fields));
        } else if let Some(error) = error.filter(|_| self.stage != Stage::Ended) {
            return Err(error);
        }
        let has_rest = self.start < self.input.len();
        match self.stage {
            Stage::Ended if is_binary && has_rest => bail!(BAD_COPY_FILE_FORMAT, "received copy data after EOF marker"),
            Stage::Ended => self.start = self.input.len(),
            Stage::Signature if is_last => bail!(BAD_COPY_FILE_FORMAT, "COPY file signature not recognized"),
            Stage::Rows if is_last && has_rest => bail!(BAD_COPY_FILE_FORMAT, "unexpected EOF in COPY data"),
            Stage::Signature | Stage::Rows => {}
        }
        Ok(None)
    }

    fn next_tuple(&mut self) -> Result<bool> {
        let mut rest = &self.input[self.start..];
        if self.stage == Stage::Signature {
            let (Some(signature), Some(flags), Some(extension)) = (take(&mut rest), take(&mut rest), take(&mut rest))
            else {
                return Ok(false);
            };
            if signature != *SIGNATURE {
                bail!(BAD_COPY_FILE_FORMAT, "COPY file signature not recognized");
            }
            if u32::from_be_bytes(flags) >> 16 != 0 {
                bail!(BAD_COPY_FILE_FORMAT, "unrecognized critical flags in COPY file header");
            }
            if rest.split_off(..u32::from_be_bytes(extension) as usize).is_none() {
                return Ok(false);
            }
            (self.stage, self.start) = (Stage::Rows, self.input.len() - rest.len());
        }
        match take(&mut rest).map(i16::from_be_bytes) {
            None => return Ok(false),
            Some(-1) => {
                (self.stage, self.start) = (Stage::Ended, self.start + 2);
                return Ok(false);
            }
            Some(count) if usize::try_from(count) == Ok(self.columns) => {}
            Some(count) => bail!(BAD_COPY_FILE_FORMAT, "row field count is {count}, expected {}", self.columns),
        }
        let tuple = rest;
        for _ in 0..self.columns {
            let (length, start) = (take(&mut rest).map(i32::from_be_bytes), tuple.len() - rest.len());
            self.fields.ranges.push(match length {
                Some(-1) => None,
                Some(..-1) => bail!(BAD_COPY_FILE_FORMAT, "invalid field size"),
                Some(length) if rest.split_off(..length as usize).is_some() => Some(start..start + length as usize),
                _ => return Ok(false),
            });
        }
        self.fields.bytes.extend_from_slice(&tuple[..tuple.len() - rest.len()]);
        self.start = self.input.len() - rest.len();
        Ok(true)
    }

    fn next_line(&mut self, is_last: bool) -> Result<bool> {
        let (rest, is_csv) = (&self.input[self.start..], self.options.format == Format::Csv);
        let length = find_line_end(rest, &self.options, &mut self.scanned).unwrap_or(rest.len());
        let end: &[u8] = match rest[length..] {
            [] | [b'\r'] if !is_last || rest.is_empty() => return Ok(false),
            [] => b"",
            [b'\r', b'\n', ..] => b"\r\n",
            [b'\r', ..] => b"\r",
            _ => b"\n",
        };
        if self.line_end.is_none() {
            // A header has no values that would be checked, and it can be all that arrives of a file in UTF-16.
            utf8(&rest[..length])?;
        }
        if !end.is_empty() && *self.line_end.get_or_insert(end) != end {
            let problem = if is_csv { "unquoted" } else { "literal" };
            bail!(
                BAD_COPY_FILE_FORMAT,
                "{problem} {} found in data",
                if end == b"\n" { "newline" } else { "carriage return" }
            );
        }
        (self.start, self.scanned) = (self.start + length + end.len(), (0, false));
        let mut line = &rest[..length];
        if let Some(before) = before_end_marker(line, self.options.format).filter(|_| !is_csv || !end.is_empty()) {
            (line, self.stage) = (before, Stage::Ended);
            if line.is_empty() {
                return Ok(false);
            }
        }
        let read = if is_csv { Fields::read_csv } else { Fields::read_text };
        let mut has_more = self.columns > 0 || !line.is_empty();
        while has_more && self.fields.ranges.len() <= self.columns {
            let start = self.fields.bytes.len();
            let is_null = read(&mut self.fields, &mut line, &self.options)?;
            self.fields.ranges.push((!is_null).then_some(start..self.fields.bytes.len()));
            has_more = line.split_off_first().is_some();
        }
        Ok(true)
    }
}

/// The rest of a line that ends with `\.`. In CSV, that is data unless it is the whole line.
fn before_end_marker(line: &[u8], format: Format) -> Option<&[u8]> {
    let before = line.strip_suffix(b"\\.")?;
    let is_escaped = before.iter().rev().take_while(|byte| **byte == b'\\').count() % 2 == 1;
    (before.is_empty() || format == Format::Text && !is_escaped).then_some(before)
}

fn take<const N: usize>(input: &mut &[u8]) -> Option<[u8; N]> {
    input.split_off(..N)?.try_into().ok()
}

/// The first line break that is neither escaped nor quoted. Continues where the last search for it has stopped.
fn find_line_end(input: &[u8], options: &Options, (at, is_quoted): &mut (usize, bool)) -> Option<usize> {
    let is_csv = options.format == Format::Csv;
    loop {
        let rest = input.get(*at..)?;
        let found = match *is_quoted {
            true => memchr2(options.quote, options.escape, rest),
            false => memchr3(b'\n', b'\r', if is_csv { options.quote } else { b'\\' }, rest),
        };
        *at += found.unwrap_or(rest.len());
        match *input.get(*at)? {
            b'\n' | b'\r' if !*is_quoted => return Some(*at),
            byte if is_csv && byte == options.quote => (*at, *is_quoted) = (*at + 1, !*is_quoted),
            _ => *at += 2,
        }
    }
}

impl Fields {
    /// None is NULL.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = Option<&[u8]>> {
        self.ranges.iter().map(|range| range.clone().map(|range| &self.bytes[range]))
    }

    /// Moves the bytes before the first `a` or `b` from the line to the field.
    fn copy_until(&mut self, line: &mut &[u8], a: u8, b: u8) {
        let (plain, rest) = line.split_at(memchr2(a, b, line).unwrap_or(line.len()));
        self.bytes.extend_from_slice(plain);
        *line = rest;
    }

    /// Reads up to the next delimiter. True if the field is NULL.
    fn read_text(&mut self, line: &mut &[u8], options: &Options) -> Result<bool> {
        let raw = *line;
        loop {
            self.copy_until(line, options.delimiter, b'\\');
            let [b'\\', rest @ ..] = *line else { return Ok(raw[..raw.len() - line.len()] == options.null) };
            let (byte, length) = match rest {
                [] => (None, 0),
                [b'.', ..] => bail!(BAD_COPY_FILE_FORMAT, "end-of-copy marker corrupt"),
                [b'0'..=b'7', ..] => number(rest, 0..3, 8),
                [b'x', digit, ..] if digit.is_ascii_hexdigit() => number(rest, 1..3, 16),
                [other, ..] => {
                    (Some(ESCAPES.iter().find(|(_, letter)| letter == other).map_or(*other, |(byte, _)| *byte)), 1)
                }
            };
            self.bytes.extend(byte);
            *line = &rest[length..];
        }
    }

    fn read_csv(&mut self, line: &mut &[u8], options: &Options) -> Result<bool> {
        let (start, column, mut has_quotes) = (self.bytes.len(), self.ranges.len(), false);
        self.copy_until(line, options.delimiter, options.quote);
        while let Some(rest) = line.strip_prefix(&[options.quote]) {
            (*line, has_quotes) = (rest, true);
            self.read_quoted(line, options)?;
            self.copy_until(line, options.delimiter, options.quote);
        }
        Ok(self.bytes[start..] == options.null
            && if has_quotes {
                options.force_null.contains(&column)
            } else {
                !options.force_not_null.contains(&column)
            })
    }

    fn read_quoted(&mut self, line: &mut &[u8], &Options { quote, escape, .. }: &Options) -> Result<()> {
        loop {
            self.copy_until(line, quote, escape);
            let Some(&byte) = line.split_off_first() else {
                bail!(BAD_COPY_FILE_FORMAT, "unterminated CSV quoted field")
            };
            if byte == escape && line.first().is_some_and(|next| [quote, escape].contains(next)) {
                self.bytes.extend(line.split_off_first());
            } else if byte == quote {
                return Ok(());
            } else {
                self.bytes.push(byte);
            }
        }
    }
}

/// The byte that the digits at the start of `places` stand for, and where they end.
fn number(text: &[u8], places: Range<usize>, radix: u32) -> (Option<u8>, usize) {
    let digits = places.clone().map_while(|at| char::from(*text.get(at)?).to_digit(radix));
    let (value, end) = digits.fold((0, places.start), |(value, end), digit| (value * radix + digit, end + 1));
    (Some(value as u8), end)
}
