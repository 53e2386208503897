// One service in two environments, with shared defaults, a viewer and an approver.

import { simple } from "./shop.js";

const READ = ["get", "list", "watch"];

function write(namespace, name, text, cause) {
  const annotations = cause && { "kubernetes.io/change-cause": cause };
  return namespace.apply("ConfigMap", name, {
    metadata: { annotations },
    data: { "values.yaml": text },
  });
}

const layerOf = (name, map) => ({ name, configMapRef: { name: map, key: "values.yaml" } });

/** Gives a user the part of the role `view` that the dashboard uses, and these verbs on configs. */
async function grant(namespace, user, ...verbs) {
  await namespace.apply("Role", `${user}-view`, {
    rules: [
      {
        apiGroups: ["", "quorate.io"],
        resources: ["configmaps", "pods", "configreplicas"],
        verbs: READ,
      },
    ],
  });
  await namespace.apply("RoleBinding", `${user}-view`, {
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "Role", name: `${user}-view` },
    subjects: [{ kind: "User", name: user }],
  });
  await namespace.grant(user, ...verbs);
}

/** The defaults are in the first namespace. Returns the function that edits a ConfigMap. */
export async function environments(staging, production) {
  await write(staging, "defaults", "{timeout: 5, pool: 4, banner: <img src=x>}");
  await simple(staging, "defaults", null, {
    layers: [layerOf("all", "defaults")],
    sharedWith: [production.name],
  });
  await staging.until("defaults", (status) => status.revision === 1);
  for (const [namespace, pool] of [
    [staging, 2],
    [production, 20],
  ]) {
    await write(namespace, "cart", `{pool: ${pool}, db: {user: cart}}`);
    await namespace.apply("Secret", "db", { stringData: { password: `hunter${pool}` } });
    await simple(namespace, "cart", null, {
      layers: [
        {
          name: "platform",
          configRef: { namespace: staging.name, name: "defaults", file: "app.yaml" },
        },
        layerOf("own", "cart"),
        { name: "login", at: "/db", secretRef: { name: "db" } },
      ],
      validation: {
        schema: { properties: { timeout: { type: "integer" } } },
        transitions: [{ file: "app.yaml", rule: "self.pool <= oldSelf.pool * 2" }],
      },
    });
    await grant(namespace, "viewer");
    await namespace.until("cart", (status) => status.account?.state === "Stable");
  }
  await grant(staging, "approver", "patch", "resume");
  return { write };
}
