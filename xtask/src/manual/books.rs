//! Builds two books from the pages under docs/. Each has its own index and search.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::links;
use super::page::Page;
use crate::failure::{Failure, While};
use crate::setup::conda;
use crate::{process, workspace};

pub struct Book {
    folder: &'static str,
    title: &'static str,
    /// The page that lists the book's pages.
    pub index: &'static str,
}

pub const USERS: Book = Book { folder: "users", title: "Lightcone manual", index: "docs/SUMMARY.md" };
pub const CONTRIBUTORS: Book =
    Book { folder: "contributors", title: "Lightcone for contributors", index: "docs/contributors.md" };

/// Returns the folders of the manual and of the contributors' book.
pub fn build(pages: &BTreeMap<PathBuf, Page>) -> Result<[PathBuf; 2], Failure> {
    Ok([USERS.build(&CONTRIBUTORS, pages)?, CONTRIBUTORS.build(&USERS, pages)?])
}

impl Book {
    /// mdBook takes its index only from SUMMARY.md, so it gets a copy of the pages.
    fn build(&self, other: &Book, pages: &BTreeMap<PathBuf, Page>) -> Result<PathBuf, Failure> {
        let (sources, site) = (workspace::target().join("manual-sources"), workspace::target().join("manual"));
        if sources.exists() {
            std::fs::remove_dir_all(&sources).during("remove the previous copy of the pages")?;
        }
        process::output(process::command("cp").arg("-r").arg(workspace::root().join("docs")).arg(&sources))?;
        std::fs::copy(workspace::root().join(self.index), sources.join("SUMMARY.md")).during("copy the index")?;
        let redirects = links::listed(pages, other.index).into_iter().filter_map(|page| other.redirect(&page));
        let redirects: serde_json::Map<_, _> = redirects.map(|(from, to)| (from, to.into())).collect();
        let mut command = process::command(conda::mdbook()?);
        command.env("MDBOOK_BOOK__TITLE", self.title);
        command.env("MDBOOK_OUTPUT__HTML__REDIRECT", serde_json::Value::from(redirects).to_string());
        process::output(command.arg("build").arg(&sources).arg("--dest-dir").arg(site.join(self.folder)))?;
        Ok(site.join(self.folder))
    }

    /// Where the other book links to one of this book's pages, and the way from there to the page.
    fn redirect(&self, page: &Path) -> Option<(String, String)> {
        let page = page.strip_prefix("docs").ok()?.with_extension("html");
        let up = "../".repeat(page.components().count());
        Some((format!("/{}", page.display()), format!("{up}{}/{}", self.folder, page.display())))
    }
}
