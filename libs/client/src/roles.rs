//! Names the role that grants a right which RBAC has refused.

use kube::core::Status;

/// Returns which role to bind and how, or `None` if no role would help, as with a full quota. The
/// roles have the names that a Helm release called `quorate` gives them.
#[must_use]
pub fn role_advice(status: &Status) -> Option<String> {
    // Only the message has the user, the verb and the subresource.
    let between = |start: &str, end: char| status.message.split_once(start)?.1.split(end).next();
    let user = between("User \"", '"').filter(|_| status.code == 403)?;
    let role = role(between("\" cannot ", ' ')?, between(" resource \"", '"')?)?;
    let Some(namespace) = between(" in the namespace \"", '"') else {
        return Some(format!(
            "The ClusterRole {role} grants this, by a ClusterRoleBinding"
        ));
    };
    let subject = match user.strip_prefix("system:serviceaccount:") {
        Some(account) => format!("--serviceaccount={account}"),
        None => format!("--user='{user}'"),
    };
    let name = user.rsplit([':', '/', ' ']).next().unwrap_or(user);
    Some(format!(
        "Bind the ClusterRole {role}: kubectl -n {namespace} create rolebinding {name}-{role} \
         --clusterrole={role} {subject}"
    ))
}

fn role(verb: &str, resource: &str) -> Option<&'static str> {
    let reads = matches!(verb, "get" | "list" | "watch");
    let uses = reads || matches!(verb, "create" | "update");
    Some(match resource {
        "leases" if uses => "quorate-locks",
        "distributedcounters" if reads => "quorate-counters",
        "distributedcounters/status" | "counterkeybuckets" if uses && verb != "list" => {
            "quorate-counters"
        }
        "distributedqueues" | "queueitems" if reads => "quorate-queues",
        "queueitems" if verb == "create" => "quorate-queues",
        "distributedqueues/status" | "queueitems/status" if uses => "quorate-queues",
        "distributedcounters" | "distributedqueues" => "quorate-coordination-admin",
        "acceptors" if uses => "quorate-registers",
        "clusterquorums" if verb == "get" => "quorate-registers",
        "distributedconfigs" | "configreplicas" | "clusterquorums" | "counterkeybuckets"
            if reads =>
        {
            "quorate-view"
        }
        "clusterquorums" => "quorate-clusterquorums",
        "distributedconfigs" => "quorate-edit",
        "configmaps" | "pods" | "pods/log" | "deployments" | "statefulsets" | "daemonsets"
            if reads =>
        {
            "view"
        }
        // Whoever only wants to look must not be told to become an editor.
        "secrets" if reads => return None,
        "secrets" | "leases" | "configmaps" | "pods" | "deployments" | "statefulsets"
        | "daemonsets" => "edit",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advice(message: &str) -> Option<String> {
        role_advice(&Status::failure(message, "Forbidden").with_code(403))
    }

    fn refused(verb: &str, resource: &str) -> Option<String> {
        advice(&format!(
            "x is forbidden: User \"system:serviceaccount:shop:web\" cannot {verb} resource \
             \"{resource}\" in API group \"g\" in the namespace \"shop\""
        ))
    }

    #[test]
    fn a_refused_right_names_its_role() {
        for (verb, resource, role) in [
            ("create", "leases", "quorate-locks"),
            ("update", "distributedcounters/status", "quorate-counters"),
            ("create", "queueitems", "quorate-queues"),
            ("patch", "distributedqueues", "quorate-coordination-admin"),
            ("list", "distributedconfigs", "quorate-view"),
            ("patch", "distributedconfigs", "quorate-edit"),
        ] {
            let command = format!(
                "kubectl -n shop create rolebinding web-{role} --clusterrole={role} \
                 --serviceaccount=shop:web"
            );
            assert!(
                refused(verb, resource).unwrap().ends_with(&command),
                "{role}"
            );
        }
    }

    #[test]
    fn no_role_is_named_where_none_helps() {
        assert_eq!(refused("delete", "queueitems"), None);
        assert_eq!(refused("get", "secrets"), None);
        assert_eq!(advice("leases \"job\" is forbidden: exceeded quota"), None);
    }
}
