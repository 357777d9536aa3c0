//! Reads a value of each RDB type.

use std::io::Read;
use std::str::FromStr;

use crate::input::Input;
use crate::packed::{Format, intset, listpack, ziplist, zipmap};
use crate::{Dialect, Error, Field, Value};

pub(crate) const STRING: u8 = 0;
pub(crate) const LIST: u8 = 1;
pub(crate) const SET: u8 = 2;
const SORTED_WITH_TEXT_SCORES: u8 = 3;
pub(crate) const HASH: u8 = 4;
pub(crate) const SORTED: u8 = 5;
pub(crate) const MODULE: u8 = 7;
const HASH_ZIPMAP: u8 = 9;
const LIST_ZIPLIST: u8 = 10;
const SET_INTSET: u8 = 11;
const SORTED_ZIPLIST: u8 = 12;
const HASH_ZIPLIST: u8 = 13;
const LIST_OF_ZIPLISTS: u8 = 14;
pub(crate) const STREAM: u8 = 15;
const HASH_LISTPACK: u8 = 16;
const SORTED_LISTPACK: u8 = 17;
const LIST_OF_LISTPACKS: u8 = 18;
pub(crate) const STREAM_WITH_COUNTERS: u8 = 19;
const SET_LISTPACK: u8 = 20;
pub(crate) const STREAM_WITH_ACTIVE_TIMES: u8 = 21;
pub(crate) const VALKEY_HASH_WITH_EXPIRY: u8 = 22;
pub(crate) const HASH_WITH_EXPIRY: u8 = 24;
const HASH_LISTPACK_WITH_EXPIRY: u8 = 25;
pub(crate) const STREAM_WITH_PRODUCERS: u8 = 26;
pub(crate) const STREAM_WITH_RELEASED_ENTRIES: u8 = 27;
const ARRAY: u8 = 28;
const KEY_METADATA: u8 = 243;
/// The module type `ReJSON-RL`, with the encoding version 3 in the lowest ten bits.
pub(crate) const JSON_ID: u64 = 0x45e2_5238_df91_2c03;
/// No node stores a larger document.
const JSON_BYTES_MAX: usize = 8 << 20;
pub(crate) const MODULE_END: u64 = 0;
pub(crate) const MODULE_STRING: u64 = 5;

impl<R: Read> Input<R> {
    /// Reads a type or an opcode. Skips the metadata that modules can put before a type since Redis 8.6.
    pub(crate) fn kind(&mut self, dialect: Dialect) -> Result<u8, Error> {
        match (self.byte()?, dialect) {
            (KEY_METADATA, Dialect::Redis) => {
                self.counted(|input| input.array::<4>().and_then(|_class| input.module_items().map(drop)))?;
                self.byte()
            }
            (kind, _) => Ok(kind),
        }
    }

    /// After the inner error the input is at the end of the value. After the outer one, that end is unknown.
    pub(crate) fn value(&mut self, kind: u8, dialect: Dialect) -> Result<Result<Value, Error>, Error> {
        let value = match (kind, dialect) {
            (MODULE, _) => self.module_value()?,
            (ARRAY, Dialect::Redis) => self.skip_array().map(|()| Err(Error::Array))?,
            _ => match self.supported_value(kind, dialect)? {
                Value::Sorted(members) if members.iter().any(|(_, score)| score.is_nan()) => {
                    Err(Error::Corrupt("a score is not a number"))
                }
                value => Ok(value),
            },
        };
        Ok(self.intact(()).and(value))
    }

    fn supported_value(&mut self, kind: u8, dialect: Dialect) -> Result<Value, Error> {
        Ok(match (kind, dialect) {
            (STRING, _) => Value::String(self.string()?),
            (LIST, _) => Value::List(self.counted(Self::string)?),
            (LIST_ZIPLIST, _) => Value::List(self.packed(ziplist)?),
            (LIST_OF_ZIPLISTS, _) => joined(self.counted(|input| input.packed(ziplist))?),
            (LIST_OF_LISTPACKS, _) => joined(self.counted(Self::list_node)?),
            (SET, _) => Value::Set(self.counted(Self::string)?),
            (SET_INTSET, _) => Value::Set(self.packed(intset)?),
            (SET_LISTPACK, _) => Value::Set(self.packed(listpack)?),
            (SORTED, _) => {
                Value::Sorted(self.counted(|input| Ok((input.string()?, f64::from_le_bytes(input.array()?))))?)
            }
            (SORTED_WITH_TEXT_SCORES, _) => {
                Value::Sorted(self.counted(|input| Ok((input.string()?, input.text_score()?)))?)
            }
            (SORTED_ZIPLIST, _) => Value::Sorted(self.grouped(ziplist, scored)?),
            (SORTED_LISTPACK, _) => Value::Sorted(self.grouped(listpack, scored)?),
            (HASH, _) => Value::Hash(self.counted(|input| lasting([input.string()?, input.string()?]))?),
            (HASH_ZIPMAP, _) => Value::Hash(self.grouped(zipmap, lasting)?),
            (HASH_ZIPLIST, _) => Value::Hash(self.grouped(ziplist, lasting)?),
            (HASH_LISTPACK, _) => Value::Hash(self.grouped(listpack, lasting)?),
            (HASH_WITH_EXPIRY, Dialect::Redis) => {
                let earliest_ms = self.array().map(u64::from_le_bytes)?;
                Value::Hash(self.counted(|input| input.field_after(earliest_ms))?)
            }
            (HASH_LISTPACK_WITH_EXPIRY, Dialect::Redis) => {
                self.time_ms()?;
                Value::Hash(self.grouped(listpack, expiring)?)
            }
            (VALKEY_HASH_WITH_EXPIRY, Dialect::Valkey) => Value::Hash(self.counted(|input| {
                let (name, value) = (input.string()?, input.string()?);
                Ok(Field { name, value, expires_ms: u64::try_from(input.time_ms()?).ok() })
            })?),
            (STREAM | STREAM_WITH_COUNTERS | STREAM_WITH_ACTIVE_TIMES, _) => Value::Stream(self.stream(kind)?),
            (STREAM_WITH_PRODUCERS | STREAM_WITH_RELEASED_ENTRIES, Dialect::Redis) => Value::Stream(self.stream(kind)?),
            _ => return Err(Error::Type(kind)),
        })
    }

    /// The elements of a string that holds a compact encoding.
    pub(crate) fn packed(&mut self, format: Format) -> Result<Vec<Vec<u8>>, Error> {
        let (bytes, mut elements) = (self.string()?, Vec::new());
        self.decode(|input| {
            format(&bytes, &mut |element| input.reserve(element.len()).map(|()| elements.push(element.to_vec())))
        });
        Ok(elements)
    }

    /// Makes an item of each `COUNT` elements of a compact encoding.
    fn grouped<const COUNT: usize, T>(
        &mut self,
        format: Format,
        item: fn([Vec<u8>; COUNT]) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        let mut elements = self.packed(format)?;
        Ok(self.decode(|_| match elements.as_chunks_mut::<COUNT>() {
            (groups, []) => groups.iter_mut().map(|group| item(group.each_mut().map(std::mem::take))).collect(),
            _ => Err(Error::Corrupt("a field or member lacks its value")),
        }))
    }

    /// A count, an optional insert position, and the index, tag and value of each element.
    fn skip_array(&mut self) -> Result<(), Error> {
        let (count, has_position) = (self.length()?, self.length()? != 0);
        self.skip_lengths(has_position.into())?;
        (0..count).try_for_each(|_| match (self.length()?, self.length()?) {
            (_, 0 | 3) => self.string().map(drop),
            (_, 1 | 2) => self.array::<8>().map(drop),
            _ => Err(Error::Corrupt("an array element has an unknown tag")),
        })
    }

    fn list_node(&mut self) -> Result<Vec<Vec<u8>>, Error> {
        match self.length()? {
            1 => Ok(vec![self.string()?]),
            2 => self.packed(listpack),
            _ => Err(Error::Corrupt("a list node has an unknown container")),
        }
    }

    fn text_score(&mut self) -> Result<f64, Error> {
        match self.byte()? {
            253 => Ok(f64::NAN),
            254 => Ok(f64::INFINITY),
            255 => Ok(f64::NEG_INFINITY),
            length => Ok(number(&self.bytes(length.into())?).unwrap_or(f64::NAN)),
        }
    }

    /// The expiry is stored as one more than its distance from the hash's earliest one, or as 0.
    fn field_after(&mut self, earliest_ms: u64) -> Result<Field, Error> {
        let expires_ms = self.length()?.checked_sub(1).map(|later| later.saturating_add(earliest_ms));
        Ok(Field { name: self.string()?, value: self.string()?, expires_ms })
    }

    /// Reads a module's data, in which each item names its own type. Anything but a JSON document is an inner error.
    pub(crate) fn module_value(&mut self) -> Result<Result<Value, Error>, Error> {
        const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
        let id = self.length()?;
        let name = || -> String { (0..9).map(|at| char::from(LETTERS[(id >> (58 - 6 * at)) as usize & 63])).collect() };
        // The versions 2 and 3 begin with the document's text, and version 4 with its CBOR.
        Ok(match self.module_items()? {
            Some(text) if (JSON_ID - 1..=JSON_ID).contains(&id) => Ok(Value::Json(text)),
            Some(cbor) if id == JSON_ID + 1 => crate::cbor::to_json(&cbor, JSON_BYTES_MAX).map(Value::Json),
            _ if id >> 10 == JSON_ID >> 10 => {
                Err(Error::Module(name() + &format!(" of encoding version {}", id & 1023)))
            }
            _ => Err(Error::Module(name())),
        })
    }

    /// Reads all items, and returns the first string.
    fn module_items(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let mut first = None;
        loop {
            match self.length()? {
                MODULE_END => return Ok(first),
                1 | 2 => self.length().map(drop)?,
                3 => self.array::<4>().map(drop)?,
                4 => self.array::<8>().map(drop)?,
                MODULE_STRING => first = first.or(Some(self.string()?)),
                _ => return Err(Error::Corrupt("a module's data has an unknown item")),
            }
        }
    }
}

pub(crate) fn number<T: FromStr>(text: &[u8]) -> Result<T, Error> {
    let number = std::str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    number.ok_or(Error::Corrupt("a number is invalid"))
}

fn joined(nodes: Vec<Vec<Vec<u8>>>) -> Value {
    Value::List(nodes.into_iter().flatten().collect())
}

fn scored([member, score]: [Vec<u8>; 2]) -> Result<(Vec<u8>, f64), Error> {
    Ok((member, number(&score)?))
}

fn lasting([name, value]: [Vec<u8>; 2]) -> Result<Field, Error> {
    Ok(Field { name, value, expires_ms: None })
}

fn expiring([name, value, at_ms]: [Vec<u8>; 3]) -> Result<Field, Error> {
    Ok(Field { name, value, expires_ms: Some(number(&at_ms)?).filter(|&at_ms| at_ms > 0) })
}
