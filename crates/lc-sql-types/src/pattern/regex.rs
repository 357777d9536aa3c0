//! Compiled regular expressions, of which each thread keeps the last few.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use super::dfa::{Dfa, Runner};
use super::nfa::Nfa;
use super::options::Options;
use super::parser::parse;
use super::search::Search;
use crate::{Environment, Result};

const CACHED_MAX: usize = 16;
/// Compiling a pattern evicts the oldest ones beyond this size.
const CACHED_BYTES_MAX: usize = 4 << 20;

pub(crate) struct Regex {
    pattern: String,
    options: Options,
    nfa: Nfa,
    dfa: RefCell<Dfa>,
}

impl Regex {
    pub fn cached(pattern: &str, options: Options) -> Result<Rc<Regex>> {
        thread_local!(static CACHE: RefCell<VecDeque<Rc<Regex>>> = RefCell::default());
        CACHE.with_borrow_mut(|cache| {
            if let Some(regex) = cache.iter().find(|it| it.options == options && it.pattern == pattern) {
                return Ok(regex.clone());
            }
            let nfa = Nfa::new(parse(pattern, options)?)?;
            let regex = Rc::new(Regex { pattern: pattern.to_owned(), options, nfa, dfa: RefCell::default() });
            let mut bytes = 0;
            cache.truncate(CACHED_MAX - 1);
            cache.retain(|older| {
                bytes += older.pattern.len() + older.nfa.memory_bytes() + older.dfa.borrow().memory_bytes();
                bytes <= CACHED_BYTES_MAX
            });
            cache.push_front(regex.clone());
            Ok(regex)
        })
    }

    pub fn search<'a>(&'a self, text: &'a str, env: &'a dyn Environment) -> Result<Search<'a>> {
        Runner::new(&self.nfa, &self.dfa, text, env).map(Search::new)
    }
}

/// Something that every match of a case-sensitive regular expression starts with.
pub fn regex_prefix(pattern: &str) -> String {
    let mut prefix = String::new();
    if let Some(syntax) = parse(pattern, Options::default()).ok().filter(|syntax| syntax.root.is_anchored()) {
        syntax.root.push_prefix(&syntax.sets, &mut prefix);
    }
    prefix
}
