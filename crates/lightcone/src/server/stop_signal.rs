//! The reasons for a process to stop: Ctrl-C, SIGTERM, the end of its standard input; for a development world also the end of its terminal.

use std::future::Future;
use std::io;
use std::os::fd::AsFd;

use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::Error;

/// The reason for a node to stop.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stop {
    /// Ctrl-C or SIGTERM: this node stops, and the others may continue.
    Signal,
    /// The supervisor has ended, so all its nodes stop.
    Supervisor,
}

/// Resolves at the first reason for a node to stop. With `stdin`, the end of standard input is one: the supervisor holds the other end of the pipe,
/// so that its nodes stop with it, however it ends.
pub fn of_node(stdin: bool) -> Result<impl Future<Output = Stop>, Error> {
    let mut interrupt = on(SignalKind::interrupt())?;
    let mut terminate = on(SignalKind::terminate())?;
    let stdin = if stdin { Some(open_stdin()?) } else { None };
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => Stop::Signal,
            _ = terminate.recv() => Stop::Signal,
            () = end_of(stdin) => Stop::Supervisor,
        }
    })
}

/// Resolves at the first reason for a development world to stop, which includes the end of its terminal.
pub fn of_world() -> Result<impl Future<Output = ()>, Error> {
    let (mut hangup, other) = (hangups()?, of_node(false)?);
    Ok(async move {
        tokio::select! {
            _ = hangup.recv() => {}
            _ = other => {}
        }
    })
}

/// From this call on SIGHUP does not end the process, even if a parent such as `nohup` had set it to be ignored.
pub fn hangups() -> Result<Signal, Error> {
    on(SignalKind::hangup())
}

fn on(kind: SignalKind) -> Result<Signal, Error> {
    signal(kind).map_err(Error::system("listen for signals"))
}

fn open_stdin() -> Result<pipe::Receiver, Error> {
    let failed = "watch standard input (--exit-with-stdin needs a pipe)";
    let stdin = io::stdin().as_fd().try_clone_to_owned().map_err(Error::system(failed))?;
    pipe::Receiver::from_owned_fd(stdin).map_err(Error::system(failed))
}

async fn end_of(pipe: Option<pipe::Receiver>) {
    let Some(mut pipe) = pipe else { return std::future::pending().await };
    let mut ignored = [0; 64];
    while pipe.read(&mut ignored).await.is_ok_and(|count| count > 0) {}
}
