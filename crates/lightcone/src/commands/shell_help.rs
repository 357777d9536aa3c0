//! `lightcone completions` and `lightcone man`: shell completions and man pages, generated from the CLI's definition.

use std::io;
use std::path::PathBuf;

use clap::Args;
use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

use crate::Error;
use crate::cli::groups::{self, GROUPS};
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
    clap_complete::generate(options.shell, &mut groups::command(), "lightcone", &mut script);
    terminal::print(&String::from_utf8_lossy(&script))
}

/// Prints the main page, or writes all pages.
pub fn man(options: &ManOptions) -> Result<(), Error> {
    let page = main_page().map_err(Error::system("render the man page"))?;
    let Some(directory) = &options.out else { return terminal::print(&page) };
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(groups::command(), directory))
        .and_then(|()| std::fs::write(directory.join("lightcone.1"), page))
        .map_err(Error::system(format!("write man pages to {}", directory.display())))
}

/// The page lightcone(1), with a section for each group of commands.
fn main_page() -> io::Result<String> {
    let command = groups::command();
    let mut sections = Roff::new();
    for group in &GROUPS {
        sections.control("SH", [group.heading.to_uppercase().as_str()]);
        if let Some(introduction) = group.introduction {
            sections.text([roman(introduction)]);
        }
        for (name, summary) in group.summaries(&command) {
            sections.control("TP", []).text([roman(format!("lightcone-{name}(1)"))]).text([roman(summary)]);
        }
    }
    let (man, mut page) = (Man::new(command), Vec::new());
    man.render_title(&mut page)?;
    man.render_name_section(&mut page)?;
    man.render_synopsis_section(&mut page)?;
    man.render_description_section(&mut page)?;
    sections.to_writer(&mut page)?;
    man.render_options_section(&mut page)?;
    man.render_version_section(&mut page)?;
    Ok(String::from_utf8_lossy(&page).into_owned())
}

#[cfg(test)]
mod tests {
    use super::{ManOptions, main_page, man};

    #[test]
    fn the_main_man_page_has_the_groups_and_each_command_has_a_page() {
        let directory = tempfile::tempdir().expect("a directory");
        man(&ManOptions { out: Some(directory.path().to_owned()) }).expect("written");
        let page = std::fs::read_to_string(directory.path().join("lightcone.1")).expect("the main page");
        assert_eq!(page, main_page().expect("rendered"));
        assert!(page.contains(".SH \"GET STARTED\"") && page.contains("lightcone\\-dev(1)"), "{page}");
        assert!(directory.path().join("lightcone-encryption-rotate.1").exists());
    }
}
