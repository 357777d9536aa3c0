//! `lightcone restore-points`: lists the times to which an archive can restore.

use std::path::PathBuf;

use clap::Args;
use lc_keys::Provider;
use serde_json::json;

use crate::Error;
use crate::archive::listing::{self, MARKER, Restorable, Timeline};
use crate::archive::objects::SegmentHeader;
use crate::archive::periods::{self, covered_periods};
use crate::archive::store::Store;
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;
use crate::server::config::{self, ArchiveConfig};

/// `lightcone restore-points`.
#[derive(Args, Debug)]
pub struct ArchiveOptions {
    /// A node's configuration file, whose `[archive]` section has the archive's URL and credentials.
    #[arg(long, value_name = "FILE", required_unless_present = "from")]
    pub config: Option<PathBuf>,
    /// The archive: a directory, or s3://BUCKET/PREFIX. Default: the one in the configuration.
    #[arg(long, value_name = "URL")]
    pub from: Option<String>,
    /// A TOML file whose `[encryption]` section has the key of the source, if that is not the node's own key. Can be
    /// repeated.
    #[arg(long, value_name = "FILE")]
    pub key_config: Vec<PathBuf>,
    /// Print the output as JSON.
    #[arg(long)]
    pub json: bool,
}

/// Prints one line for each timeline.
pub async fn run(options: ArchiveOptions) -> Result<(), Error> {
    let config = options.config.as_deref().map(config::load).transpose()?;
    let own_region = config.as_ref().map(|config| config.node.region.clone());
    let (archive, own) = config.map(|config| (config.archive, config.encryption)).unwrap_or_default();
    let providers = super::keys::providers(own.as_ref(), &options.key_config)?;
    let (store, timelines) = open(options.from.as_deref(), &archive, providers).await?;
    let has_shards = timelines.iter().any(|timeline| timeline.shard.is_some());
    let of_shards: &[&str] = if has_shards { &["shard", "slots"] } else { &[] };
    let titles = ["region", "node", "from (UTC)", "until", "complete until", "left out"];
    let mut table = TextTable::new([&["cluster"], of_shards, &titles].concat());
    let (mut listed, mut spans) = (Vec::new(), Vec::new());
    for mut found in listing::restorable(&store, &timelines).await? {
        let is_foreign = own_region.as_ref().is_some_and(|region| *region != found.timeline.region);
        let header = match end_before_damage(&store, &mut found).await {
            Err(error @ Error::Key(_)) if is_foreign => {
                eprintln!("warning: a timeline of {} is left out: {error}", found.timeline.region);
                continue;
            }
            header => header?,
        };
        let Timeline { cluster, region, node, .. } = &found.timeline;
        let (from_ms, until_ms, left_out) = (found.start_ms(), found.last.until_ms, header.continuity.left_out);
        let complete = header.complete_ms.map_or("unknown".to_owned(), utc);
        let times = [utc(from_ms), utc(until_ms), complete];
        let shard = found.shard_at(None);
        let (number, slots) = (shard.as_ref().map(|it| it.number), shard.as_ref().map(|it| it.slots.to_string()));
        let of_shard = [number.map(|it| it.to_string()), slots.clone()].map(|cell| cell.unwrap_or("-".to_owned()));
        let place = [cluster.clone()].into_iter().chain(of_shard.into_iter().filter(|_| has_shards));
        table.row(place.chain([region.clone(), node.to_string()]).chain(times).chain([left_out.join(",")]));
        listed.push(json!({
            "cluster": cluster, "region": region, "node": node, "from_ms": from_ms, "until_ms": until_ms,
            "complete_ms": header.complete_ms, "snapshots": found.snapshots.len(), "left_out": left_out,
            "shard": number, "slots": slots, "timeline": found.timeline.key(""),
        }));
        // Release 7458f05 does not record the slots of a split's halves.
        spans.extend((shard.is_some() || header.continuity.split.is_none()).then_some(found));
    }
    let periods = covered_periods(&spans);
    terminal::print(&match (options.json, listed.is_empty()) {
        (true, _) => format!("{}\n", json!({ "url": store.url(), "timelines": listed, "periods": periods })),
        (false, true) => format!("{} has no complete snapshot yet\n", store.url()),
        (false, false) if has_shards => table.text(false) + &periods::text(&periods),
        (false, false) => table.text(false),
    })
}

/// Ends a timeline before a missing segment or a corrupt end of its log, with a warning. Returns the header of its last
/// segment. Only a restore reads the earlier segments.
async fn end_before_damage(store: &Store, found: &mut Restorable) -> Result<SegmentHeader, Error> {
    let first = found.snapshots.last().map_or(0, |snapshot| snapshot.first_segment);
    let mut segments = found.timeline.segments(store, first).await?;
    if let Some(at) = segments.windows(2).position(|pair| pair[1].number > pair[0].number + 1) {
        eprintln!("warning: {}/{} lacks segment {}", store.url(), found.timeline.key("log"), segments[at].number + 1);
        segments.truncate(at + 1);
    }
    loop {
        found.last = segments.pop().unwrap_or(found.last);
        match store.read(&found.timeline.segment_key(found.last)).await {
            Err(Error::Usage(why)) if !segments.is_empty() => eprintln!("warning: {why}"),
            read => return read.map(|(header, _)| header),
        }
    }
}

/// Opens the archive at `from`, or else the configured one, and lists its timelines.
pub async fn open(
    from: Option<&str>,
    config: &ArchiveConfig,
    providers: Vec<Provider>,
) -> Result<(Store, Vec<Timeline>), Error> {
    let store = match (from, &config.target) {
        (Some(url), _) => {
            Store::open(url, &config.access).map_err(|why| Error::Usage(format!("--from {url}: {why}")))?
        }
        (None, Some(target)) => target.store.clone(),
        (None, None) => return Err(Error::Usage("the configuration has no [archive] url; pass --from".to_owned())),
    };
    providers.into_iter().for_each(|provider| store.keys().add_provider(provider));
    // Listed first, because only a listing tells a missing bucket from a missing object.
    let timelines = listing::timelines(&store).await?;
    if timelines.is_empty() && store.get(MARKER).await?.is_none() {
        return Err(Error::Usage(format!("{} is not an archive: no node has written to it", store.url())));
    }
    Ok((store, timelines))
}
