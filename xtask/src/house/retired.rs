//! Words that the project once used in a private sense. The sources and the manual have the standard terms instead.

use super::Finding;

/// Each word with its inflections, and what to write instead.
const RETIRED: &[(&[&str], &str)] = &[
    (&["anew"], "again, or reinitialize"),
    (&["chore", "chores"], "task"),
    (&["decide", "decides", "decided", "deciding", "undecided"], "execute, commit, choose or determine"),
    (&["decider", "deciders"], "primary"),
    (&["door", "doors", "doorway"], "listener, endpoint or HTTP API"),
    (&["errand", "errands"], "relayed command"),
    (&["mend", "mends", "mended", "mending"], "repair"),
    (&["patience"], "timeout"),
    (&["pulse", "pulses"], "heartbeat"),
    (&["recount", "recounts", "recounted", "recounting"], "scrub"),
    (&["room", "rooms", "roomy"], "space, capacity or crate"),
    (&["rot", "rots", "rotted", "rotten", "rotting"], "corruption or corrupt"),
    (&["story", "stories"], "test or scenario"),
    (&["stretch", "stretches"], "range"),
    (&["unheld"], "unreplicated"),
    (&["void", "voids", "voided"], "discarded"),
];

/// The names that other programs or stored data depend on. The file explains its format.
const FROZEN: &str = include_str!("frozen_names.txt");

/// The files and folders in which a room is a collaborative document or a chat room.
const ROOM_PATHS: &[&str] = &[
    "crates/lc-docs/",
    "crates/lightcone/src/commands/docs/",
    "docs/guides/documents.md",
    "docs/reference/cli/",
    "examples/editor/",
    "tests/applications/node/sockets.mjs",
    "tests/applications/python/with_channels.py",
    "tests/applications/python/with_socketio.py",
    "tests/cluster/test_subscribers.py",
    "tests/documents/",
    "tests/sql/applications/frameworks/synapse_server.py",
];

/// The extensions of the languages in which `void` is a keyword.
const SCRIPTS: &[&str] = &[".ts", ".tsx", ".js", ".mjs"];

/// Checks a source file's path and all of its text: identifiers, comments and literals.
pub fn in_source(path: &str, text: &str) -> Vec<Finding> {
    if path == file!() {
        return Vec::new();
    }
    let in_path = first_in(path, path).map(|finding| format!("{path}: {finding}"));
    let lines = text.lines().zip(1..);
    let in_text = lines.filter_map(|(line, number)| Some(format!("{path}:{number}: {}", first_in(path, line)?)));
    in_path.into_iter().chain(in_text).collect()
}

/// A finding for the first retired word in `text`, which is a part of the file at `path`.
pub fn first_in(path: &str, text: &str) -> Option<String> {
    words(text).find_map(|(at, word)| {
        let (forms, instead) =
            RETIRED.iter().find(|(forms, _)| forms.iter().any(|form| form.eq_ignore_ascii_case(word)))?;
        let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && !"_-".contains(letter);
        let before = text[..at].trim_end_matches(|letter| !is_separator(letter));
        let name = text[before.len()..].split(is_separator).next()?;
        let is_quoted = before.ends_with(['"', '`']) && text[before.len() + name.len()..].starts_with(['"', '`']);
        // JSDoc has its types in comments, on lines with a tag.
        let is_prose = (before.contains("// ") || before.trim_start().starts_with(['*', '/'])) && !before.contains('@');
        let passes = is_frozen(path, name, name == word && !is_quoted)
            || forms[0] == "room" && ROOM_PATHS.iter().any(|prefix| path.starts_with(prefix))
            // It is also one of SQL's types.
            || name.eq_ignore_ascii_case("void") && path.contains("sql")
            || name == "void" && !is_prose && SCRIPTS.iter().any(|extension| path.ends_with(extension));
        (!passes).then(|| format!("`{word}` is a retired word: write {instead}"))
    })
}

/// A bare word could be prose or a new identifier, so it passes only in the files that are listed with it.
fn is_frozen(path: &str, name: &str, is_bare_word: bool) -> bool {
    FROZEN.lines().map(str::split_whitespace).any(|mut columns| {
        columns.next() == Some(name) && (!is_bare_word || columns.any(|prefix| path.starts_with(prefix)))
    })
}

/// The words of prose and of identifiers in any case style, with their byte offsets. Escapes such as `\n` separate words.
fn words(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let (bytes, mut at) = (text.as_bytes(), 0);
    std::iter::from_fn(move || {
        while !bytes.get(at)?.is_ascii_alphabetic() {
            at += if bytes[at] == b'\\' { 2 } else { 1 };
        }
        let start = at;
        let upper = bytes[at..].iter().take_while(|byte| byte.is_ascii_uppercase()).count();
        let lower = bytes[at + upper..].iter().take_while(|byte| byte.is_ascii_lowercase()).count();
        // In `HTTPServer`, the last capital begins the next word.
        at += if upper > 1 && lower > 0 { upper - 1 } else { upper + lower };
        Some((start, &text[start..at]))
    })
}

#[cfg(test)]
mod tests {
    use super::{first_in, in_source};

    #[test]
    fn a_retired_word_is_found_in_identifiers_comments_and_literals() {
        for text in
            ["# ü the Door's token", "open_door()", "NodeDoor", "HTTPDoor", "DOORS_MAX", "\"a:\\ndoor\"", "door2"]
        {
            assert!(first_in("a.py", text).is_some_and(|finding| finding.contains("endpoint")), "{text}");
        }
        assert_eq!(first_in("a.py", "history, Protocol, ROTATE, avoid, recommended, headroom \\ü \\"), None);
    }

    #[test]
    fn findings_name_the_file_and_the_line() {
        assert_eq!(
            in_source("tests/chores/a.py", "pass\nPATIENCE = 1\n"),
            [
                "tests/chores/a.py: `chores` is a retired word: write task",
                "tests/chores/a.py:2: `PATIENCE` is a retired word: write timeout"
            ]
        );
    }

    #[test]
    fn a_frozen_name_passes_only_as_a_whole() {
        assert_eq!(first_in("a.rs", "--anew-in, status.mended_keys"), None);
        assert!(first_in("a.rs", "all_mended_keys").is_some());
        assert!(first_in("a.rs", "mended_keys, mended_rows").is_some());
    }

    #[test]
    fn a_frozen_word_passes_only_in_quotes_or_in_its_files() {
        assert_eq!(first_in("a.rs", "row[\"decides\"] // `decides`"), None);
        assert_eq!(first_in("crates/lc-policy/src/explanation.rs", "pub decides: String,"), None);
        assert!(first_in("a.rs", "pub decides: String,").is_some());
        assert!(first_in("a.rs", "\"decides nothing\"").is_some());
    }

    #[test]
    fn a_room_passes_only_where_it_is_a_document() {
        assert_eq!(first_in("crates/lc-docs/src/a.rs", "ROOM_BYTES_MAX"), None);
        assert!(first_in("crates/lc-docs/src/a.rs", "door").is_some());
        assert!(first_in("crates/lc-db/src/a.rs", "ROOM_BYTES_MAX").is_some());
    }

    #[test]
    fn void_passes_only_as_a_keyword() {
        assert_eq!(first_in("a.ts", "close: () => void;"), None);
        assert_eq!(first_in("a.mjs", " * @param {() => void} close"), None);
        for (path, text) in [("a.ts", "f(); // it is void"), ("a.ts", " * void"), ("a.ts", "isVoid"), ("a.rs", "void")]
        {
            assert!(first_in(path, text).is_some(), "{text}");
        }
    }
}
