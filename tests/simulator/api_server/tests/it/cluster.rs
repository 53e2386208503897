//! Sends the same requests to the model and to kube-apiserver, and compares all answers.

use std::collections::{BTreeMap, BTreeSet};

use futures::{AsyncBufReadExt, StreamExt};
use http::Method;
use kube::Client;
use quorate_crds::names;
use quorate_harness::{
    Cluster, helm, seed,
    wait::{DEADLINE, wait_for},
};
use quorate_sim_api_server::{Kind, Reply, Request, Server, Status, Store};
use serde_json::{Value, json};

use crate::requests::{Dice, KINDS, SELECTORS};

const SERVER: Server = Server {
    now: jiff::Timestamp::UNIX_EPOCH,
    cached: 0,
    page: usize::MAX,
};

/// Both servers, and the real uid or version for each one of the model.
struct Pair {
    real: Client,
    model: Store,
    names: BTreeMap<String, String>,
    codes: BTreeMap<u16, usize>,
}

fn get(uri: String) -> Request {
    Request {
        uri,
        ..Request::default()
    }
}

fn to_http(request: &Request) -> http::Request<Vec<u8>> {
    let type_ = if request.method == Method::PATCH {
        "merge-patch+"
    } else {
        ""
    };
    let mut http = http::Request::builder()
        .method(&request.method)
        .uri(&request.uri)
        .header("Content-Type", format!("application/{type_}json"));
    if request.metadata_only {
        let list = if request.uri.contains('?') {
            "List"
        } else {
            ""
        };
        http = http.header(
            "Accept",
            format!("application/json;as=PartialObjectMetadata{list};g=meta.k8s.io;v=v1"),
        );
    }
    if let Some(uid) = &request.user.pod_uid {
        http = http
            .header("Impersonate-User", &request.user.name)
            .header("Impersonate-Group", "system:masters")
            .header(
                "Impersonate-Extra-authentication.kubernetes.io%2Fpod-uid",
                uid,
            );
    }
    let body = request.body.is_object().then(|| request.body.to_string());
    http.body(body.unwrap_or_default().into()).unwrap()
}

impl Pair {
    /// Replaces the model's uid and version by the real ones.
    fn translate(&self, value: &mut Value) {
        for path in [
            "/metadata/uid",
            "/metadata/resourceVersion",
            "/preconditions/uid",
            "/preconditions/resourceVersion",
        ] {
            if let Some(Value::String(name)) = value.pointer_mut(path) {
                *name = self.names[name].clone();
            }
        }
    }

    async fn ask_real(&self, mut request: Request) -> (u16, Value) {
        self.translate(&mut request.body);
        let response = self
            .real
            .send(to_http(&request).map(Into::into))
            .await
            .unwrap();
        let code = response.status().as_u16();
        let body = response.into_body().collect_bytes().await.unwrap();
        (code, serde_json::from_slice(&body).unwrap())
    }

    fn ask_model(&mut self, request: &Request) -> (u16, Value) {
        match SERVER.handle(&mut self.model, request) {
            Ok(Reply::Json(code, text)) => (code, text.parse().unwrap()),
            Ok(Reply::Watch(_)) => panic!("a watch"),
            Err(status @ Status(code, ..)) => (code, status.to_json().parse().unwrap()),
        }
    }

    fn same_object(&mut self, model: &Value, real: &Value) -> Result<(), String> {
        let (mut model, mut real) = (model.clone(), real.clone());
        for field in ["uid", "resourceVersion"] {
            let name = |of: &Value| {
                of["metadata"][field]
                    .as_str()
                    .unwrap_or_default()
                    .to_owned()
            };
            self.names.entry(name(&model)).or_insert(name(&real));
        }
        self.translate(&mut model);
        // Items of built-in lists have no type.
        let ignored = json!({
            "apiVersion": null, "kind": null,
            "metadata": {"managedFields": null, "creationTimestamp": null},
        });
        json_patch::merge(&mut model, &ignored);
        json_patch::merge(&mut real, &ignored);
        same(&model, &real)
    }

    /// Compares the answers to a request, with all pages. Returns the object, if there is one.
    async fn compare(&mut self, request: &Request) -> Result<Option<Value>, String> {
        let (code, mut model) = self.ask_model(request);
        let (real_code, mut real) = self.ask_real(request.clone()).await;
        *self.codes.entry(code).or_default() += 1;
        same(
            &json!([code, model["reason"]]),
            &json!([real_code, real["reason"]]),
        )
        .map_err(|why| format!("{why}: {} / {}", model["message"], real["message"]))?;
        if code >= 300 || request.method == Method::DELETE || request.uri.contains("dryRun") {
            return Ok(None);
        }
        if model["items"].is_null() {
            return self.same_object(&model, &real).map(|()| Some(model));
        }
        let next = |page: &Value, items: &mut Vec<Value>| {
            items.extend(page["items"].as_array().into_iter().flatten().cloned());
            let token = page["metadata"]["continue"]
                .as_str()
                .filter(|token| !token.is_empty())?;
            Some(Request {
                uri: format!("{}&continue={token}", request.uri),
                ..request.clone()
            })
        };
        let (mut models, mut reals) = (Vec::new(), Vec::new());
        while let Some(request) = next(&model, &mut models) {
            model = self.ask_model(&request).1;
        }
        while let Some(request) = next(&real, &mut reals) {
            real = self.ask_real(request).await.1;
        }
        same(&models.len().into(), &reals.len().into())?;
        for (model, real) in models.iter().zip(&reals) {
            self.same_object(model, real)?;
        }
        Ok(None)
    }

    /// Waits until the real watch cache has an object's last write. kube-apiserver tries a write on
    /// the cached version first, and the kind of a refusal can depend on that.
    async fn until_cached(&self, uri: &str) {
        let stored = self.ask_real(get(uri.to_owned())).await.1;
        let is_cached = || async {
            let cached = self
                .ask_real(get(format!("{uri}?resourceVersion=0")))
                .await
                .1;
            same(&stored["metadata"], &cached["metadata"])
        };
        wait_for("the watch cache", is_cached).await.unwrap();
    }

    /// Compares requests about a kind, and then the events that they caused. Returns their number.
    async fn compare_kind(
        &mut self,
        kind: &str,
        dice: &Dice,
        requests: usize,
    ) -> Result<usize, String> {
        let path = Kind::named(kind).path("default");
        // A new kind answers 429 until its cache is ready.
        let list = || async {
            match self.ask_real(get(path.clone())).await {
                (200, list) => Ok(list),
                (_, status) => Err(status.to_string()),
            }
        };
        let listed = wait_for("a list", list).await.unwrap();
        let mut watches = Vec::new();
        for selector in &SELECTORS[..6] {
            let watch = |from: &str| {
                get(format!(
                    "{path}?watch=true&{selector}&resourceVersion={from}"
                ))
            };
            let request = watch(&self.model.revision().to_string());
            let Ok(Reply::Watch(model)) = SERVER.handle(&mut self.model, &request) else {
                panic!("no watch")
            };
            let request = watch(listed["metadata"]["resourceVersion"].as_str().unwrap());
            let start = || async {
                self.real
                    .request_stream(to_http(&request))
                    .await
                    .map_err(|error| error.to_string())
            };
            watches.push((
                model,
                Box::pin(wait_for("a watch", start).await.unwrap().lines()),
            ));
        }
        let (mut versions, mut events) = (BTreeMap::<_, Vec<_>>::new(), 0);
        for _ in 0..requests {
            let name = dice.pick(if kind == "QueueItem" {
                &["q.x", "q.y"]
            } else {
                &["x", "y"]
            });
            let (versions, revision) = (versions.entry(name).or_default(), self.model.revision());
            let request = dice.request(kind, name, versions);
            let compared = self.compare(&request).await;
            let object = compared.map_err(|why| {
                format!("{} {} {}: {why}", request.method, request.uri, request.body)
            })?;
            if self.model.revision() == revision {
                continue;
            }
            versions.extend(object);
            self.until_cached(&format!("{path}/{name}")).await;
            for (model, real) in &mut watches {
                for event in model.events(&self.model).unwrap() {
                    let line = tokio::time::timeout(DEADLINE, real.next()).await;
                    let real: Value = line.unwrap().unwrap().unwrap().parse().unwrap();
                    let model: Value = event.parse().unwrap();
                    same(&model["type"], &real["type"])?;
                    self.same_object(&model["object"], &real["object"])?;
                    events += 1;
                }
            }
        }
        Ok(events)
    }
}

fn same(model: &Value, real: &Value) -> Result<(), String> {
    (model == real)
        .then_some(())
        .ok_or_else(|| format!("the model has {model}, the real one {real}"))
}

/// Installs the policies, and waits until each of them denies.
async fn install_policies(cluster: &Cluster, pair: &Pair) {
    helm::apply(
        cluster,
        &["policy-fencing", "policy-locks", "policy-writers"],
        &[],
    )
    .unwrap();
    let create = |kind, name, annotation: &str, query| Request {
        method: Method::POST,
        body: json!({"metadata": {"name": name, "annotations": {annotation: "x"}}}),
        ..get(Kind::named(kind).path("kube-system") + query)
    };
    pair.ask_real(create("Lease", "red", names::REDLOCK, ""))
        .await;
    let delete = get(Kind::named("Lease").path("kube-system") + "/red?dryRun=All");
    for denied in [
        create("Secret", "x", names::FENCING_TOKEN, "?dryRun=All"),
        create("Lease", "x", names::WRITER, "?dryRun=All"),
        Request {
            method: Method::DELETE,
            ..delete
        },
    ] {
        let is_denied = || async {
            let answer = pair.ask_real(denied.clone()).await.1.to_string();
            answer
                .contains("ValidatingAdmissionPolicy")
                .then_some(())
                .ok_or(answer)
        };
        wait_for("a policy", is_denied).await.unwrap();
    }
}

#[tokio::test]
async fn the_model_answers_as_kube_apiserver() {
    let cluster = Cluster::start().await.unwrap();
    cluster.install_crds().await.unwrap();
    let mut pair = Pair {
        real: cluster.client().await.unwrap(),
        model: Store::new(0),
        names: BTreeMap::new(),
        codes: BTreeMap::new(),
    };
    install_policies(&cluster, &pair).await;
    let requests = std::env::var("REQUESTS").map_or(250, |count| count.parse().unwrap());
    let (mut differences, mut events) = (Vec::new(), 0);
    for kind in KINDS {
        match pair
            .compare_kind(kind, &Dice(seed::random(kind)), requests)
            .await
        {
            Ok(count) => events += count,
            Err(difference) => differences.push(difference),
        }
    }
    println!("{events} events, and answers by code: {:?}", pair.codes);
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
    assert!(pair.codes.keys().eq(&[200, 201, 400, 403, 404, 409, 422]));
    let number = |name: &String| name.parse::<u64>().ok();
    let versions: BTreeSet<_> = pair
        .names
        .iter()
        .filter_map(|(a, b)| number(a).zip(number(b)))
        .collect();
    assert!(versions.iter().is_sorted_by(|one, next| one.1 < next.1));

    // The control: a write that only the model gets is noticed.
    let list = get(Kind::named("ConfigMap").path("default"));
    let body = json!({"metadata": {"name": "extra"}});
    pair.ask_model(&Request {
        method: Method::POST,
        body,
        ..list.clone()
    });
    assert!(pair.compare(&list).await.is_err());
}
