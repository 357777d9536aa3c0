//! `ts_headline`: an excerpt of a document, in which the words of a query are marked.

use std::collections::BTreeSet;
use std::ops::Range;

use super::config::{Analyzed, SearchConfig};
use super::matching::Document;
use super::query::{Query, Word};
use super::tokens::Kind;
use crate::scanner::Scanner;
use crate::value::check_size;
use crate::{Environment, Result, Type, Value, parse_bool};

pub(super) struct Options {
    start: String,
    stop: String,
    delimiter: String,
    words_max: usize,
    words_min: usize,
    /// An excerpt does not end with a word of at most this length.
    short_word: usize,
    fragments: usize,
    shows_all: bool,
}

impl Options {
    /// Reads `name=value` pairs, which commas or spaces separate.
    pub fn parse(text: &str, env: &dyn Environment) -> Result<Options> {
        let ([start, stop, delimiter], [words_max, words_min, short_word, fragments]) =
            (["<b>", "</b>", " ... "].map(str::to_owned), [35, 15, 3, 0]);
        let mut options =
            Options { start, stop, delimiter, words_max, words_min, short_word, fragments, shows_all: false };
        let (mut scanner, is_separator) = (Scanner(text), |it: char| it == ',' || it.is_whitespace());
        while !(scanner.take(is_separator), scanner).1.is_done() {
            let name = scanner.take(|it| it != '=' && !it.is_whitespace());
            let value = scanner.skip_spaces().eat("=").then(|| option_value(scanner.skip_spaces())).flatten();
            let value = value.ok_or_else(|| error!(SYNTAX_ERROR, "invalid parameter list format: \"{text}\""))?;
            let number = || {
                let number = usize::try_from(Value::from_text(&value, Type::INT4, env)?.as_int()?);
                number.map_err(|_| error!(INVALID_PARAMETER_VALUE, "{name} must not be negative"))
            };
            match &*name.to_ascii_lowercase() {
                "maxwords" => options.words_max = number()?,
                "minwords" => options.words_min = number()?,
                "shortword" => options.short_word = number()?,
                "maxfragments" => options.fragments = number()?,
                "highlightall" => options.shows_all = parse_bool(&value) == Some(true),
                "startsel" => options.start = value,
                "stopsel" => options.stop = value,
                "fragmentdelimiter" => options.delimiter = value,
                _ => bail!(INVALID_PARAMETER_VALUE, "unrecognized headline parameter: \"{name}\""),
            }
        }
        if !options.shows_all && !(1..options.words_max).contains(&options.words_min) {
            bail!(INVALID_PARAMETER_VALUE, "MinWords must be positive, and less than MaxWords");
        }
        Ok(options)
    }
}

fn option_value(scanner: &mut Scanner) -> Option<String> {
    let Some(quote) = ["\"", "'"].into_iter().find(|quote| scanner.eat(quote)) else {
        return Some(scanner.take(|it| it != ',' && !it.is_whitespace()).to_owned()).filter(|it| !it.is_empty());
    };
    let mut value = String::new();
    loop {
        value += scanner.take(|it| !quote.contains(it));
        scanner.advance()?;
        if !scanner.eat(quote) {
            return Some(value);
        }
        value += quote;
    }
}

impl Document for [&Analyzed<'_>] {
    fn positions(&self, word: &Word) -> Option<BTreeSet<u32>> {
        let fitting = self.iter().filter(|it| it.lexeme.as_ref().is_some_and(|it| word.fits(it.as_bytes())));
        Some(fitting.map(|it| it.position.into()).collect())
    }
}

struct Text<'a> {
    tokens: Vec<Analyzed<'a>>,
    /// The places of the tokens that the query names.
    hits: Vec<usize>,
    options: &'a Options,
}

pub(super) fn headline(
    config: SearchConfig,
    text: &str,
    query: Option<&Query>,
    options: &Options,
    env: &dyn Environment,
) -> Result<String> {
    check_size(text.len() * 16)?;
    let (tokens, words) =
        (config.analyze(text, 0, env).collect::<Result<Vec<_>>>()?, query.map(Query::words).unwrap_or_default());
    let is_hit =
        |at: &usize| tokens[*at].lexeme.as_ref().is_some_and(|it| words.iter().any(|word| word.fits(it.as_bytes())));
    let text = Text { hits: (0..tokens.len()).filter(is_hit).collect(), tokens, options };
    let covers = query.map_or(Ok(Vec::new()), |query| text.covers(query, env))?;
    let mut shown = match options.fragments {
        0 if options.shows_all => Vec::from([0..text.tokens.len(); 1]),
        0 => Vec::from_iter(text.best_excerpt(&covers)),
        _ => text.best_fragments(&covers),
    };
    shown.extend(shown.is_empty().then(|| 0..text.after_words(0, options.words_min)));
    text.print(&shown)
}

impl Text<'_> {
    fn is_word(&self, at: usize) -> bool {
        let kind = self.tokens[at].token.0;
        !kind.has_parts() && !matches!(kind, Kind::Blank | Kind::Tag)
    }

    fn is_hit(&self, at: usize) -> bool {
        self.hits.binary_search(&at).is_ok()
    }

    fn is_good_end(&self, at: usize) -> bool {
        let (kind, text) = self.tokens[at].token;
        let is_number =
            matches!(kind, Kind::Scientific | Kind::Version | Kind::Decimal | Kind::Signed | Kind::Unsigned);
        self.is_hit(at) || self.is_word(at) && kind.is_indexed() && !is_number && text.len() > self.options.short_word
    }

    fn words_in(&self, run: &Range<usize>) -> usize {
        run.clone().filter(|at| self.is_word(*at)).count()
    }

    fn hits_in(&self, run: &Range<usize>) -> &[usize] {
        &self.hits[self.hits.partition_point(|at| *at < run.start)..self.hits.partition_point(|at| *at < run.end)]
    }

    /// The end of a run with this many words, or else of the text.
    fn after_words(&self, start: usize, count: usize) -> usize {
        let last =
            count.checked_sub(1).map(|skipped| (start..self.tokens.len()).filter(|at| self.is_word(*at)).nth(skipped));
        last.map_or(start, |last| last.map_or(self.tokens.len(), |at| at + 1))
    }

    /// For each hit, the shortest run from there that satisfies the query.
    fn covers(&self, query: &Query, env: &dyn Environment) -> Result<Vec<Range<usize>>> {
        let longest = (self.options.words_max * 10).max(100).saturating_mul(self.options.fragments.max(1));
        let (hits, mut covers) = (Vec::from_iter(self.hits.iter().map(|at| &self.tokens[*at])), Vec::new());
        for (first, start) in self.hits.iter().enumerate() {
            for last in (first..hits.len()).take_while(|last| self.hits[*last] - start < longest) {
                env.check_interrupt()?;
                if query.matches(&hits[first..=last]) {
                    covers.push(*start..self.hits[last] + 1);
                    break;
                }
            }
        }
        Ok(covers)
    }

    /// Prefers an excerpt with its whole cover, then one with more hits, then one with a good end.
    fn best_excerpt(&self, covers: &[Range<usize>]) -> Option<Range<usize>> {
        let excerpts = covers.iter().rev().map(|cover| (cover.end, self.excerpt(cover)));
        let best =
            excerpts.max_by_key(|(end, run)| (run.end >= *end, self.hits_in(run).len(), self.is_good_end(run.end - 1)));
        best.map(|(_, run)| run)
    }

    fn excerpt(&self, cover: &Range<usize>) -> Range<usize> {
        let Options { words_min, words_max, .. } = *self.options;
        let (Range { mut start, mut end }, limit) = (cover.clone(), self.after_words(cover.start, words_max));
        let (mut words, is_done) =
            (self.words_in(cover), |words, edge| words >= words_max || words >= words_min && self.is_good_end(edge));
        if words >= words_max {
            (end, words) = (end.min(limit + 1), words_max);
            while words > words_min && !self.is_good_end(end - 1) {
                (end, words) = (end - 1, words - usize::from(self.is_word(end - 1)));
            }
            return start..end.min(limit);
        }
        while end < self.tokens.len() && !is_done(words, end - 1) {
            (end, words) = (end + 1, words + usize::from(self.is_word(end)));
        }
        let is_short = words < words_min;
        while is_short && start > 0 && !is_done(words, start) {
            (start, words) = (start - 1, words + usize::from(self.is_word(start - 1)));
        }
        start..end
    }

    /// Prefers the parts of covers with the most hits, and then the shortest.
    fn best_fragments(&self, covers: &[Range<usize>]) -> Vec<Range<usize>> {
        let (mut candidates, mut chosen) = (Vec::new(), Vec::<Range<usize>>::new());
        for mut rest in covers.iter().cloned() {
            while let Some(&start) = self.hits_in(&rest).first() {
                let limit = rest.end.min(self.after_words(start, self.options.words_max) + 1);
                rest.start = self.hits_in(&(start..limit)).last().map_or(limit, |last| last + 1);
                candidates.push(start..rest.start);
            }
        }
        candidates.sort_by_cached_key(|run| (std::cmp::Reverse(self.hits_in(run).len()), self.words_in(run)));
        for run in candidates {
            if chosen.len() < self.options.fragments
                && chosen.iter().all(|it| it.end <= run.start || run.end <= it.start)
            {
                chosen.push(self.stretched(run, &chosen));
            }
        }
        chosen.sort_by_key(|run| run.start);
        chosen
    }

    /// Adds words on both sides, but none of other fragments.
    fn stretched(&self, run: Range<usize>, others: &[Range<usize>]) -> Range<usize> {
        let is_free = |at: usize| at < self.tokens.len() && !others.iter().any(|it| it.contains(&at));
        let spare = |run| self.options.words_max.saturating_sub(self.words_in(&run));
        let (Range { mut start, mut end }, mut left) = (run.clone(), spare(run.clone()) / 2);
        while left > 0 && start > 0 && is_free(start - 1) {
            (start, left) = (start - 1, left - usize::from(self.is_word(start - 1)));
        }
        start = (start..run.start).find(|at| self.is_good_end(*at)).unwrap_or(run.start);
        left = spare(start..end);
        while left > 0 && is_free(end) {
            (end, left) = (end + 1, left - usize::from(self.is_word(end)));
        }
        start..(run.end..end).rfind(|at| self.is_good_end(*at)).map_or(run.end, |last| last + 1)
    }

    fn print(&self, shown: &[Range<usize>]) -> Result<String> {
        let (Options { start, stop, delimiter, shows_all, .. }, mut out) = (self.options, String::new());
        for (number, run) in shown.iter().enumerate() {
            out += if number > 0 && shown[number - 1].end < run.start { delimiter } else { "" };
            for at in run.clone() {
                match self.tokens[at].token {
                    (kind, _) if kind.has_parts() => {}
                    (Kind::Tag, _) if !shows_all => out.push(' '),
                    (_, text) if self.is_hit(at) => out.extend([start, text, stop]),
                    (_, text) => out += text,
                }
                check_size(out.len())?;
            }
        }
        Ok(out)
    }
}
