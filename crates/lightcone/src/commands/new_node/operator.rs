//! A shell script that sets the node and the credentials for an operator's `lightcone` commands.

use std::path::Path;

use super::settings::{HTTP_TOKEN, Settings};

/// The script, to be read with `.`; `path` is the node's directory.
pub fn script(path: &Path, settings: &Settings) -> String {
    let mut text = "# Source this file to point `lightcone` at this node: . operator.sh\n".to_owned();
    let mut set = |name: &str, value: &str| text += &format!("export {name}={}\n", quoted(value));
    set("LIGHTCONE_AT", &settings.url());
    if settings.http_is_open() {
        set("LIGHTCONE_AUTHORITY", &path.join("authority.pem").display().to_string());
        set("LIGHTCONE_TOKEN_FILE", &path.join(HTTP_TOKEN).display().to_string());
    } else {
        text += "unset LIGHTCONE_AUTHORITY LIGHTCONE_TOKEN_FILE\n";
    }
    text
}

/// Quotes a text as one word for the shell.
fn quoted(text: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-:".contains(c);
    if text.chars().all(plain) { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::quoted;

    #[test]
    fn a_path_is_one_word_whatever_is_in_it() {
        assert_eq!(quoted("/var/lib/lightcone"), "/var/lib/lightcone");
        assert_eq!(quoted("/my node's/$x"), r"'/my node'\''s/$x'");
    }
}
