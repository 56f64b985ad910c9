//! The version check: the plugin neither shows nor starts anything for which the installed Redrive
//! has ignored a part of the request.
//!
//! Most users may not read the operator's Deployment or the CRDs, so the check rests on what comes
//! back. The API server refuses a field that a CRD lacks, a preview states its `selectionVersion`,
//! and the pager rejects an answer that lacks what was asked for. All end in
//! [`Failure::outdated`].

use super::status;
use crate::failure::Failure;
use kube::api::PostParams;
use kube::core::Request;
use kube::{Api, Resource};
use redrive_api::DLQReplay;
use serde::{Serialize, de::DeserializeOwned};

/// Like [`Api::create`], which has no parameter for strict validation. Without it, the API server
/// drops unknown fields, and a dropped filter selects other messages.
pub(super) async fn create_strictly<K: Resource + Serialize + DeserializeOwned>(
    api: Api<K>,
    params: &PostParams,
    object: &K,
) -> kube::Result<K> {
    let body = serde_json::to_vec(object).map_err(kube::Error::SerdeError)?;
    let mut request = Request::new(api.resource_url())
        .create(params, body)
        .map_err(kube::Error::BuildRequest)?;
    *request.uri_mut() = format!("{}&fieldValidation=Strict", request.uri())
        .parse::<http::Uri>()
        .map_err(|error| kube::Error::HttpError(error.into()))?;
    api.into_client().request(request).await
}

/// Fails if the preview has ignored a part of the spec, and so describes another replay than the
/// user asked for.
pub fn ensure_spec_applied(replay: &DLQReplay) -> Result<(), Failure> {
    let required = replay.spec.required_selection_version();
    match status::preview(replay) {
        Some(preview) if preview.selection_version.unwrap_or(1) < required => {
            Err(Failure::outdated())
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures;
    use redrive_api::dlq_query::PagerError;
    use serde_json::json;

    #[test]
    fn preview_that_ignored_part_of_the_spec_cannot_be_started() {
        let selection = |selection| json!({"selection": selection});
        let consumer_group = json!({"dlqRef": {"kind": "ConsumerGroupDLQ", "name": "orders"}});
        for (spec, required) in [
            (selection(json!({"keys": ["a"]})), 1),
            (selection(json!({"where": [".a"]})), 2),
            (selection(json!({"returned": false})), 2),
            (selection(json!({"minAttempts": 1})), 2),
            (json!({"edit": {"rules": [".a = 1"]}}), 2),
            (consumer_group, 2),
            (selection(json!({"skipRepublished": true})), 3),
            (selection(json!({"state": "Dismissed"})), 4),
            (json!({"action": "Dismiss", "reopen": true}), 4),
        ] {
            for version in [None, Some(2), Some(3), Some(4)] {
                let mut replay = fixtures::replay("a", spec.clone(), "AwaitingReplay", json!({}));
                let mut preview = fixtures::preview(3, &[]);
                preview.selection_version = version;
                replay.status.as_mut().expect("a status").preview = Some(preview);
                assert_eq!(
                    ensure_spec_applied(&replay).err().map(|it| it.message),
                    (version.unwrap_or(1) < required).then(|| Failure::outdated().message),
                    "{spec} with {version:?}"
                );
            }
        }
    }

    #[test]
    fn outdated_crd_and_outdated_answer_have_the_same_message() {
        let status = json!({
            "code": 400, "status": "Failure", "reason": "BadRequest",
            "message": "DLQQuery in version \"v1alpha1\" cannot be handled as a DLQQuery: strict \
                        decoding error: unknown field \"spec.why\"",
        });
        let rejection = kube::Error::Api(serde_json::from_value(status).expect("a status"));
        for failure in [
            Failure::from_kube("query orders", &rejection),
            PagerError::Outdated.into(),
        ] {
            assert_eq!(failure.message, Failure::outdated().message);
        }
    }
}
