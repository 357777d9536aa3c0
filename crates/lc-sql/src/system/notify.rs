//! `pg_notify`, which `NOTIFY` calls too. `session/notifications.rs` delivers the messages.

use lc_sql_txn::{Format, Partition};
use lc_sql_types::{Result, Value, bail, error};

use crate::context::Context;
use crate::state::notifications::topic;

const CHANNEL_BYTES_MAX: usize = 63;
const PAYLOAD_BYTES_MAX: usize = 7999;

/// `pg_notify`.
pub(super) fn notify(cx: &mut Context, arguments: &[Value]) -> Result<Value> {
    let (channel, payload) = (arguments[0].as_str().unwrap_or_default(), arguments[1].as_str().unwrap_or_default());
    if channel.is_empty() {
        bail!(INVALID_PARAMETER_VALUE, "channel name cannot be empty");
    } else if channel.len() > CHANNEL_BYTES_MAX {
        bail!(INVALID_PARAMETER_VALUE, "channel name too long");
    } else if payload.len() > PAYLOAD_BYTES_MAX {
        bail!(INVALID_PARAMETER_VALUE, "payload string too long");
    }
    cx.txn.require_format(Format::Level15, "NOTIFY")?;
    let message = [&cx.session.pid.to_be_bytes()[..], channel.as_bytes(), &[0], payload.as_bytes()].concat();
    cx.session.notifications.sent += 1;
    cx.txn
        .notify(partition_for_payload(cx)?, cx.session.notifications.sent, topic(channel), &message)
        .map(|()| Value::text(""))
}

/// A payload can have the values of the rows that its statement has seen, so it stays within their placement. Otherwise
/// it reaches every region, and if possible it adds no partition to the commit.
fn partition_for_payload(cx: &Context) -> Result<Partition> {
    let (seen, home) = (cx.session.reads.rows().all(), cx.txn.home());
    let Some(regions) = cx.schema.regions() else { return Ok(Partition::MAIN) };
    let unrestricted = regions.placement_of(home).is_none().then_some(home);
    let mut candidates = unrestricted.into_iter().chain([Partition::MAIN, home]).chain(seen.iter());
    candidates.find(|inner| seen.iter().all(|outer| *inner == outer || regions.is_within(*inner, outer))).ok_or_else(
        || {
            error!(
                INSUFFICIENT_PRIVILEGE,
                "a statement that has seen the restricted rows of several placements cannot notify"
            )
        },
    )
}
