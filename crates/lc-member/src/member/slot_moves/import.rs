//! Writes the batches of this region's exporter, once each and in order, and reports when every node has them.

use std::collections::VecDeque;

use lc_core::ReplicaId;
use lc_db::portable::Piece;
use lc_db::{Error, Reply};
use lc_repl::{Input, Replicator, Time};

use super::message::{Batch, Message, Receipt};
use super::{RESTARTED, why_incomplete};
use crate::member::shard_messages::Sender;
use crate::member::slices::batches::Received;
use crate::{Member, Outgoing, Settings, Write};

#[derive(Default)]
pub(super) struct Import {
    exporter: Option<Sender>,
    /// What is left to write of the next batch.
    unwritten: Option<Vec<Piece>>,
    /// The sequence number of the last entry of each batch that some node lacks.
    unstored: VecDeque<u64>,
    receipt: Receipt,
    /// The last receipt that was sent; `None` if the exporter has asked again since.
    sent: Option<Receipt>,
}

impl Import {
    /// An earlier process may have lost batches, or have written later ones than a delayed duplicate.
    pub(super) fn after_restart() -> Import {
        Import { receipt: Receipt { failure: Some(RESTARTED.to_owned()), ..Receipt::default() }, ..Import::default() }
    }

    pub(super) fn on_batch(&mut self, from: Sender, batch: Batch) {
        (self.exporter, self.sent) = (Some(from), None);
        if batch.number == self.receipt.written + 1 {
            self.unwritten.get_or_insert(batch.pieces);
        }
    }

    pub(super) fn step(&mut self, member: &mut Member, (now, wall_ms): (Time, u64), id: u64, out: &mut Vec<Outgoing>) {
        let Some(exporter) = self.exporter else { return };
        if self.receipt.failure.is_none() {
            self.receipt.failure = why_incomplete(member).or_else(|| match self.write(member, (now, wall_ms), out) {
                Err(error) if error.is_locked() => None,
                Ok(()) | Err(Error::JournalFull { .. }) => None,
                Err(error) => Some(error.to_string()),
            });
        }
        let everywhere = last_everywhere(&member.settings, &member.replicator, member.me);
        while let Some(seq) = self.unstored.front().copied().filter(|seq| *seq <= everywhere) {
            self.unstored.pop_front();
            (self.receipt.stored, self.receipt.entry) = (self.receipt.stored + 1, Some((member.me.0, seq)));
        }
        if self.sent.replace(self.receipt.clone()).is_none_or(|sent| sent != self.receipt) {
            Message::Receipt(Receipt { id, ..self.receipt.clone() }).send(member, now, exporter.into(), out);
        }
    }

    fn write(
        &mut self,
        member: &mut Member,
        (now, wall_ms): (Time, u64),
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Error> {
        let Some(pieces) = &mut self.unwritten else { return Ok(()) };
        while !pieces.is_empty() {
            let count = 1 + pieces[1..].iter().take_while(|piece| !piece.needs_own_entry()).count();
            let written = member.run_write(Write::bounded(wall_ms, 0), &mut |txn| {
                pieces[..count].iter().try_for_each(|piece| txn.write_portable(piece))?;
                txn.mark_as_slot_move();
                Ok(Reply::OK)
            });
            written.result()?;
            pieces.drain(..count);
        }
        let seq = member.write_path.last_seq;
        member.replicate(now, Input::Hurry { seq }, out);
        (self.unwritten, self.receipt.written) = (None, self.receipt.written + 1);
        self.unstored.push_back(seq);
        Ok(())
    }
}

/// This node's last entry that is durable on every node.
fn last_everywhere(settings: &Settings, replicator: &Replicator<Received>, me: ReplicaId) -> u64 {
    let last_at = |node| replicator.peers().find(|it| it.0 == node).map_or(0, |it| it.1.have.get(me));
    let peers = settings.peers.iter().map(|peer| peer.node).filter(|node| *node != settings.node);
    peers.map(last_at).fold(replicator.durable().get(me), u64::min)
}
