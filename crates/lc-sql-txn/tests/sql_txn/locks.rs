//! Queues, deadlocks, and the ends of waits and locks.

use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_sql_txn::LockMode::{Exclusive, Share};
use lc_sql_txn::LockName::Object;
use lc_sql_txn::LockWait::{NoWait, Wait};
use lc_sql_txn::PrimaryFault;
use parking_lot::Mutex;

use crate::{World, code};

fn await_waiters(world: &World, count: usize) {
    while world.database.locks().iter().filter(|lock| !lock.is_granted).count() != count {
        std::thread::yield_now();
    }
}

#[test]
fn waiters_get_a_lock_in_their_order_and_are_woken_once() {
    let (world, order) = (&World::new(), &Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        let holder = world.session(0);
        holder.lock(Object(1), Share, Wait).unwrap();
        for (number, mode) in [(1, Exclusive), (2, Share), (3, Exclusive)] {
            scope.spawn(move || world.session(number).lock(Object(1), mode, Wait).map(|_| order.lock().push(number)));
            await_waiters(world, number as usize);
        }
        assert_eq!(holder.lock(Object(1), Exclusive, NoWait), Ok(true));
    });
    assert_eq!(*order.lock(), [1, 2, 3]);
    assert_eq!((world.waiter.wakeups.load(Ordering::SeqCst), world.database.locks()), (3, Vec::new()));
}

#[test]
fn the_request_that_completes_a_deadlock_fails() {
    for (mode, own, other) in [(Exclusive, 1, 2), (Share, 1, 1)] {
        let world = World::new();
        std::thread::scope(|scope| {
            let victim = world.session(1);
            victim.lock(Object(own), mode, Wait).unwrap();
            scope.spawn(|| {
                let session = world.session(2);
                session.lock(Object(other), mode, Wait).unwrap();
                session.lock(Object(own), Exclusive, Wait).unwrap();
            });
            await_waiters(&world, 1);
            assert_eq!(code(victim.lock(Object(other), Exclusive, Wait)), "40P01");
        });
    }
}

#[test]
fn a_cycle_that_only_the_queue_causes_aborts_nobody() {
    let world = World::new();
    std::thread::scope(|scope| {
        let first = world.session(1);
        first.lock(Object(1), Share, Wait).unwrap();
        scope.spawn(|| world.session(2).lock(Object(1), Exclusive, Wait).unwrap());
        await_waiters(&world, 1);
        scope.spawn(|| {
            let third = world.session(3);
            third.lock(Object(2), Exclusive, Wait).and_then(|_| third.lock(Object(1), Share, Wait)).unwrap()
        });
        await_waiters(&world, 2);
        first.lock(Object(2), Exclusive, Wait).unwrap();
    });
}

#[test]
fn a_wait_ends_with_a_timeout_an_interrupt_or_the_term() {
    let world = World::new();
    let (holder, waiter) = (world.session(1), world.session(2));
    holder.lock(Object(1), Exclusive, Wait).unwrap();
    waiter.set_lock_timeout(Some(Duration::from_millis(120)));
    assert_eq!(code(waiter.lock(Object(1), Share, Wait)), "55P03");
    assert_eq!(world.waiter.now_ms.load(Ordering::SeqCst), 120);
    world.waiter.is_cancelled.store(true, Ordering::SeqCst);
    assert_eq!(code(waiter.lock(Object(1), Share, Wait)), "57014");
    assert_eq!((world.database.locks().len(), waiter.take_primary_fault()), (1, None));
    world.waiter.is_cancelled.store(false, Ordering::SeqCst);
    world.storage.fail_over();
    assert_eq!(code(waiter.lock(Object(1), Share, Wait)), "40001");
    assert_eq!(waiter.take_primary_fault(), Some(PrimaryFault::Lost));
    assert_eq!((world.database.locks(), code(holder.commit(None))), (Vec::new(), "40001"));
}

#[test]
fn a_savepoint_releases_later_locks_but_not_those_of_the_session() {
    let world = World::new();
    let (session, is_free) = (world.session(1), |oid, mode| world.session(2).lock(Object(oid), mode, NoWait).unwrap());
    session.lock(Object(1), Share, Wait).unwrap();
    let savepoint = session.savepoint();
    for mode in [Share, Exclusive] {
        session.lock(Object(1), mode, Wait).unwrap();
        session.lock_for_session(Object(2), Exclusive, Wait).unwrap();
    }
    session.rollback_to(savepoint);
    assert!(is_free(1, Share) && !is_free(1, Exclusive));
    session.rollback();
    assert!(session.unlock_for_session(&Object(2), Exclusive) && !is_free(2, Share));
    assert!(session.unlock_for_session(&Object(2), Exclusive) && is_free(2, Share));
    assert!(!session.unlock_for_session(&Object(2), Exclusive));
}

#[test]
fn a_run_that_is_repeated_leaves_the_locks_of_the_session_as_they_were() {
    let world = World::new();
    let (session, is_free) = (world.session(1), |oid| world.session(2).lock(Object(oid), Share, NoWait).unwrap());
    session.lock_for_session(Object(1), Exclusive, Wait).unwrap();
    for is_kept in [false, true] {
        session.begin_attempt();
        assert!(session.unlock_for_session(&Object(1), Exclusive) && !is_free(1));
        session.lock_for_session(Object(2), Exclusive, Wait).unwrap();
        session.end_attempt(is_kept);
        assert_eq!([is_free(1), is_free(2)], [is_kept, !is_kept]);
    }
    assert!(session.unlock_for_session(&Object(2), Exclusive) && is_free(2));
}
