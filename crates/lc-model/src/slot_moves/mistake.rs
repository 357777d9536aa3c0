//! Ways to omit or weaken one rule of a move of slots.

use clap::ValueEnum;

use crate::explorer::Seen;
use crate::protocol::Weakening;

/// A mistake. Its description names the rule that it breaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
#[value(rename_all = "verbatim")]
pub enum Mistake {
    /// M2: an exporter continues after a restart, without its list of changes
    ExporterResumes,
    /// M3: an importer continues after a restart
    ImporterResumes,
    /// M3: an importer writes a delayed batch
    BatchesInAnyOrder,
    /// M3: a receipt counts only the importer's disk
    ReceiptOfOneNode,
    /// M3: an importer writes batches although it knows of the abort
    ImportsAfterAbort,
    /// M4: a node writes after it has reported its entries
    WritesAfterStop,
    /// M4: the cut is complete with the first report
    OneNodeStops,
    /// M4: a node that hears no outcome serves the slot again
    ResumeOnTimeout,
    /// M5: a node reads the slot after its confirmation
    ReadsContinue,
    /// M5: a node confirms without the entries of the cut
    ConfirmWithoutEntries,
    /// M5: an exporter confirms before it has sent the last changes
    ConfirmWithUnsentChanges,
    /// M5: an exporter confirms before the last receipt
    ConfirmWithoutReceipt,
    /// M6: the first confirmation commits the move
    OneNodeConfirms,
    /// M6: a committed move can be aborted
    AbortAfterCommit,
    /// M6: an importing target aborts by itself
    TargetAborts,
    /// M7: a shard does not answer for a move that it has ended
    EndedShardIsSilent,
    /// M8: the source deletes its copy without waiting for the target
    DeleteAtOnce,
    /// M8: the deletion ends with the first report
    OneNodeDeletes,
    /// M9: a source that has lost its majority aborts although it has confirmed
    SourceTrustsItsCopy,
    /// M9: a target that has lost its majority believes that it has imported nothing
    TargetTrustsItsCopy,
    /// M9: a source in doubt takes an outcome that the target could still forget
    DoubtEndsEarly,
}

impl Weakening for Mistake {
    fn parameters(self) -> &'static str {
        match self {
            Self::ExporterResumes => "writes=1 losses=0",
            Self::ImporterResumes => "writes=2 losses=0",
            Self::BatchesInAnyOrder => "writes=2 restarts=0 losses=0",
            Self::SourceTrustsItsCopy | Self::TargetTrustsItsCopy => "writes=0 restarts=0",
            Self::DoubtEndsEarly => "writes=0 restarts=0 losses=2",
            _ => "writes=1 restarts=0 losses=0",
        }
    }

    fn explore(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
        super::search(words, mistake)
    }
}
