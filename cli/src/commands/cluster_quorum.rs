//! `clusterquorum members`: shows and changes the member clusters of the registers of a
//! ClusterQuorum.

use quorate_coordination::{
    clusters::{self, CALL_TIMEOUT, NamedClient},
    quorum::{Membership, QuorumClient, RegisterStatus, list_registers},
};
use serde::Serialize;
use serde_json::Value;

use crate::{
    cluster::Cluster,
    exit::{CliError, Exit, Result},
    identity, options,
    printer::{Printer, note},
};

/// The members of a register.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct RegisterView {
    name: String,
    /// Rises by one with each change of members. It is 0 if the register is half-created.
    epoch: u64,
    /// The member clusters.
    members: Vec<String>,
    /// The members without a valid acceptor, and the reasons.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    lost: Vec<Lost>,
    /// Whether the members are those in the spec of the ClusterQuorum.
    matches_spec: bool,
    /// The other ClusterQuorum that it was created for, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    created_for: Option<String>,
}

/// The document for scripts.
#[derive(Debug, PartialEq, Serialize)]
struct Registers {
    registers: Vec<RegisterView>,
}

#[derive(Debug, PartialEq, Serialize)]
struct Lost {
    member: String,
    why: String,
}

impl RegisterView {
    fn of(register_status: RegisterStatus, set: &str, members: &[NamedClient]) -> Self {
        let RegisterStatus {
            name,
            membership,
            lost,
            mut created_for,
        } = register_status;
        let is_own = created_for.contains(set);
        Self {
            created_for: created_for.pop_first().filter(|_| !is_own),
            matches_spec: membership.clusters().count() == members.len()
                && members
                    .iter()
                    .all(|(name, _)| membership.members.contains_key(name)),
            name,
            epoch: membership.epoch,
            members: membership.clusters().map(str::to_owned).collect(),
            lost: lost
                .into_iter()
                .map(|(member, why)| Lost { member, why })
                .collect(),
        }
    }
}

/// Runs the command.
///
/// # Errors
/// Fails when the ClusterQuorum does not exist, or when members cannot be changed.
pub async fn run(cluster: &Cluster, printer: Printer, command: &options::Members) -> Result {
    let set = match command {
        options::Members::List(of) => &of.set,
        options::Members::Change(options) => &options.of.set,
        options::Members::Forget(options) => &options.of.set,
    };
    let members = clusters::members_patiently(&cluster.client, &cluster.namespace, set).await;
    let members = members.map_err(|error| CliError::new(error.to_string()))?;
    let (register_statuses, silent) =
        list_registers(&members, &cluster.namespace, CALL_TIMEOUT).await;
    for (member, why) in &silent {
        note(&format!("member {member} of ClusterQuorum {set}: {why}"));
    }
    if silent.len() == members.len() {
        return Err(CliError::new(format!(
            "no member of ClusterQuorum {set} answers, so its registers are unknown; nothing was done"
        )));
    }
    let of_set = |register_status: &RegisterStatus| {
        members
            .iter()
            .any(|(name, _)| register_status.membership.members.contains_key(name))
    };
    let registers: Vec<_> = register_statuses
        .into_iter()
        .filter(of_set)
        .map(|register_status| RegisterView::of(register_status, set, &members))
        .collect();
    match command {
        options::Members::List(_) => {
            let list = Registers { registers };
            printer.print(&list, |_| table(&list.registers, set))?;
            Ok(Exit::Ok)
        }
        options::Members::Forget(options) => forget(cluster, printer, &members, options).await,
        options::Members::Change(options) => {
            let names = selected(registers, &cluster.namespace, options)?;
            let client = QuorumClient {
                clusters: &members,
                namespace: &cluster.namespace,
                cluster_quorum: set,
                session: &identity::session(cluster)?,
                limit: CALL_TIMEOUT,
            };
            change(&client, printer, &names).await
        }
    }
}

/// Returns the names of the registers to change: the given ones, or else those of the
/// ClusterQuorum.
fn selected(
    mut registers: Vec<RegisterView>,
    namespace: &str,
    options: &options::MembersChange,
) -> Result<Vec<String>> {
    let set = &options.of.set;
    registers.retain(|register| register.epoch > 0);
    let is_missing = |name: &&String| registers.iter().all(|register| register.name != **name);
    if let Some(unknown) = options.registers.iter().find(is_missing) {
        return Err(CliError::not_found(format!(
            "register {namespace}/{unknown} has no member in ClusterQuorum {set}: see kubectl quorate clusterquorum members list {set} -n {namespace}"
        )));
    }
    if !options.registers.is_empty() {
        return Ok(options.registers.clone());
    }
    let mut own = Vec::new();
    for register in registers {
        match register.created_for {
            None => own.push(register.name),
            Some(other) => note(&format!(
                "register {} is left out, since it was created for ClusterQuorum {other}: name it to change it",
                register.name
            )),
        }
    }
    Ok(own)
}

fn table(registers: &[RegisterView], set: &str) -> String {
    if registers.is_empty() {
        return format!("no register has a member in ClusterQuorum {set}\n");
    }
    let mut lines = vec![format!(
        "{:<32} {:>5}  {:<32} LOST",
        "REGISTER", "EPOCH", "MEMBERS"
    )];
    for RegisterView {
        name,
        epoch,
        members,
        lost,
        matches_spec,
        created_for,
    } in registers
    {
        let mark = if *epoch == 0 {
            " (half-created)"
        } else if *matches_spec {
            ""
        } else {
            " (differs from the spec)"
        };
        let origin = created_for
            .as_ref()
            .map(|other| format!(" (created for {other})"));
        let lost: Vec<String> = lost
            .iter()
            .map(|lost| format!("{}: {}", lost.member, lost.why))
            .collect();
        let members = members.join(",") + mark + &origin.unwrap_or_default();
        lines.push(
            format!("{name:<32} {epoch:>5}  {members:<32} {}", lost.join("; "))
                .trim_end()
                .to_owned(),
        );
    }
    lines.join("\n") + "\n"
}

/// The result of `members forget`.
#[derive(Debug, PartialEq, Serialize)]
struct Forgotten {
    name: String,
    forgotten: bool,
}

async fn forget(
    cluster: &Cluster,
    printer: Printer,
    members: &[NamedClient],
    options::MembersForget { of, register }: &options::MembersForget,
) -> Result {
    let client = QuorumClient {
        clusters: members,
        namespace: &cluster.namespace,
        cluster_quorum: &of.set,
        session: &identity::session(cluster)?,
        limit: CALL_TIMEOUT,
    };
    let forgotten = client.forget(register).await;
    let forgotten = forgotten.map_err(|error| CliError::new(error.to_string()))?;
    printer.print(
        &Forgotten {
            name: register.clone(),
            forgotten,
        },
        |_| {
            let result = if forgotten {
                "is forgotten: its next client creates it again"
            } else {
                "is unknown"
            };
            format!("register {register} {result}\n")
        },
    )?;
    Ok(Exit::Ok)
}

/// The result of `members change` for one register.
#[derive(Debug, PartialEq, Serialize)]
struct Changed {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    epoch: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

async fn change(client: &QuorumClient<'_>, printer: Printer, names: &[String]) -> Result {
    let clusters = client.clusters.iter().map(|(name, _)| name.clone());
    let clusters: Vec<String> = clusters.collect();
    let mut failed = 0;
    for name in names {
        let changed = async {
            // The state is opaque here: it is copied to new members as it is.
            let opened = client.open_existing(name, Value::Null).await;
            let register = opened.map_err(|error| error.to_string())?;
            register
                .reconfigure(&clusters)
                .await
                .map_err(|error| format!("register {}/{name}: {error}", client.namespace))
        };
        let (epoch, error) = match changed.await {
            Ok(Membership { epoch, .. }) => (Some(epoch), None),
            Err(error) => (None, Some(error)),
        };
        if let Some(error) = &error {
            note(error);
            failed += 1;
        }
        let changed = Changed {
            name: name.clone(),
            epoch,
            error,
        };
        printer.print_item(&changed, |_| match changed.epoch {
            Some(epoch) => format!(
                "register {name}: members are {}, epoch {epoch}\n",
                clusters.join(", ")
            ),
            None => String::new(),
        })?;
    }
    if failed == 0 {
        return Ok(Exit::Ok);
    }
    Err(CliError::new(format!(
        "the members of {failed} of {} registers were not changed",
        names.len()
    )))
}
