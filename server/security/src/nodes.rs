//! `node.principals`: which principals may act under which node ids.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::principal::Principal;
use crate::session::printable;

/// Stands for the node id in a principal.
const PLACEHOLDER: &str = "{id}";

/// Ranges of node ids, each with a principal. Without any, no node id is restricted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodePrincipals(Arc<[(RangeInclusive<i32>, String)]>);

impl NodePrincipals {
    /// Reads a list such as `1=User:a;2-4=User:b;*=User:node-{id}`.
    ///
    /// # Errors
    /// The position of the first malformed entry, from 1.
    pub fn parse(text: &str) -> Result<NodePrincipals, usize> {
        let entries = text.trim().split_terminator(';').enumerate();
        let entries = entries.map(|(index, text)| entry(text).ok_or(index + 1));
        entries.collect::<Result<_, _>>().map(NodePrincipals)
    }

    /// Whether any principal may act as this node.
    #[must_use]
    pub fn admits(&self, node: i32) -> bool {
        self.0.is_empty() || self.0.iter().any(|(ids, _)| ids.contains(&node))
    }

    /// Whether a principal may act as this node. A delegation token never may, since a super user
    /// can create one for any owner.
    #[must_use]
    pub fn allows(&self, principal: &Principal, node: i32) -> bool {
        let is_bound = |(ids, name): &(RangeInclusive<i32>, String)| {
            ids.contains(&node)
                && name.replace(PLACEHOLDER, &node.to_string()) == principal.as_str()
        };
        self.0.is_empty() || (!principal.is_token_authenticated && self.0.iter().any(is_bound))
    }

    /// As [`allows`](Self::allows).
    ///
    /// # Errors
    /// The reason for the denial.
    pub fn check(&self, principal: &Principal, node: i32) -> Result<(), String> {
        if self.allows(principal, node) {
            return Ok(());
        }
        let token = if principal.is_token_authenticated { "a delegation token of " } else { "" };
        let name = printable(principal.as_str());
        Err(format!("node.principals does not let {token}{name} act as node {node}"))
    }
}

fn entry(text: &str) -> Option<(RangeInclusive<i32>, String)> {
    let (ids, name) = text.split_once('=')?;
    let (first, last) = ids.split_once('-').unwrap_or((ids, ids));
    let ids = match ids.trim() {
        "*" => 0..=i32::MAX,
        _ => first.trim().parse().ok()?..=last.trim().parse().ok()?,
    };
    // A second `=User:` shows entries that are separated by something else than a semicolon.
    let user = name.trim().strip_prefix("User:").filter(|user| !user.contains("=User:"))?;
    (!ids.is_empty() && !["", "*"].contains(&user)).then(|| (ids, name.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_principal_acts_only_under_its_own_ids() {
        let text = "1=User:CN=a,O=b; 1 = User:new ;2-3=User:pool;*=User:n{id};";
        let nodes = NodePrincipals::parse(text).unwrap();
        let rows: [(&str, &[i32]); 7] = [
            ("CN=a,O=b", &[1]),
            ("new", &[1]),
            ("pool", &[2, 3]),
            ("n12", &[12]),
            ("n01", &[]),
            ("n-1", &[]),
            ("n{id}", &[]),
        ];
        for (user, expected) in rows {
            let mut principal = Principal::user(user);
            let ids = Vec::from_iter((-2..20).filter(|id| nodes.allows(&principal, *id)));
            assert_eq!(ids, expected, "{user}");
            principal.is_token_authenticated = true;
            assert!(ids.iter().all(|id| !nodes.allows(&principal, *id)));
            assert!(NodePrincipals::parse(" ").unwrap().allows(&principal, 1));
        }
        for bad in
            [";", "User:a", "1=a", "1=User:*", "-1=User:a", "3-2=User:a", "1=User:a,2=User:b"]
        {
            assert_eq!(NodePrincipals::parse(&format!("0=User:a;{bad}")), Err(2), "{bad}");
        }
    }
}
