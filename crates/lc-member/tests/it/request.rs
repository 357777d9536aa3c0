//! The steps of a request on one member.

use std::ops::Deref;
use std::time::Duration;

use lc_core::NodeId;
use lc_db::{AckRequirement, Error, Expiry, Reply, Source, Txn};
use lc_member::{Delivered, Member, Outgoing, Request, Runtime, Settings, Settled, Step, Ticket, Wait};
use lc_policy::{Ack, Copies};

use crate::fixtures::{WALL_MS, open_empty, with_one_peer};

const JOURNAL_WAIT: Duration = Duration::from_secs(5);

/// A member, its monotonic time, and Unix ms.
pub struct At<'a>(pub &'a mut Member, pub Duration, pub u64);

impl Runtime for At<'_> {
    type Ticket = Ticket;

    fn now(&self) -> Duration {
        self.1
    }
    fn moment(&self) -> (u64, u64) {
        (self.2, 1)
    }
    fn member(&self) -> impl Deref<Target = Member> {
        &*self.0
    }
    fn exclusive<R>(
        &mut self,
        run: impl FnOnce(&mut Member, Duration, &mut Vec<Outgoing>) -> (R, Option<Ticket>),
    ) -> (R, Option<Ticket>) {
        run(self.0, self.1, &mut Vec::new())
    }
}

fn at(member: &mut Member, second: u64) -> At<'_> {
    At(member, Duration::from_secs(second), WALL_MS)
}

pub fn request() -> Request {
    Request::new(JOURNAL_WAIT, false)
}

/// A member whose journal takes 4 KiB between two syncs.
fn member() -> Member {
    let settings = Settings {
        journal: lc_journal::Options { pending_bytes_max: 4096, ..lc_journal::Options::default() },
        ..with_one_peer()
    };
    open_empty(settings)
}

fn set(request: &mut Request, mut runtime: At<'_>, value_bytes: usize) -> Step<Result<Option<Reply>, Error>> {
    let value = vec![b'x'; value_bytes];
    let mut run = |txn: &mut Txn<'_>| {
        txn.set_string(b"k", &value, Expiry::Never)?;
        Ok(Reply::OK)
    };
    let outcome = request.write(&mut runtime, &[], &mut run);
    request.finish(outcome)
}

fn delivered() -> Delivered {
    Delivered { regions: vec![NodeId(2)], waited: Duration::from_millis(7), ..Delivered::default() }
}

fn receipt(request: &Request) -> lc_db::Receipt {
    request.receipt("here", |_| "there".to_owned(), |_| None)
}

#[test]
fn a_command_runs_again_once_what_it_needs_has_come() {
    let (mut request, mut member) = (request(), member());
    let asked = request.ask(|_| Some(Ticket(3)));
    assert!(matches!(request.finish(asked), Step::Wait { wait: Wait::Peer(Ticket(3)), .. }));
    request.settled(Settled::Here(delivered()));
    assert_eq!(request.ask(|_| Some(Ticket(4))), Ok(None), "the member is not asked again");
    let run = &mut |_: &lc_db::View<'_>| Ok(Reply::Nil);
    assert_eq!(request.read(&mut at(&mut member, 0), &[b"k"], run), Ok(Reply::Nil));
    assert_eq!((receipt(&request).read, receipt(&request).waited_ms), (Source::Local, 7));
    // The next command has waited for nothing.
    request.read(&mut at(&mut member, 0), &[b"k"], run).unwrap();
    assert_eq!(receipt(&request).waited_ms, 0);
}

#[test]
fn another_regions_answer_is_the_reply_and_part_of_the_session() {
    let mut request = request();
    let mut seen = lc_core::VersionVector::new();
    seen.raise(lc_core::ReplicaId(2), 9);
    request.settled(Settled::Answered(Reply::Int(5), Delivered { seen: seen.clone(), ..delivered() }));
    assert_eq!(request.ask(|_| panic!("it was answered")), Ok(Some(Reply::Int(5))));
    assert_eq!(request.take_seen(), seen);
    assert_eq!(
        (receipt(&request).read, receipt(&request).regions),
        (Source::Forwarded, vec!["here".to_owned(), "there".to_owned()])
    );
}

#[test]
fn what_cannot_be_had_is_the_commands_error() {
    let mut request = request();
    request.settled(Settled::Failed(Error::Stale("old".to_owned())));
    assert_eq!(request.ask(|_| None), Err(Error::Stale("old".to_owned())));
}

#[test]
fn a_reply_leaves_once_it_is_durable_and_held() {
    let (mut request, mut member) = (request(), member());
    request.ack_requirement(two_regions());
    let Step::Done { result: Ok(_), durable, hold: Some(_) } = set(&mut request, at(&mut member, 0), 10) else {
        panic!("another region has to hold it")
    };
    assert!(durable > Some(member.durable()) && durable <= Some(member.appended()));
    request.held(Settled::Held(delivered())).unwrap();
    assert_eq!((receipt(&request).ack, receipt(&request).held_by), (Some(Ack::All), 2));
}

/// The receipt after a refused write was that of the write before.
#[test]
fn a_refused_command_has_a_receipt_of_its_own() {
    let (mut request, mut member) = (request(), member());
    assert!(matches!(set(&mut request, at(&mut member, 0), 10), Step::Done { result: Ok(_), .. }));
    assert_eq!((receipt(&request).ack, receipt(&request).held_by), (Some(Ack::Local), 1));
    request.refused();
    let told = receipt(&request);
    assert_eq!((told.ack, told.held_by, told.wan_bytes), (None, 0, 0));
}

/// Its client was told that no other region has the write, and asks again.
#[test]
fn the_reply_to_a_repeated_request_waits_for_the_copies_of_the_earlier_one() {
    let (mut request, mut member) = (request(), member());
    assert!(matches!(set(&mut request, at(&mut member, 0), 10), Step::Done { result: Ok(_), .. }));
    for (has_id, waits) in [(true, true), (false, false)] {
        request.ack_requirement(AckRequirement { has_id, ..two_regions() });
        let repeated = request.write(&mut at(&mut member, 0), &[], &mut |_| Ok(Reply::OK));
        assert!(matches!(request.finish(repeated), Step::Done { result: Ok(_), hold, .. } if hold.is_some() == waits));
    }
}

fn two_regions() -> AckRequirement {
    AckRequirement {
        ack: Ack::All,
        copies: Copies::Regions(2),
        timeout_ms: 1000,
        among: None,
        has_id: false,
        has_home: false,
    }
}

#[test]
fn a_write_without_space_in_the_journal_runs_again_for_a_while_and_then_is_refused() {
    let (mut request, mut member) = (request(), member());
    assert!(matches!(set(&mut request, at(&mut member, 0), 3000), Step::Done { result: Ok(_), .. }));
    let deadline = |step| match step {
        Step::Wait { wait: Wait::JournalSpace(deadline), .. } => deadline.as_secs(),
        _ => panic!("it waits for the journal"),
    };
    assert_eq!([1, 5].map(|second| deadline(set(&mut request, at(&mut member, second), 3000))), [6, 6]);
    request.ack_requirement(two_regions());
    let Step::Done { result: Err(Error::Unavailable(why)), .. } = set(&mut request, at(&mut member, 6), 3000) else {
        panic!("it is refused")
    };
    assert!(why.contains("4096 bytes") && why.contains("5000 ms"), "{why}");
    let small = set(&mut request, at(&mut member, 6), 10);
    assert!(matches!(small, Step::Done { result: Ok(_), hold: None, .. }), "it inherits no requirement");
    assert_eq!(deadline(set(&mut request, at(&mut member, 6), 3000)), 11, "the next write has its own timeout");
}
