//! Commands, answers and snapshots as bytes: a format version, then JSON. docs/formats/catalogue.md shows them.
//!
//! A member that read the same command differently from the others would have another catalogue from then on. So unknown fields are refused, and every
//! new field needs a new format version.

use lc_core::Level;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::limits;
use crate::names::shown;
use crate::{Answer, Catalogue, Change, Command, Outcome, Refused};

/// Encodes a command for a proposal.
pub fn encode_command(command: &Command) -> Vec<u8> {
    let version = match &command.change {
        change if change.level() > Level::FIRST => change.level().0 as u8,
        Change::Level { .. } => 5,
        Change::Prepare { .. }
        | Change::Ready { .. }
        | Change::CallOff { .. }
        | Change::Prepared { .. }
        | Change::LoseRegion { .. } => 4,
        Change::Arrived { .. } => 3,
        Change::RevokeInvitation { .. } | Change::RenewNode { .. } => 2,
        // The format of the first release, so that its members can read the command.
        _ => 1,
    };
    encode(version, command)
}

/// Decodes a command.
///
/// # Errors
/// [`Refused::Newer`] for a command of a later release, [`Refused::Malformed`] for other bytes that are no command.
pub fn decode_command(bytes: &[u8]) -> Result<Command, Refused> {
    let is_recent = bytes.first().is_some_and(|version| u32::from(*version) >= Level::CONSENSUS.0);
    let bytes_max = if is_recent { RECENT_COMMAND_BYTES_MAX } else { limits::COMMAND_BYTES_MAX };
    decode("command", bytes, COMMAND_VERSION, bytes_max)
}

/// Encodes the result of a command for its proposer.
pub fn encode_answer(answer: &Result<Answer, Refused>) -> Vec<u8> {
    let version = match answer {
        Ok(Answer { outcome: Outcome::Noted, .. }) => 7,
        Ok(Answer { outcome: Outcome::Round { .. } | Outcome::Promoted { .. }, .. }) => 6,
        Err(Refused::ZoneInTheWay { .. }) => 5,
        Ok(Answer { outcome: Outcome::Level { .. }, .. }) => 4,
        Ok(Answer { outcome: Outcome::Prepared { .. }, .. })
        | Err(Refused::Preparing { .. } | Refused::NotPrepared { .. }) => 3,
        Ok(Answer { outcome: Outcome::Revoked { .. } | Outcome::Renewed { .. }, .. })
        | Err(Refused::InvitationRevoked | Refused::InvitationSpent { .. } | Refused::AddressTaken { .. }) => 2,
        _ => 1,
    };
    encode(version, answer)
}

/// Decodes the result of a command, as sent by the member that applied it.
///
/// # Errors
/// [`Refused::Malformed`] or [`Refused::Newer`] for unreadable bytes: the result of the command is then unknown.
pub fn decode_answer(bytes: &[u8]) -> Result<Result<Answer, Refused>, Refused> {
    decode("answer", bytes, ANSWER_VERSION, limits::COMMAND_BYTES_MAX)
}

/// Encodes a whole catalogue.
pub(crate) fn encode_snapshot(catalogue: &Catalogue) -> Vec<u8> {
    // The oldest format that can express the catalogue, so that members of earlier releases can read it.
    let version = match () {
        () if catalogue.level() >= Level::SAFE_DEFAULTS => 16,
        () if catalogue.level() >= Level::LIFECYCLE => 14,
        () if catalogue.level() >= Level::CONSENSUS => 13,
        () if catalogue.level() >= Level::HANDOVER => 12,
        () if catalogue.level() >= Level::FAILOVER => 8,
        () if catalogue.level() >= Level::HOMES => 7,
        () if catalogue.level() >= Level::ZONES => 6,
        () if catalogue.level() > Level::FIRST => 5,
        () if catalogue.is_preparing() => 4,
        () if catalogue.has_targets() => 3,
        () => 2,
    };
    encode(version, catalogue)
}

pub(crate) fn decode_snapshot(bytes: &[u8]) -> Result<Catalogue, Refused> {
    decode("snapshot", bytes, SNAPSHOT_VERSION, limits::SNAPSHOT_BYTES_MAX)
}

fn encode(version: u8, value: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![version];
    serde_json::to_writer(&mut bytes, value).expect("plain data, and keys are text or numbers");
    bytes
}

fn decode<T: DeserializeOwned>(what: &str, bytes: &[u8], known: u8, bytes_max: usize) -> Result<T, Refused> {
    let malformed = |why: String| Refused::Malformed { why: shown(&why) };
    if bytes.len() > bytes_max {
        return Err(malformed(format!("{what} of {} bytes; the limit is {bytes_max}", bytes.len())));
    }
    match bytes.split_first() {
        None => Err(malformed(format!("empty {what}"))),
        Some((0, _)) => Err(malformed(format!("{what} of format version 0"))),
        Some((&version, _)) if version > known => Err(Refused::Newer { what: what.to_owned(), version, known }),
        Some((_, json)) => serde_json::from_slice(json).map_err(|error| malformed(format!("{what}: {error}"))),
    }
}

/// The limit from format 13 on. The largest command is a shard's copy of all users, which take up to 256 KiB.
const RECENT_COMMAND_BYTES_MAX: usize = 320 * 1024;
/// 2: revoked invitations. 3: arriving regions. 4: preparations, and lost regions. 5: format levels. 6: zones, and the
/// node of an arrival. 7: homes. 8: failover. 12: handovers, reports of primaries, and the `failback` dial.
/// 13: consensus tables. 14: the changes of [`Level::LIFECYCLE`]. 15: new databases with settings.
/// 16: the changes of [`Level::SAFE_DEFAULTS`].
const COMMAND_VERSION: u8 = 16;
/// 2: results for revoked invitations and arrivals, and addresses in use. 3: results of preparations. 4: the format
/// level. 5: zones. 6: failover. 7: steps of primaries.
const ANSWER_VERSION: u8 = 7;
/// 2: tables' versions have the version of their last placement change, and invitations the time of their revocation. A snapshot of format 1 means 0 and
/// never: no table excluded a region then. 3: tables have target placements. 4: a preparation is running. 5: the cluster has another level than
/// the first. 6: nodes have zones, and some of a region's nodes have a table that arrives there. 7: tables have homes. 8: nodes that
/// are primaries can be replaced. 12: handovers, temporary primaries and witnesses. 13: consensus tables.
/// 14: the cluster has reached [`Level::LIFECYCLE`]. 16: it has reached [`Level::SAFE_DEFAULTS`].
const SNAPSHOT_VERSION: u8 = 16;

#[cfg(test)]
mod tests {
    use lc_core::NodeId;

    use super::{COMMAND_VERSION, decode_answer, decode_command, encode_answer, encode_command};
    use crate::{Change, Command, Refused, TokenHash};

    fn command() -> Command {
        let change = Change::RemoveRegion { region: "oslo".to_owned() };
        Command { at_ms: 7, actor: "kyiv".to_owned(), change }
    }

    #[test]
    fn a_command_s_bytes_are_a_version_and_json() {
        let bytes = encode_command(&command());
        let json = r#"{"at_ms":7,"actor":"kyiv","change":{"RemoveRegion":{"region":"oslo"}}}"#;
        assert_eq!(bytes, [&[1], json.as_bytes()].concat());
        assert_eq!(decode_command(&bytes), Ok(command()));
    }

    #[test]
    fn only_what_is_new_has_the_new_version() {
        let change = Change::RevokeInvitation { token_hash: TokenHash([1; 32]) };
        let revoke = Command { change, ..command() };
        let bytes = encode_command(&revoke);
        assert_eq!((bytes[0], decode_command(&bytes)), (2, Ok(revoke)));
        let refused = Err(Refused::InvitationRevoked);
        let bytes = encode_answer(&refused);
        assert_eq!((bytes[0], decode_answer(&bytes)), (2, Ok(refused)));
        assert_eq!(encode_answer(&Err(Refused::NoInvitation))[0], 1);
        let (table, region) = ("carts".to_owned(), "oslo".to_owned());
        let arrived = |node| {
            let (table, region) = (table.clone(), region.clone());
            Command { change: Change::Arrived { table, region, node, placement_version: 7 }, ..command() }
        };
        for (node, version) in [(None, 3), (Some(NodeId(2)), 6)] {
            let bytes = encode_command(&arrived(node));
            assert_eq!((bytes[0], decode_command(&bytes)), (version, Ok(arrived(node))));
        }
    }

    #[test]
    fn a_command_of_a_later_release_is_refused_as_such() {
        let mut bytes = encode_command(&command());
        bytes[0] = COMMAND_VERSION + 1;
        let refused = decode_command(&bytes).expect_err("newer");
        assert!(matches!(refused, Refused::Newer { known: COMMAND_VERSION, .. }), "{refused:?}");
    }

    #[test]
    fn a_field_that_is_not_known_is_refused_instead_of_left_out() {
        for json in [
            r#"{"at_ms":7,"actor":"kyiv","change":{"RemoveRegion":{"region":"oslo","force":true}}}"#,
            r#"{"at_ms":7,"actor":"kyiv","haste":1,"change":{"RemoveRegion":{"region":"oslo"}}}"#,
            r#"{"at_ms":7,"actor":"kyiv","change":{"PaintRegion":{"region":"oslo"}}}"#,
            r#"{"at_ms":7,"actor":"kyiv","change":{"RemoveRegion":{"region":"oslo"}}} and more"#,
            "",
        ] {
            let refused = decode_command(&[&[1], json.as_bytes()].concat()).expect_err(json);
            assert!(matches!(refused, Refused::Malformed { .. }), "{refused:?}");
        }
        assert!(matches!(decode_command(&[]), Err(Refused::Malformed { .. })));
        assert!(matches!(decode_command(&[1; 1 << 20]), Err(Refused::Malformed { .. })));
    }

    #[test]
    fn deep_json_is_refused_before_the_stack_ends() {
        let bytes = [&[1][..], &[b'['; 60_000]].concat();
        assert!(matches!(decode_command(&bytes), Err(Refused::Malformed { .. })));
    }

    #[test]
    fn a_refusal_crosses_the_wire_as_a_value() {
        let refused = Refused::TableChanged { table: "carts".to_owned(), expected: 3, version: 4 };
        assert_eq!(decode_answer(&encode_answer(&Err(refused.clone()))), Ok(Err(refused)));
        assert!(matches!(decode_answer(b"\x01{}"), Err(Refused::Malformed { .. })));
    }
}
