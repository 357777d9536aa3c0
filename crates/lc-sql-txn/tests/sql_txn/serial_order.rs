//! Random interleavings of serializable transactions on two nodes have a serial order.

use lc_sql_txn::{Freshness, Isolation, LockMode, LockName, LockWait, Partition, Partitions, Transaction};
use lc_sql_types::Result;
use proptest::prelude::{Just, ProptestConfig, Strategy, prop, prop_assert, prop_assert_eq, prop_oneof, proptest};

use crate::partitions::{Cluster, EAST, WEST};

const ROWS: [(Partition, &[u8]); 4] = [(WEST, b"a"), (WEST, b"b"), (WEST, b"c"), (EAST, b"d")];
const TRANSACTIONS: usize = 5;

#[derive(Clone, Copy, Debug)]
enum Action {
    Read(usize),
    Write(usize),
    Commit,
}

/// Each row that a transaction has used, with the number of the writer whose value it read, or `None` for a write.
type Record = Vec<(usize, Option<u8>)>;

fn perform(cluster: &Cluster, session: &Transaction, number: u8, action: Action, record: &mut Record) -> Result<()> {
    let (Action::Read(row) | Action::Write(row)) = action else { return session.commit(None) };
    let (partition, key) = ROWS[row];
    let (map, snapshot) =
        (cluster.map.in_partition(partition), session.snapshot_in(Partitions::from(partition), Freshness::Strong)?);
    record.push((row, Some(session.get(&snapshot, map, key)?.map_or(0, |value| value[0]))));
    if matches!(action, Action::Write(_))
        && session.lock(LockName::key(map, key), LockMode::Exclusive, LockWait::NoWait)?
    {
        session.has_changed(&snapshot, map, key)?;
        session.put(map, key, &[number])?;
        record.push((row, None));
    }
    Ok(())
}

fn has_serial_order(rows: [u8; ROWS.len()], left: &[(u8, &Record)]) -> bool {
    let can_be_first = |at: usize| {
        let ((number, record), mut rows) = (left[at], rows);
        record.iter().all(|&(row, read)| match read {
            Some(writer) => rows[row] == writer,
            None => {
                rows[row] = number;
                true
            }
        }) && has_serial_order(rows, &[&left[..at], &left[at + 1..]].concat())
    };
    left.is_empty() || (0..left.len()).any(can_be_first)
}

fn action() -> impl Strategy<Value = Action> {
    let row = || prop_oneof![6 => 0..ROWS.len() - 1, 1 => Just(ROWS.len() - 1)];
    prop_oneof![3 => row().prop_map(Action::Read), 2 => row().prop_map(Action::Write), 2 => Just(Action::Commit)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3000))]

    #[test]
    fn the_committed_transactions_have_a_serial_order(
        homes in prop::array::uniform5(prop_oneof![4 => Just(WEST), 1 => Just(EAST)]),
        steps in prop::collection::vec((0..TRANSACTIONS, action()), 8..30),
    ) {
        let cluster = Cluster::new();
        let sessions = homes.map(|home| cluster.session(home));
        sessions.iter().for_each(|session| session.set_isolation(Isolation::Serializable));
        let (mut records, mut outcomes) = ([const { Record::new() }; TRANSACTIONS], [None; TRANSACTIONS]);
        for (at, action) in steps.into_iter().chain((0..TRANSACTIONS).map(|at| (at, Action::Commit))) {
            if outcomes[at].is_some() || records[at].is_empty() && matches!(action, Action::Commit) {
                continue;
            }
            match perform(&cluster, &sessions[at], at as u8 + 1, action, &mut records[at]) {
                Ok(()) => outcomes[at] = matches!(action, Action::Commit).then_some(true),
                Err(error) => {
                    prop_assert_eq!(error.state.code(), "40001");
                    sessions[at].rollback();
                    outcomes[at] = Some(false);
                }
            }
        }
        let committed: Vec<_> = (1..).zip(&records).zip(outcomes).filter(|it| it.1 == Some(true)).map(|it| it.0).collect();
        prop_assert!(has_serial_order([0; ROWS.len()], &committed), "{committed:?}");
    }
}
