//! Instructions per command, counted by callgrind in a server without peers. Other load on the machine does not change
//! them, so they show small gains and regressions that a rate hides.

use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use super::plan::Plan;
use super::table::Row;
use super::{Load, redis_benchmark};
use crate::failure::{Failure, While};
use crate::setup::debian;
use crate::world::{self, DEFAULT_REGIONS, World};
use crate::{process, programs};

/// One row for each load. It counts the instructions of all threads in user space.
pub fn instructions(plan: &Plan) -> Result<Vec<Row>, Failure> {
    debian::valgrind()?;
    // A dev cluster writes the configuration, and is stopped at the end of this block.
    let (dir, port) = {
        let world = World::start("bench-instructions", &DEFAULT_REGIONS[..1], &[])?;
        (world.dir.clone(), world.regions[0].resp_port)
    };
    let server = Server::start(&dir, port)?;
    let row = |load: &Load| {
        process::output(process::command("callgrind_control").args(["--zero", &server.0.id().to_string()]))?;
        redis_benchmark(port, plan, load)?;
        let per_command = server.dump(&dir)? / load.requests;
        Ok(Row {
            work: format!("instructions per {}, pipeline {}", load.title, load.depth),
            lightcone: per_command.to_string(),
            redis: String::new(),
            result: per_command.to_string(),
            target: String::new(),
            met: true,
            note: "one node without peers, user space".to_owned(),
        })
    };
    plan.counted().iter().map(row).collect()
}

/// A server under callgrind, which ends when this value is dropped.
struct Server(Child);

impl Server {
    fn start(dir: &Path, port: u16) -> Result<Server, Failure> {
        let mut command = process::command("valgrind");
        command.arg("--tool=callgrind").arg(format!("--callgrind-out-file={}", dir.join(DUMP).display()));
        command.arg(programs::server()).args(["server", "--config"]);
        command.arg(dir.join("data").join(DEFAULT_REGIONS[0]).join("node.toml"));
        let server = Server(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().during("start valgrind")?);
        let deadline = Instant::now() + Duration::from_secs(120);
        loop {
            match process::output(process::command("redis-cli").args([
                "-e",
                "-p",
                &port.to_string(),
                "RPUSH",
                "ready",
                "1",
            ])) {
                Ok(_) => return Ok(server),
                Err(failure) if Instant::now() > deadline => return Err(failure),
                Err(_) => std::thread::sleep(Duration::from_millis(200)),
            }
        }
    }

    /// The instructions since the counters were zeroed.
    fn dump(&self, dir: &Path) -> Result<u64, Failure> {
        process::output(process::command("callgrind_control").args(["--dump", &self.0.id().to_string()]))?;
        let dumps = (1..).map(|number| dir.join(format!("{DUMP}.{number}"))).take_while(|path| path.exists());
        let text = std::fs::read_to_string(dumps.last().unwrap_or_default()).during("read callgrind's dump")?;
        let total = text.lines().find_map(|line| line.strip_prefix("totals: ")?.trim().parse().ok());
        total.ok_or_else(|| Failure::new("callgrind's dump has no total"))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        world::end(&mut self.0);
    }
}

const DUMP: &str = "callgrind.out";
