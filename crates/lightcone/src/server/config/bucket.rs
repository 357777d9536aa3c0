//! The section `[bucket]`.

use std::sync::Arc;

use lc_bucket::{Bucket, Encryption};
use lc_env::encryption::Keys;
use lc_keys::DirectoryKeys;
use object_store::ObjectStore;
use object_store::path::Path;

use super::Error;
use super::archive::access;
use super::reading::{File, Reading};
use crate::archive::store::{S3Access, bucket_of, split_prefix_url};

/// The location of the node's records; `None` if they are on its disk.
pub(super) fn bucket(file: &File) -> Result<Option<Bucket>, Error> {
    let section = file.section("bucket");
    let (access, source) = (access(&section)?, location(&section, "clone_from")?);
    let Some((name, prefix)) = location(&section, "url")? else {
        return source.map_or(Ok(None), |_| Err(section.together("clone_from", "requires url")));
    };
    if let Some((source_name, source)) = &source {
        if *source_name != name {
            return Err(section.together("clone_from", "must be in the same bucket as url"));
        }
        if source.prefix_matches(&prefix) || prefix.prefix_matches(source) {
            return Err(section.together("clone_from", "must not overlap url: every node needs a prefix of its own"));
        }
    }
    let client = client(&section, &name, &access)?;
    let (clone_from, disk_cache_bytes) = (source.map(|(_, source)| source), section.whole("disk_cache_bytes")?);
    Ok(Some(Bucket { client, name, prefix, clone_from, disk_cache_bytes, encryption: encryption(file)? }))
}

/// Another node's prefix, with the endpoint and the credentials of a file that needs no other section.
pub fn load_other_bucket(path: &std::path::Path, other: (String, Path)) -> Result<Bucket, Error> {
    let file = File::parse(path, &super::read_text(path)?)?;
    let section = file.section("bucket");
    if location(&section, "url")?.as_ref() == Some(&other) {
        let what = "this node uses the prefix; pass the configuration of another node, or remove this setting";
        return Err(section.together("url", what));
    }
    let (name, prefix) = other;
    let client = client(&section, &name, &access(&section)?)?;
    Ok(Bucket { client, name, prefix, clone_from: None, disk_cache_bytes: 0, encryption: encryption(&file)? })
}

fn encryption(file: &File) -> Result<Option<Arc<Encryption>>, Error> {
    let Some(provider) = super::encryption::provider(&file.section("encryption"))? else { return Ok(None) };
    Ok(Some(Arc::new(Encryption::new(Box::new(move |content| {
        let provider = provider.clone();
        Box::pin(async move {
            let keys = DirectoryKeys::unlock(&content, &provider).await.map_err(|error| error.to_string())?;
            Ok(keys.keyring() as Arc<dyn Keys>)
        })
    })))))
}

fn client(section: &Reading<'_>, name: &str, access: &S3Access) -> Result<Arc<dyn ObjectStore>, Error> {
    if access.key.is_none() && !access.uses_environment {
        let what = "requires access_key_id and secret_access_key_file, or credentials_from_environment = true";
        return Err(section.together("url", what));
    }
    if !lc_bucket::IS_SUPPORTED {
        return Err(section.together("url", lc_bucket::UNSUPPORTED));
    }
    Ok(Arc::new(bucket_of(name, access).map_err(|why| section.together("url", why))?))
}

fn location(section: &Reading<'_>, setting: &str) -> Result<Option<(String, Path)>, Error> {
    let Some(url) = section.text_if_any(setting)? else { return Ok(None) };
    split_prefix_url(&url).map(Some).ok_or_else(|| section.together(setting, "must be s3://BUCKET/PREFIX"))
}
