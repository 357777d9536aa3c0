//! The manual for users and the book for contributors: builds them with mdBook, and checks their indexes, links, wording,
//! length and search.

mod books;
mod layout;
mod links;
mod page;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::failure::{Failure, While};
use crate::house::retired;
use crate::setup::node;
use crate::{process, workspace};
use page::Page;

/// Builds both books under the target directory.
pub fn run(_arguments: &[String]) -> Result<(), Failure> {
    for book in books::build(&pages()?)? {
        println!("open {}", book.join("index.html").display());
    }
    Ok(())
}

/// Returns how many pages were read, or the findings.
pub fn check() -> Result<Result<usize, Vec<String>>, Failure> {
    let pages = pages()?;
    let mut findings = links::broken(&pages, &|path| workspace::root().join(path).exists());
    findings.extend(links::not_in_index(&pages));
    findings.extend(layout::findings(&pages));
    for (path, page) in &pages {
        let found = page
            .prose
            .iter()
            .filter_map(|(line, text)| Some((line, retired::first_in(&path.to_string_lossy(), text)?)));
        findings.extend(found.map(|(line, finding)| format!("{}:{line}: {finding}", path.display())));
    }
    node::require()?;
    let [manual, _] = books::build(&pages)?;
    process::run(process::command("node").arg(workspace::root().join("tests/manual/search.mjs")).arg(manual))?;
    Ok(if findings.is_empty() { Ok(pages.len()) } else { Err(findings) })
}

/// Every Markdown file of the project, by its path from the root.
fn pages() -> Result<BTreeMap<PathBuf, Page>, Failure> {
    let mut pages = BTreeMap::new();
    for path in workspace::files_under(&[""], "md") {
        let text = std::fs::read_to_string(&path).during(format!("read {}", workspace::shown(&path)))?;
        pages.insert(Path::new(&workspace::shown(&path)).to_owned(), Page::parse(&text));
    }
    Ok(pages)
}
