//! Backs up shards at a common time. `docs/internals/shard-restores.md` gives the reasons.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use lc_backup::{Vector, vector_of};
use lc_core::Hlc;
use lc_env::{Clock, RealClock};
use lc_node::Shard;
use lc_node::archive::{Reached, Survey};

use super::chain_keys::NewKey;
use super::manifest::{Backup, Parent, Run};
use super::shards::shards_of;
use super::{
    Begun, Draft, NEXT_STEPS, Taken, begin, broken, clear_interrupted, complete, fix_end, next_name, parent_of, take,
};
use crate::Error;
use crate::cli::BackupOptions;
use crate::client::endpoint::NodeEndpoint;

/// One shard's running backup.
struct Part<'a> {
    options: &'a BackupOptions,
    endpoint: NodeEndpoint,
    key: Option<NewKey>,
    parent: Option<Backup>,
    why_full: Option<&'static str>,
    begun: Begun,
    base: Option<Parent>,
    draft: Draft,
}

/// Returns a message for each shard. No backup is completed until all are downloaded, and known to fit together.
pub(super) async fn take_all(
    node: &NodeEndpoint,
    only: Option<u16>,
    shards: &[Shard],
    each: &[BackupOptions],
) -> Result<Vec<String>, Error> {
    for is_retry in [false, true] {
        let (mut parts, mut failure) = (Vec::new(), None);
        for part in join_all(each.iter().map(|options| Part::begin(options, only, is_retry))).await {
            match part {
                Ok(part) => parts.push(part),
                Err(error) => failure = Some(error),
            }
        }
        let taken = match failure {
            Some(error) => Err(error),
            None => download_all(node, only, shards, &parts).await,
        };
        join_all(parts.iter().map(|part| part.release())).await;
        let Some(taken) = taken? else { continue };
        let mut messages = Vec::new();
        for (Part { options, endpoint, key, parent, why_full, begun, draft, .. }, taken) in parts.into_iter().zip(taken)
        {
            let why_full = why_full.or(begun.told["why_full"].as_str());
            messages.push(complete(&endpoint, options, parent.as_ref(), why_full, key.as_ref(), draft, taken).await?);
        }
        return Ok(messages);
    }
    Err(Error::Asked("no backup was created, because a shard's node lacks recent entries; retry shortly".to_owned()))
}

/// `None` if the entries lead to no common time.
async fn download_all(
    node: &NodeEndpoint,
    only: Option<u16>,
    shards: &[Shard],
    parts: &[Part<'_>],
) -> Result<Option<Vec<Taken>>, Error> {
    let began_ms = RealClock::default().wall_ms();
    tokio::time::sleep(PAUSE).await;
    let ends = try_join_all(parts.iter().map(|part| fix_end(&part.endpoint, &part.begun))).await?;
    let mut reached = BTreeMap::new();
    for (shard, end) in shards.iter().zip(&ends) {
        let vector: Vector = serde_json::from_value(end["vector"].clone()).map_err(|it| broken(&it.to_string()))?;
        reached.insert(shard.number, Reached { generation: 0, version: u64::MAX, vector: vector_of(&vector) });
    }
    let mut surveys: Vec<Survey> = parts.iter().map(|_| Survey::new(None, reached.clone())).collect();
    let taken = try_join_all(parts.iter().zip(&mut surveys).map(|(part, survey)| part.download(survey))).await?;
    if shards_of(node, only).await? != shards {
        return Err(Error::Asked("no backup was created, because slots have moved meanwhile; repeat it".to_owned()));
    }
    let Some(mut taken) = taken.into_iter().collect::<Option<Vec<_>>>() else { return Ok(None) };
    let before_ms = surveys.iter().filter_map(|survey| survey.unmet.first()).map(|(ms, _)| *ms).min();
    let earliest_ms = parts.iter().map(|part| part.base_ms()).fold(began_ms.saturating_sub(CUT_MS_MAX), u64::max);
    if before_ms.is_some_and(|ms| ms <= earliest_ms) {
        return Ok(None);
    }
    for (part, Taken { manifest, .. }) in parts.iter().zip(&mut taken) {
        manifest.run = only.is_none().then_some(Run { began_ms, before_ms });
        if part.begun.told["has_erasures"] == true {
            crate::commands::erase::list::update(&part.endpoint, &part.options.to).await?;
        }
    }
    Ok(Some(taken))
}

impl<'a> Part<'a> {
    async fn begin(options: &'a BackupOptions, only: Option<u16>, is_retry: bool) -> Result<Part<'a>, Error> {
        let endpoint = NodeEndpoint::open(&options.endpoint)?;
        let key = NewKey::create(&endpoint, options).await?;
        let (parent, why_full) = match parent_of(options, key.as_ref())? {
            (Some(_), _) if is_retry => (None, Some("a shard's journal lacks entries that the increments need")),
            found => found,
        };
        let name = next_name(&options.to)?;
        clear_interrupted(&endpoint, &options.to).await?;
        let (begun, base) = begin(&endpoint, options, parent.as_ref(), only.is_none()).await?;
        let draft = Draft::make(&options.to, &name, &begun.id)?;
        Ok(Part { options, endpoint, key, parent, why_full, begun, base, draft })
    }

    async fn download(&self, survey: &mut Survey) -> Result<Option<Taken>, Error> {
        let (base, key) = (self.base.clone(), self.key.as_ref());
        take(&self.endpoint, self.options, &self.begun, base, &self.draft, key, Some(survey)).await
    }

    /// If this request does not arrive, the node releases the snapshot by itself.
    async fn release(&self) {
        let _ = self.endpoint.ask("DELETE", &format!("/v1/backups/{}", self.begun.id), None, NEXT_STEPS).await;
    }

    /// The time of the last write before this backup's entries, which a restore cannot leave out.
    fn base_ms(&self) -> u64 {
        let parent = self.parent.as_ref().filter(|_| !self.begun.is_full());
        let moment = parent.map_or(&self.begun.told["begin"], |parent| &parent.manifest.end);
        Hlc(moment["hlc"].as_u64().unwrap_or(0)).ms()
    }
}

/// Puts the common time after all snapshots, even if the clocks of the shards differ.
const PAUSE: Duration = Duration::from_secs(1);
/// The common time is at most this long before the snapshots, by the command's clock.
const CUT_MS_MAX: u64 = 5000;
