//! Blocking commands: the wait queues of keys, and the count of elements that two regions popped.

pub(crate) mod popped_twice;
pub(crate) mod wait_queues;
pub(crate) mod waiters;
