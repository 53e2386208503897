//! The operator with a fake API server, which can fail at a chosen write.

pub mod shop;

use std::sync::{Arc, Mutex, MutexGuard};

use http::Method;
use quorate_operator::{
    Operator,
    observe::watches,
    server::{health::Health, metrics::Metrics},
    store::Store,
};
use quorate_testing::api_server::{self, ApiServer, Call};

/// A fault of one write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The server responds with 500 and does nothing.
    Broken,
    /// The write succeeds, but the connection is lost before the response.
    Lost,
    /// The write succeeds, but there is no response.
    Silent,
    /// The operator exits before or after the write, without a response. The server then stops
    /// responding until [`Server::restart`].
    EndBefore,
    EndAfter,
}

type Hook = Box<dyn FnMut(&Method, &str) + Send>;

/// What calls meet.
#[derive(Default)]
struct Script {
    writes: usize,
    fault: Option<(usize, Fault)>,
    dead: bool,
    watches_fail: bool,
    forbidden: Vec<String>,
    silent: Vec<String>,
    hook: Option<Hook>,
}

/// The API server. Watches show no events: tests deliver them to the store.
#[derive(Clone)]
pub struct Server {
    api: ApiServer,
    script: Arc<Mutex<Script>>,
}

impl Default for Server {
    fn default() -> Self {
        let server = Self {
            api: ApiServer::default(),
            script: Arc::default(),
        };
        let script = Arc::clone(&server.script);
        server.api.inject_faults(move |call| judge(&script, call));
        server
    }
}

impl std::ops::Deref for Server {
    type Target = ApiServer;

    fn deref(&self) -> &ApiServer {
        &self.api
    }
}

/// Returns the fault of a call.
fn judge(script: &Mutex<Script>, call: &Call) -> Option<api_server::Fault> {
    let is_write = call.method != Method::GET;
    if script.lock().unwrap().silent.contains(&call.path) {
        return Some(api_server::Fault::Held);
    }
    // The hook may use the server, so the script is not locked meanwhile.
    let hook = script.lock().unwrap().hook.take_if(|_| is_write);
    if let Some(mut hook) = hook {
        hook(&call.method, &call.path);
        script.lock().unwrap().hook = Some(hook);
    }
    script.lock().unwrap().judge(call, is_write)
}

impl Script {
    fn judge(&mut self, call: &Call, is_write: bool) -> Option<api_server::Fault> {
        let is_forbidden = |path: &String| call.path.starts_with(path.as_str());
        if self.dead {
            return Some(api_server::Fault::Ignored);
        }
        if self.forbidden.iter().any(is_forbidden) {
            return Some(api_server::Fault::Status(403));
        }
        if !is_write {
            let fault = if self.watches_fail {
                api_server::Fault::Refused
            } else {
                api_server::Fault::Stalled
            };
            return call.is_watch().then_some(fault);
        }
        let number = self.writes;
        self.writes += 1;
        let (_, fault) = self.fault.take_if(|(write, _)| *write == number)?;
        self.dead = matches!(fault, Fault::EndBefore | Fault::EndAfter);
        Some(match fault {
            Fault::Broken => api_server::Fault::Status(500),
            Fault::Lost => api_server::Fault::Reset,
            Fault::Silent | Fault::EndAfter => api_server::Fault::Lost,
            Fault::EndBefore => api_server::Fault::Ignored,
        })
    }
}

impl Server {
    /// An operator that knows the configs that exist now.
    pub fn operator(&self, namespaces: &[&str]) -> Arc<Operator> {
        let operator = self.unaware_operator(namespaces);
        for config in self.under("distributedconfigs/") {
            operator
                .store
                .config_applied(serde_json::from_value(config).unwrap());
        }
        operator
    }

    /// An operator that has listed nothing yet.
    pub fn unaware_operator(&self, namespaces: &[&str]) -> Arc<Operator> {
        let namespaces: Vec<String> = namespaces.iter().map(ToString::to_string).collect();
        Arc::new(Operator {
            client: self.client(),
            store: Store::default(),
            resolutions: quorate_operator::NamespaceLimit::default(),
            resolvers: None,
            metrics: Metrics::default(),
            health: Health::new(watches::watch_names(&namespaces)),
            namespaces,
            serves_coordination: true,
            gates: quorate_operator::gates::GateClient::default(),
            notifier: quorate_operator::notify::Notifier::default(),
            refresh_volumes: false,
            report_refused_pods: false,
            clusters: quorate_operator::clusters::Clusters::default(),
            agreements: quorate_operator::agreement::Agreements::default(),
        })
    }

    fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().unwrap()
    }

    /// Sets the fault of a write, counted from 0 beginning with the next one.
    pub fn fail(&self, write: usize, fault: Fault) {
        let mut script = self.script();
        script.fault = Some((script.writes + write, fault));
    }

    /// Whether the fault has not occurred yet.
    pub fn fault_is_due(&self) -> bool {
        self.script().fault.is_some()
    }

    /// Responds again. Returns whether it had stopped.
    pub fn restart(&self) -> bool {
        std::mem::take(&mut self.script().dead)
    }

    /// Makes watches fail, or work again.
    pub fn watches_fail(&self, fail: bool) {
        self.script().watches_fail = fail;
    }

    /// Forbids everything below a path.
    pub fn forbid(&self, path: &str) {
        self.script().forbidden.push(path.to_owned());
    }

    /// Permits everything below a path again.
    pub fn allow(&self, path: &str) {
        self.script()
            .forbidden
            .retain(|forbidden| forbidden != path);
    }

    /// Stops responding to requests for a path.
    pub fn silence(&self, path: &str) {
        self.script().silent.push(path.to_owned());
    }

    /// Responds to requests for the path again.
    pub fn answer(&self, path: &str) {
        self.script().silent.retain(|silent| silent != path);
    }

    /// Sets a function that is called before every write.
    pub fn before_writes(&self, hook: impl FnMut(&Method, &str) + Send + 'static) {
        self.script().hook = Some(Box::new(hook));
    }
}
