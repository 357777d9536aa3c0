//! Trigonometry in degrees. The results for multiples of 30 and 45 degrees are exact.

use super::math::real;
use super::{Definition, ok, scalar};

const FLOAT: &str = "(float8) float8";

pub(super) const TABLE: &[Definition] = &[
    scalar("sind", FLOAT, |_, a| real(a, sine)),
    scalar("cosd", FLOAT, |_, a| real(a, cosine)),
    scalar("tand", FLOAT, |_, a| real(a, |x| sine(x) / cosine(x) + 0.0)),
    scalar("cotd", FLOAT, |_, a| real(a, |x| cosine(x) / sine(x) + 0.0)),
    scalar("asind", FLOAT, |_, a| real(a, arcsine)),
    scalar("acosd", FLOAT, |_, a| {
        real(a, |x| if x > 0.5 { x.acos() / 0.5f64.acos() * 60.0 } else { 90.0 - arcsine(x) })
    }),
    scalar("atand", FLOAT, |_, a| real(a, |x| x.atan() / 1f64.atan() * 45.0)),
    scalar("atan2d", "(float8, float8) float8", |_, a| {
        ok(a[0].as_float()?.atan2(a[1].as_float()?) / 1f64.atan() * 45.0)
    }),
];

/// For an angle from 0 to 90. Each branch is scaled so that it gives exactly one half at 30.
fn first_sine(angle: f64) -> f64 {
    let versine = |angle: f64| 1.0 - angle.to_radians().cos();
    if angle <= 30.0 {
        angle.to_radians().sin() / 30f64.to_radians().sin() / 2.0
    } else {
        1.0 - versine(90.0 - angle) / versine(60.0) / 2.0
    }
}

fn sine(angle: f64) -> f64 {
    let turn = (angle % 360.0).abs();
    let (half, sign) = if turn > 180.0 { (360.0 - turn, -angle.signum()) } else { (turn, angle.signum()) };
    sign * first_sine(if half > 90.0 { 180.0 - half } else { half })
}

fn cosine(angle: f64) -> f64 {
    let turn = (angle % 360.0).abs();
    let half = if turn > 180.0 { 360.0 - turn } else { turn };
    if half > 90.0 { -first_sine(half - 90.0) } else { first_sine(90.0 - half) }
}

fn arcsine(x: f64) -> f64 {
    let size = x.abs();
    if size <= 0.5 { size.asin() / 0.5f64.asin() * 30.0 } else { 90.0 - size.acos() / 0.5f64.acos() * 60.0 }.copysign(x)
}
