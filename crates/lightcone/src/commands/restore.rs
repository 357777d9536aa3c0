//! `lightcone restore`: makes a data directory from a backup or an archive, before the node's first start.

mod cluster_cut;
pub mod from_archive;
mod from_backups;
mod fullest;
mod latest;
mod report;
mod shards;
pub mod tables;
pub mod timeline_choice;
mod timeline_slots;

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;

use lc_api::erasures::ErasureList;
use lc_backup::{Found, Latest, Replay, Source, TableList};
use lc_catalogue::Edition;
use lc_env::encryption::Keys;
use lc_env::{Clock, RealClock, RealDisk};
use lc_keys::{DirectoryKeys, Provider};
use lc_node::{Draft, Restored, Shard, Target};
use serde_json::json;

use self::from_archive::Selection;
use self::report::{describe_divided, note_division, notes, report};
use self::shards::Part;
pub use self::shards::{divided_by, missing_archive, on_spare};
use self::timeline_choice::Wanted;
use super::erase::list;
use crate::Error;
use crate::archive::listing::MARKER;
use crate::cli::RestoreOptions;
use crate::commands::backup::options::RollBack;
use crate::commands::backup::{chain_keys, users};
use crate::commands::keys::providers;
use crate::output::terminal;
use crate::output::utc::utc;
use crate::server::config;
use crate::server::encryption::{DATA, context};

/// What a restore knows about its source before it reads the records.
struct Content<'a> {
    source: Source,
    found: Found<'a>,
    edition: Edition,
    latest: &'a Latest,
    erasures: ErasureList,
    /// See [`Target::placement_version`].
    placement_version: Option<u64>,
    shard: Option<Shard>,
    part: &'a Part,
}

/// A finished restore.
struct Outcome {
    restored: Restored,
    /// The time before which an archive has the writes of all nodes, if that is known.
    complete_ms: Option<u64>,
    declared: lc_backup::Plan,
}

/// Makes the data directory, completely or not at all. If the future is dropped, the next restore removes its draft.
pub async fn run(options: RestoreOptions) -> Result<(), Error> {
    // A second restore would remove the draft of the first. Loading the configuration reports a missing file.
    let lock = std::fs::File::open(&options.config).ok();
    if lock.as_ref().is_some_and(|file| matches!(file.try_lock(), Err(std::fs::TryLockError::WouldBlock))) {
        return Err(Error::Usage(format!("another restore is running with {}", options.config.display())));
    }
    let is_archive = |from: &&str| from.contains("://") || Path::new(from).join(MARKER).exists();
    match options.from.as_deref().filter(|from| !is_archive(from)) {
        Some(from) => restore_backups(Path::new(from), &options).await,
        None => terminal::print(&restore_archive(&options, None).await?),
    }
}

async fn restore_backups(from: &Path, options: &RestoreOptions) -> Result<(), Error> {
    let names = [&options.source_region, &options.source_cluster, &options.source_timeline];
    if options.to_time.is_some() || names.iter().any(|name| name.is_some()) {
        return Err(Error::Usage(format!(
            "{} is not an archive of continuous backup, which --to-time, --source-region, --source-cluster and \
             --source-timeline need",
            from.display()
        )));
    }
    super::backup::shards::check_is_of_one_shard(from)?;
    let chain = from_backups::chain(from)?;
    let config::Config { node, encryption, .. } = config::load(&options.config)?;
    let providers = providers(encryption.as_ref(), &options.key_config)?;
    let (key_directory, mut keys) = (chain_keys::directory(options.keys.as_deref(), from), Vec::new());
    for backup in &chain {
        keys.push(chain_keys::unlock(backup, &key_directory, &providers).await?);
    }
    let last = &chain[chain.len() - 1];
    super::backup::shards::check_target(&last.manifest, &node)?;
    let source = Source { region: last.manifest.region.clone(), location: last.manifest.region.clone() };
    let (erasures, access) = (list::read(&last.dir.join(".."))?, users::read(last, keys[keys.len() - 1].as_ref())?);
    let mut unreadable = Vec::new();
    let latest = latest::of_backups(last, &access, (options.keys.as_deref(), &providers), &mut unreadable).await?;
    latest::check_readable(unreadable, options)?;
    if super::backup::shards::lacks_other_shards(last) {
        let why = "not all shards have a backup of this run, so transactions across shards can be divided";
        note_division(&[why.to_owned()], may_divide(&node, options))?;
    }
    let cut = |backup: &super::backup::manifest::Backup| {
        backup.manifest.run.filter(|_| backup.dir == last.dir).and_then(|run| run.before_ms)
    };
    let fill = async |replay: &mut Replay| {
        let mut backups = chain.iter().zip(&keys);
        backups.try_for_each(|(it, keys)| from_backups::take(replay, it, keys.as_ref(), cut(it))).map(|()| None)
    };
    let setup = &last.manifest.setup.clone().unwrap_or_default();
    let placement_version = last.manifest.provenance.is_none().then_some(last.manifest.placement_version);
    let tables = &last.manifest.table_list()?;
    let edition = last.manifest.provenance.as_ref().map(|it| it.edition).unwrap_or_default();
    let content = Content {
        source,
        found: Found { tables, access: &access, setup },
        edition,
        latest: &latest,
        erasures,
        placement_version,
        shard: node.shard.founds.clone(),
        part: &Part::default(),
    };
    let outcome = restore(&node, encryption.as_ref(), options, content, fill).await?;
    terminal::print(&report(&node, &outcome, options, json!({ "backup": last.dir.display().to_string() }), ""))
}

/// Returns the report. `part` is that of a spare.
async fn restore_archive(options: &RestoreOptions, part: Option<Part>) -> Result<String, Error> {
    let config::Config { node, archive, encryption, .. } = config::load(&options.config)?;
    let providers = providers(encryption.as_ref(), &options.key_config)?;
    let (store, timelines) = super::archive::open(options.from.as_deref(), &archive, providers).await?;
    let region = options.source_region.as_ref().or(options.in_place_of.as_ref()).unwrap_or(&node.region);
    let (cluster, timeline) = (options.source_cluster.as_deref(), options.source_timeline.as_deref());
    let shard = node.shard.founds.clone().unwrap_or_else(Shard::whole);
    let mut wanted = Wanted { cluster, region, timeline, is_planned: false, shard, before_ms: options.to_time };
    let part = match part {
        Some(part) => part,
        None => shards::part_of(&node, options, (&store, &timelines), &wanted).await?,
    };
    let cut = part.cut.as_ref();
    wanted.is_planned = part.plan.is_some();
    wanted.before_ms = cut.map(|cut| cut.before_ms).or(options.to_time);
    if let Some((shard, timeline)) = &part.first {
        (wanted.shard, wanted.timeline) = (shard.clone(), Some(timeline.as_str()));
    }
    let plan = Selection::make(store.clone(), &timelines, &wanted, cut).await?;
    check_later_users(&plan, &part, options)?;
    let shard = restored_shard(&node, &wanted.shard, plan.shard.as_ref())?;
    let erasures = list::read_archive(&store, &plan.timeline.cluster).await?;
    let source = plan.source();
    let fill = async |replay: &mut Replay| {
        let complete_ms = plan.fill(replay, cut).await?;
        if cut.is_none() && !wanted.shard.slots.is_all() {
            let end = (&replay.vector()?, complete_ms.unwrap_or(0));
            let divided = describe_divided(shards::divided_transactions(&store, &timelines, &plan.timeline, end).await);
            note_division(&divided, part.plan.is_some() || may_divide(&node, options))?;
        }
        Ok(complete_ms)
    };
    let edition = plan.definitions.provenance.as_ref().map(|it| it.edition).unwrap_or_default();
    let content = Content {
        source,
        found: plan.definitions.found(),
        edition,
        latest: &plan.latest,
        erasures,
        placement_version: None,
        shard,
        part: &part,
    };
    let outcome = restore(&node, encryption.as_ref(), options, content, fill).await?;
    let (restored, complete_ms) = (&outcome.restored, outcome.complete_ms);
    let timeline = format!("{}/{}", store.url(), plan.timeline.key(""));
    let mut notes =
        format!("this is the state at {} UTC, from {timeline}\n", utc(plan.time_ms)) + &notes(&plan, &outcome);
    let mut details = json!({
        "backup": timeline, "time_ms": plan.time_ms, "complete_ms": complete_ms, "discarded": restored.discarded,
    });
    if options.to_time > Some(plan.time_ms) {
        eprintln!(
            "warning: restored to {} UTC, because the archive has only part of a later transaction",
            utc(plan.time_ms)
        );
    }
    if let Some(cluster) = part.plan.as_ref().filter(|_| part.first.is_some()) {
        details["shards"] = json!(cluster.shards);
        details["spares"] = cluster.free_seats().map(|(_, region)| region.as_str()).collect();
        let _ = writeln!(
            notes,
            "this node has shard 0 of {} shards; once it runs, spares restore the rest: add {} with `lightcone \
             join --spare`, and see `lightcone shard status`",
            cluster.shards.len(),
            cluster.missing_spares()
        );
    }
    Ok(report(&node, &outcome, options, details, &notes))
}

/// Refuses if a later archive cannot be read, except on a spare: that gets its users from the node that has made the plan.
fn check_later_users(selection: &Selection, part: &Part, options: &RestoreOptions) -> Result<(), Error> {
    let is_spare = part.plan.is_some() && part.first.is_none();
    if is_spare { Ok(()) } else { latest::check_readable(selection.unreadable.clone(), options) }
}

/// A lost shard's first node takes only the slots that the archive has. The source of a move takes the others back.
fn restored_shard(node: &lc_node::Config, wanted: &Shard, archived: Option<&Shard>) -> Result<Option<Shard>, Error> {
    let Some(archived) = archived else { return Ok(node.shard.founds.clone()) };
    let slots = wanted.slots.intersection(&archived.slots);
    if slots != wanted.slots && (slots.is_empty() || !is_first_node(node)) {
        return Err(Error::Usage(format!(
            "nothing was restored, because this archive of shard {} ends with slots {}",
            archived.number, archived.slots
        )));
    }
    Ok(Some(Shard { number: wanted.number, slots }))
}

/// Checks the tables, lets `fill` write the records, and moves the data directory into place. `fill` returns
/// [`Outcome::complete_ms`].
async fn restore(
    node: &lc_node::Config,
    provider: Option<&Provider>,
    options: &RestoreOptions,
    Content { source, found, edition, latest, mut erasures, placement_version, shard, part }: Content<'_>,
    fill: impl AsyncFnOnce(&mut Replay) -> Result<Option<u64>, Error>,
) -> Result<Outcome, Error> {
    for file in &options.erasures {
        erasures.merge(list::read_file(file)?);
    }
    let wanted = lc_backup::Wanted { is_one_of_shards: part.plan.is_some(), ..wishes(node, options, shard.as_ref()) };
    let (declared, in_place_of) = (lc_backup::plan(&source, found, &wanted, latest)?, wanted.in_place_of);
    let mut awaited = match &part.plan {
        Some(plan) => plan.regions.iter().cloned().collect(),
        None => awaited_regions(node, &options.wait_for, &latest.provenance.regions)?,
    };
    awaited.retain(|region| has_founder_in(node, region) || region != in_place_of && *region != node.region);
    let target = Target {
        cluster: &node.cluster,
        node_id: node.node_id,
        region: &node.region,
        in_place_of,
        only: &options.table,
        erasures: &erasures,
        erase_rows: lc_pg_server::leave_out_erased_rows,
        declared: &declared,
        provenance: &latest.provenance,
        edition,
        placement_version,
        awaited: &awaited,
        shard: shard.as_ref(),
        plan: part.plan.as_ref().filter(|_| part.first.is_some()),
        begins_cluster: begins_cluster(node, options, latest, part.first.is_some())?,
        // The planner of a whole cluster has checked all shards.
        may_keep_locks: part.plan.is_some() || may_divide(node, options),
    };
    let local = without_bucket(node, &source, found.tables, &target);
    let mut draft = begin_draft(local.as_ref().unwrap_or(node), provider, source, found.tables).await?;
    let outcome = match fill(draft.replay()).await {
        Ok(complete_ms) => {
            // No other archive has more writes from before a time until which this one is complete.
            let has_all = options.wait_for.is_empty() && options.to_time.is_some_and(|ms| complete_ms >= Some(ms));
            let none = BTreeSet::new();
            let finished = draft.finish(&Target { awaited: if has_all { &none } else { &awaited }, ..target });
            finished.map(|restored| Outcome { restored, complete_ms, declared }).map_err(Error::from)
        }
        Err(error) => {
            drop(draft);
            Err(error)
        }
    };
    outcome.inspect_err(|_| lc_node::discard_draft(&node.data_dir).unwrap_or_else(|why| eprintln!("warning: {why}")))
}

/// The configuration for a restore on the local disk, if the source may have records that must not reach the bucket.
fn without_bucket(
    node: &lc_node::Config,
    source: &Source,
    tables: &TableList,
    target: &Target<'_>,
) -> Option<lc_node::Config> {
    node.bucket.as_ref()?;
    let mut declared = target.declared.tables.iter().map(|table| (&table.name, &table.policy));
    let (name, _) = declared.find(|&(name, now)| {
        let old = tables.named(name).cloned().unwrap_or_default();
        let (then, was_moving) = (old.policy, old.target.is_some());
        let was_held = then.placement.holds(&source.region) && then.placement.holds(&source.location);
        (was_held || was_moving || then.hash_tags != now.hash_tags) && !now.placement.holds(target.in_place_of)
    })?;
    eprintln!(
        "warning: table {name} must not reach this region's bucket, so the records are restored to the local disk; \
         the node uploads them at its first start"
    );
    let mut local = node.clone();
    local.bucket = None;
    Some(local)
}

async fn begin_draft(
    node: &lc_node::Config,
    provider: Option<&Provider>,
    source: Source,
    tables: &TableList,
) -> Result<Draft, Error> {
    let Some(provider) = provider else { return Ok(Draft::begin(node, source, tables, None)?) };
    let keys = DirectoryKeys::create(provider, context(node, DATA), RealClock::default().wall_ms()).await?;
    let draft = Draft::begin(node, source, tables, Some(keys.keyring() as Arc<dyn Keys>))?;
    keys.write(&RealDisk::open(draft.directory()).map_err(lc_keys::Error::from)?)?;
    Ok(draft)
}

/// The options that concern the definitions.
fn wishes<'a>(
    node: &'a lc_node::Config,
    options: &'a RestoreOptions,
    shard: Option<&'a Shard>,
) -> lc_backup::Wanted<'a> {
    lc_backup::Wanted {
        sql_table_created_ms: None,
        shard,
        is_one_of_shards: false,
        in_place_of: options.in_place_of.as_deref().unwrap_or(&node.region),
        jurisdictions: &node.jurisdictions,
        time_ms: options.to_time,
        only: &options.table,
        may_leave_out: &options.may_leave_out,
        rolls_back_restrictions: options.roll_back.contains(&RollBack::Restrictions),
        rolls_back_users: options.roll_back.contains(&RollBack::Users),
        rolls_back_services: options.roll_back.contains(&RollBack::Services),
    }
}

/// Whether `lightcone cluster init` has written the configuration. It names no peer, so the node cannot join a cluster.
fn is_first_node(node: &lc_node::Config) -> bool {
    node.joined && node.peers.is_empty() && node.remote.is_none()
}

/// A shard's first node sets its state. The other nodes only add to it.
fn may_divide(node: &lc_node::Config, options: &RestoreOptions) -> bool {
    options.allow_partial_transactions || !is_first_node(node)
}

/// Whether a first node that is restored in place begins a new cluster. Other nodes of its cluster may still run, and
/// two clusters would then accept writes under one name, so that is the operator's decision.
fn begins_cluster(
    node: &lc_node::Config,
    options: &RestoreOptions,
    latest: &Latest,
    is_planner: bool,
) -> Result<bool, Error> {
    if options.new_cluster && node.joined && !is_first_node(node) {
        return Err(Error::Usage(
            "--new-cluster needs a configuration from `lightcone cluster init`, and this one is from `lightcone join`"
                .to_owned(),
        ));
    }
    Ok(is_first_node(node) && (options.new_cluster || latest.provenance.nodes == 1 && !is_planner))
}

/// Whether the node begins its cluster together with a peer in this region.
fn has_founder_in(node: &lc_node::Config, region: &str) -> bool {
    !node.joined && node.peers.iter().any(|peer| peer.region == region)
}

/// The regions that `--wait-for` names, or else those of the old cluster. Backups of earlier releases record none.
fn awaited_regions(
    node: &lc_node::Config,
    named: &[String],
    old: &BTreeSet<String>,
) -> Result<BTreeSet<String>, Error> {
    let is_wrong =
        |name: &&String| !config::is_label(name) || *name == "none" || !old.is_empty() && !old.contains(*name);
    match (named, named.iter().find(is_wrong)) {
        // The configuration names all nodes of the new cluster.
        ([], _) if !node.joined => Ok(node.peers.iter().map(|peer| peer.region.clone()).collect()),
        ([], _) => Ok(old.clone()),
        ([only], _) if only == "none" => Ok(BTreeSet::new()),
        (_, None) => Ok(named.iter().cloned().collect()),
        (_, Some(wrong)) => {
            let known: String = old.iter().map(|region| format!(", such as {region}")).take(1).collect();
            Err(Error::Usage(format!("--wait-for {wrong}: must be none, or regions of the old cluster{known}")))
        }
    }
}
