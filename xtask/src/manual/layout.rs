//! Keeps the pages that users read short, and the manual free of the history of releases.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::books::USERS;
use super::links;
use super::page::Page;

const PAGE_WORDS_MAX: usize = 1_500;
const ALL_WORDS_MAX: usize = 70_000;
/// Readers look things up here, so these pages may be long.
const REFERENCE: &str = "docs/reference";
const MAY_NAME_RELEASES: &[&str] = &["CHANGELOG.md", "docs/operate/upgrade.md", "docs/formats"];
const RELEASES: &[&str] = &["c1fe62a", "9eb22f9", "7458f05", "76bd8ea", "f08ac41"];

pub fn findings(pages: &BTreeMap<PathBuf, Page>) -> Vec<String> {
    let (mut findings, mut all_words) = (Vec::new(), 0);
    for path in links::listed(pages, USERS.index).iter().filter(|path| !path.starts_with(REFERENCE)) {
        let words = pages.get(path).map_or(0, |page| page.words);
        all_words += words;
        if words > PAGE_WORDS_MAX {
            findings.push(format!("{}: {words} words, but {PAGE_WORDS_MAX} are allowed", path.display()));
        }
    }
    if all_words > ALL_WORDS_MAX {
        findings.push(format!("{}: its pages have {all_words} words, but {ALL_WORDS_MAX} are allowed", USERS.index));
    }
    for (path, page) in pages.iter().filter(|(path, _)| describes_the_present(path)) {
        let found = page.prose.iter().filter(|(_, text)| names_a_release(text));
        let remedy = "move releases and format levels to docs/formats/mixed-releases.md";
        findings.extend(found.map(|(line, _)| format!("{}:{line}: {remedy}", path.display())));
    }
    findings
}

fn describes_the_present(path: &Path) -> bool {
    (path.starts_with("docs") || path == "README.md") && !MAY_NAME_RELEASES.iter().any(|place| path.starts_with(place))
}

fn names_a_release(text: &str) -> bool {
    let has_level = text.split("level ").skip(1).any(|rest| rest.bytes().take_while(u8::is_ascii_digit).count() == 2);
    has_level || RELEASES.iter().any(|commit| text.contains(commit))
}

#[cfg(test)]
mod tests {
    use super::{ALL_WORDS_MAX, PAGE_WORDS_MAX, Page, findings};

    /// The pages that the findings name. All pages are in the manual's index.
    fn named(pages: &[(String, String)]) -> Vec<String> {
        let index = ("SUMMARY.md".to_owned(), pages.iter().map(|(path, _)| ["[a](", path, ") "].concat()).collect());
        let pages = pages.iter().chain([&index]).map(|(path, text)| (format!("docs/{path}").into(), Page::parse(text)));
        findings(&pages.collect()).iter().filter_map(|finding| Some(finding.split_once(':')?.0.to_owned())).collect()
    }

    #[test]
    fn only_the_reference_may_be_long() {
        let page = |path: &str, words| (path.to_owned(), "word ".repeat(words));
        let pages = [page("a.md", PAGE_WORDS_MAX), page("b.md", PAGE_WORDS_MAX + 1), page("reference/c.md", 99_000)];
        assert_eq!(named(&pages), ["docs/b.md"]);
        let many = (0..=ALL_WORDS_MAX / 1_000).map(|number| page(&format!("{number}.md"), 1_000));
        assert_eq!(named(&many.collect::<Vec<_>>()), ["docs/SUMMARY.md"]);
    }

    #[test]
    fn only_some_pages_may_name_releases() {
        let pages = [
            ("a.md", "From level 14 on."),
            ("reference/b.md", "In 7458f05."),
            ("c.md", "The read level is 3."),
            ("formats/d.md", "Level 14 is 76bd8ea."),
        ];
        let pages = pages.map(|(path, text)| (path.to_owned(), text.to_owned()));
        assert_eq!(named(&pages), ["docs/a.md", "docs/reference/b.md"]);
    }
}
