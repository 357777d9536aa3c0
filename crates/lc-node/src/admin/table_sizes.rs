//! The size of each table. Writes keep no counters for it: a request starts a count of all rows in the background.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_api::table_sizes::{TableSize, TableSizes};
use parking_lot::Mutex;

use super::Refusal;
use crate::{Node, task};

/// The last count, and when the next may start.
#[derive(Default)]
pub(crate) struct SizeCount(Mutex<State>);

#[derive(Default)]
struct State {
    sizes: TableSizes,
    next_at: Duration,
    failure: Option<Refusal>,
}

impl Node {
    /// The sizes from the last count. Starts a new count if that one is old, and waits briefly for it. The count
    /// continues if the future is dropped.
    pub async fn table_sizes(self: &Arc<Node>) -> Result<TableSizes, Refusal> {
        let starts = {
            let mut state = self.size_count.0.lock();
            let starts = !state.sizes.counting && self.now() >= state.next_at;
            state.sizes.counting |= starts;
            starts
        };
        if starts {
            let _ = tokio::time::timeout(WAIT_MAX, task::spawn(self.clone().refresh_sizes())).await;
        }
        let state = self.size_count.0.lock();
        state.failure.clone().map_or_else(|| Ok(state.sizes.clone()), Err)
    }

    async fn refresh_sizes(self: Arc<Node>) {
        let began = self.now();
        let counted = self.count_sizes().await;
        let mut state = self.size_count.0.lock();
        state.next_at = self.now() + (self.now().saturating_sub(began) * REST_FACTOR).max(REST_MIN);
        state.sizes.counting = false;
        state.failure = counted.as_ref().err().cloned();
        if let Ok(tables) = counted {
            state.sizes = TableSizes { counted_ms: Some(self.right_ms()), counting: false, tables };
        }
    }

    async fn count_sizes(&self) -> Result<Vec<TableSize>, Refusal> {
        let tables = self.tables();
        let held = tables.iter().filter(|table| table.is_held_in(&self.config.region));
        let mut sizes: BTreeMap<&str, (u64, u64)> = held.map(|table| (table.name.as_str(), (0, 0))).collect();
        self.visit_all_rows(true, &mut |key, bytes, is_record| {
            if let Some((records, sum)) = sizes.get_mut(tables.of_key(key).name.as_str()) {
                *records += u64::from(is_record);
                *sum += bytes as u64;
            }
        })
        .await?;
        let size = |(table, (records, bytes)): (&str, _)| TableSize { table: table.to_owned(), records, bytes };
        Ok(sizes.into_iter().map(size).collect())
    }

    /// Runs [`lc_member::Member::census`] to its end, and serves clients between the steps.
    pub(crate) async fn visit_all_rows(
        &self,
        with_elements: bool,
        visit: &mut (dyn FnMut(&[u8], usize, bool) + Send),
    ) -> Result<(), Refusal> {
        let mut from = None;
        while !self.is_stopping() {
            let step = self.census_step(with_elements, from.as_deref(), visit);
            from = step.map_err(Refusal::unavailable)?;
            if from.is_none() {
                return Ok(());
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(Refusal::unavailable("the node is stopping"))
    }
}

const WAIT_MAX: Duration = Duration::from_secs(2);
/// Writers get the member's lock between two steps.
const PAUSE: Duration = Duration::from_millis(1);
/// A console that stays open keeps a count running for a fiftieth of the time at most.
const REST_FACTOR: u32 = 50;
const REST_MIN: Duration = Duration::from_secs(2);
