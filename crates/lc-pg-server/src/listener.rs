//! Accepts clients, and gives each a thread.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use lc_net::ListenerTls;
use tokio::net::{TcpListener, TcpSocket};

use crate::SqlServer;
use crate::sign_in::SignIn;
use crate::socket::{ClientStream, Socket};
use crate::threads::{self, Origin};

/// The pause after an error, such as a lack of file descriptors.
const RETRY_AFTER: Duration = Duration::from_millis(50);
/// An `ErrorResponse` for a client that gets no thread.
const TOO_MANY: &[u8] = b"E\0\0\0\x3bSFATAL\0VFATAL\0C53300\0Msorry, too many clients already\0\0";
const _: () = assert!(TOO_MANY[4] as usize == TOO_MANY.len() - 1);

/// The port for SQL clients.
pub struct Listener {
    socket: TcpListener,
    tls: Option<ListenerTls>,
}

impl Listener {
    /// Binds the address. With `tls`, clients must use it.
    pub fn open(address: SocketAddr, tls: Option<ListenerTls>) -> io::Result<Listener> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        Ok(Listener { socket: socket.listen(1024)?, tls })
    }

    /// Accepts clients until the future is dropped. Their sessions last until [`SqlServer::stop`].
    pub async fn serve(self, server: Arc<SqlServer>) {
        loop {
            if let Err(error) = self.accept(&server).await {
                tracing::debug!(%error, "cannot accept a SQL client");
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
    }

    async fn accept(&self, server: &Arc<SqlServer>) -> io::Result<()> {
        let mut socket = Socket::new(self.socket.accept().await?.0.into_std()?, server.settings.keepalive)?;
        let (own, tls) = (socket.clone(), self.tls.clone());
        let serve = move |server: &Arc<SqlServer>| {
            let (mut sign_in, mut stream) =
                (SignIn::new(server, &own, tls.is_some()), ClientStream::new(own.clone(), tls));
            if let Some((received, shard)) = lc_pg::serve(&mut stream, &mut sign_in).zip(sign_in.shard) {
                own.set_signed_in();
                _ = crate::shards::proxy(server, (&own, &mut stream), &shard, received);
            }
        };
        if !threads::spawn(server, Origin::Client, serve) {
            server.refused.fetch_add(1, Relaxed);
            // The buffer of a new socket is empty, so this does not block.
            let _ = socket.write(TOO_MANY);
        }
        Ok(())
    }
}
