//! The bank's checkers. An audit reads everything on one snapshot, while other transactions commit.

use std::collections::BTreeSet;

use lc_sql_types::{Result, SqlState};

use super::bank::{ACCOUNTS, CARDS, REPORTS};
use super::client::{Client, Rows};
use crate::cluster::ms;

impl Client {
    /// Returns the transfers that it has seen.
    pub(super) fn audit(&mut self, is_strong: bool) -> Result<BTreeSet<i64>> {
        let acknowledged = self.fiber.world().sql().acknowledged.clone();
        let read = if is_strong { "strong" } else { "session" };
        self.query(&format!("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL lightcone.read = '{read}'"))?;
        let transfers = match self.query("SELECT id, payer, payee, amount FROM transfers") {
            Err(error) if error.state == SqlState::UNDEFINED_TABLE && !is_strong => {
                return self.query("ROLLBACK").map(|_| BTreeSet::new());
            }
            outcome => outcome?,
        };
        let seen: BTreeSet<i64> = transfers.iter().map(|row| row[0]).collect();
        seen.iter().for_each(|&transfer| self.fiber.world().note_fate(transfer, true));
        let missed = acknowledged.difference(&seen).next().filter(|_| is_strong);
        self.check("strong reads", missed.is_none(), || format!("transfer {missed:?} is missing"));
        self.think(400);

        let flow = |side: usize, id| transfers.iter().filter(|row| row[side] == id).map(|row| row[3]).sum::<i64>();
        let expected: Rows = (1..=ACCOUNTS as i64).map(|id| vec![id, flow(2, id) - flow(1, id)]).collect();
        let accounts = self.indexed_rows("accounts", ["id", "balance"])?;
        self.check("balances", accounts == expected, || format!("{accounts:?}, but the transfers give {expected:?}"));
        let cards = self.indexed_rows("cards", ["id", "slot"])?;
        self.check("snapshots", cards.len() as u64 == CARDS, || format!("the cards are {cards:?}"));
        self.check_terms(&cards)?;
        let tickets = self.query("SELECT number FROM tickets ORDER BY number")?.concat();
        self.check("serializability", tickets.iter().copied().eq(0..tickets.len() as i64), || format!("{tickets:?}"));
        let reports = self.query("SELECT count(*) FROM reports; COMMIT")?;
        self.check("snapshots", reports == [[REPORTS as i64]], || format!("there are {reports:?} reports"));
        self.fiber.world().report.audits += 1;
        Ok(seen)
    }

    /// A table's rows, sorted. The index of each column must lead to the same ones.
    fn indexed_rows(&mut self, table: &str, columns: [&str; 2]) -> Result<Rows> {
        let select = format!("SELECT {} FROM {table}", columns.join(", "));
        let mut rows = self.query(&select)?;
        rows.sort();
        for column in columns {
            let order = if self.fiber.below(2) == 0 { "ASC" } else { "DESC" };
            let mut found =
                self.query(&format!("{select} WHERE {column} > -1000000000 ORDER BY {column} {order} LIMIT 99"))?;
            found.sort();
            self.check("indexes", found == rows, || format!("{table} by {column}: {found:?} instead of {rows:?}"));
        }
        Ok(rows)
    }

    /// The inverted index finds all cards by the term that they share, and some by a term of their own.
    fn check_terms(&mut self, cards: &Rows) -> Result<()> {
        let chosen = cards.get(self.fiber.below(CARDS) as usize).into_iter().flatten();
        for term in [&0].into_iter().chain(chosen) {
            let mut found =
                self.query(&format!("SELECT id, slot FROM cards WHERE ARRAY[0, slot, id] @> ARRAY[{term}]"))?;
            found.sort();
            let expected = Vec::from_iter(cards.iter().filter(|card| *term == 0 || card.contains(term)).cloned());
            self.check("indexes", found == expected, || format!("term {term}: {found:?} instead of {expected:?}"));
        }
        Ok(())
    }

    /// In the settled cluster, no lock is left, and every node shows exactly the acknowledged transfers.
    pub(super) fn check_all_nodes(mut self) {
        self.insist(|client| client.query("LOCK accounts, transfers, cards, tickets, reports; SELECT 1").map(drop));
        self.insist(|client| client.transfer(|_| {}));
        self.fiber.sleep(ms(2000));
        let nodes = self.fiber.world().places.len();
        let acknowledged = self.fiber.world().sql().acknowledged.clone();
        for node in 0..nodes {
            self.connect(node);
            let seen = self.audit(false);
            self.check("commits", seen.as_ref() == Ok(&acknowledged), || {
                format!("{seen:?} instead of {acknowledged:?}")
            });
        }
    }
}
