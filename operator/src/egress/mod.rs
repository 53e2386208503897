//! Connections to addresses that users choose: gates, and the members of ClusterQuorums.
//!
//! The operator may reach more than its users do. So it connects only where its administrator
//! allows, and does not repeat what a server there responds.
//!
//! Calls those addresses, but not its own API server.

mod allowlist;
mod buffers;
mod connector;
mod lookup;
mod member;
mod proxy;

pub use allowlist::Allowlist;
pub use connector::{Connector, describe_failure};
pub use member::member_client;
pub use proxy::ProxyConnector;
