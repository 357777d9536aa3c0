//! Encrypts SlateDB's objects on their way to the disk cache and the bucket. SlateDB's own hook for blocks would leave
//! the first and the last key of every file readable in the manifests.

mod blocks;

use std::fmt;
use std::num::NonZero;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryFutureExt, TryStreamExt};
use lc_env::encryption::header_of_file;
use lru::LruCache;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, UploadPart,
};
use parking_lot::Mutex;
use slatedb::object_store_tag::{ObjectStoreCallTag, RetryReason};
use slatedb_common::retry::NonRetryable;

use super::keyrings::Keyrings;
use blocks::{Encoder, HEADER, content_size, decrypt, stored_range};

#[derive(Debug)]
pub(super) struct EncryptedObjects {
    inner: Arc<dyn ObjectStore>,
    keyrings: Arc<Keyrings>,
    /// The header and the stored size of the files that are read in ranges.
    headers: Mutex<LruCache<Path, (Bytes, u64)>>,
}

impl EncryptedObjects {
    pub(super) fn new(inner: Arc<dyn ObjectStore>, keyrings: Arc<Keyrings>) -> EncryptedObjects {
        EncryptedObjects { inner, keyrings, headers: Mutex::new(LruCache::new(HEADERS_MAX)) }
    }

    /// Stored bytes, and the response without them.
    async fn fetch(&self, path: &Path, options: &GetOptions, range: Option<Range<u64>>) -> Result<(Bytes, GetResult)> {
        let found = self.inner.get_opts(path, GetOptions { range: range.map(Into::into), ..options.clone() }).await?;
        let (meta, attributes, extensions) = (found.meta.clone(), found.attributes.clone(), found.extensions.clone());
        let rest = GetResult { payload: payload(Bytes::new()), meta, range: 0..0, attributes, extensions };
        Ok((found.bytes().await?, rest))
    }

    async fn header(&self, path: &Path, options: &GetOptions) -> Result<(Bytes, u64)> {
        if let Some(known) = self.headers.lock().get(path) {
            return Ok(known.clone());
        }
        let (bytes, found) = self.fetch(path, options, Some(0..HEADER)).await?;
        let header = (Bytes::copy_from_slice(&bytes), found.meta.size);
        self.headers.lock().put(path.clone(), header.clone());
        Ok(header)
    }

    /// `None` if the bytes are not authentic.
    async fn read(&self, path: &Path, options: &GetOptions) -> Result<Option<GetResult>> {
        let (header, range, (stored, found)) = if let Some(range) = &options.range {
            let (header, stored_size) = self.header(path, options).await?;
            let Some(size) = content_size(stored_size) else { return Ok(None) };
            let range = range.as_range(size).map_err(|error| permanent(format!("{path}: {error}")))?;
            (header, range.clone(), self.fetch(path, options, Some(stored_range(&range))).await?)
        } else {
            let (mut stored, found) = self.fetch(path, options, None).await?;
            let Some(size) = content_size(stored.len() as u64) else { return Ok(None) };
            (stored.split_to(HEADER as usize), 0..size, (stored, found))
        };
        let Some(header) = header_of_file(&header) else { return Ok(None) };
        let cipher = self.keyrings.cipher(path, header).await?;
        let content = cipher.and_then(|cipher| decrypt(cipher.as_ref(), path, &range, &stored));
        Ok(content.map(|content| GetResult { payload: payload(content), meta: shown(found.meta), range, ..found }))
    }
}

#[async_trait]
impl ObjectStore for EncryptedObjects {
    async fn get_opts(&self, path: &Path, mut options: GetOptions) -> Result<GetResult> {
        if options.head || !is_encrypted(path) {
            let found = self.inner.get_opts(path, options).await?;
            return Ok(GetResult { meta: shown(found.meta), ..found });
        }
        if let Some(found) = self.read(path, &options).await? {
            return Ok(found);
        }
        // The disk cache is not synced, so a crash can corrupt it. This tag makes it fetch the parts again.
        if let Some(tag) = options.extensions.get_mut::<ObjectStoreCallTag>() {
            tag.retry = Some(RetryReason::CrcMismatch);
        }
        self.headers.lock().pop(path);
        self.read(path, &options).await?.ok_or_else(|| permanent(format!("{path} is corrupt, or has another key")))
    }

    async fn put_opts(&self, path: &Path, mut payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        if is_encrypted(path) {
            let mut encoder = Encoder::new(self.keyrings.new_cipher(path).await?, path);
            encoder.push(&payload);
            payload = encoder.finish().into();
        }
        self.inner.put_opts(path, payload, options).await
    }

    async fn put_multipart_opts(&self, path: &Path, options: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        let inner = self.inner.put_multipart_opts(path, options).await?;
        if !is_encrypted(path) {
            return Ok(inner);
        }
        Ok(Box::new(Upload { inner, encoder: Some(Encoder::new(self.keyrings.new_cipher(path).await?, path)) }))
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.inner.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list(prefix).map_ok(shown).boxed()
    }

    fn list_with_offset(&self, prefix: Option<&Path>, offset: &Path) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list_with_offset(prefix, offset).map_ok(shown).boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let listed = self.inner.list_with_delimiter(prefix).await?;
        Ok(ListResult { objects: listed.objects.into_iter().map(shown).collect(), ..listed })
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        if is_encrypted(from) || is_encrypted(to) {
            return Err(permanent(format!("{from} is bound to its path, and cannot be copied")));
        }
        self.inner.copy_opts(from, to, options).await
    }
}

impl fmt::Display for EncryptedObjects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "encrypted {}", self.inner)
    }
}

/// Cuts its own parts, because services want all parts but the last to be large, and some want them equal.
struct Upload {
    inner: Box<dyn MultipartUpload>,
    /// `None` once the last block is sent.
    encoder: Option<Encoder>,
}

#[async_trait]
impl MultipartUpload for Upload {
    fn put_part(&mut self, payload: PutPayload) -> UploadPart {
        let Some(encoder) = &mut self.encoder else {
            return Box::pin(async { Err(permanent("the upload has ended".to_owned())) });
        };
        encoder.push(&payload);
        let parts = encoder.output.drain(..encoder.output.len() / PART_BYTES * PART_BYTES);
        put_parts(self.inner.as_mut(), parts.as_slice())
    }

    async fn complete(&mut self) -> Result<PutResult> {
        if let Some(encoder) = self.encoder.take() {
            put_parts(self.inner.as_mut(), &encoder.finish()).await?;
        }
        self.inner.complete().await
    }

    async fn abort(&mut self) -> Result<()> {
        self.inner.abort().await
    }
}

impl fmt::Debug for Upload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

fn put_parts(upload: &mut dyn MultipartUpload, bytes: &[u8]) -> UploadPart {
    Box::pin(try_join_all(bytes.chunks(PART_BYTES).map(|part| upload.put_part(part.to_vec().into()))).map_ok(drop))
}

/// SlateDB's other objects are empty, or hold one number.
fn is_encrypted(path: &Path) -> bool {
    let folder = path.as_ref().rsplit('/').nth(1);
    matches!((folder, path.extension()), (Some("compacted"), Some("sst")) | (_, Some("manifest" | "compactions")))
}

/// With the size of the content. A read reports an invalid size.
fn shown(meta: ObjectMeta) -> ObjectMeta {
    let size = content_size(meta.size).filter(|_| is_encrypted(&meta.location)).unwrap_or(meta.size);
    ObjectMeta { size, ..meta }
}

fn payload(bytes: Bytes) -> GetResultPayload {
    GetResultPayload::Stream(stream::iter([Ok(bytes)]).boxed())
}

/// An error that SlateDB does not retry.
pub(super) fn permanent(why: String) -> Error {
    Error::Generic { store: "encryption", source: Box::new(NonRetryable(why.into())) }
}

const PART_BYTES: usize = 8 << 20;
/// Enough for 4 TiB of compacted files, in about 15 MB.
const HEADERS_MAX: NonZero<usize> = NonZero::new(1 << 16).unwrap();
