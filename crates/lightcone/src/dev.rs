//! `lightcone dev`: a cluster on one machine for development. Each node is a process of its own, so that it can really be killed.

mod bucket;
mod control;
mod encryption;
pub(crate) mod fault;
mod faults;
mod frontends;
mod link_ports;
mod node_api;
mod orders;
mod plan;
mod relay;
mod remote;
mod routing;
mod spares;
mod world;

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::Mutex;

pub use self::bucket::BucketOptions;
pub use self::orders::{Done, LinkView, Order, WorldView};
use self::plan::Plan;
pub use self::routing::RoutingOptions;
use self::world::World;
use crate::Error;
use crate::cli::DevOptions;
use crate::output::terminal;
use crate::server::stop_signal;

/// Runs a world until it is told to stop, then stops all its nodes. If this process is killed, the nodes notice that the pipe to them has closed, and stop by
/// themselves.
pub async fn run(mut options: DevOptions) -> Result<(), Error> {
    let stop = stop_signal::of_world()?;
    let directory = Directory::open(options.data.as_deref())?;
    options.routing.prepare(options.regions.len(), &directory.path)?;
    let (plan, claimed) = Plan::make(&options, &directory.path)?;
    let faults = plan.faults(&options)?;
    let remotes = remote::Remotes::plan(&options, &plan)?;
    directory.remember_shards(options.shards)?;
    directory.remember(&plan.regions(), options.nodes_per_region)?;
    directory.remember_spares(options.spares)?;
    let world = Arc::new(Mutex::new(World::prepare(plan, faults)?));
    // The listeners' ports are released only now, for the nodes to take.
    let control = listener(claimed.keep_control())?;
    let outcome = tokio::select! {
        () = stop => Ok(()),
        outcome = live(&world, remotes, control, &directory.path, options.rtt_scale) => outcome,
    };
    // A hanging order must not keep the world from stopping; dropping the processes kills them.
    if let Ok(mut world) = tokio::time::timeout(LAST_ORDER_MAX, world.lock()).await {
        world.stop_all().await;
    }
    outcome
}

async fn live(
    world: &Arc<Mutex<World>>,
    mut remotes: remote::Remotes,
    control: TcpListener,
    directory: &Path,
    rtt_scale: f64,
) -> Result<(), Error> {
    let bold = terminal::bold();
    let (text, view) = {
        let mut world = world.lock().await;
        world.start_all().await?;
        world.start_frontends(rtt_scale).await?;
        (world.text(bold), world.view())
    };
    println!("{text}{}", remotes.start().await?);
    if let Some(first) = view.regions.first() {
        println!("Console: http://localhost:{}", first.http_port);
        if let Some(port) = first.sql_port {
            println!("SQL: psql -h 127.0.0.1 -p {port} -U default postgres");
        }
    }
    println!("Data, certificates and logs: {}", directory.display());
    println!("ready");
    io::stdout().flush().map_err(Error::system("write to standard output"))?;
    let orders = lc_http::serve_router(
        control,
        lc_http::control_router(Arc::new(control::Supervisor(world.clone()))),
        std::future::pending(),
    );
    tokio::join!(orders, watch(world), follow_spares(world), remotes.run());
    Ok(())
}

/// Reports processes that end without an order. The other processes continue, which is what a developer wants to observe.
async fn watch(world: &Mutex<World>) {
    loop {
        tokio::time::sleep(WATCH_PAUSE).await;
        for line in world.lock().await.ended() {
            eprintln!("{line}");
        }
    }
}

/// The cluster gives spares new peers at any time, and their links need the emulated distances and faults.
async fn follow_spares(world: &Mutex<World>) {
    loop {
        world.lock().await.shape_links_of_spares().await;
        tokio::time::sleep(SPARES_PAUSE).await;
    }
}

fn listener(control: std::net::TcpListener) -> Result<TcpListener, Error> {
    control
        .set_nonblocking(true)
        .and_then(|()| TcpListener::from_std(control))
        .map_err(Error::system("listen on the control port"))
}

/// A world's directory: the requested one, or a temporary one that is deleted when this value is dropped.
struct Directory {
    path: PathBuf,
    _temporary: Option<tempfile::TempDir>,
}

impl Directory {
    fn open(asked: Option<&Path>) -> Result<Directory, Error> {
        let Some(path) = asked else {
            let temporary = tempfile::Builder::new()
                .prefix("lightcone-dev-")
                .tempdir()
                .map_err(Error::system("create a temporary directory"))?;
            return Ok(Directory { path: temporary.path().to_owned(), _temporary: Some(temporary) });
        };
        let made = fs::create_dir_all(path).and_then(|()| path.canonicalize());
        let path = made.map_err(Error::system(format!("--data {}", path.display())))?;
        Ok(Directory { path, _temporary: None })
    }

    /// Checks that the number of shards is the same as at the last start.
    fn remember_shards(&self, shards: u16) -> Result<(), Error> {
        let file = self.path.join("shards");
        let written = fs::read_to_string(&file).map_or("1".to_owned(), |text| text.trim().to_owned());
        if self.path.join("regions").exists() && written != shards.to_string() {
            let path = self.path.display();
            return Err(Error::Usage(format!(
                "{path} contains another dev cluster; pass --shards {written} or another --data"
            )));
        }
        let written = if shards > 1 { fs::write(&file, format!("{shards}\n")) } else { Ok(()) };
        written.map_err(Error::system(format!("write {}", file.display())))
    }

    /// Checks that no spare of an earlier start is left out: it may be a node now.
    fn remember_spares(&self, spares: u16) -> Result<(), Error> {
        let file = self.path.join("spares");
        let before = fs::read_to_string(&file).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0);
        if spares < before {
            let path = self.path.display();
            return Err(Error::Usage(format!(
                "{path} contains a dev cluster with spares; pass --spares {before} or more"
            )));
        }
        let written = if spares > before { fs::write(&file, format!("{spares}\n")) } else { Ok(()) };
        written.map_err(Error::system(format!("write {}", file.display())))
    }

    /// Checks that the regions and the number of their nodes are the same as at the last start. Data belongs to the node id under which it was
    /// written, and ids follow the order of the regions.
    fn remember(&self, regions: &[&str], nodes_per_region: u16) -> Result<(), Error> {
        let (file, mut asked) = (self.path.join("regions"), regions.join(","));
        if nodes_per_region > 1 {
            asked = format!("{asked}{NODES_OPTION}{nodes_per_region}");
        }
        match fs::read_to_string(&file) {
            Ok(written) if written.trim() != asked => {
                let written = written.trim();
                // Naming the regions alone would not tell a user who asked for several nodes what to change.
                let one_node = nodes_per_region > 1 && !written.contains(NODES_OPTION);
                let nodes = if one_node { format!("{NODES_OPTION}1") } else { String::new() };
                Err(Error::Usage(format!(
                    "{} contains a dev cluster with the regions {written}; pass --regions {written}{nodes} or \
                     another --data",
                    self.path.display(),
                )))
            }
            Ok(_) => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                fs::write(&file, format!("{asked}\n")).map_err(Error::system(format!("write {}", file.display())))
            }
            Err(error) => Err(Error::system(format!("read {}", file.display()))(error)),
        }
    }
}

/// Separates the regions from the number of their nodes in the world's file; a user can paste the line as options.
const NODES_OPTION: &str = " --nodes-per-region ";
/// Interval between checks of the processes.
const WATCH_PAUSE: Duration = Duration::from_millis(200);
const SPARES_PAUSE: Duration = Duration::from_secs(1);
/// Time limit for the running order when the world is told to stop.
const LAST_ORDER_MAX: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::Directory;

    #[test]
    fn data_of_one_world_is_not_used_for_another() {
        let dir = tempfile::tempdir().expect("a directory");
        let data = dir.path().join("world");
        let open = || Directory::open(Some(&data)).expect("can be made");
        open().remember(&["us-east", "eu-west"], 1).expect("a new world");
        open().remember(&["us-east", "eu-west"], 1).expect("the same world");
        let error = open().remember(&["eu-west", "us-east"], 1).expect_err("another order").to_string();
        assert!(
            error.contains(
                "contains a dev cluster with the regions us-east,eu-west; pass --regions us-east,eu-west or another"
            ),
            "{error}"
        );
        let error = open().remember(&["us-east", "eu-west"], 2).expect_err("more nodes").to_string();
        assert!(error.contains("pass --regions us-east,eu-west --nodes-per-region 1 or another --data"), "{error}");
    }

    #[test]
    fn a_world_keeps_the_number_of_its_nodes() {
        let dir = tempfile::tempdir().expect("a directory");
        let open = || Directory::open(Some(dir.path())).expect("is there");
        open().remember(&["us-east"], 2).expect("a new world");
        open().remember(&["us-east"], 2).expect("the same world");
        for other in [1, 3] {
            let error = open().remember(&["us-east"], other).expect_err("another number").to_string();
            assert!(error.contains("pass --regions us-east --nodes-per-region 2 or another --data"), "{error}");
        }
    }

    #[test]
    fn a_temporary_directory_goes_away() {
        let directory = Directory::open(None).expect("can be made");
        let path = directory.path.clone();
        assert!(path.is_dir());
        drop(directory);
        assert!(!path.exists());
    }
}
