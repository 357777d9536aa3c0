//! A write of the node itself that depends on records which it reads first. The keys' primary checks that they are unchanged.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use lc_db::{Caller, Error, Reply, Session};

use crate::{ClientInfo, Connection, Node};

/// Watches keys until it is executed or dropped.
pub(crate) struct ConditionalWrite {
    connection: Connection,
    session: Session,
}

impl ConditionalWrite {
    /// Begins to watch these keys. Read their records afterwards.
    pub(crate) fn watch(node: &Arc<Node>, keys: &BTreeSet<Bytes>) -> ConditionalWrite {
        let mut connection = node.connect(ClientInfo { address: "operator".to_owned(), ..ClientInfo::default() });
        let mut session = Session::of(connection.id(), Caller::system(crate::OPERATOR));
        session.has_raw_keys = true;
        session.watch_all(&mut connection, keys);
        ConditionalWrite { connection, session }
    }

    /// Runs the commands atomically, and once for each `id`. The reply is a nil array if a watched key has changed. With
    /// `is_one_command`, a retry of that command alone can get the stored reply. If the future is dropped, the commands
    /// may still be executed.
    pub(crate) async fn execute(
        mut self,
        id: Option<Bytes>,
        commands: &[Vec<Bytes>],
        is_one_command: bool,
    ) -> Result<Reply, Error> {
        let word = |word: &'static str| Bytes::from_static(word.as_bytes());
        let begin = id.into_iter().flat_map(|id| [word("WITH"), word("ID"), id]).chain([word("MULTI")]).collect();
        self.session.is_one_command = is_one_command;
        for words in [begin].iter().chain(commands) {
            if let Reply::Error(error) = self.connection.run_command(&mut self.session, words).await.peek() {
                return Err(error.clone());
            }
        }
        let reply = self.connection.run_command(&mut self.session, &[word("EXEC")]).await;
        self.connection.release(reply).await
    }
}

impl Drop for ConditionalWrite {
    fn drop(&mut self) {
        self.session.discard(&mut self.connection);
    }
}
