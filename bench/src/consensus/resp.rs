//! The benchmark's Lightcone client.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::{Progress, Request, load_key, random_value, within_timeout};
use crate::Failure;
use crate::connection::{push_command, push_get, push_set};
use crate::dice::Dice;

pub struct Client {
    stream: BufReader<TcpStream>,
    line: String,
    dice: Dice,
}

impl Client {
    pub async fn connect(port: u16) -> Result<Client, Failure> {
        let stream = TcpStream::connect(("127.0.0.1", port)).await?;
        stream.set_nodelay(true)?;
        Ok(Client { stream: BufReader::new(stream), line: String::new(), dice: Dice::new(0) })
    }

    pub async fn call(&mut self, request: Request) -> Result<(), Failure> {
        let (mut bytes, value) = (Vec::new(), random_value(&mut self.dice));
        let replies: &[&str] = match request {
            Request::Read(key) => {
                push_get(&mut bytes, key);
                &["$160", ""]
            }
            Request::Write(key) => {
                push_set(&mut bytes, key, &value);
                &["+OK"]
            }
            Request::Transaction(keys) => {
                push_command(&mut bytes, &["MULTI"]);
                keys.iter().for_each(|key| push_set(&mut bytes, key, &value));
                push_command(&mut bytes, &["EXEC"]);
                &["+OK", "+QUEUED", "+QUEUED", "*2", "+OK", "+OK"]
            }
        };
        self.stream.write_all(&bytes).await?;
        for start in replies {
            self.expect_line(start).await?;
        }
        Ok(())
    }

    async fn expect_line(&mut self, start: &str) -> Result<(), Failure> {
        self.line.clear();
        match self.stream.read_line(&mut self.line).await? {
            0 => Err("Lightcone closed the connection".into()),
            _ if self.line.starts_with(start) => Ok(()),
            _ => Err(format!("Lightcone replied {}", self.line.trim_end()).into()),
        }
    }
}

/// Keeps `window` pipelined writes in flight on one connection.
pub async fn load(port: u16, prefix: &str, window: usize, seed: u64, progress: Arc<Progress>) -> Result<(), Failure> {
    let (mut client, mut dice) = (Client::connect(port).await?, Dice::new(seed));
    let (mut in_flight, mut bytes) = (0, Vec::new());
    loop {
        bytes.clear();
        while in_flight < window && !progress.is_over.load(Ordering::Relaxed) {
            push_set(&mut bytes, &load_key(prefix, &mut dice), &random_value(&mut dice));
            in_flight += 1;
        }
        if in_flight == 0 {
            return Ok(());
        }
        let exchange = async {
            client.stream.write_all(&bytes).await?;
            let mut replies = 0;
            while replies == 0 || !client.stream.buffer().is_empty() {
                client.expect_line("+OK").await?;
                replies += 1;
            }
            Ok(replies)
        };
        let replies: usize = within_timeout(exchange).await?;
        progress.acknowledged.fetch_add(replies as u64, Ordering::Relaxed);
        in_flight -= replies;
    }
}
