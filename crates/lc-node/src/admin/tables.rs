//! Tables and their dials: listing, declaring, changing and dropping them.

mod bodies;
mod following;
mod holders;
mod home_rule;

use bytes::Bytes;
use lc_api::policy::Presets;
use lc_api::tables::{self as api, DroppedTable, Effects, History, ListedTable, Tables};
use lc_catalogue::{Alteration, Answer, Catalogue, Change, TableHistory};
use lc_core::Level;
use lc_db::{Caller, Operation, Reply};
use lc_member::{Collapse, Member};
use lc_policy::{
    DEFAULT_TABLE, Durability, Home, Measured, Merge, Placement, Policy, PolicyChange, Preset, ResidencyChange, Table,
    Topology, Writers, explain_towards, parent_of,
};
use serde_json::Value;

use self::following::Request;
use self::holders::{Move, Standing};
use super::merge_functions::check_function;
use super::residency::{add_placement, inherited};
use super::{Refusal, RefusalKind};
use crate::monitoring::status::temporary_primaries;
use crate::{Node, OPERATOR};

impl Node {
    /// Every table with its dials.
    pub fn list_tables(&self) -> Tables {
        let catalogue = self.control_plane.catalogue();
        let (tables, topology) = (self.tables(), catalogue.topology());
        let shown = tables.iter().map(|table| {
            let standing = Standing::of(table);
            ListedTable {
                name: table.name.clone(),
                version: catalogue.history(&table.name).map_or(0, TableHistory::version),
                policy: bodies::policy(&table.policy),
                target: table.target.as_ref().map(bodies::placement),
                arriving: standing.arriving(&topology),
                leaving: standing.leaving(&topology),
                temporary_primaries: Some(temporary_primaries(&tables, Some(&table.name))),
            }
        });
        Tables { tables: shown.collect() }
    }

    /// One table: its dials, their meaning here, and measurements.
    pub fn show_table(&self, name: &str) -> Result<api::Table, Refusal> {
        let tables = self.tables();
        let table = tables.named(name).ok_or_else(|| no_such_table(name, &self.tables()))?;
        let mut shown = self.shown(name, table.version, &table.policy, &Standing::of(table));
        shown.listed.temporary_primaries = Some(temporary_primaries(&tables, Some(name)));
        shown.rehoming = self.rehoming_of(table);
        if table.policy.writers != Writers::Any {
            let locks = self.member.read().table_locks(table);
            shown.measured.locked_keys = Some(locks.locked_keys);
            shown.measured.lock_waits = Some(locks.waits);
            shown.measured.lock_wait_ms = Some(locks.wait_ms);
        }
        Ok(shown)
    }

    /// A table with these dials, placed as `standing` says; the dials' own placement is ignored.
    fn shown(&self, name: &str, version: u64, dials: &Policy, standing: &Standing) -> api::Table {
        let policy = Policy { placement: standing.placement.clone(), ..dials.clone() };
        let (measured, topology) = (self.measured(name, &policy), self.topology());
        let mut explanation = explain_towards(&policy, standing.target.as_ref(), &topology, &measured);
        super::alone::discount(&mut explanation, &self.control_plane.catalogue(), &policy, &measured);
        let has_tagged_keys = name != DEFAULT_TABLE && lc_policy::sql_database(name).is_none();
        if !policy.hash_tags && policy.placement != Placement::Everywhere && has_tagged_keys {
            explanation.warnings.push(format!(
                "keys that begin with {{{name}}}: are in the default table and ignore this placement; `lightcone table alter {name} --hash-tags on` moves them here"
            ));
        }
        let listed = ListedTable {
            name: name.to_owned(),
            version,
            policy: bodies::policy(&policy),
            target: standing.target.as_ref().map(bodies::placement),
            arriving: explanation.arriving.clone(),
            leaving: standing.leaving(&topology),
            temporary_primaries: None,
        };
        api::Table {
            listed,
            not_held_in: explanation.not_held_in.clone(),
            explanation: bodies::explanation(&explanation),
            measured: bodies::measured(measured),
            rehoming: None,
            effects: Effects::default(),
        }
    }

    /// All remembered versions of a table's dials.
    pub fn table_history(&self, name: &str) -> Result<History, Refusal> {
        let catalogue = self.control_plane.catalogue();
        match catalogue.history(name) {
            Some(history) => Ok(History {
                name: name.to_owned(),
                forgotten: history.forgotten(),
                history: history.versions().map(bodies::version).collect(),
            }),
            // No dial of the default table was ever changed.
            None if name == DEFAULT_TABLE => Ok(History { name: name.to_owned(), forgotten: 0, history: Vec::new() }),
            None => Err(no_such_table(name, &self.tables())),
        }
    }

    /// The presets, with their dials for this cluster's regions.
    pub fn presets(&self) -> Presets {
        let topology = self.topology();
        Presets { presets: Preset::ALL.iter().map(|preset| bodies::preset(preset.offer(&topology))).collect() }
    }

    /// Declares a table; `dry_run` only reports what would happen.
    pub async fn create_table(&self, body: &Value, dry_run: bool) -> Result<api::Table, Refusal> {
        let mut body = Body::of(body)?;
        let name = body.text("name")?.ok_or_else(|| Refusal::invalid("name: required for a new table"))?;
        let preset = body.text("preset")?;
        let note = body.text("note")?.unwrap_or_default();
        let collapse = body.flag("collapse")?;
        let restored = body.flag("restored")?;
        let mut dials = body.change()?;
        let base = self.base_of_new_table(&name, preset.as_deref(), &mut dials, restored).await?;
        // A restored table has the keys that it had in the backup.
        let base = Policy { hash_tags: self.reaches_level(Level::HANDOVER).await && !restored, ..base };
        // Keys may exist before their table is declared; they have the dials of its parent or of `default` until then.
        let source = self.tables().named_or_enclosing(&name).clone();
        let (catalogue, topology, asked) = (self.control_plane.catalogue(), self.topology(), &self.config.region);
        let request = Request { catalogue: &catalogue, topology: &topology, asked, source: &source, dials: &dials };
        let policy = match preset {
            _ if restored => Some(dials.apply(&base)),
            Some(_) => None,
            None => request.created(&base, source.name != DEFAULT_TABLE)?,
        };
        let policy = policy.unwrap_or_else(|| {
            self.add_first_home(&mut dials, &base);
            self.with_failover(dials.apply(&base), &dials, &topology)
        });
        let policy = policy.with_chosen_home(&topology, asked);
        policy.check(&topology)?;
        check_function(&policy)?;
        let change = Change::CreateTable { name: name.clone(), policy: policy.clone(), note };
        let foreseen = self.preview(&change)?;
        if !restored {
            self.check_home_rule(&name, &policy, &source).await?;
        }
        let from = Standing::of(&source);
        let to = from.towards(&policy.placement, &topology);
        let moved = Move { table: &name, from: &from, to: &to };
        // Records from a backup were written under these dials, so there is nothing to collapse.
        let counts =
            if restored { Collapse::default() } else { self.count_drained(&moved, &change, policy.hash_tags).await? };
        if dry_run {
            self.check_ready(&change).await?;
            let mut shown = self.shown(&name, version_of(&foreseen), &policy, &to);
            shown.effects.would_collapse = Some(bodies::collapse(counts));
            shown.effects.would_remove_copies_in = Some(moved.removed_in(&topology));
            shown.effects.would_merge = self.preview_merges(&name, &policy).await?;
            shown.effects.gives_up = following::given_up(&name, None, &policy);
            return Ok(shown);
        }
        if !collapse {
            refuse_collapse(&name, counts)?;
        } else if counts.keys > 0 {
            self.refuse_collapse_without_primary(&name, &policy)?;
        }
        let answer = self.propose(change).await?;
        let collapsed = if counts == Collapse::default() { 0 } else { self.collapse_table(&name).await? };
        let mut shown = self.shown(&name, version_of(&answer), &policy, &to);
        shown.effects.collapsed_keys = Some(collapsed);
        shown.effects.removes_copies_in = Some(moved.removed_in(&topology));
        shown.effects.gives_up = following::given_up(&name, None, &policy);
        Ok(shown)
    }

    /// The dials that a new table has unless its request names them. Adds the placement that `within` implies to `dials`.
    async fn base_of_new_table(
        &self,
        name: &str,
        preset: Option<&str>,
        dials: &mut PolicyChange,
        restored: bool,
    ) -> Result<Policy, Refusal> {
        if parent_of(name).is_some() || dials.residency != ResidencyChange::default() {
            self.reaches_level(Level::CONSENSUS).await;
        }
        let (tables, topology) = (self.tables(), self.topology());
        add_placement(dials, &tables.named_or_enclosing(name).policy.placement, &topology);
        let parent = parent_of(name).and_then(|parent| tables.named(parent)).filter(|_| !restored);
        let Some(parent) = parent.map(|parent| &parent.policy) else {
            return preset.map_or(Ok(Policy::default()), |preset| self.preset(preset, dials.placement.as_ref(), dials));
        };
        let placement = dials.placement.get_or_insert_with(|| parent.placement.clone()).clone();
        let base = inherited(parent, &placement, &topology);
        match preset {
            Some(preset) => Ok(Policy { residency: base.residency, ..self.preset(preset, Some(&placement), dials)? }),
            None if base.writers != Writers::Any
                && base.durability == Durability::Manual
                && dials.writers.is_none() =>
            {
                dials.failover.get_or_insert_with(|| base.failover.clone());
                Ok(base)
            }
            None => Ok(base),
        }
    }

    /// The dials of a table that gets a home: unless the request says otherwise, another region takes its place when it is lost, if there are enough regions.
    fn with_failover(&self, policy: Policy, dials: &PolicyChange, topology: &Topology) -> Policy {
        let is_able = self.tables().level() >= Level::FAILOVER;
        let is_said = dials.failover.is_some();
        if is_able && !is_said { policy.with_auto_failover(topology) } else { policy }
    }

    /// Counts the values of a table's keys that its new merge rule would collapse; none if the change drains nothing.
    async fn count_drained(&self, moved: &Move<'_>, change: &Change, hash_tags: bool) -> Result<Collapse, Refusal> {
        let command = self.catalogue_command(change.clone());
        if self.control_plane.catalogue().drain_of(&command).is_none() {
            return Ok(Collapse::default());
        }
        Ok(without_kept(self.count_moved(moved, hash_tags).await?, change))
    }

    /// Counts the values that a change of merge rule would collapse. If the table leaves this region, only a count of 0 is accepted: no
    /// collapsed value could be written here afterwards.
    async fn count_moved(&self, moved: &Move<'_>, hash_tags: bool) -> Result<Collapse, Refusal> {
        let counts = match moved.from.placement.holds(&self.config.region) {
            true => self.count_collapsible(moved.table, hash_tags).await?,
            false => Collapse::default(),
        };
        let nothing = moved.from.placement.holds(&self.config.region) && counts == Collapse::default();
        if !nothing {
            moved.refuse_to_collapse_outside(&self.config.region, &self.topology())?;
        }
        Ok(counts)
    }

    /// Changes dials of a table. A change that reduces several values of a key to one needs `collapse`; `dry_run` counts such keys.
    pub async fn alter_table(&self, name: &str, body: &Value, dry_run: bool) -> Result<api::Table, Refusal> {
        let mut body = Body::of(body)?;
        let (expect_version, with) = (body.number("expect_version")?, body.names("with")?);
        let collapse = body.flag("collapse")?;
        let note = body.text("note")?.unwrap_or_default();
        let preset = body.text("preset")?;
        let mut dials = body.change()?;
        let table = self.tables().named(name).cloned().ok_or_else(|| no_such_table(name, &self.tables()))?;
        let (current, from) = (&table.policy, Standing::of(&table));
        add_placement(&mut dials, from.wanted(), &self.topology());
        let topology = self.topology();
        let (policy, alteration) = self.altered(&table, preset.as_deref(), dials.clone(), &topology)?;
        super::sql_partitions::check_dials(name, from.wanted(), &policy)?;
        policy.check(&topology)?;
        check_function(&policy)?;
        let to = from.towards(&policy.placement, &topology);
        // Turning `hash_tags` on moves keys out of the default table.
        let source =
            if policy.hash_tags == current.hash_tags { table.clone() } else { self.tables().of_key(b"").clone() };
        self.check_home_rule(name, &policy, &source).await?;
        let moved = Move { table: name, from: &Standing::of(&source), to: &to };
        let drains = PolicyChange::drain(&source.policy, &policy).is_some();
        let mut counts = Collapse::default();
        if drains {
            counts = self.count_moved(&moved, policy.hash_tags).await?;
        }
        if policy.merge.keeps_types() {
            counts.collections = 0;
        }
        // Naming the home ends the table's temporary primaries, even if no dial changes.
        let names_home = match &alteration {
            Alteration::Replace(_) => true,
            Alteration::Change(dials) => dials.writers.is_some() && !dials.keeps_home_of(current),
        };
        let temporary = if names_home { temporary_primaries(&self.tables(), Some(name)) } else { Vec::new() };
        let names_merge = dials.merge.is_some();
        let gives_up = following::given_up(name, Some(current), &policy);
        let agreed = collapse || dry_run || counts == Collapse::default();
        let change = Change::AlterTable { name: name.to_owned(), alteration, expect_version, collapse: agreed, note };
        if dry_run {
            self.check_ready(&change).await?;
            let mut shown = self.shown(name, version_of(&self.preview(&change)?), &policy, &to);
            shown.effects.would_collapse = Some(bodies::collapse(counts));
            shown.effects.would_remove_copies_in = Some(moved.removed_in(&topology));
            shown.effects.would_change = Some(shown.listed.version != table.version || !temporary.is_empty());
            shown.effects.gives_up = gives_up;
            if names_merge {
                shown.effects.would_merge = self.preview_merges(name, &policy).await?;
            }
            return Ok(shown);
        }
        if collapse && counts != Collapse::default() {
            self.refuse_collapse_without_primary(name, &policy)?;
        }
        let answer =
            if with.is_empty() { self.propose(change).await } else { self.move_together(change, &with).await }?;
        let stays = to.placement.holds(&self.config.region);
        let resumes = collapse && names_merge && resumes_collapse(&current.merge, &policy.merge);
        let collapsed = if (drains || resumes) && stays { self.collapse_table(name).await? } else { 0 };
        let mut shown = self.shown(name, version_of(&answer), &policy, &to);
        shown.effects.gives_up = gives_up;
        shown.effects.changed = Some(version_of(&answer) != table.version || answer.changed);
        shown.effects.ended_temporary_primaries = Some(if answer.changed { temporary } else { Vec::new() });
        shown.effects.collapsed_keys = Some(collapsed);
        shown.effects.removes_copies_in = Some(moved.removed_in(&topology));
        Ok(shown)
    }

    /// A table's dials after a request, and the alteration that gives them.
    fn altered(
        &self,
        table: &Table,
        preset: Option<&str>,
        mut dials: PolicyChange,
        topology: &Topology,
    ) -> Result<(Policy, Alteration), Refusal> {
        let (current, catalogue) = (&table.policy, self.control_plane.catalogue());
        let wanted = Policy { placement: Standing::of(table).wanted().clone(), ..current.clone() };
        let base = preset.map(|preset| self.preset_of_table(preset, &dials, &wanted.placement)).transpose()?;
        let request =
            Request { catalogue: &catalogue, topology, asked: &self.config.region, source: table, dials: &dials };
        if base.is_none()
            && let Some(policy) = request.altered(&wanted)?
        {
            let alteration = following::alteration(dials, &wanted, &policy);
            return Ok((policy, alteration));
        }
        let base = base.map(|base| with_kept_dials(base, current)).or_else(|| without_consensus(&wanted, &dials));
        let policy = self.completed(&mut dials, base.as_ref().unwrap_or(&wanted), current, topology);
        let alteration = if base.is_some() { Alteration::Replace(policy.clone()) } else { Alteration::Change(dials) };
        Ok((policy, alteration))
    }

    /// Applies `dials` to `base`, and adds the home and the failover mode to `dials` where the request leaves them open.
    fn completed(&self, dials: &mut PolicyChange, base: &Policy, current: &Policy, topology: &Topology) -> Policy {
        self.add_first_home(dials, base);
        if dials.writers == Some(Writers::Home(Home::Unsaid)) && !dials.consensus && !base.consensus {
            // The region that is asked is meant.
            dials.writers = Some(Writers::Home(Home::Region(self.config.region.clone())));
        }
        let mut policy = dials.apply(base).with_chosen_home(topology, &self.config.region);
        if current.writers == Writers::Any {
            policy = self.with_failover(policy, dials, topology);
            dials.failover = Some(policy.failover.clone()).filter(|failover| failover.is_auto());
            if policy.consensus {
                dials.writers = Some(policy.writers.clone());
            }
        }
        policy
    }

    /// Collapsed values are written by this node and not forwarded, so only the primary can collapse a home table.
    fn refuse_collapse_without_primary(&self, table: &str, policy: &Policy) -> Result<(), Refusal> {
        let Writers::Home(Home::Region(home)) = &policy.writers else { return Ok(()) };
        let primary = self.tables().homes().node_in(table, home).map(|(_, node)| node.0);
        if *home == self.config.region && primary.is_none_or(|node| node == self.config.node_id) {
            return Ok(());
        }
        let node = primary.map_or(String::new(), |node| format!(", node {node}"));
        let why =
            format!("only the primary of table {table:?} can collapse its values: send this change to {home}{node}");
        Err(Refusal::new(RefusalKind::NotOffered, why))
    }

    /// Removes a table's declaration. If its keys return to a table with a home, they first move to that table's primary.
    pub async fn drop_table(&self, name: &str) -> Result<DroppedTable, Refusal> {
        if let Some(change) = self.control_plane.catalogue().move_before_drop(name) {
            self.control_plane.wait_for(self.propose(change).await?.version).await;
        }
        let answer = self
            .propose(Change::DropTable { name: name.to_owned(), expect_version: None, note: String::new() })
            .await?;
        Ok(DroppedTable { name: name.to_owned(), version: version_of(&answer) })
    }

    /// The dials of a preset, computed for the regions of `placement` if one is given.
    fn preset(&self, name: &str, placement: Option<&Placement>, dials: &PolicyChange) -> Result<Policy, Refusal> {
        let preset = Preset::named(name).map_err(Refusal::invalid)?;
        let home = match &dials.writers {
            Some(Writers::Home(Home::Region(name))) => Some(name.as_str()),
            _ => None,
        };
        Ok(preset.policy_at(&self.topology().within(placement), home))
    }

    /// The dials of a preset for an existing table. The table keeps its placement unless another one is given: choosing a preset is no consent to copy
    /// the table's bytes everywhere.
    fn preset_of_table(&self, name: &str, dials: &PolicyChange, lies: &Placement) -> Result<Policy, Refusal> {
        let placement = dials.placement.as_ref().unwrap_or(lies);
        let mut policy = self.preset(name, Some(placement), dials)?;
        if policy.placement == Placement::Everywhere {
            policy.placement = placement.clone();
        }
        Ok(policy)
    }

    pub(crate) async fn propose(&self, change: Change) -> Result<Answer, Refusal> {
        if self.config.remote.is_some() {
            return self.control_plane.propose(self.right_ms(), self.actor(), change).await;
        }
        self.check_releases(&change)?;
        if matches!(change, Change::AlterTable { .. })
            && let Some(answer) = self.move_homes(vec![change.clone()]).await?
        {
            return Ok(answer);
        }
        let change = self.prepared(change).await?;
        let Change::Prepared { version, .. } = change else { return self.change_catalogue(change).await };
        let answer = self.change_catalogue(change).await;
        // A change that another request has made meanwhile has no effect, and its preparation would delay the next one.
        if answer.as_ref().is_ok_and(|it| !it.changed) && self.control_plane.catalogue().awaited(version).is_some() {
            let _ = self.control_plane.propose(self.right_ms(), self.actor(), Change::CallOff { version }).await;
        }
        answer
    }

    /// The catalogue's answer to a change without making it, with the version that the table would get.
    pub(super) fn preview(&self, change: &Change) -> Result<Answer, Refusal> {
        let command = self.catalogue_command(change.clone());
        let catalogue: &Catalogue = &self.control_plane.catalogue();
        catalogue.preview(&command).map_err(Refusal::of_catalogue)
    }

    /// The regions, their locations, and their distances from here.
    pub(crate) fn topology(&self) -> Topology {
        let mut topology = self.control_plane.catalogue().topology();
        let status = self.status();
        for peer in status.peers {
            if let Some(rtt_ms) = peer.rtt_ms {
                topology.rtt_ms.insert((self.config.region.clone(), peer.region.clone()), rtt_ms);
                topology.rtt_ms.insert((peer.region, self.config.region.clone()), rtt_ms);
            }
        }
        topology
    }

    fn measured(&self, name: &str, policy: &Policy) -> Measured {
        let policy = policy.clone();
        let table = Table { name: name.to_owned(), version: 0, policy, placement_version: 0, target: None };
        let member = self.member.read();
        let (search, counters) = (member.unreplicated(&table), member.snapshot().counters);
        let now_ms = member.right_ms(self.wall_ms());
        drop(member);
        let unreplicated = crate::run_blocking(|| search.count());
        Measured {
            // No peer was ever heard, so how much the others have is unknown, which is neither everything nor nothing.
            unheld_writes: unreplicated.writes,
            unheld_ms: unreplicated.oldest.map(|oldest| now_ms.saturating_sub(oldest.ms())),
            unheld_at_least: unreplicated.at_least,
            entry_bytes: counters.entry_bytes_decided.checked_div(counters.entries_decided),
            heartbeat_ms: Some(lc_repl::Settings::default().heartbeat.as_millis() as u64),
        }
    }

    /// Scans the whole table in batches, so that clients are served in between.
    async fn count_collapsible(&self, table: &str, hash_tags: bool) -> Result<Collapse, Refusal> {
        let (mut total, mut from) = (Collapse::default(), None);
        let search = if hash_tags { Member::collapsible_with_tags } else { Member::collapsible };
        loop {
            let batch = self.read_records(|member| search(member, table, from.as_deref(), BATCH_KEYS));
            let batch = batch.map_err(Refusal::unavailable)?;
            total.keys += batch.found.keys;
            total.values += batch.found.values;
            total.increments += batch.found.increments;
            total.collections += batch.found.collections;
            from = batch.next;
            if from.is_none() || self.is_stopping() {
                return Ok(total);
            }
            tokio::task::yield_now().await;
        }
    }

    /// Reduces each key of the table to one value, under the merge rule in force.
    pub(crate) async fn collapse_table(&self, table: &str) -> Result<u64, Refusal> {
        let (mut collapsed, mut from) = (0, None);
        loop {
            let batch = self.read_records(|member| member.collapsible(table, from.as_deref(), BATCH_KEYS));
            let batch = batch.map_err(Refusal::unavailable)?;
            // A merge function can take milliseconds for each key, under the lock.
            let has_function = matches!(self.tables().named_or_enclosing(table).policy.merge, Merge::Function(_));
            for keys in batch.keys.chunks(if has_function { KEYS_PER_WRITE / 10 } else { KEYS_PER_WRITE }) {
                collapsed += self.collapse_keys(keys).await?;
            }
            from = batch.next;
            if from.is_none() || self.is_stopping() {
                return Ok(collapsed);
            }
            tokio::task::yield_now().await;
        }
    }

    async fn collapse_keys(&self, keys: &[Bytes]) -> Result<u64, Refusal> {
        let declared: Vec<&[u8]> = keys.iter().map(AsRef::as_ref).collect();
        let operation = Operation { name: "table alter", keys: &declared };
        let outcome =
            self.write_records(Caller::system(OPERATOR), operation, |txn| lc_member::Conflicts::collapse(txn, keys));
        self.wakeup.urgent();
        let (reply, wait) = outcome.map_err(|error| match error {
            lc_db::Error::NoHome(_) => Refusal::unavailable(
                "the table was changed, but this node is not the primary of all its keys and has not collapsed them",
            ),
            error => Refusal::unavailable(error.to_string()),
        })?;
        if let Some(wait) = wait {
            self.durable(wait).await.map_err(Refusal::unavailable)?;
        }
        Ok(if let Reply::Int(count) = reply { count.unsigned_abs() } else { 0 })
    }
}

/// A JSON object whose known fields are taken out one by one; the rest must be dials.
struct Body(serde_json::Map<String, Value>);

impl Body {
    fn of(body: &Value) -> Result<Body, Refusal> {
        let object = body.as_object().ok_or_else(|| Refusal::invalid("the body must be a JSON object"))?;
        Ok(Body(object.clone()))
    }

    fn text(&mut self, name: &str) -> Result<Option<String>, Refusal> {
        self.take(name, "a string", |value| value.as_str().map(str::to_owned))
    }

    fn take<T>(&mut self, name: &str, expected: &str, parse: fn(&Value) -> Option<T>) -> Result<Option<T>, Refusal> {
        let Some(value) = self.0.remove(name).filter(|value| !value.is_null()) else { return Ok(None) };
        parse(&value).map(Some).ok_or_else(|| Refusal::invalid(format!("{name}: must be {expected}, not {value}")))
    }

    fn number(&mut self, name: &str) -> Result<Option<u64>, Refusal> {
        self.take(name, "a whole number", Value::as_u64)
    }

    fn names(&mut self, name: &str) -> Result<Vec<String>, Refusal> {
        let names = self.0.remove(name).map_or(Ok(Vec::new()), serde_json::from_value);
        names.map_err(|_| Refusal::invalid(format!("{name}: must be a list of table names")))
    }

    fn flag(&mut self, name: &str) -> Result<bool, Refusal> {
        Ok(self.take(name, "true or false", Value::as_bool)?.unwrap_or(false))
    }

    fn change(self) -> Result<PolicyChange, Refusal> {
        serde_json::from_value(Value::Object(self.0)).map_err(Refusal::invalid)
    }
}

/// A new home alone would keep a consensus table. With manual failover, it can only mean a plain home table.
fn without_consensus(old: &Policy, dials: &PolicyChange) -> Option<Policy> {
    let moves = dials.writers.is_some() && !dials.consensus && !dials.keeps_home_of(old);
    let is_plain = old.consensus && moves && dials.failover == Some(lc_policy::Failover::Manual);
    is_plain.then(|| Policy { consensus: false, ..old.clone() })
}

/// A preset's dials for an existing table: it keeps its `hash_tags`, `cache` and residency dials, and its home if a consensus preset names none.
fn with_kept_dials(preset: Policy, current: &Policy) -> Policy {
    let keeps_home =
        preset.consensus && preset.writers == Writers::Home(Home::Unsaid) && current.writers != Writers::Any;
    let writers = if keeps_home { current.writers.clone() } else { preset.writers.clone() };
    Policy {
        writers,
        hash_tags: current.hash_tags,
        cache: current.cache,
        residency: current.residency.clone(),
        ..preset
    }
}

/// Whether a confirmed change repeats one whose collapse may have been interrupted. Under `typed` and `siblings`,
/// counters and concurrent values are no leftovers, and must stay.
fn resumes_collapse(old: &Merge, new: &Merge) -> bool {
    old == new && !matches!(new, Merge::Typed | Merge::Siblings)
}

/// Removes collections from the counts if the new merge rule keeps types: it collapses none.
fn without_kept(counts: Collapse, change: &Change) -> Collapse {
    let keeps = matches!(change, Change::CreateTable { policy, .. } if policy.merge.keeps_types());
    Collapse { collections: if keeps { 0 } else { counts.collections }, ..counts }
}

/// Refuses a change that would collapse values without `collapse`.
fn refuse_collapse(name: &str, counts: Collapse) -> Result<(), Refusal> {
    if counts == Collapse::default() {
        return Ok(());
    }
    let Collapse { keys, values, increments, collections } = counts;
    Err(Refusal::conflict(format!(
        "table {name:?}: this change would collapse {keys} keys with {values} extra concurrent values and \
             {increments} increments, and {collections} collections; confirm with \"collapse\": true, or alter \
             the table's merge first"
    )))
}

fn version_of(answer: &Answer) -> u64 {
    match &answer.outcome {
        lc_catalogue::Outcome::Declared { version, .. } | lc_catalogue::Outcome::Dropped { version, .. } => *version,
        _ => answer.version,
    }
}

fn no_such_table(name: &str, tables: &lc_policy::Tables) -> Refusal {
    let similar = lc_policy::suggestion(name, tables.iter().map(|table| table.name.as_str()));
    let advice = if similar.is_empty() { "; create it first" } else { &similar };
    Refusal::new(RefusalKind::NoSuchTable, format!("there is no table {name:?}{advice}"))
}

/// Keys scanned before other requests have their turn.
const BATCH_KEYS: usize = 1000;
/// Keys collapsed in one write.
const KEYS_PER_WRITE: usize = 100;
