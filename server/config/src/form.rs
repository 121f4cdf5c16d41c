//! Checks and parses the text of settings that have a certain form.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::{self, PathBuf};

use corelog_base::id::TopicId;
use corelog_coordinator::share::settings::OffsetReset;
use corelog_metadata::metadata::image::{Address, CoreSet};
use corelog_metadata::mirror::Seal;

use super::listener::ListenerSpec;
use super::setting::Form;
use super::value::Invalid;

/// The highest core number that can be listed.
const CORE_MAX: u16 = 1023;
/// The most data directories: each has at least one shard.
const DIRECTORIES_MAX: usize = 256;

impl Form {
    /// `text`, trimmed, in its canonical spelling.
    pub(super) fn parse(self, text: &str) -> Result<String, Invalid> {
        let may_be_empty = self.is_optional()
            || matches!(self, Form::ThrottledReplica | Form::AddressCounts | Form::ConnectClusters);
        if text.is_empty() && !may_be_empty {
            return Err(Invalid::Empty);
        }
        if let Form::OneOf(words) = self
            && !words.contains(&text)
        {
            return Err(Invalid::NotOneOf(words));
        }
        let fits = match self {
            Form::Any | Form::Free | Form::OneOf(_) => true,
            Form::File => !text.contains('\0'),
            Form::Class(known) if text.is_empty() || known.contains(&text) => true,
            Form::Class(known) => return Err(Invalid::JavaClass(known)),
            Form::ThrottledReplica => text.is_empty() || text == "*" || is_replica(text),
            Form::Listener => return listener(text).ok_or(Invalid::Malformed(self.expected())),
            Form::AddressOrOff => text == "off" || text.parse::<SocketAddr>().is_ok(),
            Form::HostPortOrOff => text == "off" || host_and_port(text).is_some(),
            Form::CompatibilityLevel => {
                let level = text.to_ascii_uppercase();
                let direction = level.strip_suffix("_TRANSITIVE").unwrap_or(&level);
                level == "NONE" || ["BACKWARD", "FORWARD", "FULL"].contains(&direction)
            }
            Form::Url => url(text).is_some(),
            Form::Origin => text == "*" || url(text).is_some_and(|(_, path)| path.is_empty()),
            Form::HostPattern => text == "*" || is_host(text.strip_prefix("*.").unwrap_or(text)),
            Form::ConnectClusters => connect_clusters(text).is_some(),
            Form::ProtocolMap => text.split(',').all(is_mapping),
            Form::AddressCounts => address_counts(text).is_some(),
            Form::Cores => cores(text).is_some(),
            Form::CoreRange => CoreSet::parse(text).is_some(),
            Form::Path => !text.contains(',') && !text.contains('\0'),
            Form::Directories => directories(text).is_some(),
            Form::DirectoryId => id(text).is_some(),
            Form::NodeId => text.parse::<i32>().is_ok_and(|id| id >= 0 && id.to_string() == text),
            Form::Seal => Seal::parse(text).is_some_and(|it| Form::ClusterId.parse(it.0).is_ok()),
            Form::Offsets => text.split(',').all(|end| end.parse::<i64>().is_ok_and(|it| it >= 0)),
            Form::SourceTopic => text.contains('/'),
            Form::OffsetReset => OffsetReset::parse(text).is_some(),
            Form::ClusterId => {
                text.len() <= 64
                    && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
            }
        };
        match fits {
            true => Ok(text.to_owned()),
            false => Err(Invalid::Malformed(self.expected())),
        }
    }

    /// Whether empty text is a value of its own, which overrides others.
    pub(super) fn is_optional(self) -> bool {
        matches!(self, Form::Free | Form::File | Form::Class(_))
    }

    /// The form, for people.
    pub(super) fn expected(self) -> &'static str {
        match self {
            Form::Any => "some text",
            Form::Free => "any text",
            Form::File => "a path",
            Form::Class(_) => "nothing",
            Form::OneOf(_) => "one of the words",
            Form::ThrottledReplica => "partition:broker, or `*` alone",
            Form::Listener => "NAME://host:port, or host:port",
            Form::AddressOrOff => "an IP address and a port, such as 0.0.0.0:9404, or off",
            Form::HostPortOrOff => "HOST:PORT, such as 0.0.0.0:8081, or off",
            Form::CompatibilityLevel => {
                "NONE, BACKWARD, FORWARD or FULL, or one of the last three with _TRANSITIVE"
            }
            Form::Url => "a URL such as https://kafka.example.com:8082",
            Form::Origin => "an origin without a path, such as https://app.example.com, or *",
            Form::HostPattern => "a host name without a port, *.example.com, or *",
            Form::ConnectClusters => "NAME=URL,NAME=URL,... with each name once",
            Form::ProtocolMap => "NAME:PROTOCOL,NAME:PROTOCOL,...",
            Form::AddressCounts => "IP addresses with numbers, such as 10.0.0.1:200,[::1]:5",
            Form::Cores => "\"all\", or numbers and ranges such as 0,1,4-7",
            Form::CoreRange => "a core from 0 to 1023, or a range such as 4-5",
            Form::Path => "one path, without commas",
            Form::Directories => "1 to 256 paths, comma-separated, none twice or within another",
            Form::DirectoryId => "the 22 characters of a directory.id",
            Form::NodeId => "a node.id",
            Form::ClusterId => "at most 64 letters, digits, - and _",
            Form::Seal => "MIRROR:promoted or MIRROR:failed-over",
            Form::Offsets => "offsets, comma-separated",
            Form::SourceTopic => "CLUSTER_ID/TOPIC_ID",
            Form::OffsetReset => "earliest, latest, or a duration such as by_duration:PT1H",
        }
    }
}

fn is_host(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}

/// A host without its brackets, if `text` is a name or an IP address.
fn host(text: &str) -> Option<&str> {
    match text.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']').filter(|address| address.parse::<IpAddr>().is_ok()),
        None => is_host(text).then_some(text),
    }
}

/// `host:port`, where the host may be empty.
pub(super) fn host_and_port(text: &str) -> Option<Address> {
    let (name, port) = text.rsplit_once(':')?;
    let name = if name.is_empty() { name } else { host(name)? };
    Some(Address { host: name.into(), port: port.parse().ok()? })
}

/// The host and the path of an HTTP URL.
pub(super) fn url(text: &str) -> Option<(&str, &str)> {
    let rest = text.strip_prefix("http://").or_else(|| text.strip_prefix("https://"))?;
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let with_port = authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    let name = host(with_port.map_or(authority, |(name, _)| name))?;
    let is_allowed = |byte: u8| byte.is_ascii_graphic() && !b"?#\"".contains(&byte);
    path.bytes().all(is_allowed).then_some((name, path))
}

/// The names of `NAME=URL|URL,NAME=URL` with their URLs, which may hold `USER:PASSWORD@`.
#[must_use]
pub fn connect_clusters(text: &str) -> Option<Vec<(&str, Vec<&str>)>> {
    let is_url = |text: &&str| {
        let Some((scheme, rest)) = text.split_once("://") else { return false };
        let (login, address) = rest.rsplit_once('@').unwrap_or(("", rest));
        login.bytes().all(|byte| byte.is_ascii_graphic() && !b"/?#".contains(&byte))
            && url(&format!("{scheme}://{address}")).is_some()
    };
    let mut clusters: Vec<(&str, Vec<&str>)> = Vec::new();
    for entry in text.split(',').filter(|_| !text.is_empty()) {
        let (name, urls) = entry.split_once('=')?;
        let (name, urls) = (name.trim(), Vec::from_iter(urls.split('|').map(str::trim)));
        if !is_host(name) || !urls.iter().all(is_url) || clusters.iter().any(|it| it.0 == name) {
            return None;
        }
        clusters.push((name, urls));
    }
    Some(clusters)
}

/// The core numbers in `text`, ascending; `None` when it is malformed or names one twice.
/// `all` is an empty list.
pub(super) fn cores(text: &str) -> Option<Vec<u16>> {
    if text == "all" {
        return Some(Vec::new());
    }
    let mut listed = BTreeSet::new();
    for item in text.split(',') {
        let (first, last) = item.split_once('-').unwrap_or((item, item));
        let (first, last): (u16, u16) = (first.trim().parse().ok()?, last.trim().parse().ok()?);
        if last < first || last > CORE_MAX {
            return None;
        }
        for core in first..=last {
            if !listed.insert(core) {
                return None;
            }
        }
    }
    Some(listed.into_iter().collect())
}

/// The paths in `text`, absolute; `None` when one is empty, named twice, or within another.
pub(super) fn directories(text: &str) -> Option<Vec<PathBuf>> {
    let mut listed: Vec<PathBuf> = Vec::new();
    for item in text.split(',').map(str::trim) {
        let absolute = path::absolute(item).unwrap_or_else(|_| item.into());
        let path: PathBuf = absolute.components().collect();
        let overlaps = listed.iter().any(|one| one.starts_with(&path) || path.starts_with(one));
        if overlaps || item.is_empty() || item.contains('\0') || listed.len() == DIRECTORIES_MAX {
            return None;
        }
        listed.push(path);
    }
    Some(listed)
}

/// The number of each address in `text`.
pub(super) fn address_counts(text: &str) -> Option<BTreeMap<IpAddr, u32>> {
    let pair = |item: &str| {
        let (address, count) = item.rsplit_once(':')?;
        let address: IpAddr = address.trim().trim_matches(['[', ']']).parse().ok()?;
        Some((address.to_canonical(), count.trim().parse().ok()?))
    };
    text.split_terminator(',').map(pair).collect()
}

/// The id of a directory, which has the form of a topic's.
pub(super) fn id(text: &str) -> Option<[u8; 16]> {
    TopicId::parse(text).map(|id| id.0)
}

fn is_mapping(text: &str) -> bool {
    text.split_once(':').is_some_and(|(name, protocol)| {
        !name.trim().is_empty() && !protocol.trim().is_empty() && !protocol.contains(':')
    })
}

fn is_replica(text: &str) -> bool {
    let digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    text.split_once(':').is_some_and(|(partition, broker)| digits(partition) && digits(broker))
}

fn listener(text: &str) -> Option<String> {
    let spec = ListenerSpec::parse(text)?;
    Some(format!("{}://{}", spec.name, spec.address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forms() {
        let good = [
            (Form::ThrottledReplica, "", ""),
            (Form::Any, "a b", "a b"),
            (Form::ThrottledReplica, "0:1", "0:1"),
            (Form::ThrottledReplica, "*", "*"),
            (Form::Listener, "PLAINTEXT://:9092", "PLAINTEXT://:9092"),
            (Form::Listener, "internal://kafka-1.local:9092", "INTERNAL://kafka-1.local:9092"),
            (Form::Listener, "127.0.0.1:0", "PLAINTEXT://127.0.0.1:0"),
            (Form::Listener, "PLAINTEXT://[::1]:9092", "PLAINTEXT://[::1]:9092"),
            (Form::ProtocolMap, "A:PLAINTEXT, B:SSL", "A:PLAINTEXT, B:SSL"),
            (Form::Cores, "all", "all"),
            (Form::Cores, "0,1,4-7", "0,1,4-7"),
            (Form::CoreRange, "4-5", "4-5"),
            (Form::Path, "/var/lib/corelog", "/var/lib/corelog"),
            (Form::Directories, "/a, /ab,c", "/a, /ab,c"),
            (Form::ClusterId, "MkU3OEVBNTcwNTJENDM2Qk", "MkU3OEVBNTcwNTJENDM2Qk"),
        ];
        for (form, text, expected) in good {
            assert_eq!(form.parse(text).as_deref(), Ok(expected), "{form:?}");
        }
        let bad = [
            (Form::ThrottledReplica, "0"),
            (Form::ThrottledReplica, "a:1"),
            (Form::ThrottledReplica, "0:"),
            (Form::Listener, "PLAINTEXT://localhost"),
            (Form::Listener, "://localhost:9092"),
            (Form::Listener, "PLAINTEXT://a b:9092"),
            (Form::Listener, "PLAINTEXT://localhost:70000"),
            (Form::Listener, "PLAINTEXT://localhost:-1"),
            (Form::Listener, "PLAINTEXT://[::1:9092"),
            (Form::ProtocolMap, "PLAINTEXT"),
            (Form::ProtocolMap, "A:B:C"),
            (Form::ProtocolMap, "A:"),
            (Form::Cores, "some"),
            (Form::Cores, "3-1"),
            (Form::Cores, "1,1"),
            (Form::Cores, "0-1024"),
            (Form::Cores, "1,"),
            (Form::CoreRange, "all"),
            (Form::CoreRange, "1024"),
            (Form::Path, "/a,/b"),
            (Form::Directories, "/a,"),
            (Form::Directories, "a,./a/"),
            (Form::Directories, "/a,/b,/a/c"),
            (Form::Directories, "/a/c,/a"),
            (Form::DirectoryId, "/a"),
            (Form::ClusterId, "a b"),
        ];
        for (form, text) in bad {
            assert_eq!(form.parse(text), Err(Invalid::Malformed(form.expected())), "{text}");
        }
        assert_eq!(Form::Any.parse(""), Err(Invalid::Empty));
        assert_eq!(Form::OneOf(&["a"]).parse("b"), Err(Invalid::NotOneOf(&["a"])));
    }

    #[test]
    fn cores_are_listed_in_order() {
        assert_eq!(cores("all"), Some(vec![]));
        assert_eq!(cores("4-6,1"), Some(vec![1, 4, 5, 6]));
    }
}
