//! `lightcone start`.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use clap::{Args, value_parser};

use crate::commands::cluster::options::label;

/// `lightcone start`.
#[derive(Args, Debug)]
pub struct StartOptions {
    /// The server's directory. The first start needs one that is empty or does not exist.
    #[arg(long, value_name = "DIR", env = "LIGHTCONE_DATA")]
    pub data: PathBuf,
    /// The port for PostgreSQL clients. Default: as at the last start, or 5432.
    #[arg(long, value_name = "PORT", env = "LIGHTCONE_SQL_PORT", value_parser = value_parser!(u16).range(1..))]
    pub sql_port: Option<u16>,
    /// The port for Redis clients. Default: as at the last start, or 6379.
    #[arg(long, value_name = "PORT", env = "LIGHTCONE_RESP_PORT", value_parser = value_parser!(u16).range(1..))]
    pub resp_port: Option<u16>,
    /// The port of the console and the HTTP API. Default: as at the last start, or 8379.
    #[arg(long, value_name = "PORT", env = "LIGHTCONE_HTTP_PORT", value_parser = value_parser!(u16).range(1..))]
    pub http_port: Option<u16>,
    /// The IP address to listen on; 0.0.0.0 means all. A non-loopback address requires a password, and turns on TLS.
    /// Default: as at the last start, or 127.0.0.1.
    #[arg(long, value_name = "IP", env = "LIGHTCONE_LISTEN", value_parser = ip_address)]
    pub listen: Option<IpAddr>,
    /// File whose first line is the password of SQL and Redis clients. Alternatively, put the password itself into the
    /// variable LIGHTCONE_PASSWORD. Default: as at the last start, or no password.
    #[arg(long, value_name = "FILE", env = "LIGHTCONE_PASSWORD_FILE")]
    pub password_file: Option<PathBuf>,
    /// The region's permanent name: 1 to 40 characters from a-z, 0-9 and '-'. Default: local.
    #[arg(long, value_name = "NAME", env = "LIGHTCONE_REGION", value_parser = label)]
    pub region: Option<String>,
    /// The permanent name of the cluster that this server may become. Default: a generated name.
    #[arg(long, value_name = "NAME", value_parser = label)]
    pub cluster: Option<String>,
    /// Print how to connect as one line of JSON.
    #[arg(long)]
    pub json: bool,
}

fn ip_address(text: &str) -> Result<IpAddr, String> {
    match text {
        "localhost" => Ok(Ipv4Addr::LOCALHOST.into()),
        _ => text.parse().map_err(|_| "must be an IP address without a port, such as 127.0.0.1 or 0.0.0.0".to_owned()),
    }
}
