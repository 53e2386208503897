//! Acceptor: one cluster's vote in a register that spans several clusters.

use std::collections::BTreeMap;

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The longest value of an acceptor, in bytes of JSON.
pub const MAX_ACCEPTOR_VALUE: usize = 256 * 1024;

/// An acceptor's promise and accepted value. Each write is one step of Paxos, and the validation
/// rules enforce the promise.
#[derive(
    CustomResource, KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize,
)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "Acceptor",
    plural = "acceptors",
    shortname = "acpt",
    category = "quorate",
    namespaced,
    derive = "PartialEq",
    doc = "Acceptor is one cluster's vote in a register that a majority of clusters decides by CASPaxos. It is created once, with the register or when its cluster becomes a member. A lost acceptor is not replaced automatically: the other members continue without it until `kubectl quorate clusterquorum members change`.",
    printcolumn = r#"{"name":"Epoch","type":"integer","description":"The epoch of the register's members; 0 before the acceptor joins.","jsonPath":".spec.epoch"}"#,
    printcolumn = r#"{"name":"Promised","type":"integer","description":"The round of the lowest ballot that it still accepts.","jsonPath":".spec.promised.round"}"#,
    printcolumn = r#"{"name":"Accepted","type":"integer","description":"The round in which the value was accepted.","jsonPath":".spec.accepted.ballot.round"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("self.epoch >= oldSelf.epoch").message("spec.epoch never falls: previous members have no vote any more"),
    validation = Rule::new("self.epoch > oldSelf.epoch || (has(self.members) == has(oldSelf.members) && (!has(self.members) || self.members == oldSelf.members))").message("spec.members is set once per epoch"),
    validation = Rule::new("self.epoch > oldSelf.epoch || self.promised.round > oldSelf.promised.round || (self.promised.round == oldSelf.promised.round && self.promised.proposer >= oldSelf.promised.proposer)").message("spec.promised never falls: a promise is binding"),
    validation = Rule::new("!has(self.accepted) || self.accepted.ballot.round < self.promised.round || (self.accepted.ballot.round == self.promised.round && self.accepted.ballot.proposer <= self.promised.proposer)").message("spec.accepted.ballot must not be above spec.promised"),
    validation = Rule::new("self.epoch > oldSelf.epoch || has(self.accepted) || !has(oldSelf.accepted)").message("spec.accepted is never removed"),
    validation = Rule::new("self.epoch > oldSelf.epoch || !has(self.accepted) || (has(oldSelf.accepted) && self.accepted == oldSelf.accepted) || self.accepted.ballot.round > oldSelf.promised.round || (self.accepted.ballot.round == oldSelf.promised.round && self.accepted.ballot.proposer >= oldSelf.promised.proposer)").message("nothing is accepted below spec.promised: another proposer came first"),
    validation = Rule::new("self.epoch > oldSelf.epoch || !has(self.accepted) || !has(oldSelf.accepted) || self.accepted.ballot != oldSelf.accepted.ballot || self.accepted.value == oldSelf.accepted.value").message("a ballot has only one value"),
    validation = Rule::new("oldSelf.epoch == 0 || (has(self.firstMembers) == has(oldSelf.firstMembers) && (!has(self.firstMembers) || self.firstMembers == oldSelf.firstMembers))").message("spec.firstMembers never changes in a member: an acceptor belongs to one register"),
    validation = Rule::new("self.epoch == 0 || has(self.members)").message("an acceptor with an epoch has members"),
    validation = Rule::new("self.epoch > 0 || (!has(self.members) && !has(self.accepted))").message("an acceptor without an epoch is empty: set spec.epoch and spec.members first")
)]
pub struct AcceptorSpec {
    /// The number of the register's current set of members; 0 means that the acceptor has not
    /// joined one yet.
    #[serde(default)]
    #[schemars(range(min = 0))]
    pub epoch: i64,

    /// The uids of the register's acceptors in this epoch, by cluster name. Replies of other
    /// acceptors do not count.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(length(max = 15))]
    pub members: BTreeMap<String, AcceptorUid>,

    /// The uids of the acceptors that the register was created with, by cluster name. They
    /// distinguish the register from other registers of the same name. In epoch 0, they reserve
    /// this acceptor for it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(length(max = 15))]
    pub first_members: BTreeMap<String, AcceptorUid>,

    /// The promise: nothing below this ballot is accepted.
    pub promised: AcceptorBallot,

    /// The last accepted value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<AcceptedValue>,
}

/// The uid of an Acceptor.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AcceptorUid(#[schemars(length(max = 64))] pub String);

/// Orders the attempts of all proposers. No two proposers use the same ballot.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptorBallot {
    /// The round. The round of a chosen value is its fencing token.
    #[schemars(range(min = 0))]
    pub round: i64,

    /// The proposer's id.
    #[schemars(length(max = 64))]
    pub proposer: String,
}

/// A value and the ballot that it was accepted under.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptedValue {
    /// The ballot.
    pub ballot: AcceptorBallot,

    /// The value as JSON. It is never a secret.
    #[schemars(length(max = 262_144))]
    pub value: String,
}
