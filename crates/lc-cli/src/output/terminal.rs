//! Standard output, with formatting for people if it is a terminal.

use std::ffi::OsString;
use std::io::{self, BufRead, ErrorKind, IsTerminal, Write};

use crate::Error;

/// Whether headings may be bold: only on a terminal that knows how, and only if its user has not set NO_COLOR.
pub fn bold() -> bool {
    io::stdout().is_terminal() && is_styled(|name| std::env::var_os(name))
}

/// Whether text that goes to a terminal may have styles and colours, by the environment.
pub fn is_styled(variable: impl Fn(&str) -> Option<OsString>) -> bool {
    variable("NO_COLOR").is_none_or(|value| value.is_empty()) && variable("TERM").is_none_or(|term| term != "dumb")
}

/// Prints text. A reader such as `head` may close the pipe early; that ends the program and is no error.
pub fn print(text: &str) -> Result<(), Error> {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => std::process::exit(0),
        written => written.map_err(Error::system("write to standard output")),
    }
}

/// Asks the user at the terminal for a line.
pub fn ask(question: &str) -> Result<String, Error> {
    if !io::stdin().is_terminal() {
        return Err(Error::Asked(
            "cannot ask for confirmation without a terminal; pass --cluster NAME. Nothing was changed".to_owned(),
        ));
    }
    eprint!("{question}");
    let mut line = String::new();
    io::stdin().lock().read_line(&mut line).map_err(Error::system("read the confirmation"))?;
    Ok(line.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::is_styled;

    #[test]
    fn a_dumb_terminal_and_one_without_colours_get_plain_text() {
        let of = |set: &'static str, to: &'static str| is_styled(|name| (name == set).then(|| OsString::from(to)));
        assert!(of("TERM", "xterm-256color") && of("NO_COLOR", ""));
        assert!(!of("TERM", "dumb") && !of("NO_COLOR", "1"));
    }
}
