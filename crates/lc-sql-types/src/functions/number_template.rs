//! The number templates of `to_char` and `to_number`, in the C locale.

use crate::numeric::Rounding;
use crate::scanner::Scanner;
use crate::{Numeric, Result};

const TEMPLATE_BYTES_MAX: usize = 10_000;
const PATTERNS: [&str; 19] =
    ["9", "0", ".", "D", ",", "G", "FM", "PR", "SG", "S", "MI", "PL", "L", "RN", "TH", "V", "EEEE", "B", "C"];

pub(crate) fn check_template(template: &str) -> Result<()> {
    if template.len() > TEMPLATE_BYTES_MAX {
        bail!(PROGRAM_LIMIT_EXCEEDED, "a template is longer than {TEMPLATE_BYTES_MAX} bytes");
    }
    Ok(())
}

/// Reads one character that is no pattern. A backslash escapes a quote, and between quotes any character.
pub(crate) fn literal<'a>(scanner: &mut Scanner<'a>, is_quoted: bool) -> &'a str {
    if (is_quoted && scanner.0.len() > 1) || scanner.0.starts_with("\\\"") {
        scanner.eat("\\");
    }
    let start = *scanner;
    scanner.advance();
    scanner.since(start)
}

pub(crate) fn ordinal_suffix(digits: &str, upper: bool) -> String {
    let suffix = match digits.as_bytes() {
        [.., b'1', _] => "th",
        [.., b'1'] => "st",
        [.., b'2'] => "nd",
        [.., b'3'] => "rd",
        _ => "th",
    };
    if upper { suffix.to_ascii_uppercase() } else { suffix.to_owned() }
}

pub(crate) fn roman(mut number: i64) -> String {
    let mut out = String::new();
    for (letters, worth) in
        "M CM D CD C XC L XL X IX V IV I".split(' ').zip([1000, 900, 500, 400, 100, 90, 50, 40, 10, 9, 5, 4, 1])
    {
        out += &letters.repeat((number / worth).max(0) as usize);
        number %= worth;
    }
    out
}

/// Each item's pattern, which is empty for a literal character, and its text.
struct Template<'a>(Vec<(&'static str, &'a str)>);

impl<'a> Template<'a> {
    fn parse(text: &'a str) -> Result<Template<'a>> {
        check_template(text)?;
        let (mut scanner, mut items, mut quoted) = (Scanner(text), Vec::new(), false);
        while !scanner.is_done() {
            let start = scanner;
            match PATTERNS.into_iter().find(|pattern| !quoted && scanner.eat_ignoring_case(pattern)) {
                Some("D") => items.push((".", ".")),
                Some("G") => items.push((",", ",")),
                Some(pattern) => items.push((pattern, scanner.since(start))),
                None if scanner.eat("\"") => quoted = !quoted,
                None => items.push(("", literal(&mut scanner, quoted))),
            }
        }
        let count = |patterns: [&str; 2]| items.iter().filter(|(pattern, _)| patterns.contains(pattern)).count();
        if count([".", "V"]) > 1 || count(["S", "PR"]) > 1 {
            bail!(SYNTAX_ERROR, "the template has more than one decimal point or sign");
        }
        Ok(Template(items))
    }

    fn has(&self, wanted: &str) -> bool {
        self.0.iter().any(|(pattern, _)| *pattern == wanted)
    }

    fn digits_after(&self, mark: &str) -> usize {
        self.0
            .iter()
            .skip_while(|(pattern, _)| *pattern != mark)
            .filter(|(pattern, _)| matches!(*pattern, "9" | "0"))
            .count()
    }

    /// The power of ten by which `V` multiplies.
    fn shift(&self) -> i32 {
        self.0.iter().skip_while(|item| item.0 != "V").filter(|item| item.0 == "9").count() as i32
    }

    /// Removes the digits after the point beyond the first `count`.
    fn limit_fraction(&mut self, count: usize) {
        for _ in count..self.digits_after(".") {
            self.0.iter().rposition(|item| matches!(item.0, "9" | "0")).map(|last| self.0.remove(last));
        }
    }

    /// The character for each digit position and for the point. A position that stays blank has a space.
    fn cells(&self, number: &Numeric) -> Vec<char> {
        let slots: String =
            self.0.iter().map(|(pattern, _)| *pattern).filter(|pattern| matches!(*pattern, "9" | "0" | ".")).collect();
        let (whole_slots, fraction_slots) = slots.split_once('.').unwrap_or((&slots, ""));
        let text = number.abs().to_string();
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        let fraction = if self.has("FM") { fraction.trim_end_matches('0') } else { fraction };
        let zeros = if number.is_finite() { fraction_slots.trim_end_matches('9').len() } else { 0 };
        let fraction = format!("{fraction:0<zeros$}");
        let whole = if whole == "0" && !fraction.is_empty() && !whole_slots.is_empty() { "" } else { whole };
        if whole.len() > whole_slots.len() {
            return slots.replace(['9', '0'], "#").chars().collect();
        }
        let whole = format!("{whole:0>0$}", whole_slots.trim_start_matches('9').len());
        let point = if fraction_slots.is_empty() || !number.is_finite() { "" } else { "." };
        format!("{whole:>0$}{point}{fraction}", whole_slots.len()).chars().collect()
    }

    fn fill(&self, number: &Numeric) -> String {
        let blank = if self.has("FM") { "" } else { " " };
        let by_sign = |negative, positive| if number.is_negative() { negative } else { positive };
        let (before, after) = match (self.has("S"), self.has("PR")) {
            (true, _) if self.digits_after("S") == 0 => ("", by_sign("-", "+")),
            (true, _) => (by_sign("-", "+"), ""),
            (_, true) => (by_sign("<", blank), by_sign(">", blank)),
            _ if self.has("MI") || self.has("SG") => ("", ""),
            _ => (by_sign("-", blank), ""),
        };
        let (mut cells, mut before, mut out) = (self.cells(number).into_iter(), Some(before), String::new());
        for &(pattern, written) in &self.0 {
            match pattern {
                "9" | "0" | "." => match cells.next() {
                    Some(' ') => out += blank,
                    Some(cell) => {
                        out.extend(before.take());
                        out.push(cell);
                        out += if cells.len() == 0 { after } else { "" };
                    }
                    None => {}
                },
                "," if before.is_some() => out += blank,
                "," | "" => out += written,
                "MI" => out += by_sign("-", blank),
                "PL" => out += by_sign(blank, "+"),
                "SG" => out += by_sign("-", "+"),
                "L" => out += " ",
                "TH" if !number.is_negative() && !self.has(".") && !out.ends_with('#') => {
                    out += &ordinal_suffix(&number.digits(), written == "TH")
                }
                _ => {}
            }
        }
        out
    }
}

fn shifted(number: &Numeric, digits: i32) -> Result<Numeric> {
    number.times(&Numeric::from_big(1.into(), -digits)?)
}

/// Shows at most `significant` digits of a float, unless more precede the point.
pub(super) fn format_float(float: f64, significant: usize, text: &str) -> Result<String> {
    let mut template = Template::parse(text)?;
    if !float.is_finite() && template.has("EEEE") || template.has("RN") {
        return format(&Numeric::parse(&float.round_ties_even().to_string())?, text);
    } else if template.has("EEEE") {
        return format(&Numeric::parse(&format!("{float:.0$e}", template.digits_after(".")))?, text);
    }
    let float = float * 10f64.powi(template.shift());
    let whole_digits = if float.is_infinite() { "Infinity".len() } else { format!("{:.0}", float.abs()).len() };
    template.limit_fraction(significant.saturating_sub(whole_digits));
    Ok(template.fill(&Numeric::parse(&format!("{float:.0$}", template.digits_after(".")))?))
}

pub(super) fn format(number: &Numeric, template: &str) -> Result<String> {
    let template = Template::parse(template)?;
    let rounded = |digits| shifted(number, digits)?.round(template.digits_after(".") as i32, Rounding::HalfAway);
    Ok(if template.has("RN") {
        let letters = number.to_i64().filter(|number| (1..4000).contains(number)).map_or("#".repeat(15), roman);
        let letters = if template.0.contains(&("RN", "RN")) { letters } else { letters.to_ascii_lowercase() };
        if template.has("FM") { letters } else { format!("{letters:>15}") }
    } else if template.has("EEEE") && !number.is_finite() {
        let (all, fraction) = (template.0.iter().filter(|it| matches!(it.0, "9" | "0")), template.digits_after("."));
        format!(" {}.{}", "#".repeat(all.count() - fraction), "#".repeat(fraction + "e+00".len()))
    } else if template.has("EEEE") {
        let exponent = number.leading().0;
        format!("{}{}e{exponent:+03}", if number.is_negative() { "" } else { " " }, rounded(-exponent)?)
    } else {
        template.fill(&rounded(template.shift())?)
    })
}

pub(super) fn parse(text: &str, template: &str) -> Result<Option<Numeric>> {
    let (template, mut scanner, mut digits) = (Template::parse(template)?, Scanner(text), String::new());
    if template.has("RN") || template.has("EEEE") || template.has("V") {
        bail!(FEATURE_NOT_SUPPORTED, "\"RN\", \"EEEE\" and \"V\" are not supported for input");
    } else if template.0.is_empty() {
        return Ok(None);
    }
    let start = scanner;
    for (pattern, _) in &template.0 {
        match *pattern {
            "9" | "0" | "." => {
                scanner.eat(" ");
                scanner.take(|next| digits.is_empty() && matches!(next, '+' | '-' | '<'));
                digits.extend(
                    scanner.advance().filter(|next| next.is_ascii_digit() || (*next == '.' && template.has("."))),
                );
            }
            "," => drop(scanner.eat(",")),
            "FM" | "S" | "PR" => {}
            "MI" | "PL" | "SG" if scanner.sign().is_some() => {}
            _ if scanner.0.starts_with(|next: char| !next.is_ascii_digit() && !"+-.,".contains(next)) => {
                _ = scanner.advance()
            }
            _ => {}
        }
    }
    scanner.sign();
    let number = Numeric::parse(&digits)?;
    let number = number.round(number.scale().min(template.digits_after(".") as i32), Rounding::TowardZero)?;
    Ok(Some(if scanner.since(start).contains(['-', '<']) { number.negated() } else { number }))
}
