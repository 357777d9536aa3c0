//! The dependencies of a write while ranges have different versions. A write may claim to have seen only the entries
//! that all ranges of its keys cover.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{ReplicaId, Span, VersionVector};
use lc_crdt::{Contexts, Op, key_span};
use lc_repl::Replicator;

use super::StateTransfer;
use crate::member::slices::batches::Received;
use crate::member::slices::key_set::first_of_each_key;
use crate::placement::Alone;

/// The range versions at one moment.
pub(crate) struct Claims<'a> {
    contexts: Cow<'a, Contexts>,
    alone: Arc<Alone>,
    applied: VersionVector,
    me: ReplicaId,
}

impl StateTransfer {
    pub(crate) fn claims(&self, replicator: &Replicator<Received>, me: ReplicaId) -> Claims<'_> {
        let (contexts, alone) = self.ranges.versions();
        let applied = self.standing(replicator.applied());
        Claims { contexts: Cow::Borrowed(contexts), alone: alone.clone(), applied, me }
    }
}

impl Claims<'_> {
    /// A copy for a write that runs on a snapshot.
    pub(crate) fn into_owned(self) -> Claims<'static> {
        let Claims { contexts, alone, applied, me } = self;
        Claims { contexts: Cow::Owned(contexts.into_owned()), alone, applied, me }
    }

    /// The vector that a write should have claimed instead of `deps`, given the ops that it produced; `None` if `deps`
    /// was right. With another claim the write may touch other keys, so the last of a few attempts claims the least.
    pub(crate) fn instead_of(&self, deps: &VersionVector, ops: &[Op], attempt: usize) -> Option<VersionVector> {
        let changes = first_of_each_key(ops).filter(|op| !matches!(op, Op::Anchor { .. }));
        let keys: Option<Vec<&Bytes>> = changes.map(Op::key).collect();
        let claim = match keys.filter(|_| attempt + 1 < ATTEMPTS) {
            None => self.contexts.least(&[Span::all()], &self.applied),
            Some(keys) if keys.iter().any(|key| self.alone.has(key)) => self.applied.clone(),
            Some(keys) => {
                let spans: Vec<Span> = keys.iter().map(|key| key_span(key)).collect();
                self.contexts.least(&spans, &self.applied)
            }
        };
        let claim: VersionVector = claim.iter().filter(|&(replica, seq)| replica != self.me && seq > 0).collect();
        (claim != *deps && attempt < ATTEMPTS).then_some(claim)
    }
}

/// How often a write is executed again because it turned out to touch other keys.
const ATTEMPTS: usize = 4;
