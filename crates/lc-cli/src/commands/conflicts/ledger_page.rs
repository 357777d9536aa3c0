//! Reads the conflict ledger of one node page by page, from its oldest conflict on.

use serde_json::Value;

use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::client::http::segment;

/// A reader of the ledger, with its position.
pub struct Ledger<'a> {
    endpoint: &'a NodeEndpoint,
    table: Option<&'a str>,
    after: Option<String>,
    at_end: bool,
}

impl<'a> Ledger<'a> {
    /// Starts at the beginning. With `table`, only that table's conflicts are read.
    pub fn new(endpoint: &'a NodeEndpoint, table: Option<&'a str>) -> Ledger<'a> {
        Ledger { endpoint, table, after: None, at_end: false }
    }

    /// The next conflicts; `None` at the end of the ledger.
    pub async fn page(&mut self) -> Result<Option<Vec<Value>>, Error> {
        if self.at_end {
            return Ok(None);
        }
        let body = self.endpoint.ask("GET", &self.path(), None, &[]).await?;
        let (losses, next) = (body.list("conflicts")?, text(&body.json()?["next"]));
        self.at_end = next.is_none() || losses.is_empty();
        // After the last page, the last conflict's cursor is the position for later ones.
        let behind = losses.last().and_then(|loss| text(&loss["cursor"]).or_else(|| text(&loss["id"])));
        if let Some(after) = next.or(behind) {
            // A cursor that does not advance would return the same page for ever.
            if !losses.is_empty() && self.after.as_ref() == Some(&after) {
                return Err(Error::Asked(format!(
                    "the response from {} has no cursor for the next page",
                    self.endpoint.shown()
                )));
            }
            self.after = Some(after);
        }
        Ok((!losses.is_empty()).then_some(losses))
    }

    /// The conflicts added since the end was reached, up to a bounded number of pages.
    pub async fn rest(&mut self) -> Result<Vec<Value>, Error> {
        let mut losses = Vec::new();
        self.at_end = false;
        for _ in 0..PAGES_AT_ONCE {
            match self.page().await? {
                Some(page) => losses.extend(page),
                None => break,
            }
        }
        Ok(losses)
    }

    fn path(&self) -> String {
        let mut path = format!("/v1/conflicts?limit={PAGE_LOSSES}");
        for (name, value) in [("table", self.table), ("after", self.after.as_deref())] {
            if let Some(value) = value {
                path.push_str(&format!("&{name}={}", segment(value)));
            }
        }
        path
    }
}

/// The text of a cursor, which may be a string or a number.
fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned).or_else(|| value.as_u64().map(|number| number.to_string()))
}

const PAGE_LOSSES: usize = 200;
const PAGES_AT_ONCE: usize = 10;
