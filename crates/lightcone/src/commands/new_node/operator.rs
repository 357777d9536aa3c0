//! A shell script that sets the node and the credentials for an operator's `lightcone` commands.

use std::path::Path;

use super::listeners::{advertised, http_url};
use crate::server::config::Config;
use crate::server::operator_token;

/// The script's name in the node's directory.
pub const NAME: &str = "operator.sh";

/// The script, to be read with `.`. Without a `token`, it uses the one that the node creates in `data_dir`.
pub fn script(url: &str, authority: Option<&Path>, token: Option<&Path>, data_dir: &Path) -> String {
    let mut text = format!(
        "# Source this file to point `lightcone` at this node: . {NAME}\nexport LIGHTCONE_AT={}\n",
        quoted(url)
    );
    let mut unset = String::new();
    for (name, file) in [("LIGHTCONE_AUTHORITY", authority), ("LIGHTCONE_TOKEN_FILE", token)] {
        match file {
            Some(file) => text += &format!("export {name}={}\n", quoted(&file.display().to_string())),
            None => unset += &format!(" {name}"),
        }
    }
    if !unset.is_empty() {
        text += &format!("unset{unset}\n");
    }
    if token.is_none() {
        let file = quoted(&operator_token::file_in(data_dir).display().to_string());
        text += &format!("if [ -r {file} ]; then export LIGHTCONE_TOKEN_FILE={file}; fi\n");
    }
    text
}

/// The script for a configuration that was loaded by an absolute path.
pub fn script_of(config: &Config) -> String {
    let authority = config.http.tls.as_ref().map(|_| config.node.link.authority_file.as_path());
    script(&url_of(config), authority, config.http.token_file.as_deref(), &config.node.data_dir)
}

/// The URL of a node's HTTP API and console.
pub fn url_of(config: &Config) -> String {
    http_url(config.http.listen, advertised(config), config.http.tls.is_some())
}

/// Quotes a text as one word for the shell.
pub fn quoted(text: &str) -> String {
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
