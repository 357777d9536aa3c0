//! The parts of a Markdown page that the checks look at.

use std::collections::BTreeSet;

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

#[derive(Default)]
pub struct Page {
    /// The anchors of its headings, as GitHub and mdBook make them.
    pub anchors: BTreeSet<String>,
    /// The targets of its links and images, with their line numbers.
    pub links: Vec<(usize, String)>,
    /// Its text outside code spans and code blocks, with line numbers.
    pub prose: Vec<(usize, String)>,
    /// Its length, as `wc -w` counts it.
    pub words: usize,
}

impl Page {
    pub fn parse(text: &str) -> Page {
        let line_ends: Vec<usize> = text.match_indices('\n').map(|(at, _)| at).collect();
        let mut page = Page { words: text.split_whitespace().count(), ..Page::default() };
        let (mut heading, mut is_code) = (String::new(), false);
        for (event, range) in Parser::new_ext(text, Options::ENABLE_TABLES).into_offset_iter() {
            let line = line_ends.partition_point(|end| *end < range.start) + 1;
            match event {
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    page.links.push((line, dest_url.to_string()));
                }
                Event::Start(Tag::Heading { .. }) => heading.clear(),
                Event::End(TagEnd::Heading(_)) => page.add_anchor(&heading),
                Event::Start(Tag::CodeBlock(_)) => is_code = true,
                Event::End(TagEnd::CodeBlock) => is_code = false,
                Event::Code(code) => heading.push_str(&code),
                Event::Text(text) if !is_code => {
                    heading.push_str(&text);
                    page.prose.push((line, text.to_string()));
                }
                _ => {}
            }
        }
        page
    }

    fn add_anchor(&mut self, heading: &str) {
        let kept = heading.chars().filter(|letter| letter.is_alphanumeric() || matches!(letter, ' ' | '-' | '_'));
        let anchor = kept.collect::<String>().to_lowercase().replace(' ', "-");
        // A repeated heading gets a number.
        let mut candidates = std::iter::once(anchor.clone()).chain((1..).map(|number| format!("{anchor}-{number}")));
        let free = candidates.find(|candidate| !self.anchors.contains(candidate));
        self.anchors.extend(free);
    }
}

#[cfg(test)]
mod tests {
    use super::Page;

    #[test]
    fn headings_become_anchors_and_code_is_no_prose() {
        let page =
            Page::parse("# After `NOACK`?\n\n```\ncode [a](b)\n```\n\nSee `span` [this](x.md#y).\n\n# After NOACK\n");
        assert_eq!(Vec::from_iter(page.anchors), ["after-noack", "after-noack-1"]);
        assert_eq!(page.links, [(7, "x.md#y".to_owned())]);
        assert!(page.prose.iter().all(|(_, text)| !text.contains("code") && !text.contains("span")));
    }
}
