//! The directory with a gateway's ACME account and certificate. docs/formats/acme.md describes its files.

use std::fs::{DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use instant_acme::AccountCredentials;
use lc_net::{ListenerTls, Validity};
use serde_json::Value;
use tokio::fs;
use tokio::io::AsyncWriteExt;

use crate::{Error, Held, Names};

/// A directory that this process has locked.
pub struct Store {
    directory: PathBuf,
    _lock: File,
}

/// The facts of a stored certificate.
#[derive(Clone, Debug)]
pub struct Stored {
    /// The lines before the key, which name the authority and the names.
    heading: String,
    validity: Validity,
}

impl Stored {
    /// Compares the certificate with the wanted authority and names.
    pub fn held(&self, directory_url: &str, names: &Names) -> Held {
        Held { validity: self.validity, is_current: self.heading == heading(directory_url, names) }
    }
}

impl Store {
    /// Creates the directory if it is missing, and locks it.
    ///
    /// # Errors
    /// The directory cannot be created, another process uses it, or other users have access to a key in it.
    pub fn open(directory: &Path) -> Result<Store, Error> {
        let failed = |error: io::Error| Error::file(directory, error);
        DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(failed)?;
        let lock = File::open(directory).map_err(failed)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => Error::file(directory, "is in use; give each gateway its own directory"),
            TryLockError::Error(error) => failed(error),
        })?;
        for path in [ACCOUNT, CERTIFICATE].map(|name| directory.join(name)) {
            if path.metadata().is_ok_and(|found| found.permissions().mode() & 0o077 != 0) {
                return Err(Error::file(&path, "other users have access to this key; run `chmod 600` on it"));
            }
        }
        Ok(Store { directory: directory.to_owned(), _lock: lock })
    }

    /// The file with the key and the certificate chain. One rename replaces both.
    pub fn certificate_path(&self) -> PathBuf {
        self.directory.join(CERTIFICATE)
    }

    /// Reads the stored certificate, if there is one.
    ///
    /// # Errors
    /// The file is unreadable or damaged.
    pub async fn certificate(&self) -> Result<Option<Stored>, Error> {
        let path = self.certificate_path();
        let Some(text) = read(&path).await? else { return Ok(None) };
        let heading = text.split("-----BEGIN").next().unwrap_or_default().to_owned();
        Ok(Some(Stored { heading, validity: validity(&path)? }))
    }

    /// Fails if a certificate could not be stored, so that a broken disk does not use up the authority's rate limit.
    /// Safe to cancel.
    ///
    /// # Errors
    /// The directory is full or not writable.
    pub async fn check_writable(&self) -> Result<(), Error> {
        let draft = self.write_draft(&" ".repeat(CERTIFICATE_BYTES)).await?;
        fs::remove_file(&draft).await.map_err(|error| Error::file(&draft, error))
    }

    /// Replaces the certificate with the key and the chain in `pem`. Cancelling leaves the old or the new one.
    ///
    /// # Errors
    /// The new certificate is unusable at this time, or cannot be written. The old one then stays.
    pub async fn save_certificate(
        &self,
        directory_url: &str,
        names: &Names,
        pem: &str,
        now_ms: u64,
    ) -> Result<Stored, Error> {
        let heading = heading(directory_url, names);
        let draft = self.write_draft(&format!("{heading}{pem}")).await?;
        let validity = validity(&draft)?;
        let early_ms = validity.begins_ms.saturating_sub(now_ms).min(CLOCK_SKEW_MS_MAX);
        if let Some(trouble) = validity.trouble(now_ms + early_ms) {
            return Err(Error(format!("the issued certificate {trouble}")));
        }
        // The listener accepts only a certificate that is valid already.
        tokio::time::sleep(std::time::Duration::from_millis(early_ms)).await;
        self.commit(&draft, CERTIFICATE).await?;
        Ok(Stored { heading, validity })
    }

    /// This gateway's number for [`Names::with_own`], which is `random` at first. It stays, because authorities exempt
    /// the renewal of the same names from their other limits. Safe to cancel.
    ///
    /// # Errors
    /// The file cannot be read or written.
    pub async fn gateway_number(&self, random: u32) -> Result<u32, Error> {
        let stored = read(&self.directory.join(NUMBER)).await?;
        if let Some(number) = stored.and_then(|text| u32::from_str_radix(text.trim(), 16).ok()) {
            return Ok(number);
        }
        let draft = self.write_draft(&format!("{random:08x}\n")).await?;
        self.commit(&draft, NUMBER).await.map(|()| random)
    }

    /// The account at this authority. A damaged file counts as none, because a new account serves as well.
    pub(crate) async fn account(&self, directory_url: &str) -> Result<Option<AccountCredentials>, Error> {
        let text = read(&self.directory.join(ACCOUNT)).await?.unwrap_or_default();
        let is_here = serde_json::from_str::<Value>(&text).is_ok_and(|account| account["directory"] == directory_url);
        Ok(serde_json::from_str(&text).ok().filter(|_| is_here))
    }

    pub(crate) async fn save_account(&self, credentials: &AccountCredentials) -> Result<(), Error> {
        let text = serde_json::to_string(credentials).map_err(|error| Error::file(&self.directory, error))?;
        let draft = self.write_draft(&text).await?;
        self.commit(&draft, ACCOUNT).await
    }

    async fn write_draft(&self, text: &str) -> Result<PathBuf, Error> {
        let path = self.directory.join(DRAFT);
        let failed = |error: io::Error| Error::file(&path, error);
        // A draft that was left behind may have other permissions.
        let _ = fs::remove_file(&path).await;
        let mut file =
            fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).await.map_err(failed)?;
        file.write_all(text.as_bytes()).await.map_err(failed)?;
        // Only `flush` returns the error of the last write.
        file.flush().await.map_err(failed)?;
        file.sync_all().await.map_err(failed)?;
        Ok(path)
    }

    async fn commit(&self, draft: &Path, name: &str) -> Result<(), Error> {
        let path = self.directory.join(name);
        let failed = |error: io::Error| Error::file(&path, error);
        fs::rename(draft, &path).await.map_err(failed)?;
        fs::File::open(&self.directory).await.map_err(failed)?.sync_all().await.map_err(failed)
    }
}

fn heading(directory_url: &str, names: &Names) -> String {
    format!("Directory: {directory_url}\nNames: {}\n", names.all().join(" "))
}

/// Also checks that the key belongs to the certificate.
fn validity(path: &Path) -> Result<Validity, Error> {
    ListenerTls::load(path, path, None).map(|tls| tls.validity()).map_err(|error| Error::file(path, error))
}

async fn read(path: &Path) -> Result<Option<String>, Error> {
    match fs::read(path).await {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::file(path, error)),
    }
}

const ACCOUNT: &str = "account.json";
const CERTIFICATE: &str = "certificate.pem";
const NUMBER: &str = "number";
const DRAFT: &str = "draft";
/// More than a key and a chain of three certificates.
const CERTIFICATE_BYTES: usize = 16 * 1024;
const CLOCK_SKEW_MS_MAX: u64 = 60_000;

#[cfg(test)]
mod tests;
