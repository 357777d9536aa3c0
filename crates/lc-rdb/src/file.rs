//! RDB files: a header with the version, items that each begin with an opcode or a type, and a checksum.

use std::io::{self, Read, Write};

use crate::checksum::crc64;
use crate::encode::{put_length, put_string, put_value, type_and_version};
use crate::input::Input;
use crate::{Dialect, Error, FileError, Value};

/// One key of a file.
#[derive(Clone, PartialEq, Debug)]
pub struct Record {
    /// The number of its database.
    pub database: u64,
    /// The key.
    pub key: Vec<u8>,
    /// When it expires, Unix ms.
    pub expires_ms: Option<u64>,
    /// Its value, or why this key alone cannot be read.
    pub value: Result<Value, Error>,
}

/// The contents of a file.
#[derive(Clone, PartialEq, Debug)]
pub enum Item {
    /// A key.
    Record(Record),
    /// The code of a function library.
    Library(Vec<u8>),
    /// A name and a value that describe the file.
    Property(Vec<u8>, Vec<u8>),
}

/// Reads a file, one item at a time.
pub struct Reader<R> {
    input: Input<R>,
    version: u16,
    dialect: Dialect,
    database: u64,
    key: Option<Vec<u8>>,
}

impl<R: Read> Reader<R> {
    /// Reads the header. The source should be buffered. Each value may take about `value_bytes_max` of memory.
    pub fn new(source: R, value_bytes_max: usize) -> Result<Reader<R>, FileError> {
        let mut input = Input::new(source, value_bytes_max);
        let at_start = |cause| FileError { offset: 0, key: None, cause };
        let header: [u8; 9] = input.array().map_err(at_start)?;
        let digits = header.strip_prefix(b"REDIS").or_else(|| header.strip_prefix(b"VALKEY"));
        let version = digits.and_then(|digits| crate::decode::number(digits).ok());
        let version = version.ok_or(Error::Corrupt("it does not begin like an RDB file")).map_err(at_start)?;
        let dialect = Dialect::of(version).map_err(at_start)?;
        if (dialect == Dialect::Valkey) != header.starts_with(b"VALKEY") {
            return Err(at_start(Error::Version(version)));
        }
        Ok(Reader { input, version, dialect, database: 0, key: None })
    }

    /// The number of bytes that were read.
    pub fn offset(&self) -> u64 {
        self.input.offset
    }

    /// The next item; `None` at the end of the file, once its checksum is verified.
    pub fn next_item(&mut self) -> Result<Option<Item>, FileError> {
        self.item().map_err(|cause| FileError { offset: self.input.offset, key: self.key.take(), cause })
    }

    fn item(&mut self) -> Result<Option<Item>, Error> {
        let (input, mut expires_ms) = (&mut self.input, None);
        let text = |input: &mut Input<R>| input.string().and_then(|text| input.intact(text));
        loop {
            input.begin_value();
            match input.kind(self.dialect)? {
                END if self.version < FIRST_WITH_CHECKSUM => return Ok(None),
                END => {
                    let (computed, stored) = (input.checksum, u64::from_le_bytes(input.array()?));
                    // A server with `rdbchecksum no` stores 0.
                    return if stored == computed || stored == 0 { Ok(None) } else { Err(Error::Checksum) };
                }
                DATABASE => self.database = input.length()?,
                EXPIRY_S => expires_ms = Some(u64::from(u32::from_le_bytes(input.array()?)) * 1000),
                EXPIRY_MS => expires_ms = Some(input.time_ms()?.max(0) as u64),
                TABLE_SIZES => input.skip_lengths(2)?,
                SLOT_SIZES => input.skip_lengths(3)?,
                FREQUENCY => input.byte().map(drop)?,
                IDLE_TIME => input.length().map(drop)?,
                MODULE_STATE => input.module_value().and_then(|_| input.intact(()))?,
                PROPERTY => return Ok(Some(Item::Property(text(input)?, text(input)?))),
                LIBRARY => return Ok(Some(Item::Library(text(input)?))),
                kind => {
                    self.key = Some(text(input)?);
                    let value = input.value(kind, self.dialect)?;
                    let key = self.key.take().unwrap_or_default();
                    return Ok(Some(Item::Record(Record { database: self.database, key, expires_ms, value })));
                }
            }
        }
    }
}

/// Writes a file.
pub struct Writer<W> {
    sink: W,
    checksum: u64,
    dialect: Option<Dialect>,
    database: Option<u64>,
}

impl<W: Write> Writer<W> {
    /// Writes the header. Without a dialect the file has version 10, which Redis 7.0 and all later servers read, and
    /// which cannot hold the expiry of hash fields.
    pub fn new(sink: W, dialect: Option<Dialect>) -> io::Result<Writer<W>> {
        let mut writer = Writer { sink, checksum: 0, dialect, database: None };
        writer.write(match dialect {
            None => b"REDIS0010",
            Some(Dialect::Redis) => b"REDIS0012",
            Some(Dialect::Redis88) => b"REDIS0014",
            Some(Dialect::Valkey) => b"VALKEY080",
        })?;
        Ok(writer)
    }

    /// Whether the file's version can hold this value.
    pub fn accepts(&self, value: &Value) -> bool {
        self.dialect.is_some() || !value.has_field_expiry()
    }

    /// Writes a key, whose value the file must accept.
    pub fn record(&mut self, database: u64, key: &[u8], expires_ms: Option<u64>, value: &Value) -> io::Result<()> {
        if !self.accepts(value) {
            return Err(io::Error::other("RDB version 10 cannot hold the expiry of hash fields"));
        }
        let (mut out, dialect) = (Vec::new(), self.dialect.unwrap_or(Dialect::Redis));
        if self.database.replace(database) != Some(database) {
            out.push(DATABASE);
            put_length(&mut out, database);
        }
        if let Some(at_ms) = expires_ms {
            out.push(EXPIRY_MS);
            out.extend(at_ms.to_le_bytes());
        }
        out.push(type_and_version(value, dialect).0);
        put_string(&mut out, key);
        put_value(&mut out, value, dialect);
        self.write(&out)
    }

    /// Writes a function library.
    pub fn library(&mut self, code: &[u8]) -> io::Result<()> {
        let mut out = vec![LIBRARY];
        put_string(&mut out, code);
        self.write(&out)
    }

    /// Ends the file, and returns the sink.
    pub fn finish(mut self) -> io::Result<W> {
        self.write(&[END])?;
        self.sink.write_all(&self.checksum.to_le_bytes())?;
        self.sink.flush()?;
        Ok(self.sink)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.checksum = crc64(self.checksum, bytes);
        self.sink.write_all(bytes)
    }
}

const SLOT_SIZES: u8 = 244;
const LIBRARY: u8 = 245;
const MODULE_STATE: u8 = 247;
const IDLE_TIME: u8 = 248;
const FREQUENCY: u8 = 249;
const PROPERTY: u8 = 250;
const TABLE_SIZES: u8 = 251;
const EXPIRY_MS: u8 = 252;
const EXPIRY_S: u8 = 253;
const DATABASE: u8 = 254;
const END: u8 = 255;
const FIRST_WITH_CHECKSUM: u16 = 5;
