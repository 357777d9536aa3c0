//! `lightcone completions` and `lightcone man`: shell completions and man pages, generated from the CLI's definition.

use std::path::PathBuf;

use clap::{Args, CommandFactory};
use clap_complete::Shell;

use crate::Error;
use crate::cli::Cli;
use crate::output::terminal;

/// `lightcone completions`.
#[derive(Args, Debug)]
pub struct CompletionsOptions {
    /// The shell: bash, zsh, fish, elvish or powershell.
    pub shell: Shell,
}

/// `lightcone man`.
#[derive(Args, Debug)]
pub struct ManOptions {
    /// Write a page for every command into this directory, such as /usr/local/share/man/man1.
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
}

/// Prints the completion script.
pub fn completions(options: &CompletionsOptions) -> Result<(), Error> {
    let mut script = Vec::new();
    clap_complete::generate(options.shell, &mut Cli::command(), "lightcone", &mut script);
    terminal::print(&String::from_utf8_lossy(&script))
}

/// Prints the main page, or writes all pages.
pub fn man(options: &ManOptions) -> Result<(), Error> {
    let Some(directory) = &options.out else {
        let mut page = Vec::new();
        clap_mangen::Man::new(Cli::command()).render(&mut page).map_err(Error::system("render the man page"))?;
        return terminal::print(&String::from_utf8_lossy(&page));
    };
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), directory))
        .map_err(Error::system(format!("write man pages to {}", directory.display())))
}
