//! The stored form of files that do not fit into a Secret as they are: one data key with a gzip
//! member for each file, in the order of the manifest. Manifest and hash describe the plain files.

use std::{
    collections::BTreeMap,
    io::{Read, Write},
};

use flate2::{Compression, bufread::GzDecoder, write::GzEncoder};
use k8s_openapi::ByteString;
use sha2::{Digest, Sha256};

use super::{Bundle, MAX_BYTES, Manifest, hex};

/// The limit for all files of a compressed bundle, in bytes.
pub const MAX_PLAIN_BYTES: usize = 4 * MAX_BYTES;

/// The data key with the compressed files.
pub const COMPRESSED_KEY: &str = "quorate.files.gz";

/// Higher levels take several times as long, and the operator compresses each revision repeatedly.
const LEVEL: Compression = Compression::new(2);

impl Bundle {
    /// The size of the files alone, in bytes.
    #[must_use]
    pub fn file_bytes(&self) -> usize {
        self.files.values().map(|file| file.bytes.len()).sum()
    }

    /// Whether the files are stored compressed, because they would not fit otherwise.
    #[must_use]
    pub fn is_compressed(&self) -> bool {
        self.size() > MAX_BYTES && self.file_bytes() <= MAX_PLAIN_BYTES
    }

    /// The size of a Secret's data with this bundle, after compression if it needs that.
    #[must_use]
    pub fn stored_size(&self) -> usize {
        if self.is_compressed() {
            self.size() - self.file_bytes() + pack(self).len()
        } else {
            self.size()
        }
    }
}

/// What a file takes of a compressed bundle, in bytes.
#[must_use]
pub fn compressed_size(file: &[u8]) -> usize {
    member(file).len()
}

pub(super) fn pack(bundle: &Bundle) -> Vec<u8> {
    let members = bundle.files.values().map(|file| member(&file.bytes));
    members.collect::<Vec<_>>().concat()
}

fn member(file: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), LEVEL);
    // Writing to memory cannot fail.
    let written = encoder.write_all(file).and_then(|()| encoder.finish());
    written.unwrap_or_default()
}

/// The members that are not read yet.
pub(super) struct Members<'a> {
    rest: &'a [u8],
    room: usize,
}

impl<'a> Members<'a> {
    /// Returns the members of a Secret's data, or `None` if its files are plain. One of those may
    /// have the name of the key.
    pub(super) fn of(data: &'a BTreeMap<String, ByteString>, manifest: &Manifest) -> Option<Self> {
        let rest = &data.get(COMPRESSED_KEY)?.0;
        let mut files = manifest.files.iter();
        let is_file = files
            .any(|file| file.key == COMPRESSED_KEY && file.sha256 == hex(&Sha256::digest(rest)));
        (!is_file).then_some(Self {
            rest,
            room: MAX_PLAIN_BYTES,
        })
    }

    /// Inflates the next file, but never beyond the limit for all of them.
    pub(super) fn inflate(&mut self) -> Result<Vec<u8>, &'static str> {
        let mut bytes = Vec::new();
        GzDecoder::new(&mut self.rest)
            .take(self.room as u64 + 1)
            .read_to_end(&mut bytes)
            .map_err(|_| "its compressed bytes are missing or damaged")?;
        let room = self.room.checked_sub(bytes.len());
        self.room = room.ok_or("the files have more than 4 MiB together")?;
        bytes.shrink_to_fit();
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use k8s_openapi::api::core::v1::Secret;

    use super::*;
    use crate::{
        DistributedConfig,
        head::{BundleFile, Head},
    };

    fn head(files: &[(&str, usize)]) -> Head {
        let file = |&(path, size): &(&str, usize)| {
            let file = BundleFile {
                mode: 0o444,
                secret: false,
                bytes: vec![path.as_bytes()[0]; size],
            };
            (path.to_owned(), file)
        };
        let bundle = Bundle {
            salt: None,
            files: files.iter().map(file).collect(),
            provenance: b"{}".to_vec(),
        };
        Head::next(None, 1, bundle, Timestamp::UNIX_EPOCH)
    }

    fn secret(head: &Head) -> Secret {
        head.to_head_secret(&DistributedConfig::new(
            "web",
            serde_json::from_str("{}").unwrap(),
        ))
    }

    #[test]
    fn only_files_that_do_not_fit_are_compressed() {
        let most = MAX_PLAIN_BYTES - 1;
        for (files, is_compressed) in [
            (&[("a", 1000), ("b", 0)][..], false),
            (&[(COMPRESSED_KEY, 1000)], false),
            (&[(COMPRESSED_KEY, MAX_BYTES)], true),
            (&[("a", 1), ("b", 0), ("c/d", most)], true),
        ] {
            let head = head(files);
            let secret = secret(&head);
            let data = secret.data.as_ref().unwrap();
            let stored: usize = data.values().map(|value| value.0.len()).sum();
            assert_eq!(head.bundle.is_compressed(), is_compressed);
            assert_eq!(stored < head.bundle.size(), is_compressed);
            assert_eq!(stored, head.bundle.stored_size());
            assert_eq!(Head::from_secret(&secret), Ok(head));
        }
    }

    #[test]
    fn damaged_and_oversized_members_are_refused() {
        let refusal = |head: &Head, packed: Vec<u8>| {
            let mut secret = secret(head);
            let data = secret.data.as_mut().unwrap();
            data.insert(COMPRESSED_KEY.into(), ByteString(packed));
            Head::from_secret(&secret).unwrap_err().to_string()
        };
        let good = head(&[("a", MAX_BYTES), ("b", 9)]);
        let packed = pack(&good.bundle);
        for end in [
            0,
            20,
            packed.len() - member(&[b'b'; 9]).len(),
            packed.len() - 1,
        ] {
            assert!(refusal(&good, packed[..end].to_vec()).contains("damaged"));
        }
        let other = pack(&head(&[("a", MAX_BYTES), ("c", 9)]).bundle);
        assert!(refusal(&good, other).contains("file b: its bytes are not those"));
        let large = head(&[("a", MAX_PLAIN_BYTES), ("b", 1)]);
        assert!(refusal(&large, pack(&large.bundle)).contains("file b: the files have more"));
    }
}
