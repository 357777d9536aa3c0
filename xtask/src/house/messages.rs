//! Finds retired words in the text that users read: string literals of shipped Rust code, and the console's text.

use std::path::{Path, PathBuf};

use super::{Finding, masked, retired};
use crate::workspace;

/// Crates that are used only to test Lightcone.
const UNSHIPPED: &[&str] = &["lc-model", "lc-sim"];

/// Names of JSON fields, files and enumerated values. A literal that is exactly one of these passes.
const FROZEN: &[&str] = &["decider", "deciders", "mend"];

const TEST_ONLY: &str = "#[cfg(test)]";

/// A piece of text, and the byte offset in its file at which it starts.
type Text<'a> = (usize, &'a str);

/// Checks the shipped Rust sources and the console's sources.
pub fn check() -> Vec<Finding> {
    let read = |path: PathBuf| Some((std::fs::read_to_string(&path).ok()?, path));
    let rust: Vec<_> = workspace::files_under(&["crates"], "rs").into_iter().filter_map(read).collect();
    let test_modules: Vec<PathBuf> = rust.iter().flat_map(|(source, path)| test_modules(path, source)).collect();
    let mut findings = Vec::new();
    for (source, path) in &rust {
        let name = workspace::shown(path);
        if is_shipped(&name) && !test_modules.iter().any(|module| path.with_extension("").starts_with(module)) {
            findings.extend(in_rust(&name, source));
        }
    }
    let console = ["ts", "tsx", "html"].into_iter().flat_map(|kind| workspace::files_under(&["console/src"], kind));
    for (source, path) in console.filter(|path| !path.to_string_lossy().contains(".test.")).filter_map(read) {
        findings.extend(in_console(&workspace::shown(&path), &source));
    }
    findings
}

fn is_shipped(name: &str) -> bool {
    let parts: Vec<&str> = name.split('/').collect();
    matches!(parts[..], ["crates", name, "src", ..] if !UNSHIPPED.contains(&name))
}

/// The paths, without extension, of the modules that a file declares with `#[cfg(test)] mod name;`.
fn test_modules(path: &Path, source: &str) -> Vec<PathBuf> {
    let is_root = path.ends_with("lib.rs") || path.ends_with("main.rs");
    let directory = if is_root { path.with_file_name("") } else { path.with_extension("") };
    let declared = source.split(TEST_ONLY).skip(1).filter_map(|after| {
        let (_, name) = after.trim_start().lines().next()?.split_once("mod ")?;
        name.strip_suffix(';')
    });
    declared.map(|name| directory.join(name)).collect()
}

fn in_rust(name: &str, source: &str) -> Vec<Finding> {
    // An inline test module is the last item of its file, which Clippy enforces.
    let opens_module = |at: &usize| {
        let item = source[at + TEST_ONLY.len()..].trim_start().lines().next().unwrap_or_default();
        item.contains("mod ") && item.ends_with('{')
    };
    let end = source.match_indices(TEST_ONLY).map(|(at, _)| at).find(opens_module).unwrap_or(source.len());
    findings(name, source, masked::strings(&source[..end]))
}

fn in_console(name: &str, source: &str) -> Vec<Finding> {
    let mut texts = Vec::new();
    // The position after the last delimiter, and whether that delimiter closed a tag.
    let (mut start, mut after_tag) = (0, false);
    let mut at = 0;
    while let Some(letter) = source[at..].chars().next() {
        let rest = &source[at..];
        let until = |end: &str| rest[1..].find(end).map_or(source.len(), |offset| at + 1 + offset + end.len());
        let next = match letter {
            '/' if rest.starts_with("//") => until("\n"),
            '/' if rest.starts_with("/*") => until("*/"),
            '"' | '`' => until(&rest[..1]),
            '<' | '>' | '{' | '}' => at + 1,
            _ => {
                at += letter.len_utf8();
                continue;
            }
        };
        // Text next to a tag is JSX text, unless it has an `=`: then `<` or `>` was an operator.
        let is_beside_tag = after_tag || rest.starts_with("</");
        if is_beside_tag && !name.ends_with(".ts") && !source[start..at].contains('=') {
            texts.push((start, &source[start..at]));
        }
        if matches!(letter, '"' | '`') {
            texts.push((at, source[at..next].trim_matches(letter)));
        }
        (start, after_tag, at) = (next, letter == '>' && !source[..at].ends_with('='), next);
    }
    findings(name, source, texts)
}

fn findings(name: &str, source: &str, texts: Vec<Text<'_>>) -> Vec<Finding> {
    let is_name =
        |text: &str| FROZEN.contains(&text) || (text.contains('/') || text.contains("::")) && !text.contains(' ');
    let found = texts.into_iter().filter(|(_, text)| !is_name(text)).filter_map(|(at, text)| {
        let finding = retired::first_in(&text.replace("\\n", " ").replace("\\t", " "))?;
        Some(format!("{name}:{}: {finding}", source[..at].matches('\n').count() + 1))
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::{in_console, in_rust, is_shipped, test_modules};

    #[test]
    fn a_retired_word_in_a_string_literal_is_found_with_its_line() {
        let source = "// ü\nfn f() {\n    fail(\"closed:\\ndoor\", r#\"begin \"anew\"\"#, \"mends\");\n}\n";
        let found = in_rust("a.rs", source);
        assert_eq!(found.len(), 3, "{found:?}");
        assert!(found[0].starts_with("a.rs:3: `door` is a retired word"), "{found:?}");
    }

    #[test]
    fn code_comments_frozen_names_and_tests_pass() {
        let source = "// the \"door\"\nfn door() { f(\"decider\", \"--anew-in {door:?} `mend`\", \"/v1/door\", \"a::Door\"); }\n\
                      #[cfg(test)]\nmod tests {\n    const A: &str = \"the door\";\n}\n";
        assert_eq!(in_rust("a.rs", source), [""; 0]);
    }

    #[test]
    fn code_after_the_declaration_of_a_test_module_is_checked() {
        let source = "#[cfg(test)]\nmod golden;\nconst A: &str = \"the door\";\n";
        assert_eq!(in_rust("a.rs", source).len(), 1);
        assert_eq!(test_modules(Path::new("src/a.rs"), source), [PathBuf::from("src/a/golden")]);
        assert_eq!(test_modules(Path::new("src/lib.rs"), source), [PathBuf::from("src/golden")]);
    }

    #[test]
    fn only_the_sources_of_shipped_crates_are_checked() {
        assert!(is_shipped("crates/lc-db/src/a.rs"));
        assert!(!is_shipped("crates/lc-db/tests/a.rs") && !is_shipped("crates/lc-sim/src/a.rs"));
    }

    #[test]
    fn the_text_of_the_console_is_checked_and_its_code_is_not() {
        let text = "<p title=\"A door\">\n  It's the decider of {name}, begun anew</p>;\nf(`${count} stories`);";
        assert_eq!(in_console("a.tsx", text).len(), 4);
        let code = "/* a door */ const f = () => door(`${decider}`, row[\"decider\"]); // a story\n<b>{decider}</b>";
        assert_eq!(in_console("a.tsx", code), [""; 0]);
    }
}
