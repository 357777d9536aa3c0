//! Moves a record to another partition of its table.
//!
//! If this region stores both partitions, one write renames the record. Otherwise the record is copied, and the original
//! is deleted if it has not changed meanwhile. A repeated request finds its own copy and continues.

use std::sync::Arc;

use bytes::Bytes;
use lc_api::residency::{NewRecordMove, RecordMove};
use lc_core::Level;
use lc_db::{ConsistencyOverride, Error, RemoteFetch, Reply};
use lc_policy::{Ack, Table, key_in_partition, parent_of};

use super::{Refusal, RefusalKind};
use crate::Node;
use crate::peers::fetching::Purpose;

impl Node {
    /// Moves a record. If the future is dropped, the record may exist under both keys until the request is repeated.
    pub async fn move_record(self: &Arc<Node>, request: NewRecordMove) -> Result<RecordMove, Refusal> {
        let (tables, here) = (self.tables(), &self.config.region);
        let source = tables.of_key(request.key.as_bytes());
        let family = parent_of(&source.name).unwrap_or(&source.name);
        let target = tables.named(&format!("{family}:{}", request.to)).or_else(|| tables.named(&request.to));
        let no_table = format!("table {family} has no partition {:?}", request.to);
        let target = target.ok_or_else(|| Refusal::new(RefusalKind::NoSuchTable, no_table))?;
        let target_family = parent_of(&target.name).unwrap_or(&target.name);
        let to = key_in_partition(request.key.as_bytes(), &source.name, &target.name);
        if family != target_family || source.name == target.name || tables.of_key(&to).name != target.name {
            let text =
                format!("the key is in table {}, and can move only to another partition of {family}", source.name);
            return Err(Refusal::invalid(text));
        }
        if !source.is_held_in(here) {
            return Err(refusal(Error::elsewhere(source, here)));
        }
        let (from, to) = (Bytes::from(request.key.clone()), Bytes::from(to));
        let atomic = target.is_held_in(here) && self.rename_record([&from, &to], request.replace).await?;
        if !atomic {
            self.copy_and_delete([&from, &to], target, request.replace).await?;
        }
        Ok(RecordMove { from: request.key, to: String::from_utf8_lossy(&to).into_owned(), atomic })
    }

    /// False if the record has to be copied: no primary can write both keys, or the new key exists, perhaps as the copy
    /// of an interrupted move.
    async fn rename_record(self: &Arc<Node>, [from, to]: [&Bytes; 2], replace: bool) -> Result<bool, Refusal> {
        let name = if replace { "RENAME" } else { "RENAMENX" };
        let words = match self.tables().level() >= Level::SAFE_DEFAULTS {
            true => vec!["EVAL".into(), RENAME.into(), "2".into(), from.clone(), to.clone(), name.into()],
            false => vec![name.into(), from.clone(), to.clone()],
        };
        match self.execute_fetch(&request(words)).await.0 {
            Reply::Int(0) | Reply::Error(Error::CrossHome(_) | Error::Caller(_)) => Ok(false),
            Reply::Error(error) => Err(refusal(error)),
            _ => Ok(true),
        }
    }

    async fn copy_and_delete(
        self: &Arc<Node>,
        [from, to]: [&Bytes; 2],
        target: &Table,
        replace: bool,
    ) -> Result<(), Refusal> {
        for attempt in 0..ATTEMPTS {
            let content = self.record_content(from).await?;
            let mode = Bytes::from(if replace || attempt > 0 { "replace" } else { "keep" });
            let mut adoption = script(ADOPT, to, std::iter::once(mode).chain(content.iter().cloned()));
            // The original is deleted next, so the copy must survive the loss of a region if the table has several.
            let ack = (target.policy.ack == Ack::Local).then_some(Ack::Majority);
            adoption.overrides = ConsistencyOverride { ack, read: None };
            let reply = match target.is_held_in(&self.config.region) {
                true => self.execute_fetch(&adoption).await.0,
                false => self.fetch(&adoption, Purpose::Move).await.map_err(refusal)?.0,
            };
            if !is_done(reply)? {
                let text = "another record has the new key; nothing was changed, pass --replace to overwrite it";
                return Err(Refusal::conflict(text));
            }
            if is_done(self.execute_fetch(&script(DELETE, from, content.into_iter())).await.0)? {
                return Ok(());
            }
        }
        let text = "the record keeps changing, and now exists under both keys; stop its writers, and repeat the move \
            with --replace";
        Err(Refusal::conflict(text))
    }

    /// A record's type, its expiry and its items, as the scripts below take them.
    async fn record_content(self: &Arc<Node>, key: &Bytes) -> Result<Vec<Bytes>, Refusal> {
        let items = match self.execute_fetch(&script(READ, key, std::iter::empty())).await.0 {
            Reply::Array(items) => items,
            Reply::Error(error) => return Err(refusal(error)),
            _ => Vec::new(),
        };
        let bulk = |item| if let Reply::Bulk(bytes) = item { Some(bytes) } else { None };
        let content: Vec<Bytes> = items.into_iter().filter_map(bulk).collect();
        match &content[..] {
            [kind] if kind == "stream" => {
                Err(Refusal::invalid("a stream can be moved only in a region that stores both partitions"))
            }
            [] | [_] => Err(Refusal::not_found("there is no such record; it may have been moved already")),
            _ => Ok(content),
        }
    }
}

/// Whether a request is the script that writes a moved record.
pub(crate) fn is_adoption(fetch: &RemoteFetch) -> bool {
    let expected = &script(ADOPT, &Bytes::new(), std::iter::empty()).commands[0][..3];
    matches!(&fetch.commands[..], [words] if words.starts_with(expected))
}

fn request(words: Vec<Bytes>) -> RemoteFetch {
    RemoteFetch { commands: vec![words], ..RemoteFetch::default() }
}

fn script(body: &str, key: &Bytes, arguments: impl Iterator<Item = Bytes>) -> RemoteFetch {
    let start = ["EVAL".into(), format!("{FUNCTIONS}{body}").into(), "1".into(), key.clone()];
    request(start.into_iter().chain(arguments).collect())
}

fn is_done(reply: Reply) -> Result<bool, Refusal> {
    if let Reply::Error(error) = reply { Err(refusal(error)) } else { Ok(reply == Reply::Int(1)) }
}

fn refusal(error: Error) -> Refusal {
    match error {
        Error::Elsewhere { .. } => Refusal::new(RefusalKind::NotOffered, error.to_string()),
        _ if error.fault() == lc_core::Fault::Caller => Refusal::invalid(error.to_string()),
        _ => Refusal::unavailable(format!("{error}; repeat the move to complete it")),
    }
}

/// Only a script can rename a key out of its placement. It returns 0 instead of the command's error.
const RENAME: &str = "#!lua flags=copy-restricted
local reply = redis.pcall(ARGV[1], KEYS[1], KEYS[2])
if type(reply) == 'table' and reply.err then return 0 end
return reply";

const FUNCTIONS: &str = "
local key = KEYS[1]
local function content()
  local kind = redis.call('TYPE', key).ok
  local read = ({string = {'GET'}, hash = {'HGETALL'}, list = {'LRANGE', 0, -1}, set = {'SMEMBERS'},
    zset = {'ZRANGE', 0, -1, 'WITHSCORES'}})[kind]
  if not read then return {kind} end
  local items = redis.call(read[1], key, unpack(read, 2))
  local all = {kind, string.format('%.0f', redis.call('PEXPIRETIME', key))}
  for _, item in ipairs(kind == 'string' and {items} or items) do all[#all + 1] = item end
  return all
end
local function equals_arguments(skipped)
  local all = content()
  for at = 1, math.max(#all, #ARGV - skipped) do
    if all[at] ~= ARGV[at + skipped] then return false end
  end
  return true
end
";
const READ: &str = "return content()";
/// An equal record is written again, because the reply must wait for the acknowledgements of a write.
const ADOPT: &str = "
if ARGV[1] ~= 'replace' and redis.call('EXISTS', key) == 1 and not equals_arguments(1) then return 0 end
redis.call('DEL', key)
local kind = ARGV[2]
for at = 4, #ARGV, (kind == 'hash' or kind == 'zset') and 2 or 1 do
  if kind == 'hash' then redis.call('HSET', key, ARGV[at], ARGV[at + 1])
  elseif kind == 'zset' then redis.call('ZADD', key, ARGV[at + 1], ARGV[at])
  else redis.call(({string = 'SET', list = 'RPUSH', set = 'SADD'})[kind], key, ARGV[at]) end
end
if ARGV[3] ~= '-1' then redis.call('PEXPIREAT', key, ARGV[3]) end
return 1";
const DELETE: &str = "return equals_arguments(0) and redis.call('DEL', key) or 0";
const ATTEMPTS: usize = 3;
