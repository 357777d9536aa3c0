//! `numeric`: decimal numbers that keep their scale. Those of up to 18 digits need no allocation.

mod powers;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use bigdecimal::num_bigint::BigInt;
use bigdecimal::{Signed, ToPrimitive};

use crate::text::{invalid_input, trimmed};
use crate::{Error, Result, Type};

/// The most digits after the point.
pub(crate) const SCALE_MAX: i32 = 16383;
/// The most digits before the point.
const WHOLE_DIGITS_MAX: i32 = 131_072;

/// A decimal number, an infinity or NaN. Comparison ignores the scale, and puts NaN last.
#[derive(Clone, Debug)]
pub struct Numeric(pub(crate) Form);

/// A finite number is its coefficient divided by ten to the power of its scale.
#[derive(Clone, Debug)]
pub(crate) enum Form {
    Small(i64, i32),
    /// Only for coefficients that do not fit `Small`.
    Big(Arc<BigInt>, i32),
    /// An infinity or NaN. They follow the rules of floats.
    Special(f64),
}

#[derive(Clone, Copy)]
pub(crate) enum Rounding {
    HalfAway,
    TowardZero,
    Floor,
    Ceiling,
}

impl Rounding {
    /// Divides by a positive number.
    fn divide<T: Signed + Clone + PartialOrd>(self, dividend: T, divisor: T) -> T {
        let quotient = dividend.clone() / divisor.clone();
        let rest = dividend - quotient.clone() * divisor.clone();
        let away = match self {
            Rounding::HalfAway => rest.abs() >= divisor - rest.abs(),
            Rounding::TowardZero => false,
            Rounding::Floor => rest.is_negative(),
            Rounding::Ceiling => rest.is_positive(),
        };
        if away { quotient + rest.signum() } else { quotient }
    }
}

fn ten_to(power: i32) -> BigInt {
    BigInt::from(10).pow(power.unsigned_abs())
}

/// `coefficient * 10^digits`, if that fits.
#[inline]
fn shifted(coefficient: i64, digits: i32) -> Option<i128> {
    match digits {
        0 => Some(coefficient.into()),
        _ => 10i128.checked_pow(u32::try_from(digits).ok()?)?.checked_mul(coefficient.into()),
    }
}

fn overflow() -> Error {
    error!(NUMERIC_VALUE_OUT_OF_RANGE, "value overflows numeric format")
}

pub(crate) fn division_by_zero() -> Error {
    error!(DIVISION_BY_ZERO, "division by zero")
}

/// The scale of an inexact result whose first digit is near `10^magnitude`: 16 significant digits or more.
fn inexact_scale(magnitude: i32, operand_scale: i32) -> i32 {
    (16 - magnitude).max(operand_scale).clamp(0, 1000)
}

impl Numeric {
    pub(crate) const ZERO: Numeric = Numeric(Form::Small(0, 0));
    pub(crate) const ONE: Numeric = Numeric(Form::Small(1, 0));
    pub(crate) const NAN: Numeric = Numeric(Form::Special(f64::NAN));

    #[inline]
    pub(crate) fn new(coefficient: i128, scale: i32) -> Numeric {
        Numeric(match i64::try_from(coefficient) {
            Ok(small) => Form::Small(small, scale),
            Err(_) => Form::Big(Arc::new(coefficient.into()), scale),
        })
    }

    /// A negative `scale` appends zeros.
    pub(crate) fn from_big(coefficient: BigInt, scale: i32) -> Result<Numeric> {
        if scale < 0 {
            return Numeric::from_big(coefficient * ten_to(scale), 0);
        }
        if let Some(small) = coefficient.to_i64() {
            return Ok(Numeric(Form::Small(small, scale)));
        }
        let digits_max = WHOLE_DIGITS_MAX + scale;
        if coefficient.bits() > 3 * digits_max as u64 && coefficient.abs() >= ten_to(digits_max) {
            return Err(overflow());
        }
        Ok(Numeric(Form::Big(Arc::new(coefficient), scale)))
    }

    /// The result of an operation on [`Numeric::stand_in`]s: a small integer, an infinity or NaN.
    pub(crate) fn special(float: f64) -> Numeric {
        Numeric(if float.is_finite() { Form::Small(float as i64, 0) } else { Form::Special(float) })
    }

    /// The sign of a finite number, which is all that matters when it meets an infinity or NaN.
    pub(crate) fn stand_in(&self) -> f64 {
        match &self.0 {
            Form::Small(coefficient, _) => coefficient.signum() as f64,
            Form::Big(coefficient, _) if coefficient.is_negative() => -1.0,
            Form::Big(..) => 1.0,
            Form::Special(float) => *float,
        }
    }

    pub(crate) fn parse(input: &str) -> Result<Numeric> {
        let invalid = || invalid_input(Type::NUMERIC, input);
        let text = trimmed(input);
        let sign = if text.starts_with('-') { -1 } else { 1 };
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        if unsigned.starts_with(['i', 'I']) || text.starts_with(['n', 'N']) {
            return text.parse().map(Numeric::special).map_err(|_| invalid());
        }
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let exponent: i64 = exponent.parse().map_err(|_| invalid())?;
        let digits = whole.trim_start_matches('0').bytes().chain(fraction.bytes());
        if whole.len() + fraction.len() == 0 || !digits.clone().all(|digit| digit.is_ascii_digit()) {
            return Err(invalid());
        }
        let (count, scale) = (digits.clone().count() as i64, (fraction.len() as i64).saturating_sub(exponent));
        if scale > SCALE_MAX.into() || count.saturating_sub(scale) > WHOLE_DIGITS_MAX.into() {
            return Err(overflow());
        }
        if count <= 18 && scale >= 0 {
            let coefficient = digits.fold(0, |sum, digit| sum * 10 + i64::from(digit - b'0'));
            return Ok(Numeric(Form::Small(sign * coefficient, scale as i32)));
        }
        let coefficient = BigInt::parse_bytes(&digits.collect::<Vec<_>>(), 10).unwrap_or_default();
        Numeric::from_big(coefficient * sign, scale as i32)
    }

    /// Keeps the given number of significant digits.
    pub(crate) fn from_float(float: f64, digits: usize) -> Result<Numeric> {
        Numeric::parse(&format!("{float:.*e}", digits - 1))?.trim_scale()
    }

    /// The nearest float.
    pub fn to_f64(&self) -> f64 {
        match self.0 {
            Form::Small(coefficient, scale @ 0..=15) if coefficient.unsigned_abs() < 1 << 53 => {
                coefficient as f64 / 10i64.pow(scale as u32) as f64
            }
            _ => self.to_string().parse().unwrap_or(f64::NAN),
        }
    }

    /// The nearest integer, if it fits.
    pub fn to_i64(&self) -> Option<i64> {
        match self.round(0, Rounding::HalfAway).ok()?.0 {
            Form::Small(integer, _) => Some(integer),
            _ => None,
        }
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        if let Form::Big(coefficient, _) = &self.0 { 48 + coefficient.bits() as usize / 8 } else { 0 }
    }

    pub(crate) fn is_finite(&self) -> bool {
        !matches!(self.0, Form::Special(_))
    }

    pub(crate) fn is_nan(&self) -> bool {
        self.stand_in().is_nan()
    }

    pub(crate) fn is_zero(&self) -> bool {
        matches!(self.0, Form::Small(0, _))
    }

    pub(crate) fn is_negative(&self) -> bool {
        self.stand_in() < 0.0
    }

    #[inline]
    pub(crate) fn scale(&self) -> i32 {
        match self.0 {
            Form::Small(_, scale) | Form::Big(_, scale) => scale,
            Form::Special(_) => 0,
        }
    }

    fn coefficient(&self) -> Cow<'_, BigInt> {
        match &self.0 {
            Form::Small(coefficient, _) => Cow::Owned((*coefficient).into()),
            Form::Big(coefficient, _) => Cow::Borrowed(coefficient),
            Form::Special(_) => Cow::default(),
        }
    }

    /// The coefficient at a scale that is not below the number's own.
    fn big_at(&self, scale: i32) -> BigInt {
        &*self.coefficient() * ten_to(scale - self.scale())
    }

    #[inline]
    fn small_at(&self, scale: i32) -> Option<i128> {
        if let Form::Small(coefficient, own) = self.0 { shifted(coefficient, scale - own) } else { None }
    }

    /// The digits of the coefficient, without the sign.
    pub(crate) fn digits(&self) -> String {
        match self.0 {
            Form::Small(coefficient, _) => coefficient.unsigned_abs().to_string(),
            _ => self.coefficient().magnitude().to_string(),
        }
    }

    /// The power of ten of the first digit, and the first four digits. Both are 0 for zero.
    pub(crate) fn leading(&self) -> (i32, u64) {
        let (count, first) = match self.0 {
            Form::Small(0, _) | Form::Special(_) => return (0, 0),
            Form::Small(coefficient, _) => {
                let (size, log) = (coefficient.unsigned_abs(), coefficient.unsigned_abs().ilog10());
                (log as i32 + 1, if log < 3 { size * 10u64.pow(3 - log) } else { size / 10u64.pow(log - 3) })
            }
            Form::Big(..) => {
                let digits = self.digits();
                (digits.len() as i32, digits[..4].parse().unwrap_or(0))
            }
        };
        (count - 1 - self.scale(), first)
    }

    /// The position and value of the first digit in base 10,000, from which PostgreSQL derives scales.
    fn leading_group(&self) -> (i32, u64) {
        let (magnitude, first) = self.leading();
        (magnitude.div_euclid(4), first / 10u64.pow(3 - magnitude.rem_euclid(4) as u32))
    }

    pub(crate) fn negated(&self) -> Numeric {
        match &self.0 {
            Form::Small(coefficient, scale) => Numeric::new(-i128::from(*coefficient), *scale),
            Form::Big(coefficient, scale) => match coefficient.to_i128().and_then(i128::checked_neg) {
                Some(negated) => Numeric::new(negated, *scale),
                None => Numeric(Form::Big(Arc::new(-&**coefficient), *scale)),
            },
            Form::Special(float) => Numeric::special(-float),
        }
    }

    pub(crate) fn abs(&self) -> Numeric {
        if self.is_negative() { self.negated() } else { self.clone() }
    }

    pub(crate) fn plus(&self, other: &Numeric) -> Result<Numeric> {
        let scale = self.scale().max(other.scale());
        match self.small_at(scale).zip(other.small_at(scale)).and_then(|(a, b)| a.checked_add(b)) {
            Some(sum) => Ok(Numeric::new(sum, scale)),
            None if self.is_finite() && other.is_finite() => {
                Numeric::from_big(self.big_at(scale) + other.big_at(scale), scale)
            }
            None => Ok(Numeric::special(self.stand_in() + other.stand_in())),
        }
    }

    pub(crate) fn minus(&self, other: &Numeric) -> Result<Numeric> {
        self.plus(&other.negated())
    }

    pub(crate) fn times(&self, other: &Numeric) -> Result<Numeric> {
        let scale = self.scale() + other.scale();
        let product = match (&self.0, &other.0) {
            (Form::Small(a, _), Form::Small(b, _)) => Numeric::new(i128::from(*a) * i128::from(*b), scale),
            (Form::Special(_), _) | (_, Form::Special(_)) => Numeric::special(self.stand_in() * other.stand_in()),
            _ => Numeric::from_big(&*self.coefficient() * &*other.coefficient(), scale)?,
        };
        if scale > SCALE_MAX { product.round(SCALE_MAX, Rounding::HalfAway) } else { Ok(product) }
    }

    pub(crate) fn divide(&self, other: &Numeric) -> Result<Numeric> {
        let ((weight, first), (other_weight, other_first)) = (self.leading_group(), other.leading_group());
        let weight = weight - other_weight - i32::from(first <= other_first);
        self.divide_to(other, inexact_scale(4 * weight, self.scale().max(other.scale())), Rounding::HalfAway)
    }

    pub(crate) fn divide_to(&self, other: &Numeric, scale: i32, rounding: Rounding) -> Result<Numeric> {
        if other.is_zero() && !self.is_nan() {
            return Err(division_by_zero());
        } else if !self.is_finite() || !other.is_finite() {
            return Ok(Numeric::special(self.stand_in() / other.stand_in()));
        } else if other.is_negative() {
            return self.negated().divide_to(&other.negated(), scale, rounding);
        }
        let at = other.scale().max(self.scale() - scale);
        match self.small_at(at + scale).zip(other.small_at(at)) {
            Some((a, b)) if scale >= 0 => Ok(Numeric::new(rounding.divide(a, b), scale)),
            _ => Numeric::from_big(rounding.divide(self.big_at(at + scale), other.big_at(at)), scale),
        }
    }

    pub(crate) fn modulo(&self, other: &Numeric) -> Result<Numeric> {
        if self.is_finite() && other.stand_in().is_infinite() {
            return Ok(self.clone());
        }
        self.minus(&self.divide_to(other, 0, Rounding::TowardZero)?.times(other)?)
    }

    pub(crate) fn round(&self, scale: i32, rounding: Rounding) -> Result<Numeric> {
        if scale == self.scale() {
            return Ok(self.clone());
        }
        self.divide_to(&Numeric::ONE, scale.clamp(-WHOLE_DIGITS_MAX - 1, SCALE_MAX), rounding)
    }

    /// Removes the zeros at the end of the fraction.
    pub(crate) fn trim_scale(&self) -> Result<Numeric> {
        if let Form::Small(mut coefficient, mut scale) = self.0 {
            while scale > 0 && coefficient % 10 == 0 {
                (coefficient, scale) = (coefficient / 10, scale - 1);
            }
            return Ok(Numeric(Form::Small(coefficient, scale)));
        }
        let zeros = self.digits().bytes().rev().take_while(|digit| *digit == b'0').count() as i32;
        self.round((self.scale() - zeros).max(0), Rounding::TowardZero)
    }
}

impl From<i64> for Numeric {
    fn from(integer: i64) -> Numeric {
        Numeric(Form::Small(integer, 0))
    }
}

impl Default for Numeric {
    fn default() -> Numeric {
        Numeric::ZERO
    }
}

impl fmt::Display for Numeric {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let sign = if self.is_negative() { "-" } else { "" };
        let (digits, scale) = (self.digits(), self.scale() as usize);
        match digits.split_at(digits.len().saturating_sub(scale)) {
            _ if self.is_nan() => f.write_str("NaN"),
            _ if !self.is_finite() => write!(f, "{sign}Infinity"),
            (whole, "") => write!(f, "{sign}{whole}"),
            ("", fraction) => write!(f, "{sign}0.{fraction:0>scale$}"),
            (whole, fraction) => write!(f, "{sign}{whole}.{fraction}"),
        }
    }
}

impl Ord for Numeric {
    fn cmp(&self, other: &Numeric) -> Ordering {
        let scale = self.scale().max(other.scale());
        let class = |number: &Numeric| crate::value::sortable_float(number.stand_in());
        match self.small_at(scale).zip(other.small_at(scale)) {
            Some((a, b)) => a.cmp(&b),
            None => class(self).cmp(&class(other)).then_with(|| self.big_at(scale).cmp(&other.big_at(scale))),
        }
    }
}

impl PartialOrd for Numeric {
    fn partial_cmp(&self, other: &Numeric) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Numeric {
    fn eq(&self, other: &Numeric) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Numeric {}

impl Hash for Numeric {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self.trim_scale().unwrap_or_default().0 {
            Form::Small(coefficient, scale) => (coefficient, scale).hash(state),
            Form::Big(coefficient, scale) => (coefficient, scale).hash(state),
            Form::Special(float) => float.is_nan().hash(state),
        }
    }
}
