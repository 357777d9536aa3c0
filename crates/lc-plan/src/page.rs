//! A forecast for people: sections of sentences and tables, the most important first. The one who prints them aligns the columns.

mod load;
mod recommendation;
mod regions;

use serde::Serialize;

use crate::Forecast;

/// A part of the page.
#[derive(Clone, PartialEq, Debug, Default, Serialize)]
pub struct Section {
    /// Its heading.
    pub title: String,
    /// Sentences before the table.
    pub intro: Vec<String>,
    /// The table's headings; empty: there is no table.
    pub headings: Vec<String>,
    /// A cell for each heading.
    pub rows: Vec<Vec<String>>,
    /// Sentences after the table.
    pub notes: Vec<String>,
}

impl Section {
    fn new<const COLUMNS: usize>(title: &str, headings: [&str; COLUMNS]) -> Section {
        Section { title: title.to_owned(), headings: headings.map(str::to_owned).into(), ..Section::default() }
    }

    fn row<const COLUMNS: usize>(&mut self, cells: [String; COLUMNS]) {
        assert_eq!(COLUMNS, self.headings.len(), "a cell for each heading");
        self.rows.push(cells.into());
    }
}

impl Forecast {
    /// The page, in reading order.
    pub fn page(&self) -> Vec<Section> {
        let mut page = vec![recommendation::tables(self), recommendation::wishes(self)];
        page.extend([recommendation::not_yet(self), regions::comparison(self)]);
        page.extend([regions::latency(self), regions::round_trips(self), regions::quorums(self), regions::lags(self)]);
        page.extend([
            load::capacity(self),
            load::storage(self),
            load::scale(self),
            load::failover(self),
            load::patterns(self),
            load::figures(self),
        ]);
        page.retain(|section| !section.rows.is_empty() || !section.intro.is_empty());
        page
    }
}

#[cfg(test)]
mod tests;
