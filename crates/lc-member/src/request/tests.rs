use std::sync::Arc;
use std::time::Duration;

use lc_core::NodeId;
use lc_db::{AckRequirement, Error, Expiry, ReadRequirement, Reply, Source, Txn};
use lc_env::MemoryDisk;
use lc_policy::{Ack, Copies};
use lc_store::MemoryStore;

use super::Request;
use crate::{Delivered, Member, Peer, Settings, Settled, Ticket};

const WALL_MS: u64 = 1_800_000_000_000;
const PATIENCE: Duration = Duration::from_secs(5);

/// A member whose journal takes 4 KiB between two syncs.
fn member() -> Member {
    let settings = Settings {
        peers: vec![Peer { node: NodeId(2), region: "there".to_owned(), zone: None }],
        journal: lc_journal::Options { pending_bytes_max: 4096, ..lc_journal::Options::default() },
        ..Settings::new("test", NodeId(1), "here")
    };
    Member::open(settings, Arc::new(MemoryDisk::new()), Arc::new(MemoryStore::new())).unwrap()
}

fn set(request: &mut Request, member: &mut Member, value_bytes: usize) -> Result<Reply, Error> {
    let value = vec![b'x'; value_bytes];
    let mut run = |txn: &mut Txn<'_>| {
        txn.set_string(b"k", &value, Expiry::Never)?;
        Ok(Reply::OK)
    };
    request.write(member, Duration::ZERO, |member| member.write(WALL_MS, 1, &mut run))
}

fn delivered() -> Delivered {
    Delivered { regions: vec![NodeId(2)], waited: Duration::from_millis(7), ..Delivered::default() }
}

fn receipt(request: &Request) -> lc_db::Receipt {
    request.receipt("here", |_| "there".to_owned(), |_| None)
}

#[test]
fn a_command_runs_again_once_what_it_needs_has_come() {
    let (mut request, member) = (Request::new(PATIENCE), member());
    let require = |request: &mut Request, ticket| request.require(ReadRequirement::default(), |_| ticket);
    assert_eq!(require(&mut request, Some(Ticket(3))), Err(Error::Later));
    assert!(request.asks(Ticket(3)) && !request.asks(Ticket(4)));
    request.settled(Settled::Here(delivered()));
    assert_eq!(require(&mut request, None), Ok(None), "the member is not asked again");
    let run = &mut |_: &lc_db::View<'_>| Ok(Reply::Nil);
    assert_eq!(request.read(&member, (WALL_MS, 1), &[b"k"], run), Ok(Reply::Nil));
    assert_eq!((receipt(&request).read, receipt(&request).waited_ms), (Source::Local, 7));
    // The next command has waited for nothing.
    request.read(&member, (WALL_MS, 1), &[b"k"], run).unwrap();
    assert_eq!(receipt(&request).waited_ms, 0);
}

#[test]
fn another_regions_answer_is_the_reply_and_part_of_the_session() {
    let mut request = Request::new(PATIENCE);
    let mut seen = lc_core::VersionVector::new();
    seen.raise(lc_core::ReplicaId(2), 9);
    request.settled(Settled::Answered(Reply::Int(5), Delivered { seen: seen.clone(), ..delivered() }));
    assert_eq!(request.require(ReadRequirement::default(), |_| panic!("it was answered")), Ok(Some(Reply::Int(5))));
    assert_eq!(request.take_seen(), seen);
    assert_eq!(
        (receipt(&request).read, receipt(&request).regions),
        (Source::Forwarded, vec!["here".to_owned(), "there".to_owned()])
    );
}

#[test]
fn what_cannot_be_had_is_the_commands_error() {
    let mut request = Request::new(PATIENCE);
    request.settled(Settled::Failed(Error::Stale("old".to_owned())));
    assert_eq!(request.require(ReadRequirement::default(), |_| None), Err(Error::Stale("old".to_owned())));
}

#[test]
fn a_reply_leaves_once_it_is_durable_and_held() {
    let (mut request, mut member) = (Request::new(PATIENCE), member());
    request.ack_requirement(two_regions());
    set(&mut request, &mut member, 10).unwrap();
    let ticket = request.hold.expect("another region has to hold it");
    assert!(request.holds(ticket) && !request.may_leave(member.appended()));
    request.held(Settled::Held(delivered())).unwrap();
    assert!(!request.may_leave(member.durable()) && request.may_leave(member.appended()));
    assert_eq!((receipt(&request).ack, receipt(&request).held_by), (Some(Ack::All), 2));
}

/// The receipt after a refused write was that of the write before.
#[test]
fn a_refused_command_has_a_receipt_of_its_own() {
    let (mut request, mut member) = (Request::new(PATIENCE), member());
    set(&mut request, &mut member, 10).unwrap();
    assert_eq!((receipt(&request).ack, receipt(&request).held_by), (Some(Ack::Local), 1));
    request.refused();
    let told = receipt(&request);
    assert_eq!((told.ack, told.held_by, told.wan_bytes), (None, 0, 0));
}

/// Its client was told that no other region has the write, and asks again.
#[test]
fn the_reply_to_a_repeated_request_waits_for_the_copies_of_the_earlier_one() {
    let (mut request, mut member) = (Request::new(PATIENCE), member());
    set(&mut request, &mut member, 10).unwrap();
    for (has_id, waits) in [(true, true), (false, false)] {
        request.ack_requirement(AckRequirement { has_id, ..two_regions() });
        let told_again = |member: &mut Member| member.write(1, 1, &mut |_| Ok(Reply::OK));
        request.write(&mut member, Duration::ZERO, told_again).unwrap();
        assert_eq!(request.take_hold().is_some(), waits);
    }
}

fn two_regions() -> AckRequirement {
    AckRequirement { ack: Ack::All, copies: Copies::Regions(2), timeout_ms: 1000, among: None, has_id: false }
}

#[test]
fn a_write_without_room_in_the_journal_runs_again_for_a_while_and_then_is_refused() {
    let (mut request, mut member) = (Request::new(PATIENCE), member());
    set(&mut request, &mut member, 3000).unwrap();
    let full = set(&mut request, &mut member, 3000).unwrap_err();
    assert!(matches!(full, Error::JournalFull { .. }), "{full}");
    assert_eq!(request.wait_for_journal(Duration::from_secs(1), &full), Error::Later);
    assert_eq!(request.wait_for_journal(Duration::from_secs(5), &full), Error::Later);
    assert_eq!(request.journal_wait_left(Duration::from_secs(5)), Some(Duration::from_secs(1)));
    let Error::Unavailable(why) = request.wait_for_journal(Duration::from_secs(6), &full) else { panic!("refused") };
    assert!(why.contains("4096 bytes") && why.contains("5000 ms"), "{why}");
    assert_eq!(request.journal_wait_left(Duration::from_secs(6)), None, "the next write waits anew");
}
