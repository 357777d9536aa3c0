//! Links between pages, and the indexes of the books.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use super::books::{CONTRIBUTORS, USERS};
use super::page::Page;

/// Links to files or headings that do not exist. `exists` is asked about files that are not pages.
pub fn broken(pages: &BTreeMap<PathBuf, Page>, exists: &dyn Fn(&Path) -> bool) -> Vec<String> {
    let mut findings = Vec::new();
    for (path, page) in pages {
        for (line, link) in page.links.iter().filter(|(_, link)| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').map_or((link.as_str(), None), |(file, at)| (file, Some(at)));
            let target = resolve(path, file);
            let is_found = match pages.get(&target) {
                Some(page) => anchor.is_none_or(|anchor| page.anchors.contains(anchor)),
                None => exists(&target),
            };
            if !is_found {
                findings.push(format!("{}:{line}: broken link {link}", path.display()));
            }
        }
    }
    findings
}

/// Pages under docs/ that neither index lists. mdBook would leave them out.
pub fn not_in_index(pages: &BTreeMap<PathBuf, Page>) -> Vec<String> {
    let indexes = [USERS.index, CONTRIBUTORS.index];
    let known = [listed(pages, USERS.index), listed(pages, CONTRIBUTORS.index), indexes.map(PathBuf::from).to_vec()];
    let known = known.concat();
    let missing = pages.keys().filter(|path| path.starts_with("docs") && !known.contains(path));
    missing.map(|path| format!("{}: not listed in {}", path.display(), indexes.join(" or "))).collect()
}

/// The pages to which an index links.
pub fn listed(pages: &BTreeMap<PathBuf, Page>, index: &str) -> Vec<PathBuf> {
    let links = pages.get(Path::new(index)).into_iter().flat_map(|page| &page.links);
    links.map(|(_, link)| resolve(Path::new(index), link)).collect()
}

/// The path from the root of the file that a link on page `from` names.
fn resolve(from: &Path, file: &str) -> PathBuf {
    let mut path = from.to_owned();
    if !file.is_empty() {
        path.pop();
    }
    for component in Path::new(file).components() {
        match component {
            Component::ParentDir => drop(path.pop()),
            Component::CurDir => {}
            name => path.push(name),
        }
    }
    path
}

#[cfg(test)]
mod tests {
    use super::{Page, broken, not_in_index};

    #[test]
    fn missing_files_headings_and_index_entries_are_found() {
        let pages = [
            ("docs/SUMMARY.md", "[A](one/a.md)"),
            (
                "docs/one/a.md",
                "# Top\n[ok](#top) [ok](../b.md#b) [ok](https://example.org)\n[no](../b.md#top)\n[no](c.md)",
            ),
            ("docs/b.md", "# B"),
        ];
        let pages = pages.into_iter().map(|(path, text)| (path.into(), Page::parse(text))).collect();
        let expected = ["docs/one/a.md:3: broken link ../b.md#top", "docs/one/a.md:4: broken link c.md"];
        assert_eq!(broken(&pages, &|_| false), expected);
        assert_eq!(not_in_index(&pages), ["docs/b.md: not listed in docs/SUMMARY.md or docs/contributors.md"]);
    }
}
