//! The binary forms of values in PostgreSQL's protocol.

use crate::array::{check_dimensions, shaped};
use crate::numeric::{Rounding, SCALE_MAX};
use crate::text::{char_from_byte, char_to_byte};
use crate::{
    Dimension, Encoding, Environment, Error, Inet, Interval, Numeric, Result, TimeTz, Type, TypeKind, Value, time,
};

const NEGATIVE: u16 = 0x4000;
const NAN: u16 = 0xc000;
const INFINITY: u16 = 0xd000;
const NEGATIVE_INFINITY: u16 = 0xf000;
const JSONB_VERSION: u8 = 1;

pub(crate) fn invalid(ty: Type) -> Error {
    error!(INVALID_BINARY_REPRESENTATION, "incorrect binary data format for type {ty}")
}

impl Value {
    /// Reads the binary form.
    pub fn from_binary(bytes: &[u8], ty: Type, env: &dyn Environment) -> Result<Value> {
        let mut reader = Reader(bytes);
        let value = reader.value(ty, env)?;
        if reader.0.is_empty() { Ok(value) } else { Err(invalid(ty)) }
    }

    /// Appends the binary form, which is empty for NULL.
    pub fn write_binary(&self, ty: Type, env: &dyn Environment, out: &mut Vec<u8>) -> Result<()> {
        if let Some(form) = ty.form().filter(|_| !self.is_null()) {
            return (form.write)(self, ty, env, out);
        }
        match self {
            Value::Null => {}
            Value::Bool(truth) => out.push((*truth).into()),
            Value::Int(_) if ty.kind() == TypeKind::Enum => self.write_client_text(ty, env, out)?,
            Value::Int(id) if ty == Type::TID && id >> 48 != 0 => {
                return Err(Error::unsupported("the binary form of this tid").with_hint("Cast it to text."));
            }
            Value::Int(integer) => {
                out.extend_from_slice(&integer.to_be_bytes()[8 - ty.length().clamp(2, 8) as usize..])
            }
            Value::Float(float) if ty == Type::FLOAT4 => out.extend((*float as f32).to_be_bytes()),
            Value::Float(float) => out.extend(float.to_be_bytes()),
            Value::Numeric(number) => write_numeric(number, out),
            Value::Text(text) if ty == Type::CHAR => out.push(char_to_byte(text)),
            Value::Text(text) | Value::Padded(text) | Value::Folded(text) => {
                out.extend_from_slice(&env.style().encoding.encode(text)?)
            }
            Value::Bytes(bytes) => out.extend_from_slice(bytes),
            Value::Uuid(bytes) => out.extend(bytes),
            Value::Date(days) => out.extend(days.to_be_bytes()),
            Value::Time(micros) | Value::Timestamp(micros) => out.extend(micros.to_be_bytes()),
            Value::TimeTz(time) => {
                out.extend(time.micros.to_be_bytes().into_iter().chain((-time.offset).to_be_bytes()))
            }
            Value::Interval(Interval { months, days, micros }) => {
                out.extend(micros.to_be_bytes().into_iter().chain(days.to_be_bytes()).chain(months.to_be_bytes()));
            }
            Value::Inet(inet) => {
                out.extend([
                    if inet.width == 32 { 2 } else { 3 },
                    inet.prefix,
                    (ty == Type::CIDR).into(),
                    inet.width / 8,
                ]);
                out.extend(inet.octets());
            }
            Value::Jsonb(_) => {
                out.push(JSONB_VERSION);
                self.write_client_text(ty, env, out)?;
            }
            Value::Array(array) => {
                let (element, dimensions) = (ty.element().unwrap_or(ty), array.dimensions());
                let header =
                    [dimensions.len() as i32, array.items.iter().any(Value::is_null).into(), element.oid() as i32];
                let bounds = dimensions.iter().flat_map(|it| [it.length as i32, it.lower]);
                out.extend(header.into_iter().chain(bounds).flat_map(i32::to_be_bytes));
                array.items.iter().try_for_each(|item| item.write_with_length(element, env, out))?;
            }
            Value::Record(record) => {
                out.extend((record.values.len() as i32).to_be_bytes());
                for (value, (_, ty)) in record.values.iter().zip(record.fields.iter()) {
                    out.extend(ty.oid().to_be_bytes());
                    value.write_with_length(*ty, env, out)?;
                }
            }
        }
        Ok(())
    }

    /// Appends the text form in the client's encoding.
    #[inline]
    pub fn write_client_text(&self, ty: Type, env: &dyn Environment, out: &mut Vec<u8>) -> Result<()> {
        let start = out.len();
        self.write_text(ty, env, out)?;
        env.style().encoding.encode_from(start, out)
    }

    pub(crate) fn write_with_length(&self, ty: Type, env: &dyn Environment, out: &mut Vec<u8>) -> Result<()> {
        let start = out.len() + 4;
        out.extend([0; 4]);
        self.write_binary(ty, env, out)?;
        let length = if self.is_null() { -1 } else { (out.len() - start) as i32 };
        out[start - 4..start].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }
}

/// The count of digits in base 10,000, the position of the first, the sign, the scale, and the digits.
fn write_numeric(number: &Numeric, out: &mut Vec<u8>) {
    let magnitude = number.leading().0;
    let digits = "0".repeat(3 - magnitude.rem_euclid(4) as usize) + &number.digits();
    let groups = digits.trim_end_matches('0').as_bytes().chunks(4);
    let sign = match (number.is_finite(), number.is_negative()) {
        _ if number.is_nan() => NAN,
        (true, false) => 0,
        (true, true) => NEGATIVE,
        (false, false) => INFINITY,
        (false, true) => NEGATIVE_INFINITY,
    };
    let header = [groups.len() as u16, magnitude.div_euclid(4) as u16, sign, number.scale() as u16];
    let groups = groups
        .map(|group| group.iter().zip([1000, 100, 10, 1]).map(|(digit, unit)| u16::from(digit - b'0') * unit).sum());
    out.extend(header.into_iter().chain(groups).flat_map(u16::to_be_bytes));
}

pub(crate) struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn take<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (first, rest) = self
            .0
            .split_first_chunk()
            .ok_or_else(|| error!(PROTOCOL_VIOLATION, "insufficient data left in message"))?;
        self.0 = rest;
        Ok(*first)
    }

    pub(crate) fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.0)
    }

    pub(crate) fn u16(&mut self) -> Result<u16> {
        self.take().map(u16::from_be_bytes)
    }

    pub(crate) fn i32(&mut self) -> Result<i32> {
        self.take().map(i32::from_be_bytes)
    }

    pub(crate) fn i64(&mut self) -> Result<i64> {
        self.take().map(i64::from_be_bytes)
    }

    /// A text that is not empty, and the zero byte after it.
    pub(crate) fn terminated_text(&mut self, ty: Type, encoding: Encoding) -> Result<String> {
        let end = self.0.iter().position(|byte| *byte == 0).filter(|end| *end > 0).ok_or_else(|| invalid(ty))?;
        let text = encoding.decode(&self.0[..end])?.into_owned();
        self.0 = &self.0[end + 1..];
        Ok(text)
    }

    fn time(&mut self) -> Result<i64> {
        Some(self.i64()?).filter(|micros| (0..=time::DAY).contains(micros)).ok_or_else(|| time::out_of_range("time"))
    }

    fn value(&mut self, ty: Type, env: &dyn Environment) -> Result<Value> {
        if let Some(form) = ty.form() {
            return (form.read)(self, ty, env);
        }
        Ok(match ty {
            Type::BOOL => (self.take()? != [0]).into(),
            Type::CHAR => char_from_byte(self.take::<1>()?[0]),
            Type::INT2 => (self.u16()? as i16).into(),
            Type::INT4 => self.i32()?.into(),
            Type::INT8 | Type::XID8 => self.i64()?.into(),
            Type::TID => (i64::from(self.i32()? as u32) << 16 | i64::from(self.u16()?)).into(),
            Type::FLOAT4 => f64::from(f32::from_be_bytes(self.take()?)).into(),
            Type::FLOAT8 => f64::from_be_bytes(self.take()?).into(),
            Type::NUMERIC => self.numeric()?.into(),
            Type::BYTEA => self.rest().into(),
            Type::UUID => Value::Uuid(self.take()?),
            Type::DATE => match self.i32()? {
                days if time::is_finite_date(days) => Value::Date(time::date(days.into())?),
                infinity => Value::Date(infinity),
            },
            Type::TIME => Value::Time(self.time()?),
            Type::TIMETZ => TimeTz { micros: self.time()?, offset: self.i32()?.saturating_neg() }.checked()?,
            Type::TIMESTAMP | Type::TIMESTAMPTZ => time::checked(self.i64()?)?,
            Type::INTERVAL => Interval { micros: self.i64()?, days: self.i32()?, months: self.i32()? }.into(),
            Type::INET | Type::CIDR => {
                let ([family, prefix, _, length], octets) = (self.take()?, self.rest());
                let inet = Inet::new(octets, prefix)
                    .filter(|_| matches!((family, length, octets.len()), (2, 4, 4) | (3, 16, 16)));
                inet.filter(|inet| ty == Type::INET || inet.is_network()).ok_or_else(|| invalid(ty))?.into()
            }
            Type::JSONB if self.take()? != [JSONB_VERSION] => return Err(invalid(ty)),
            Type::NAME if env.style().encoding.decode(self.0)?.len() > 63 => {
                bail!(NAME_TOO_LONG, "identifier too long")
            }
            Type::RECORD => return Err(Error::unsupported("input of anonymous composite types")),
            _ if ty.kind() == TypeKind::Composite => self.record(ty, env)?,
            _ if ty.is_reg() || matches!(ty, Type::OID | Type::XID) => (self.i32()? as u32).into(),
            _ => match ty.element() {
                Some(element) if ty.is_array() => self.array(element, env)?,
                Some(element) => match self.array(element, env)? {
                    Value::Array(vector) if !vector.items.contains(&Value::Null) => {
                        Value::array_from(0, vector.items.clone())
                    }
                    _ => return Err(invalid(ty)),
                },
                None => Value::from_text(&env.style().encoding.decode(self.rest())?, ty, env)?,
            },
        })
    }

    fn numeric(&mut self) -> Result<Numeric> {
        let (count, weight, sign, scale) = (self.u16()?, self.u16()? as i16, self.u16()?, i32::from(self.u16()?));
        let mut text = match sign {
            0 if scale <= SCALE_MAX => "0".to_owned(),
            NEGATIVE if scale <= SCALE_MAX => "-0".to_owned(),
            NAN => return Ok(Numeric::NAN),
            INFINITY => return Ok(Numeric::special(f64::INFINITY)),
            NEGATIVE_INFINITY => return Ok(Numeric::special(f64::NEG_INFINITY)),
            _ => return Err(invalid(Type::NUMERIC)),
        };
        for _ in 0..count {
            let group = Some(self.u16()?).filter(|group| *group < 10000).ok_or_else(|| invalid(Type::NUMERIC))?;
            text += &format!("{group:04}");
        }
        let exponent = 4 * (i32::from(weight) + 1 - i32::from(count));
        let hidden = (-exponent - scale).max(0);
        text.truncate(text.len() - hidden.min(4 * i32::from(count)) as usize);
        Numeric::parse(&format!("{text}e{}", exponent + hidden))?.round(scale, Rounding::TowardZero)
    }

    fn array(&mut self, element: Type, env: &dyn Environment) -> Result<Value> {
        let (dimensions, flags, oid) = (self.i32()?, self.i32()?, self.i32()? as u32);
        if oid != element.oid() && oid < crate::FIRST_USER_OID {
            bail!(DATATYPE_MISMATCH, "binary data has array element type {oid} instead of expected {}", element.oid());
        }
        if dimensions < 0 || !matches!(flags, 0 | 1) {
            return Err(invalid(element.array()));
        }
        check_dimensions(dimensions as usize)?;
        let bounds = (0..dimensions).map(|_| Ok(Dimension { length: self.i32()? as u32 as usize, lower: self.i32()? }));
        let bounds: Vec<_> = bounds.collect::<Result<_>>()?;
        let Some((first, inner)) = bounds.split_first() else { return Ok(Value::array(Vec::new())) };
        let count = inner.iter().fold(first.length, |product, it| product.saturating_mul(it.length));
        shaped(first.lower.into(), inner, (0..count).map(|_| self.with_length(element, env)))
    }

    fn record(&mut self, ty: Type, env: &dyn Environment) -> Result<Value> {
        let (fields, count) = (env.fields(ty)?, self.i32()?);
        if count as usize != fields.len() {
            bail!(DATATYPE_MISMATCH, "wrong number of columns: {count}, expected {}", fields.len());
        }
        let values = fields.iter().map(|(_, ty)| match self.i32()? as u32 {
            oid @ ..crate::FIRST_USER_OID if oid != ty.oid() => {
                bail!(DATATYPE_MISMATCH, "binary data has type {oid} instead of expected {}", ty.oid())
            }
            _ => self.with_length(*ty, env),
        });
        Value::record(fields.clone(), values.collect::<Result<_>>()?)
    }

    pub(crate) fn with_length(&mut self, ty: Type, env: &dyn Environment) -> Result<Value> {
        match self.i32()? {
            -1 => Ok(Value::Null),
            length => Value::from_binary(self.0.split_off(..length as usize).ok_or_else(|| invalid(ty))?, ty, env),
        }
    }
}
