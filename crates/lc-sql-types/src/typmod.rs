//! Type modifiers, such as the 10 of `varchar(10)`, packed as PostgreSQL's clients expect. -1 means none.

use crate::numeric::Rounding;
use crate::time::fields::Field;
use crate::time::round_micros;
use crate::value::unpadded;
use crate::{Environment, Interval, Numeric, Result, TimeTz, Type, Value};

/// Added to the modifiers of strings and numerics.
const BIAS: i32 = 4;
const LENGTH_MAX: i32 = 10 << 20;
/// An interval's modifier has its fields in the upper half, and its precision in the lower.
const ALL_FIELDS: i32 = 0x7fff;
const ANY_PRECISION: i32 = 0xffff;
const FIELD_BITS: [(&str, i32); 6] =
    [("year", 2), ("month", 1), ("day", 3), ("hour", 10), ("minute", 11), ("second", 12)];

/// True for all fields, and for a run such as `day to minute`.
fn is_field_mask(mask: i32) -> bool {
    let mut runs = (1..=4).flat_map(|length| FIELD_BITS[..2].windows(length).chain(FIELD_BITS[2..].windows(length)));
    mask == ALL_FIELDS || runs.any(|run| run.iter().map(|(_, bit)| 1 << bit).sum::<i32>() == mask)
}

fn field_names(typmod: i32) -> Option<(&'static str, &'static str)> {
    let mut fields =
        FIELD_BITS.iter().filter(|(_, bit)| typmod >= 0 && typmod >> 16 != ALL_FIELDS && typmod >> 16 >> bit & 1 == 1);
    Some((fields.clone().next()?.0, fields.next_back()?.0))
}

fn fields(typmod: i32) -> Option<(Field, Field)> {
    field_names(typmod).and_then(|(first, last)| Field::parse(first).zip(Field::parse(last)))
}

/// The scale is a signed number of 11 bits.
fn precision_and_scale(typmod: i32) -> (i32, i32) {
    ((typmod - BIAS) >> 16, (typmod - BIAS) << 21 >> 21)
}

impl Type {
    fn has_seconds(self) -> bool {
        matches!(self, Type::TIME | Type::TIMETZ | Type::TIMESTAMP | Type::TIMESTAMPTZ | Type::INTERVAL)
    }

    /// Checks and packs the numbers after a type's name. An interval's start with the mask of its fields.
    pub fn typmod(self, modifiers: &[i32]) -> Result<i32> {
        Ok(match (self.base(), modifiers) {
            (_, []) => -1,
            (Type::VARCHAR | Type::BPCHAR, [length @ 1..=LENGTH_MAX]) => length + BIAS,
            (Type::BIT | Type::VARBIT, [length @ 1..=LENGTH_MAX]) => *length,
            (Type::VARCHAR | Type::BPCHAR | Type::BIT | Type::VARBIT, _) => {
                bail!(INVALID_PARAMETER_VALUE, "length for type {self} must be between 1 and {LENGTH_MAX}")
            }
            (Type::NUMERIC, [precision]) => self.typmod(&[*precision, 0])?,
            (Type::NUMERIC, [precision @ 1..=1000, scale @ -1000..=1000]) => (precision << 16 | scale & 0x7ff) + BIAS,
            (Type::NUMERIC, _) => {
                bail!(INVALID_PARAMETER_VALUE, "NUMERIC takes a precision of 1 to 1000 and a scale of -1000 to 1000")
            }
            (Type::INTERVAL, [ALL_FIELDS]) => -1,
            (Type::INTERVAL, [mask]) if is_field_mask(*mask) => mask << 16 | ANY_PRECISION,
            (Type::INTERVAL, [mask, digits @ (0..)]) if is_field_mask(*mask) => mask << 16 | digits.min(&6),
            (ty, [digits @ (0..)]) if ty.has_seconds() && ty != Type::INTERVAL => *digits.min(&6),
            (ty, _) if ty.has_seconds() => bail!(INVALID_PARAMETER_VALUE, "invalid type modifier"),
            _ => bail!(SYNTAX_ERROR, "type modifier is not allowed for type \"{}\"", self.name()),
        })
    }

    /// The length, or the precision and scale, that a modifier holds.
    pub fn modifiers(self, typmod: i32) -> Vec<i32> {
        match self.base() {
            Type::VARCHAR | Type::BPCHAR if typmod > BIAS => vec![typmod - BIAS],
            Type::BIT | Type::VARBIT if typmod > 0 => vec![typmod],
            Type::NUMERIC if typmod >= BIAS => <[i32; 2]>::from(precision_and_scale(typmod)).to_vec(),
            ty if ty.has_seconds() && typmod >= 0 && typmod & 0xffff != ANY_PRECISION => vec![typmod & 0xffff],
            _ => Vec::new(),
        }
    }

    /// What `format_type` returns for a built-in type.
    pub fn format(self, typmod: i32) -> String {
        let numbers: Vec<String> = self.modifiers(typmod).iter().map(i32::to_string).collect();
        let numbers = if numbers.is_empty() { String::new() } else { format!("({})", numbers.join(",")) };
        let mut name = match (self.base(), field_names(typmod)) {
            (Type::BPCHAR, _) if typmod < 0 => "bpchar".to_owned(),
            // Without quotes, it would mean `bit(1)`.
            (Type::BIT, _) if typmod < 0 => "\"bit\"".to_owned(),
            (Type::INTERVAL, Some((first, last))) if first == last => format!("interval {first}"),
            (Type::INTERVAL, Some((first, last))) => format!("interval {first} to {last}"),
            (base, _) => base.to_string(),
        };
        name.insert_str(name.find(" with").unwrap_or(name.len()), &numbers);
        name + if self.is_array() { "[]" } else { "" }
    }
}

impl Value {
    /// Reads the text form of a column's value. The fields of an interval affect what the text means.
    pub fn from_text_with(text: &str, ty: Type, typmod: i32, env: &dyn Environment) -> Result<Value> {
        let value = if ty == Type::INTERVAL {
            Interval::parse(text, fields(typmod))?.into()
        } else {
            Value::from_text(text, ty, env)?
        };
        value.apply_typmod(ty, typmod, false)
    }

    /// Rounds or pads the value. A string that is too long is cut by an `explicit` cast, and is an error otherwise.
    pub fn apply_typmod(self, ty: Type, typmod: i32, explicit: bool) -> Result<Value> {
        let length = usize::try_from(typmod.saturating_sub(BIAS)).unwrap_or(0);
        Ok(match &self {
            _ if typmod < 0 => self,
            Value::Text(text) if ty.category() == 'V' => crate::types::bits::fit(text, ty, typmod as usize, explicit)?,
            Value::Text(text) if text.len() <= length => self,
            Value::Text(text) | Value::Padded(text) => {
                let (count, padded) = (text.chars().count(), ty == Type::BPCHAR);
                let fitted = if count > length {
                    let (kept, cut) = crate::functions::strings::split_chars(text, length as i64);
                    if !explicit && !unpadded(cut).is_empty() {
                        bail!(STRING_DATA_RIGHT_TRUNCATION, "value too long for type {}", ty.format(typmod));
                    }
                    kept.into()
                } else if padded && count < length {
                    [&**text, &" ".repeat(length - count)].concat().into()
                } else {
                    return Ok(self);
                };
                if padded { Value::Padded(fitted) } else { Value::Text(fitted) }
            }
            Value::Numeric(number) => fit_numeric(number, typmod)?.into(),
            Value::Time(micros) => Value::Time(round_micros(*micros, typmod)),
            Value::Timestamp(micros) => Value::Timestamp(round_micros(*micros, typmod)),
            Value::TimeTz(time) => TimeTz { micros: round_micros(time.micros, typmod), ..*time }.into(),
            Value::Interval(interval) => match fields(typmod) {
                Some((_, last)) if last != Field::Second => last.truncate_interval(*interval).into(),
                _ => Interval { micros: round_micros(interval.micros, typmod & 0xffff), ..*interval }.into(),
            },
            Value::Array(array) => array.map(|item| item.apply_typmod(ty.base(), typmod, explicit))?,
            _ => self,
        })
    }
}

fn fit_numeric(number: &Numeric, typmod: i32) -> Result<Numeric> {
    let (precision, scale) = precision_and_scale(typmod);
    let rounded = number.round(scale, Rounding::HalfAway)?;
    let whole = precision - scale;
    if rounded.is_zero() || rounded.is_nan() || (rounded.is_finite() && rounded.leading().0 < whole) {
        return Ok(rounded);
    }
    let detail = format!(
        "A field with precision {precision}, scale {scale} must round to an absolute value less than 10^{whole}."
    );
    Err(error!(NUMERIC_VALUE_OUT_OF_RANGE, "numeric field overflow").with_detail(detail))
}
