//! Writes and reads whole files.

use std::io::Read;

use bytes::Bytes;

use crate::envelope::{self, MANIFEST, hash};
use crate::{Cipher, Envelope, Error, Header};

/// The limit for a chunk and for the envelope. An entry has at most 12 MiB.
pub const CHUNK_BYTES_MAX: usize = 16 << 20;

/// Produces the bytes of a file, piece by piece.
pub struct Writer {
    header: Header,
    cipher: Cipher,
    hashes: Vec<u8>,
    count: u64,
}

impl Writer {
    /// Begins a bundle under a remote region's key.
    pub fn new(header: Header, key: &[u8; 32]) -> Writer {
        Writer { cipher: Cipher::new(key, &header.salt), header, hashes: Vec::new(), count: 0 }
    }

    /// The next piece of the file, which holds one part.
    pub fn part(&mut self, part: &[u8]) -> Result<Vec<u8>, Error> {
        let (chunk, mut out) = (self.cipher.seal(self.count, part)?, self.start());
        self.hashes.extend(hash(&chunk));
        self.count += 1;
        put_chunk(&mut out, &chunk);
        Ok(out)
    }

    /// The last piece of the file. `sign` returns the proof for a message.
    pub fn finish<E: From<Error>>(
        self,
        manifest: &[u8],
        sign: impl FnOnce(&[u8]) -> Result<Vec<Vec<u8>>, E>,
    ) -> Result<Vec<u8>, E> {
        let signed = envelope::signed(&self.header, &self.hashes, &self.cipher.seal(MANIFEST, manifest)?);
        let (envelope, mut out) = (envelope::encode(&signed, &sign(&signed)?), self.start());
        if envelope.len() > CHUNK_BYTES_MAX {
            return Err(Error::TooLarge.into());
        }
        put_chunk(&mut out, &[]);
        put_chunk(&mut out, &envelope);
        Ok(out)
    }

    fn start(&self) -> Vec<u8> {
        if self.count == 0 { [&MAGIC[..], &VERSION.to_le_bytes()].concat() } else { Vec::new() }
    }
}

/// Reads a whole file, and checks that it is complete and has the chunks that its envelope lists. Returns the envelope's
/// bytes. Needs no key.
pub fn scan(file: &mut impl Read) -> Result<Bytes, Error> {
    open_chunks(file)?;
    let mut hashes = Vec::new();
    while let Some(chunk) = read_chunk(file)? {
        hashes.extend(hash(&chunk));
    }
    let bytes = read_chunk(file)?.ok_or(Error::Damaged)?;
    let is_whole = Envelope::decode(bytes.clone())?.has_hashes(&hashes) && file.read(&mut [0])? == 0;
    if is_whole { Ok(bytes) } else { Err(Error::Damaged) }
}

/// Reads the start of a file, after which [`read_chunk`] returns its chunks.
pub fn open_chunks(file: &mut impl Read) -> Result<(), Error> {
    let mut magic = [0; 8];
    file.read_exact(&mut magic)?;
    if magic != *MAGIC {
        return Err(Error::NotABundle);
    }
    match read_number(file)? {
        VERSION => Ok(()),
        other => Err(Error::Version(other)),
    }
}

/// The next chunk; `None` after the last one.
pub fn read_chunk(file: &mut impl Read) -> Result<Option<Bytes>, Error> {
    let length = read_number(file)? as usize;
    if length > CHUNK_BYTES_MAX {
        return Err(Error::Damaged);
    }
    let mut chunk = vec![0; length];
    file.read_exact(&mut chunk)?;
    Ok((length > 0).then(|| chunk.into()))
}

fn read_number(file: &mut impl Read) -> Result<u32, Error> {
    let mut bytes = [0; 4];
    file.read_exact(&mut bytes)?;
    Ok(u32::from_le_bytes(bytes))
}

fn put_chunk(out: &mut Vec<u8>, chunk: &[u8]) {
    out.extend_from_slice(&(chunk.len() as u32).to_le_bytes());
    out.extend_from_slice(chunk);
}

const MAGIC: &[u8; 8] = b"LCBUNDLE";
const VERSION: u32 = 1;

#[cfg(test)]
mod tests {
    use super::{Cipher, Envelope, Error, Header, Writer, hash, open_chunks, read_chunk, scan};

    fn file() -> Vec<u8> {
        let header = Header { cluster_id: "c".into(), sender: 1, region: "mars".into(), created_ms: 5, salt: [2; 32] };
        let mut writer = Writer::new(header, &[1; 32]);
        let parts = [writer.part(b"first secret").expect("small"), writer.part(b"second").expect("small")].concat();
        [parts, writer.finish::<Error>(b"manifest", |signed| Ok(vec![hash(signed)])).expect("small")].concat()
    }

    #[test]
    fn only_the_right_key_reads_a_bundle_and_only_in_order() {
        read_parts(&file());
    }

    /// A bundle may travel for weeks, so every later release has to read this file.
    #[test]
    fn a_file_of_version_1_stays_readable() {
        read_parts(include_bytes!("version-1.bundle"));
    }

    fn read_parts(file: &[u8]) {
        assert!(!file.windows(6).any(|window| window == b"secret"));
        let envelope = Envelope::decode(scan(&mut &file[..]).expect("whole")).expect("whole");
        let (cipher, mut rest) = (Cipher::new(&[1; 32], &envelope.header.salt), file);
        open_chunks(&mut rest).expect("a bundle");
        let chunk = read_chunk(&mut rest).expect("whole").expect("a chunk");
        assert_eq!(envelope.part(&cipher, 0, &chunk).expect("the first"), b"first secret"[..]);
        assert!(matches!(envelope.part(&cipher, 1, &chunk), Err(Error::Damaged)));
        assert_eq!(envelope.manifest(&cipher).expect("its key"), b"manifest"[..]);
        assert!(matches!(envelope.manifest(&Cipher::new(&[3; 32], &[2; 32])), Err(Error::WrongKey)));
    }

    #[test]
    fn every_truncation_and_every_changed_byte_is_found() {
        let file = file();
        for at in 0..file.len() {
            assert!(matches!(scan(&mut &file[..at]), Err(Error::Truncated)), "{at} bytes");
            let mut changed = file.clone();
            changed[at] ^= 1;
            let envelope = scan(&mut &changed[..]).and_then(Envelope::decode);
            assert!(!envelope.is_ok_and(|it| it.proof == [hash(&it.signed)]), "byte {at}");
        }
    }
}
