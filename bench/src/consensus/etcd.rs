//! The benchmark's etcd client: the few messages of `etcdserverpb` that it needs, over gRPC.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use prost::Message;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::{Progress, Request, load_key, random_value, within_timeout};
use crate::Failure;
use crate::dice::Dice;

/// A handle on one HTTP/2 connection. Its clones send concurrent requests.
#[derive(Clone)]
pub struct Client(h2::client::SendRequest<Bytes>);

impl Client {
    pub async fn connect(port: u16) -> Result<Client, Failure> {
        let stream = TcpStream::connect(("127.0.0.1", port)).await?;
        stream.set_nodelay(true)?;
        // The default window is too small for the replies to hundreds of concurrent requests.
        let handshake = h2::client::Builder::new().initial_connection_window_size(16 << 20).handshake(stream);
        let (sender, connection) = handshake.await?;
        // The requests report the connection's failure.
        tokio::spawn(connection);
        Ok(Client(sender))
    }

    pub async fn call(&self, request: Request) -> Result<(), Failure> {
        let put = |key: &str| Put { key: key.to_owned(), value: random_value(&mut Dice::new(0)) };
        match request {
            // A range is linearizable by default.
            Request::Read(key) => self.send("KV/Range", &Range { key: key.to_owned() }).await.map(drop),
            Request::Write(key) => self.send("KV/Put", &put(key)).await.map(drop),
            Request::Transaction(keys) => {
                let success = keys.map(|key| Operation { put: Some(put(key)) }).into();
                self.send("KV/Txn", &Transaction { success }).await.map(drop)
            }
        }
    }

    pub async fn is_leader(&self) -> Result<bool, Failure> {
        let status = Status::decode(self.send("Maintenance/Status", &()).await?)?;
        Ok(status.header.is_some_and(|header| header.member_id == status.leader))
    }

    /// One unary call. A message follows a compression flag and its length.
    async fn send(&self, method: &str, message: &impl Message) -> Result<Bytes, Failure> {
        let request = http::Request::post(format!("http://127.0.0.1/etcdserverpb.{method}"));
        let request = request.header("content-type", "application/grpc").header("te", "trailers").body(())?;
        let mut frame = vec![0];
        frame.extend(u32::try_from(message.encoded_len())?.to_be_bytes());
        message.encode(&mut frame)?;
        let (response, mut stream) = self.0.clone().ready().await?.send_request(request, false)?;
        stream.send_data(frame.into(), true)?;
        let ((head, mut body), mut reply) = (response.await?.into_parts(), Vec::new());
        while let Some(data) = body.data().await.transpose()? {
            body.flow_control().release_capacity(data.len())?;
            reply.extend_from_slice(&data);
        }
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        match trailers.get("grpc-status") {
            Some(status) if status == "0" && reply.len() >= 5 => Ok(Bytes::from(reply).slice(5..)),
            _ => Err(format!("etcd replied {:?}", trailers.get("grpc-message")).into()),
        }
    }
}

/// Keeps `window` writes in flight on one connection. A write that etcd refuses as overload is not counted.
pub async fn load(
    port: u16,
    prefix: &'static str,
    window: usize,
    seed: u64,
    progress: Arc<Progress>,
) -> Result<(), Failure> {
    let (client, mut writers) = (Client::connect(port).await?, JoinSet::new());
    for number in 0..window as u64 {
        let (client, progress, mut dice) = (client.clone(), progress.clone(), Dice::new(seed << 32 | number));
        writers.spawn(async move {
            while !progress.is_over.load(Ordering::Relaxed) {
                let put = Put { key: load_key(prefix, &mut dice), value: random_value(&mut dice) };
                match within_timeout(client.send("KV/Put", &put)).await {
                    Ok(_) => drop(progress.acknowledged.fetch_add(1, Ordering::Relaxed)),
                    Err(error) if error.to_string().contains("too many requests") => tokio::time::sleep(BACKOFF).await,
                    Err(error) => return Err(error),
                }
            }
            Ok(())
        });
    }
    while writers.join_next().await.transpose()?.transpose()?.is_some() {}
    Ok(())
}

const BACKOFF: std::time::Duration = std::time::Duration::from_millis(100);

#[derive(Message)]
struct Range {
    #[prost(string, tag = "1")]
    key: String,
}

#[derive(Message)]
struct Put {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Message)]
struct Operation {
    #[prost(message, optional, tag = "2")]
    put: Option<Put>,
}

#[derive(Message)]
struct Transaction {
    #[prost(message, repeated, tag = "2")]
    success: Vec<Operation>,
}

#[derive(Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

#[derive(Message)]
struct Status {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}
