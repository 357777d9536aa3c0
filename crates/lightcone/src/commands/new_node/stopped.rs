//! The directory of a node that exists and does not run, for changing its settings.

use std::fs::{self, File, TryLockError};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use lc_net::{Authority, CertificateFacts, NodeName, SigningRequest};

use super::listeners::{self, RESP_PASSWORD};
use super::{AUTHORITY_KEY, CONFIG, operator, service};
use crate::Error;
use crate::commands::certificate::files::{read, replace, replace_key};
use crate::server::config::{self, Config, Document};
use crate::server::startup;

/// A node's directory. No other `lightcone start` or `cluster init` can open it while this value lives.
pub struct StoppedNode {
    /// The directory's absolute path.
    pub path: PathBuf,
    /// The configuration as it is saved.
    pub config: Config,
    _lock: File,
}

impl StoppedNode {
    /// Checks that the directory belongs to this user and that its node does not run. Changes nothing.
    pub fn open(data: &Path) -> Result<StoppedNode, Error> {
        check_owner(data)?;
        let failed = || Error::system(format!("open --data {}", data.display()));
        let path = data.canonicalize().map_err(failed())?;
        let lock = File::open(&path).map_err(failed())?;
        // Some network file systems cannot lock a directory. The node's own lock protects the data there too.
        let is_locked = |file: &File| matches!(file.try_lock(), Err(TryLockError::WouldBlock));
        let config = config::load(&path.join(CONFIG))?;
        if is_locked(&lock) || File::open(config.node.data_dir.join(DATA_LOCK)).is_ok_and(|file| is_locked(&file)) {
            let data = data.display();
            return Err(Error::Usage(format!(
                "--data {data}: a running node uses this directory; stop that node first"
            )));
        }
        startup::check_data_exists(&config)?;
        Ok(StoppedNode { path, config, _lock: lock })
    }

    /// Checks that an option such as `--region` does not contradict the saved name.
    pub fn check_name(&self, what: &str, given: Option<&str>, saved: &str) -> Result<(), Error> {
        match given.filter(|given| *given != saved) {
            None => Ok(()),
            Some(given) => Err(Error::Usage(format!(
                "--{what} {given}: the node in {} belongs to the {what} {saved}, which cannot change; pass --{what} {saved}",
                self.path.display()
            ))),
        }
    }

    /// The text of node.toml.
    pub fn document(&self) -> Result<Document, Error> {
        let file = self.path.join(CONFIG);
        Ok(Document::parse(&file, &read(&file)?)?)
    }

    /// Saves changed settings, with the secrets that they newly need. `host` is a name that the certificate must have.
    ///
    /// node.toml is replaced after the files that it depends on, so an interrupted command can be repeated.
    pub fn save(&mut self, document: &Document, password: Option<&str>, host: Option<&str>) -> Result<(), Error> {
        let (file, text) = (self.path.join(CONFIG), document.text()?);
        let certificate = host.map(|host| self.certificate_for(host)).transpose()?.flatten();
        let write = |name: &str, text: &str| replace_key(&self.path.join(name), &file, text);
        if let Some(password) = password {
            write(RESP_PASSWORD, &format!("{password}\n"))?;
        }
        for (name, secret) in listeners::generate_secrets(document) {
            if !self.path.join(name).exists() {
                write(name, &secret)?;
            }
        }
        let config = config::parse(&file, &text)?;
        if let Some(certificate) = certificate {
            replace(&config.node.link.certificate_file, &certificate)?;
        }
        // The unit, and the script of a single server, follow a directory that was moved.
        let unit_file = self.path.join(service::NAME);
        if let Ok(unit) = read(&unit_file) {
            replace(&unit_file, &service::relocated(&unit, &self.path))?;
        }
        if config.standalone || document.is_changed() {
            write(operator::NAME, &operator::script_of(&config))?;
        }
        if document.is_changed() {
            replace(&file, &text)?;
        }
        self.config = config;
        Ok(())
    }

    /// A new certificate for the node's key, followed by its CA's; `None` if the present one names the host.
    fn certificate_for(&self, host: &str) -> Result<Option<String>, Error> {
        let (node, link) = (&self.config.node, &self.config.node.link);
        let present = CertificateFacts::of_each(&read(&link.certificate_file)?)?;
        if present.iter().any(|facts| facts.names.iter().any(|name| name == host)) {
            return Ok(None);
        }
        let authority = Authority::load(&read(&link.authority_file)?, &read(&self.path.join(AUTHORITY_KEY))?)?;
        let request = SigningRequest::with_key(&read(&link.key_file)?)?;
        let signed = authority.sign(request.request_pem(), &NodeName::new(&node.region, node.node_id)?, Some(host))?;
        Ok(Some(signed + &authority.certificate_pem()))
    }
}

/// Refuses a directory of another user. Root is no exception: its files would lock the owner out.
pub fn check_owner(data: &Path) -> Result<(), Error> {
    let Some(owner) = fs::metadata(data).ok().filter(fs::Metadata::is_dir).map(|it| it.uid()) else { return Ok(()) };
    let own = service::own_user_id()?;
    if owner == own {
        return Ok(());
    }
    let (owner, own) = (service::user_name(owner), service::user_name(own));
    Err(Error::Usage(format!(
        "--data {}: the directory belongs to the user {owner}, but this command runs as {own}; run it as {owner}, or \
         use another directory",
        data.display()
    )))
}

/// The file in the data directory that a running node keeps locked.
const DATA_LOCK: &str = "LOCK";
