//! Text files as people save them: with a byte-order mark, in UTF-16, with the line ends of any system.

use std::fs;
use std::io;
use std::path::Path;

/// Reads a text file.
///
/// # Errors
/// Errors of the file system; `InvalidData`, with the position and the remedy, if the bytes are no text of a known encoding.
pub fn read_text(path: &Path) -> io::Result<String> {
    text_of(&fs::read(path).map_err(|error| about_path(path, error))?)
        .map_err(|what| io::Error::new(io::ErrorKind::InvalidData, what))
}

/// An error about a file, with the character in its path that nobody sees, if there is one: such a path looks like that of a file that is there.
pub fn about_path(path: &Path, error: io::Error) -> io::Error {
    match unseen_character(&path.display().to_string()) {
        Some(what) => io::Error::new(error.kind(), format!("{error}; {}", what.replacen("line 1", "the path", 1))),
        None => error,
    }
}

/// Bytes as text, without a byte-order mark. An encoding that the bytes do not name is not guessed.
///
/// # Errors
/// The position where the text ends, and the remedy.
pub fn text_of(bytes: &[u8]) -> Result<String, String> {
    let text = match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => return Err(format!("it is UTF-32: {SAVE_AS_UTF8}")),
        [0xff, 0xfe, units @ ..] => utf_16(units, u16::from_le_bytes)?,
        [0xfe, 0xff, units @ ..] => utf_16(units, u16::from_be_bytes)?,
        [0xef, 0xbb, 0xbf, text @ ..] | text => utf_8(text)?,
    };
    // Only very old programs end lines with a single carriage return, and no other program reads such lines.
    let ends_by_return = text.contains('\r') && !text.contains('\n');
    Ok(if ends_by_return { text.replace('\r', "\n") } else { text })
}

/// The first line of a file that holds a secret, without its end.
///
/// # Errors
/// The errors of [`read_text`].
pub fn read_first_line(path: &Path) -> io::Result<String> {
    Ok(read_text(path)?.lines().next().unwrap_or_default().to_owned())
}

/// The lines of a list that are not blank, with their numbers from 1. A list that was joined from several files may mix
/// line endings, and have a byte order mark on any line.
pub fn list_lines(text: &str) -> impl Iterator<Item = (&str, usize)> {
    let lines = text.lines().flat_map(|line| line.split('\r')).map(|line| line.trim_start_matches('\u{feff}'));
    lines.zip(1..).filter(|(line, _)| !line.trim().is_empty())
}

/// The first character that nobody sees, or that nobody can tell from a blank, and where.
pub fn unseen_character(text: &str) -> Option<String> {
    text.lines().zip(1..).find_map(|(line, number)| oddity(line, number, unseen))
}

/// A character that looks like one of plain text and is another, in the line of the byte where a parser gave up. Its message alone
/// shows a line that seems well. Other lines are left alone: a comment may have any quotes.
pub fn look_alike(text: &str, at: usize) -> Option<String> {
    let before = text.bytes().take(at).filter(|&byte| byte == b'\n').count();
    let line = text.lines().nth(before)?;
    oddity(line, before + 1, |character| unseen(character).or_else(|| typeset(character)))
}

/// The name of an unexpected character, and the remedy.
type Oddity = (&'static str, &'static str);

fn oddity(line: &str, number: usize, known: fn(char) -> Option<Oddity>) -> Option<String> {
    let (character, (name, right)) = line.chars().find_map(|character| Some((character, known(character)?)))?;
    Some(format!("line {number} has {name} (U+{:04X}): {right}", u32::from(character)))
}

fn unseen(character: char) -> Option<Oddity> {
    match character {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => Some(("a no-break space", "replace it with a space, or delete it")),
        '\u{200b}'..='\u{200d}' | '\u{2060}' | '\u{feff}' => Some(("an invisible character", "delete it")),
        _ => None,
    }
}

/// Recognizes the characters that word processors substitute for typed ones.
fn typeset(character: char) -> Option<Oddity> {
    match character {
        '\u{201c}'..='\u{201f}' | '\u{ab}' | '\u{bb}' => Some(("a typographic quote", "replace it with \"")),
        '\u{2018}'..='\u{201b}' => Some(("a typographic quote", "replace it with '")),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => Some(("a typographic dash", "replace it with -")),
        _ => None,
    }
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, String> {
    let units: Vec<u16> = bytes.as_chunks::<2>().0.iter().map(|pair| unit(*pair)).collect();
    let whole = bytes.len().is_multiple_of(2);
    let text = String::from_utf16(&units).ok().filter(|_| whole);
    text.ok_or_else(|| format!("it starts with a UTF-16 byte order mark but is not valid UTF-16: {SAVE_AS_UTF8}"))
}

fn utf_8(bytes: &[u8]) -> Result<String, String> {
    let line_of = |at: usize| 1 + bytes[..at].iter().filter(|&&byte| byte == b'\n').count();
    if let Some(at) = bytes.iter().position(|&byte| byte == 0) {
        return Err(format!(
            "line {} has a zero byte, which suggests UTF-16 without a byte order mark: {SAVE_AS_UTF8}",
            line_of(at)
        ));
    }
    match std::str::from_utf8(bytes) {
        Ok(text) => Ok(text.to_owned()),
        // The byte is left out of the message, because it may be part of a secret.
        Err(error) => {
            let line = line_of(error.valid_up_to());
            Err(format!("line {line} is not UTF-8, and may use a Windows code page: {SAVE_AS_UTF8}"))
        }
    }
}

const SAVE_AS_UTF8: &str = "save it as UTF-8";

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{list_lines, look_alike, read_first_line, read_text, text_of, unseen_character};

    fn utf_16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        std::iter::once(0xfeff).chain(text.encode_utf16()).flat_map(unit).collect()
    }

    #[test]
    fn a_list_has_no_byte_order_marks_line_endings_or_blank_lines() {
        let lines: Vec<_> = list_lines("a\r\nb\rc d \n\n\u{feff}e\r\n \t\r\n").collect();
        assert_eq!(lines, [("a", 1), ("b", 2), ("c d ", 3), ("e", 5)]);
    }

    #[test]
    fn text_is_the_same_however_an_editor_saved_it() {
        let text = "name = \"Zürich 🏔\"\n";
        let saved = [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            utf_16(text, u16::to_le_bytes),
            utf_16(text, u16::to_be_bytes),
            text.replace('\n', "\r").into_bytes(),
        ];
        for bytes in saved {
            assert_eq!(text_of(&bytes).as_deref(), Ok(text), "{bytes:x?}");
        }
        assert_eq!(text_of(b"a\r\nb").as_deref(), Ok("a\r\nb"));
        assert_eq!(text_of(b"").as_deref(), Ok(""));
    }

    #[test]
    fn bytes_that_are_no_text_are_told_with_their_line() {
        for (bytes, said) in [
            (&b"a = 1\nb = \"Z\xfcrich\"\n"[..], "line 2 is not UTF-8"),
            (b"a\0=\0", "line 1 has a zero byte, which suggests UTF-16 without a byte order mark"),
            (b"\xff\xfea\0=", "is not valid UTF-16"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
        ] {
            let error = text_of(bytes).expect_err(said);
            assert!(error.contains(said) && error.ends_with("save it as UTF-8"), "{error}");
        }
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("a.toml");
        std::fs::write(&file, b"\xfc").expect("written");
        assert_eq!(read_text(&file).expect_err("no text").kind(), std::io::ErrorKind::InvalidData);
    }

    #[test]
    fn a_character_that_only_looks_right_is_named() {
        assert_eq!(look_alike("a = \"1\"\r\nb - 'c'\n", 0), None);
        let said = "line 2 has a no-break space (U+00A0): replace it with a space, or delete it";
        assert_eq!(look_alike("# “1”\nb\u{a0}= 2\n", 10).as_deref(), Some(said));
        let said = "line 1 has a typographic quote (U+201C): replace it with \"";
        assert_eq!(look_alike("a = \u{201c}1\u{201d}", 4).as_deref(), Some(said));
        assert_eq!((look_alike("# “1”\nb = \n", 12), look_alike("", 0)), (None, None));
        assert_eq!(
            unseen_character("# “1”\nb\u{200b}\n").as_deref(),
            Some("line 2 has an invisible character (U+200B): delete it")
        );
    }

    #[test]
    fn a_path_with_a_character_that_nobody_sees_is_told_so() {
        let dir = tempfile::tempdir().expect("a directory");
        fs::write(dir.path().join("token"), "s3cret").expect("written");
        let error = read_text(&dir.path().join("token\u{a0}")).expect_err("another name");
        assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
        assert!(
            error
                .to_string()
                .ends_with("; the path has a no-break space (U+00A0): replace it with a space, or delete it"),
            "{error}"
        );
        let error = read_text(&dir.path().join("tokens")).expect_err("no such file");
        assert!(!error.to_string().contains("the path has"), "{error}");
    }

    #[test]
    fn a_secret_is_the_first_line_without_a_mark() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("token");
        for (saved, line) in
            [("s3 cret\r\nnotes\n", "s3 cret"), ("\u{feff}s3cret", "s3cret"), ("s3cret\u{a0}\n", "s3cret\u{a0}")]
        {
            std::fs::write(&file, saved).expect("written");
            assert_eq!(read_first_line(&file).ok().as_deref(), Some(line), "{saved:?}");
        }
    }
}
