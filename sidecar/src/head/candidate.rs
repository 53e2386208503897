//! Verifies that a Secret is the candidate that a head names.

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use quorate_crds::{
    ContentRef,
    head::{Head, HeadError},
    names,
};

/// Why a Secret is not the candidate. It then counts neither for nor against the proposal.
#[derive(Debug, thiserror::Error)]
pub enum CandidateError {
    /// The Secret is of another type.
    #[error("it is not of type {}", names::CANDIDATE_TYPE)]
    Type,
    /// The Secret was created for another proposal.
    #[error("it is not the candidate that the published Secret names: its uid is not {0}")]
    Uid(String),
    /// The Secret is damaged.
    #[error(transparent)]
    Damaged(#[from] HeadError),
    /// The Secret has other content.
    #[error(
        "it is revision {revision} with {hash}, but the published Secret names revision {} with {}",
        proposal.revision,
        proposal.hash
    )]
    Content {
        /// The revision of the Secret.
        revision: i64,
        /// The hash of its content.
        hash: String,
        /// The content that the head names.
        proposal: ContentRef,
    },
}

/// Returns the verified content of exactly this proposal.
///
/// # Errors
/// [`CandidateError`].
pub fn verify(secret: &Secret, proposal: &ContentRef) -> Result<Head, CandidateError> {
    if secret.type_.as_deref() != Some(names::CANDIDATE_TYPE) {
        return Err(CandidateError::Type);
    }
    if secret.uid().as_deref() != Some(&proposal.uid) {
        return Err(CandidateError::Uid(proposal.uid.clone()));
    }
    let head = Head::from_secret(secret)?;
    if (head.revision, &head.hash) != (proposal.revision, &proposal.hash) {
        return Err(CandidateError::Content {
            revision: head.revision,
            hash: head.hash,
            proposal: proposal.clone(),
        });
    }
    Ok(head)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use quorate_crds::{
        DistributedConfig,
        head::{Bundle, BundleFile},
    };
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_named_candidate_is_accepted() {
        let config: DistributedConfig = serde_json::from_value(json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": "web", "namespace": "shop", "uid": "u"}, "spec": {"layers": [], "files": []}
        }))
        .unwrap();
        let file = BundleFile {
            mode: 0o444,
            secret: false,
            bytes: b"x".to_vec(),
        };
        let bundle = Bundle {
            salt: None,
            files: [("f".to_owned(), file)].into(),
            provenance: Vec::new(),
        };
        let head = Head::next(None, 5, bundle, Timestamp::UNIX_EPOCH);
        let proposal = ContentRef {
            uid: "c".into(),
            revision: 5,
            hash: head.hash.clone(),
        };
        let mut secret = head.to_candidate_secret(&config, "");
        secret.metadata.uid = Some("c".into());
        assert!(verify(&secret, &proposal).is_ok());

        let error_of = |secret: &Secret, proposal: &ContentRef| {
            verify(secret, proposal).unwrap_err().to_string()
        };
        assert!(
            error_of(
                &secret,
                &ContentRef {
                    uid: "d".into(),
                    ..proposal.clone()
                }
            )
            .contains("uid")
        );
        assert!(
            error_of(
                &secret,
                &ContentRef {
                    revision: 6,
                    ..proposal.clone()
                }
            )
            .contains("names revision 6")
        );
        assert!(
            error_of(
                &secret,
                &ContentRef {
                    hash: "other".into(),
                    ..proposal.clone()
                }
            )
            .contains("other")
        );
        let other_type = Secret {
            type_: Some(names::HEAD_TYPE.into()),
            ..secret.clone()
        };
        assert!(error_of(&other_type, &proposal).contains("type"));
        let mut corrupted = secret.clone();
        corrupted.data.as_mut().unwrap().get_mut("f").unwrap().0 = b"y".to_vec();
        assert!(error_of(&corrupted, &proposal).contains("bytes"));
    }
}
