//! Runs the commands on standard input, one per line, and prints each reply after the region in use.
//!
//! Usage: `shell [--strict] URL...`. Commands that are joined by ` ; ` form a pipeline, and by ` & ` a transaction.

use lightcone_client::redis::{self, RedisResult, Value};
use lightcone_client::{Client, Options};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let (flags, urls): (Vec<String>, Vec<String>) = std::env::args().skip(1).partition(|word| word == "--strict");
    let options = Options { strict_session: !flags.is_empty(), ..Options::default() };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let mut client = runtime.block_on(Client::connect(urls, options))?;
    for line in std::io::stdin().lines() {
        let reply = match runtime.block_on(run(&mut client, &line?)) {
            Ok(reply) => shown(&reply),
            Err(error) => format!("error {} {error}", error.code().unwrap_or("CLIENT")),
        };
        let status = client.status();
        let region = status.current.and_then(|node| status.nodes[node].region.as_deref()).unwrap_or("-");
        println!("{region} {} {reply}", status.sessions_lost);
    }
    Ok(())
}

async fn run(client: &mut Client, line: &str) -> RedisResult<Value> {
    let command = |text: &str| {
        let mut command = redis::Cmd::new();
        command.arg(text.split_whitespace().collect::<Vec<_>>());
        command
    };
    if !line.contains([';', '&']) {
        return command(line).query_async(client).await;
    }
    let mut pipeline = redis::pipe();
    if line.contains('&') {
        pipeline.atomic();
    }
    line.split([';', '&']).for_each(|text| _ = pipeline.add_command(command(text)));
    pipeline.query_async(client).await
}

fn shown(reply: &Value) -> String {
    match reply {
        Value::Okay => "OK".to_owned(),
        Value::Int(number) => number.to_string(),
        Value::BulkString(bytes) => bytes.escape_ascii().to_string(),
        Value::SimpleString(text) => text.clone(),
        Value::Array(items) => items.iter().map(shown).collect::<Vec<_>>().join(","),
        other => format!("{other:?}"),
    }
}
