//! The cluster and the place in it that kubectl would take.

use crate::arguments::Access;
use crate::error::{Failure, not_installed};
use crate::text::nearest;
use http::{HeaderName, HeaderValue};
use kube::api::{ListParams, ObjectList};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Config, Resource, ResourceExt};
use redrive_api::{DLQReplay, ShareGroupDLQ};
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::time::Duration;

/// For a connection to the API server. kubectl itself waits for minutes.
const PATIENCE: Duration = Duration::from_secs(10);

pub struct Cluster {
    pub client: Client,
    pub namespace: String,
    /// Whether all namespaces were asked for.
    pub everywhere: bool,
    /// What has to stand behind a printed command so that it means the same place.
    pub flags: String,
}

impl Cluster {
    pub async fn connect(access: &Access) -> Result<Self, Failure> {
        let mut config = configuration(access).await?;
        config.connect_timeout = Some(PATIENCE);
        impersonate(&mut config, access)?;
        let namespace = access.namespace.clone().unwrap_or_else(|| config.default_namespace.clone());
        let client =
            Client::try_from(config).map_err(|error| Failure(format!("The kubeconfig can't be used: {error}")))?;
        Ok(Self { client, namespace, everywhere: access.all_namespaces, flags: flags(access) })
    }

    pub fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// The objects of the namespace, or of all.
    pub async fn list<K>(&self, what: &str) -> Result<Vec<K>, Failure>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned,
    {
        let api = if self.everywhere { Api::all(self.client.clone()) } else { self.api::<K>() };
        let found: Result<ObjectList<K>, _> = api.list(&ListParams::default()).await;
        match found {
            Ok(found) => Ok(found.items),
            Err(kube::Error::Api(answer)) if answer.code == 404 => Err(not_installed()),
            Err(error) => Err(Failure::of(&format!("see {what}"), &error)),
        }
    }

    pub async fn queue(&self, name: &str) -> Result<ShareGroupDLQ, Failure> {
        self.find(name, "queue").await
    }

    /// By its own name, or the latest of a queue.
    pub async fn replay(&self, name: &str) -> Result<DLQReplay, Failure> {
        let of_queue = match self.api::<DLQReplay>().get_opt(name).await {
            Ok(Some(found)) => return Ok(found),
            Ok(None) => {
                self.list::<DLQReplay>("replays").await?.into_iter().filter(|one| one.spec.dlq_ref.name == name)
            }
            Err(error) => return Err(Failure::of(&format!("see replay {name}"), &error)),
        };
        match of_queue.max_by_key(|one| one.creation_timestamp()) {
            Some(latest) => Ok(latest),
            None => self.find(name, "replay").await,
        }
    }

    async fn find<K>(&self, name: &str, what: &str) -> Result<K, Failure>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned,
    {
        match self.api::<K>().get_opt(name).await {
            Ok(Some(found)) => return Ok(found),
            Ok(None) => {}
            Err(error) => return Err(Failure::of(&format!("see {what} {name}"), &error)),
        }
        let there: Vec<String> = self.list::<K>(what).await?.iter().map(ResourceExt::name_any).collect();
        let hint = match nearest(name, &there) {
            Some(near) => format!("Did you mean {near}?"),
            None if there.is_empty() => "There is none; -A shows those of other namespaces.".into(),
            None => format!("There are: {}.", there.iter().take(10).cloned().collect::<Vec<_>>().join(", ")),
        };
        Err(Failure(format!("There is no {what} {name} in namespace {}. {hint}", self.namespace)))
    }
}

async fn configuration(access: &Access) -> Result<Config, Failure> {
    let unread = |error: &dyn std::fmt::Display| Failure(format!("The kubeconfig can't be read: {error}"));
    let file = match &access.kubeconfig {
        Some(paths) => merged(paths).map_err(|error| unread(&error))?,
        // In a pod there may be none.
        None => match Kubeconfig::read() {
            Ok(file) => file,
            Err(_) if access.context.is_none() => return Config::infer().await.map_err(|error| unread(&error)),
            Err(error) => return Err(unread(&error)),
        },
    };
    let options = KubeConfigOptions { context: access.context.clone(), ..KubeConfigOptions::default() };
    Config::from_custom_kubeconfig(file, &options).await.map_err(|error| unread(&error))
}

/// Several files as $KUBECONFIG has them: what an earlier one says counts.
fn merged(paths: &str) -> Result<Kubeconfig, kube::config::KubeconfigError> {
    let files = std::env::split_paths(paths).map(Kubeconfig::read_from);
    files.reduce(|all, next| all?.merge(next?)).unwrap_or_else(Kubeconfig::read)
}

fn impersonate(config: &mut Config, access: &Access) -> Result<(), Failure> {
    let user = access.as_user.iter().map(|user| ("impersonate-user", user));
    for (name, value) in user.chain(access.as_groups.iter().map(|group| ("impersonate-group", group))) {
        let value =
            HeaderValue::from_str(value).map_err(|_| Failure(format!("{value:?} is no name of a user or group")))?;
        config.headers.push((HeaderName::from_static(name), value));
    }
    Ok(())
}

fn flags(access: &Access) -> String {
    let given = [("-n", &access.namespace), ("--context", &access.context), ("--kubeconfig", &access.kubeconfig)];
    let flag =
        |(name, value): (&str, &Option<String>)| value.as_ref().map(|value| format!(" {name} {}", quoted(value)));
    given.into_iter().filter_map(flag).collect()
}

/// As a shell takes it.
pub fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:@=,+".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.into()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::quoted;

    #[test]
    fn a_printed_command_can_be_pasted() {
        for (word, expected) in
            [("shop", "shop"), ("my file", "'my file'"), ("it's", r"'it'\''s'"), ("", "''"), ("$(id)", "'$(id)'")]
        {
            assert_eq!(quoted(word), expected);
        }
    }
}
