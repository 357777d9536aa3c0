//! The text of a statement without its values, for statistics.

use super::{Kind, Lexer, prefix};

/// Only this much of a statement is read, and this much is kept.
const SOURCE_BYTES_MAX: usize = 16 << 10;
const RESULT_BYTES_MAX: usize = 1000;

/// Replaces each literal and parameter by `?`, shortens lists of them, and removes comments. `...` marks omissions.
pub fn normalize(statement: &str) -> String {
    let source = prefix(statement, statement.len().min(SOURCE_BYTES_MAX));
    let (lower, mut lexer) = (source.to_ascii_lowercase(), Lexer { source, start: 0, at: 0, strings: Vec::new() });
    let mut result = String::with_capacity(source.len().min(RESULT_BYTES_MAX));
    let (mut is_set, mut is_value) = (false, false);
    while result.len() <= RESULT_BYTES_MAX {
        let end = lexer.at;
        let text = match lexer.skip_space().and_then(|()| lexer.token(&lower)) {
            Ok(Kind::End) if source.len() == statement.len() => return result,
            Ok(Kind::End) | Err(_) => break,
            Ok(_) if is_value => return result + " ?",
            Ok(Kind::String(_) | Kind::Number | Kind::Parameter) => "?",
            Ok(_) if matches!(&lower[lexer.start..lexer.at], "true" | "false") => "?",
            Ok(_) => &source[lexer.start..lexer.at],
        };
        // The value of a setting can be written as a name.
        is_set |= result.is_empty() && text.eq_ignore_ascii_case("set");
        is_value = is_set && (text == "=" || text.eq_ignore_ascii_case("to"));
        let is_attached = result.is_empty() || result.ends_with('(') || matches!(text, "," | ")");
        if !is_attached && lexer.start > end || result.ends_with(',') {
            result.push(' ');
        }
        result.push_str(text);
        if matches!(text, "?" | ")") {
            shorten(&mut result);
        }
    }
    format!("{}...", prefix(&result, result.len().min(RESULT_BYTES_MAX)))
}

/// Removes the sign of the last value, and that value or row if it repeats the one before.
fn shorten(result: &mut String) {
    if result.strip_suffix("-?").is_some_and(|before| before.trim_end().ends_with(['(', ',', '=', '<', '>', '+'])) {
        result.remove(result.len() - 2);
    }
    let (before, item) =
        result.split_at(if result.ends_with('?') { result.len() - 1 } else { result.rfind('(').unwrap_or(0) });
    if let Some(list) =
        before.strip_suffix(", ").map(|list| list.trim_end_matches(", ...")).filter(|it| it.ends_with(item))
    {
        result.replace_range(list.len().., ", ...");
    }
}
