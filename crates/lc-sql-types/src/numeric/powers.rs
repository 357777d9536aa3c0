//! Roots, logarithms and powers of `numeric`, with the scales that PostgreSQL gives their results.

use std::f64::consts::{LN_10, LOG10_E};

use bigdecimal::num_bigint::BigInt;
use bigdecimal::{Signed, Zero};

use super::{Numeric, Rounding, WHOLE_DIGITS_MAX, division_by_zero, inexact_scale, overflow, ten_to};
use crate::Result;
use crate::functions::math::{check_logarithm, check_power, check_root};

/// `exp` overflows from this argument on.
const EXPONENT_MAX: f64 = 6000.0;
/// The most digits that a series is summed to, which keeps a call below a second.
const WORKING_DIGITS_MAX: i32 = 6000;

/// Binary fixed-point arithmetic with this many bits after the point.
struct Fixed(u32);

impl Fixed {
    fn with_digits(digits: i32) -> Result<Fixed> {
        if digits > WORKING_DIGITS_MAX { Err(overflow()) } else { Ok(Fixed(digits.max(0) as u32 * 10 / 3 + 128)) }
    }

    fn one(&self) -> BigInt {
        BigInt::from(1) << self.0
    }

    fn to_numeric(&self, fixed: BigInt, scale: i32) -> Result<Numeric> {
        Numeric::from_big(Rounding::HalfAway.divide(fixed * ten_to(scale), self.one()), scale)
    }

    /// `ln(a / b)` by the series of `atanh`, for ratios between a half and two.
    fn ln_ratio(&self, a: BigInt, b: BigInt) -> BigInt {
        let z = ((&a - &b) << self.0) / (a + b);
        let (square, mut term, mut sum, mut n) = ((&z * &z) >> self.0, z.abs(), BigInt::zero(), 1u32);
        while !term.is_zero() {
            sum += &term / n;
            (term, n) = ((term * &square) >> self.0, n + 2);
        }
        sum * z.signum() * 2u32
    }

    fn ln(&self, x: &Numeric) -> BigInt {
        let (a, b) = (x.coefficient().abs(), ten_to(x.scale()));
        let twos = a.bits() as i64 - b.bits() as i64;
        self.ln_ratio(a << (-twos).max(0), b << twos.max(0)) + self.ln_ratio(2.into(), 1.into()) * twos
    }

    /// `exp(x * factor)`, by the Taylor series of a fraction of it and repeated squaring.
    fn exp(&self, x: &Numeric, factor: BigInt) -> BigInt {
        const HALVINGS: u32 = 20;
        let x = &*x.coefficient() * factor / ten_to(x.scale());
        let (small, mut term, mut sum, mut n) = (x.abs() >> HALVINGS, self.one(), BigInt::zero(), 1u32);
        while !term.is_zero() {
            sum += &term;
            (term, n) = (((term * &small) >> self.0) / n, n + 1);
        }
        let power = (0..HALVINGS).fold(sum, |power, _| (&power * &power) >> self.0);
        if x.is_negative() { (self.one() << self.0) / power } else { power }
    }
}

impl Numeric {
    pub(crate) fn sqrt(&self) -> Result<Numeric> {
        self.sqrt_to(inexact_scale(2 * self.leading_group().0 + 1, self.scale()))
    }

    pub(crate) fn sqrt_to(&self, scale: i32) -> Result<Numeric> {
        check_root(self.stand_in())?;
        if !self.is_finite() {
            return Ok(self.clone());
        }
        let working = scale.max(self.scale()) + 1;
        Numeric::from_big(self.big_at(2 * working).sqrt(), working)?.round(scale, Rounding::HalfAway)
    }

    pub(crate) fn exp(&self) -> Result<Numeric> {
        if !self.is_finite() {
            return Ok(Numeric::special(self.stand_in().exp()));
        }
        self.exp_times(self.to_f64(), |magnitude| inexact_scale(magnitude, self.scale()), Fixed::one)
    }

    /// `exp(self * factor)`, where that product is about `estimate`.
    fn exp_times(
        &self,
        estimate: f64,
        scale: impl Fn(i32) -> i32,
        factor: impl Fn(&Fixed) -> BigInt,
    ) -> Result<Numeric> {
        let magnitude = (estimate.max(-EXPONENT_MAX) * LOG10_E) as i32;
        if estimate >= EXPONENT_MAX || estimate.is_nan() {
            return Err(overflow());
        } else if estimate <= -EXPONENT_MAX {
            return Ok(Numeric::new(0, scale(magnitude)));
        }
        let fixed = Fixed::with_digits(scale(magnitude) + magnitude.max(0) + self.leading().0.max(0))?;
        fixed.to_numeric(fixed.exp(self, factor(&fixed)), scale(magnitude))
    }

    /// An estimate of the logarithm of a positive number, and of the power of ten of its first digit.
    fn estimate_ln(&self) -> Result<(f64, i32)> {
        let excess = self.minus(&Numeric::ONE)?;
        if excess.abs() <= Numeric::new(1, 1) {
            return Ok((excess.to_f64().ln_1p(), excess.leading().0));
        }
        let ((magnitude, first), float) = (self.leading(), self.to_f64());
        let ln = if float.is_normal() { float.ln() } else { (first as f64).ln() + f64::from(magnitude - 3) * LN_10 };
        Ok((ln, ln.abs().log10() as i32))
    }

    pub(crate) fn ln(&self) -> Result<Numeric> {
        check_logarithm(self.stand_in())?;
        if !self.is_finite() {
            return Ok(self.clone());
        }
        let scale = inexact_scale(self.estimate_ln()?.1, self.scale());
        let fixed = Fixed::with_digits(scale)?;
        fixed.to_numeric(fixed.ln(self), scale)
    }

    pub(crate) fn log(&self, base: &Numeric) -> Result<Numeric> {
        if self.is_nan() || base.is_nan() {
            return Ok(Numeric::NAN);
        }
        check_logarithm(base.stand_in())?;
        check_logarithm(self.stand_in())?;
        if !self.is_finite() || !base.is_finite() {
            return Ok(Numeric::special(self.stand_in() / base.stand_in()));
        }
        let base_magnitude = base.estimate_ln()?.1;
        let scale = inexact_scale(self.estimate_ln()?.1 - base_magnitude, self.scale().max(base.scale()));
        let fixed = Fixed::with_digits(scale + 2 * base_magnitude.abs())?;
        fixed.to_numeric((fixed.ln(self) << fixed.0).checked_div(&fixed.ln(base)).ok_or_else(division_by_zero)?, scale)
    }

    pub(crate) fn power(&self, exponent: &Numeric) -> Result<Numeric> {
        let whole = exponent.trim_scale()?.scale() == 0;
        check_power(self.stand_in(), exponent.stand_in(), whole)?;
        if !self.is_finite() || !exponent.is_finite() {
            return Ok(Numeric::special(self.to_f64().powf(exponent.to_f64())));
        }
        let small = exponent.to_i64().filter(|_| whole).and_then(|n| i32::try_from(n).ok());
        let scale = |magnitude| match small {
            Some(_) => inexact_scale(0, self.scale()),
            None => inexact_scale(magnitude, self.scale().max(exponent.scale())),
        };
        let digits = (self.digits().len() as i64).max(self.scale().into());
        if let Some(n) = small.filter(|n| i64::from(*n).abs() * digits <= 2 * i64::from(WHOLE_DIGITS_MAX)) {
            let (a, b) = (self.coefficient().pow(n.unsigned_abs()), ten_to(self.scale() * n));
            let (a, b) = if n < 0 { (b * a.signum(), a.abs()) } else { (a, b) };
            return Numeric::from_big(Rounding::HalfAway.divide(a * ten_to(scale(0)), b), scale(0));
        } else if self.is_zero() {
            return Ok(Numeric::new(0, 16));
        }
        let size =
            exponent.exp_times(self.abs().estimate_ln()?.0 * exponent.to_f64(), scale, |fixed| fixed.ln(self))?;
        Ok(if self.is_negative() && !exponent.modulo(&2.into())?.is_zero() { size.negated() } else { size })
    }
}
