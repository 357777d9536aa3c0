//! The statistics and settings of a source that reveal changes without a notification.

use std::io;

use crate::connection::Connection;
use crate::replay::number;

/// A hosted service may hide any of them.
#[derive(Clone, Default)]
pub(super) struct Signs {
    /// Without one, every new connection counts as a restart.
    run_id: String,
    /// The numbers of calls of `FLUSHALL`, `FLUSHDB` and `SWAPDB`.
    flushes: [Option<String>; 3],
    /// The setting `notify-keyspace-events`.
    pub events: Option<Vec<u8>>,
    /// The source's count of changes, which a save lowers.
    changes: Option<u64>,
    /// The number of saves, and the time of the last.
    saves: [Option<String>; 2],
}

impl Signs {
    /// `reads_setting` is false once the source has refused it, because it logs each refusal.
    pub(super) async fn read(source: &mut Connection, reads_setting: bool) -> io::Result<Signs> {
        let fields = source.info("all").await?;
        let field = |name: &str| fields.iter().find(|it| it.0 == name)?.1.split(',').next().map(str::to_owned);
        if field("master_link_status").is_some_and(|status| status != "up") {
            return Err(source
                .server
                .failure(&"this replica has lost its master and may lack writes; import the master"));
        }
        let setting = match reads_setting {
            true => source.ask(&[b"CONFIG", b"GET", b"notify-keyspace-events"]).await?.into_texts(),
            false => Vec::new(),
        };
        let calls = |command| field(command).filter(|calls| calls != "calls=0");
        Ok(Signs {
            run_id: field("run_id").unwrap_or_else(|| source.openings.to_string()),
            flushes: ["cmdstat_flushall", "cmdstat_flushdb", "cmdstat_swapdb"].map(calls),
            events: setting.into_iter().nth(1),
            changes: field("rdb_changes_since_last_save").and_then(|count| number(count.as_bytes())),
            saves: ["rdb_saves", "rdb_last_save_time"].map(field),
        })
    }

    /// An event that may have removed any key, and that makes the cursors of scans invalid.
    pub(super) fn reset_since(&self, earlier: &Signs) -> Option<&'static str> {
        let flush = (self.flushes != earlier.flushes).then_some("the source has executed FLUSHALL, FLUSHDB or SWAPDB");
        self.has_restarted_since(earlier).then_some("the source has restarted").or(flush)
    }

    pub(super) fn has_restarted_since(&self, earlier: &Signs) -> bool {
        self.run_id != earlier.run_id
    }

    pub(super) fn has_changes_since(&self, earlier: &Signs) -> bool {
        self.changes > earlier.changes
    }

    /// Whether the count of changes would show every write since then; `None` if the source hides it.
    pub(super) fn counts_all_since(&self, earlier: &Signs) -> Option<bool> {
        self.changes.map(|_| self.saves == earlier.saves && self.changes >= earlier.changes)
    }

    /// Whether the setting is known to cover all types of keys.
    pub(super) fn has_all_events(&self) -> bool {
        self.events.is_some() && !self.lacks_events()
    }

    /// Whether the setting is known to leave some writes out.
    pub(super) fn lacks_events(&self) -> bool {
        self.events.as_ref().is_some_and(|it| !(it.contains(&b'A') && (it.contains(&b'E') || it.contains(&b'K'))))
    }
}
