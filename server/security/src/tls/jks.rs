//! Java's own format of keystores.

use bytes::Buf;
use openssl::sha::Sha1;
use zeroize::Zeroizing;

use super::der::Element;

pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const KEY_ENTRY: u32 = 1;
const TRUSTED_ENTRY: u32 = 2;
/// The format puts this text between the password and the content in the store's digest.
const DIGEST_SALT: &[u8] = b"Mighty Aphrodite";

type Digest = [u8; 20];

pub(super) struct Jks<'a> {
    /// For [`decrypt_key`].
    pub(super) keys: Vec<&'a [u8]>,
    /// With whether each is the first of its entry.
    pub(super) certificates: Vec<(&'a [u8], bool)>,
    content: &'a [u8],
    digest: Digest,
}

impl Jks<'_> {
    /// `None` if the store is cut off or damaged.
    pub(super) fn parse(bytes: &[u8]) -> Option<Jks<'_>> {
        let rest = &mut bytes.strip_prefix(&MAGIC)?;
        let (version, mut keys, mut certificates) = (rest.try_get_u32().ok()?, vec![], vec![]);
        for _ in 0..rest.try_get_u32().ok()? {
            let (tag, _alias) = (rest.try_get_u32().ok()?, field(rest, 2)?);
            let _date = rest.try_get_u64().ok()?;
            let count = match tag {
                KEY_ENTRY => {
                    keys.push(field(rest, 4)?);
                    rest.try_get_u32().ok()?
                }
                TRUSTED_ENTRY => 1,
                _ => return None,
            };
            for index in 0..count {
                if version != 1 {
                    let _type = field(rest, 2)?;
                }
                certificates.push((field(rest, 4)?, index == 0));
            }
        }
        let content = &bytes[..bytes.len() - rest.len()];
        Some(Jks { keys, certificates, content, digest: *rest.first_chunk()? })
    }

    pub(super) fn has_password(&self, password: &str) -> bool {
        hash(password, &[DIGEST_SALT, self.content]) == self.digest
    }
}

/// A length of `width` bytes, then as many bytes.
fn field<'a>(rest: &mut &'a [u8], width: usize) -> Option<&'a [u8]> {
    let length = usize::try_from(rest.try_get_uint(width).ok()?).ok()?;
    rest.split_off(..length)
}

/// A key is stored as a salt, its bytes masked with a chain of digests, and its own digest.
pub(super) fn decrypt_key(der: &[u8], password: &str) -> Option<Zeroizing<Vec<u8>>> {
    let (salt, rest) = Element::parse(der)?.at(&[1])?.content.split_first_chunk()?;
    let (masked, digest): (_, &Digest) = rest.split_last_chunk()?;
    let masks = std::iter::successors(Some(*salt), |last: &Digest| Some(hash(password, &[last])));
    let key = masked.iter().zip(masks.skip(1).flatten()).map(|(byte, mask)| byte ^ mask);
    let key = Zeroizing::new(Vec::from_iter(key));
    (hash(password, &[&key]) == *digest).then_some(key)
}

fn hash(password: &str, parts: &[&[u8]]) -> Digest {
    let mut hasher = Sha1::new();
    password.encode_utf16().for_each(|unit| hasher.update(&unit.to_be_bytes()));
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finish()
}
