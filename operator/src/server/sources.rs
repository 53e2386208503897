//! Gauges about the sources of configs: those that wait, and their certificates.

use std::{fmt, sync::Arc};

use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};
use quorate_crds::{CertificateStatus, DistributedConfig};
use quorate_judge::Key;

/// A config, its waiting sources, its certificates, and the Secrets that its old pods lack.
type Entry = (Key, Vec<String>, Vec<CertificateStatus>, Vec<String>);

/// The configs that have any. All are replaced together, so that none outlives its config.
#[derive(Clone, Debug, Default)]
pub struct Sources(Arc<Mutex<Vec<Entry>>>);

impl Sources {
    /// Replaces the configs.
    pub fn set(&self, configs: &[Arc<DistributedConfig>]) {
        let entries = configs.iter().filter_map(|config| {
            let status = config.status.as_ref()?;
            let (waiting, certificates) = (&status.waiting_sources, &status.certificates);
            let lacking = status
                .account
                .as_ref()
                .map_or_default(|account| account.lacking_secrets.clone());
            (!waiting.is_empty() || !certificates.is_empty() || !lacking.is_empty()).then(|| {
                (
                    Key::of(&**config),
                    waiting.clone(),
                    certificates.clone(),
                    lacking,
                )
            })
        });
        *self.0.lock() = entries.collect();
    }
}

/// The encoder writes labels as they are, and the path of a file may have any character.
fn labels(key: &Key, source: &str) -> Vec<(&'static str, String)> {
    vec![
        ("namespace", key.namespace.clone()),
        ("name", key.name.clone()),
        ("source", source.replace(['"', '\\', '\n'], "_")),
    ]
}

impl Collector for Sources {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let entries = self.0.lock();
        let help = "1 for each source whose changes are not published, as in status.waitingSources";
        let mut family =
            encoder.encode_descriptor("config_source_waiting", help, None, MetricType::Gauge)?;
        for (key, waiting, ..) in entries.iter() {
            for source in waiting {
                ConstGauge::new(1_i64).encode(family.encode_family(&labels(key, source))?)?;
            }
        }
        let help = "1 for each Secret whose new values the old pods of a stalled release lack";
        let mut family =
            encoder.encode_descriptor("config_secret_lacking", help, None, MetricType::Gauge)?;
        for (key, .., lacking) in entries.iter() {
            for secret in lacking {
                ConstGauge::new(1_i64).encode(family.encode_family(&labels(key, secret))?)?;
            }
        }
        let (name, help) = (
            "config_certificate_expiry_timestamp_seconds",
            "When a certificate that pods have expires, as in status.certificates",
        );
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (key, _, certificates, _) in entries.iter() {
            for certificate in certificates {
                let state = certificate.problem.as_ref().map_or("valid", |_| "renew");
                let mut labels = labels(key, &certificate.source);
                labels.push(("state", state.to_owned()));
                let expiry = ConstGauge::new(certificate.not_after.0.as_second());
                expiry.encode(family.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}
