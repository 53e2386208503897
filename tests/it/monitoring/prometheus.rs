//! A real Prometheus server.

use std::{fs, time::Duration};

use quorate_harness::{
    ports,
    process::Process,
    programs::{Program, http_get},
    test_env::TestEnv,
    tools,
    wait::wait_for,
};
use serde_json::{Value, json};

pub struct Prometheus(Program);

impl Prometheus {
    /// Scrapes programs, with the labels that the chart's monitors give to pods of a namespace.
    pub fn start(env: &TestEnv<'_>, targets: &[(&Program, &str)]) -> Self {
        let target = |(program, namespace): &(&Program, &str)| json!({"targets": [program.address], "labels": {"namespace": namespace, "pod": "a"}});
        let config = json!({"scrape_configs": [{
            "job_name": "all", "scrape_interval": "1s", "honor_labels": true,
            "static_configs": targets.iter().map(target).collect::<Vec<_>>(),
        }]});
        fs::write(env.path("prometheus.yaml"), config.to_string()).unwrap();
        let address = format!("127.0.0.1:{}", ports::reserve(1).unwrap()[0]);
        let arguments = [
            format!("--config.file={}", env.path("prometheus.yaml").display()),
            format!("--storage.tsdb.path={}", env.path("samples").display()),
            format!("--web.listen-address={address}"),
        ];
        let program = tools::debian("prometheus").unwrap();
        let process = Process::start(&program, &arguments, &[], &env.path("prometheus.log"));
        Self(Program {
            process: process.unwrap(),
            address,
        })
    }

    pub fn address(&self) -> &str {
        &self.0.address
    }

    /// Returns the labels of the first series whose value is a finite number.
    pub async fn query(&self, query: &str) -> Result<Value, String> {
        let start = "/api/v1/query?query=".to_owned();
        let path = query
            .bytes()
            .fold(start, |path, byte| path + &format!("%{byte:02x}"));
        let response = http_get(&self.0.address, &path).await;
        let (_, body) = response.map_err(|error| error.to_string())?;
        let answer: Value = serde_json::from_str(&body).unwrap_or_default();
        let found = super::items(&answer["data"]["result"]).find(|series| {
            let value = series["value"][1].as_str().unwrap();
            value.parse().is_ok_and(f64::is_finite)
        });
        found.map(|series| series["metric"].clone()).ok_or(body)
    }

    /// Waits until a query has data.
    pub async fn until(&self, query: &str) -> Value {
        let data = wait_for(query, || async {
            // Data changes only with a scrape, so quicker queries would only cost CPU.
            tokio::time::sleep(Duration::from_millis(50)).await;
            self.query(query).await
        });
        data.await.unwrap()
    }
}
