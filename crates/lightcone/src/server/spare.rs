//! The time of a server as a spare: it waits for a role, stores it, and restores its records if the role says so.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::growth::Spare;
use lc_env::{Disk, RealDisk};
use lc_net::{Identity, NodeName, SigningRequest};
use lc_node::growth::standby::{self, Divided, Phase, Role, Settings, Standby};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::config::{self, Config};
use super::{readiness, startup};
use crate::Error;
use crate::commands::certificate::files::{read, replace};

/// The files and the state of a spare.
struct Machine {
    config: lc_node::Config,
    config_file: PathBuf,
    role_file: PathBuf,
    /// The node id, and the phase.
    state: watch::Sender<(u16, Phase)>,
}

/// Returns the configuration of a node that can start; at once unless it is a spare. Safe to cancel.
pub(super) async fn stand_by(config_file: &Path, mut config: Config) -> Result<Config, Error> {
    let (node_id, address) = (config.node.node_id, config.node.link.listen);
    let waits = |role_file: &PathBuf| node_id == Spare::NODE_ID || restore_file(role_file).exists();
    let Some(role_file) = config.role_file.clone().filter(waits) else { return Ok(config) };
    if read(&restore_file(&role_file)).is_ok_and(|order| order == CANCELLED) {
        return Err(Error::Usage(CANCELLED.to_owned()));
    }
    let phase = if node_id == Spare::NODE_ID { Phase::Idle } else { Phase::Restoring(None) };
    check_start(&mut config).await?;
    let listener = TcpListener::bind(address).await.map_err(Error::system(format!("listen on TCP {address}")))?;
    let machine = Arc::new(Machine {
        config: config.node,
        config_file: config_file.to_owned(),
        role_file,
        state: watch::Sender::new((node_id, phase)),
    });
    tracing::info!(%address, "this spare waits for a role; see `lightcone shard add`");
    readiness::tell();
    // A task of its own responds while a restore blocks this one.
    let mut listening = tokio::task::JoinSet::new();
    listening.spawn(standby::serve(listener, machine.clone()));
    let is_final: fn(&Phase) -> bool = |phase| matches!(phase, Phase::Starting | Phase::Cancelled);
    tokio::select! {
        () = machine.restore_when_assigned() => machine.wait_for(is_final).await,
        () = machine.wait_for(is_final) => {}
    }
    tokio::time::sleep(LAST_RESPONSE).await;
    listening.shutdown().await;
    if machine.state().1 == Phase::Cancelled {
        return Err(Error::Usage(CANCELLED.to_owned()));
    }
    Ok(config::load(config_file)?)
}

/// Finds now what would stop the node's first start, which may be months away.
async fn check_start(config: &mut Config) -> Result<(), Error> {
    let (node_id, link) = (config.node.node_id, &config.node.link);
    // After a crash the certificate may be for a role that is not stored yet.
    config.node.node_id =
        Identity::load(&link.certificate_file, &link.key_file, &link.authority_file)?.name().node_id();
    startup::prepare(config)?;
    config.node.node_id = node_id;
    if node_id == Spare::NODE_ID {
        startup::check_machine(config)?;
    }
    for address in [config.resp.listen, config.http.listen].into_iter().chain(config.sql.listen) {
        TcpListener::bind(address).await.map_err(Error::system(format!("listen on {address}")))?;
    }
    Ok(())
}

impl Machine {
    async fn wait_for(&self, is_reached: fn(&Phase) -> bool) {
        let _ = self.state.subscribe().wait_for(|(_, phase)| is_reached(phase)).await.map(drop);
    }

    async fn restore_when_assigned(&self) {
        self.wait_for(|phase| matches!(phase, Phase::Restoring(_))).await;
        let mut backoff = RETRY;
        while let Err(error) = self.restore().await {
            tracing::error!(%error, "cannot restore this node; retrying");
            let _ = self.advance(Phase::Restoring(Some(error.to_string())));
            tokio::time::sleep(backoff).await;
            backoff = (backoff * 2).min(RETRY_MAX);
        }
        if self.advance(Phase::Restored).is_ok() {
            tracing::info!("the records are restored; this node starts if `lightcone shard status` still needs it");
        }
    }

    async fn restore(&self) -> Result<(), Error> {
        let order = read(&restore_file(&self.role_file))?;
        let order: Value = serde_json::from_str(&order).map_err(|error| Error::Usage(error.to_string()))?;
        crate::commands::restore::on_spare(&self.config_file, &order).await
    }

    /// Takes a restore to its next phase. The final phases are stored first.
    fn advance(&self, next: Phase) -> Result<(), String> {
        let (file, mut outcome) = (restore_file(&self.role_file), Ok(()));
        self.state.send_modify(|(_, phase)| {
            let stored = match (&*phase, &next) {
                (Phase::Restoring(_), Phase::Restoring(_) | Phase::Restored) => Ok(()),
                (Phase::Restored, Phase::Starting) => store(&file, None),
                (Phase::Restoring(_) | Phase::Restored, Phase::Cancelled) => store(&file, Some(CANCELLED.to_owned())),
                _ => Err(Error::Usage("this spare is in another phase of its restore".to_owned())),
            };
            outcome = stored.map(|()| *phase = next).map_err(|error| error.to_string());
        });
        outcome
    }

    /// The text of a role file, if the node could start with it. The node reads its configuration again when it starts,
    /// so this does too.
    fn checked(&self, mut role: Value, settings: &Settings) -> Result<String, Error> {
        role["archive"] = json!(settings.archive);
        role.as_object_mut().into_iter().for_each(|role| role.retain(|_, value| !value.is_null()));
        let text = toml::to_string(&role).map_err(|error| Error::Usage(error.to_string()))?;
        let config = config::load_with_role(&self.config_file, &text)?;
        if let Some(why) = missing_section(&config, settings).or_else(|| config::absent_archive(&config)) {
            return Err(Error::Usage(why));
        }
        super::encryption::check(&config)?;
        Ok(format!("# Written by `lightcone server` when this spare got its role.\n{text}"))
    }

    /// The role file comes last: until it exists, the role can be assigned again.
    fn store_role(&self, role: &Role) -> Result<(), Error> {
        let link = &self.config.link;
        let identity = Identity::from_pem(&role.certificate, &read(&link.key_file)?, &read(&link.authority_file)?)?;
        identity.check_usable(&NodeName::new(&self.config.region, role.node_id)?)?;
        identity.check(lc_env::Clock::wall_ms(&lc_env::RealClock::default()))?;
        let peers = role.peers.iter().map(|it| json!({ "node_id": it.id, "region": it.region, "address": it.address }));
        let shard = role
            .shard
            .as_ref()
            .map(|it| json!({ "number": it.number, "slots": it.slots, "seeds": role.seeds.join(",") }));
        let peers: Value = peers.collect();
        let text = self.checked(json!({ "node_id": role.node_id, "peers": peers, "shard": shard }), &role.settings)?;
        store(&self.config.data_dir.join(lc_node::BEGINS_CLUSTER), role.peers.is_empty().then(String::new))?;
        store(&restore_file(&self.role_file), role.restore.as_ref().map(Value::to_string))?;
        replace(&link.certificate_file, &role.certificate)?;
        store(&self.role_file, Some(text))
    }
}

impl Standby for Machine {
    fn missing_archive(&self, archive: Option<&Value>, plan: &lc_catalogue::RestorePlan) -> Option<String> {
        crate::commands::restore::missing_archive(&self.config_file, archive, plan)
    }

    fn divided(
        &self,
        archive: Option<&Value>,
        plan: &lc_catalogue::RestorePlan,
        archived: lc_backup::Vector,
    ) -> Result<Divided, String> {
        crate::commands::restore::divided_by(&self.config_file, archive, plan, archived)
            .map_err(|error| error.to_string())
    }

    fn config(&self) -> &lc_node::Config {
        &self.config
    }

    fn state(&self) -> (u16, Phase) {
        self.state.borrow().clone()
    }

    fn offer(&self, settings: &Settings) -> Result<String, String> {
        let key = self.checked(json!({}), settings).and_then(|_| read(&self.config.link.key_file));
        key.and_then(|key| Ok(SigningRequest::with_key(&key)?.request_pem().to_string())).map_err(|it| it.to_string())
    }

    fn assign(&self, role: &Role) -> Result<(), String> {
        let mut outcome = Err("this spare has a role already".to_owned());
        let next = (role.node_id, if role.restore.is_some() { Phase::Restoring(None) } else { Phase::Starting });
        self.state.send_modify(|state| {
            if state.1 == Phase::Idle {
                outcome = self.store_role(role).map(|()| *state = next).map_err(|error| error.to_string());
            }
        });
        outcome
    }

    fn start(&self) -> Result<(), String> {
        self.advance(Phase::Starting)
    }

    fn cancel_restore(&self) -> Result<(), String> {
        self.advance(Phase::Cancelled)
    }
}

fn missing_section(config: &Config, settings: &Settings) -> Option<String> {
    let section = match () {
        () if settings.is_encrypted && config.encryption.is_none() => "[encryption]",
        () if settings.has_bucket && config.node.bucket.is_none() => "[bucket] with a url",
        () if settings.has_sql_listener && config.sql.listen.is_none() => "[sql] with a listener",
        () => return None,
    };
    Some(format!(
        "unlike the nodes, the spare in {} has no section {section}; add it to its node.toml",
        config.node.region
    ))
}

/// Exists until a restored node may start. It has the plan, or [`CANCELLED`].
fn restore_file(role_file: &Path) -> PathBuf {
    role_file.with_extension("restore")
}

/// Writes or removes a file, atomically and durably.
fn store(file: &Path, text: Option<String>) -> Result<(), Error> {
    let file = std::path::absolute(file).map_err(Error::system(format!("find {}", file.display())))?;
    let (directory, name) = (file.parent().unwrap_or(&file), file.file_name().unwrap_or_default().to_string_lossy());
    let stored = match text {
        Some(text) => RealDisk::open(directory).and_then(|disk| disk.write_atomic(&name, text.as_bytes())),
        None if fs::exists(&file).unwrap_or(true) => {
            RealDisk::open(directory).and_then(|disk| disk.remove(&name).and_then(|()| disk.sync_dir()))
        }
        None => Ok(()),
    };
    Ok(stored.map_err(lc_node::Error::from)?)
}

const CANCELLED: &str = "the restore of this spare was cancelled; empty its directory, and join it again";
const RETRY: Duration = Duration::from_secs(5);
/// Each attempt may download a whole snapshot.
const RETRY_MAX: Duration = Duration::from_secs(600);
/// Lets the response to the last order leave. If it does not, the leader asks again.
const LAST_RESPONSE: Duration = Duration::from_millis(50);
