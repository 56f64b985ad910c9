//! Completion. For bash, zsh and fish alike, kubectl runs `kubectl_complete-redrive` with the words typed so far.

use super::Exit;
use crate::api::{Cluster, Scope, call, status};
use crate::args::{Access, Arguments};
use crate::failure::Failure;
use crate::format::terminal::{Page, Stream};
use clap::{Arg, Command, CommandFactory};
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, ResourceExt};
use redrive_api::{Action, DLQReplay};
use std::collections::BTreeMap;
use std::env;
use std::time::Duration;

/// The last line tells the shell what else to offer.
const FILES: &str = ":0";
const NO_FILES: &str = ":4";
const PATIENCE: Duration = Duration::from_secs(5);

pub fn script() -> Result<Exit, Failure> {
    Stream::Out.write(b"#!/bin/sh\nexec kubectl-redrive __complete \"$@\"\n").map(|()| Exit::Good)
}

/// The words to complete, if the program was started for that. They are unfinished, so clap would refuse them.
pub fn asked_words() -> Option<Vec<String>> {
    let mut words = env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    (words.next()? == "__complete").then(|| words.collect())
}

pub async fn offer(words: &[String]) -> Result<Exit, Failure> {
    let (begun, before) = words.split_last().map_or(("", words), |(begun, before)| (begun, before));
    let mut root = Arguments::command();
    root.build();
    let mut typed = Typed { command: &root, positionals: 0, values: BTreeMap::new(), open_flag: None };
    before.iter().for_each(|word| typed.take(word));
    let begun = match begun.split_once('=').filter(|_| begun.starts_with('-')) {
        Some((flag, value)) => {
            typed.take(flag);
            value
        }
        None => begun,
    };
    // A command line that is being typed is no place for errors.
    let mut offered =
        tokio::time::timeout(PATIENCE, typed.offers(begun)).await.ok().and_then(Result::ok).unwrap_or_default();
    offered.retain(|word| word.starts_with(begun));
    offered.push(if typed.expected() == Some("FILE") { FILES } else { NO_FILES }.into());
    Stream::Out.show(Page::new().verbatim(offered.join("\n"))).map(|()| Exit::Good)
}

struct Typed<'a> {
    command: &'a Command,
    positionals: usize,
    /// By the flags' ids.
    values: BTreeMap<&'a str, &'a str>,
    /// The flag whose value comes next.
    open_flag: Option<&'a Arg>,
}

impl<'a> Typed<'a> {
    fn take(&mut self, word: &'a str) {
        if let Some(flag) = self.open_flag.take() {
            self.values.insert(flag.get_id().as_str(), word);
        } else if word.starts_with('-') {
            self.take_flag(word);
        } else if let Some(command) = self.command.find_subcommand(word) {
            self.command = command;
        } else {
            self.positionals += 1;
        }
    }

    fn take_flag(&mut self, word: &'a str) {
        let short = || word.split_at_checked(2).filter(|_| !word.starts_with("--"));
        let (name, value) = word.split_once('=').or_else(short).unwrap_or((word, ""));
        let is_meant = |flag: &&Arg| match name.strip_prefix("--") {
            Some(long) => flag.get_long() == Some(long),
            None => flag.get_short() == name.chars().nth(1),
        };
        self.open_flag = self.command.get_arguments().find(is_meant).filter(|flag| flag.get_action().takes_values());
        if self.open_flag.is_some() && !value.is_empty() {
            self.take(value);
        }
    }

    /// What the help calls the next word.
    fn expected(&self) -> Option<&str> {
        let argument = self.open_flag.or_else(|| self.command.get_positionals().nth(self.positionals))?;
        Some(argument.get_value_names()?.first()?.as_str())
    }

    async fn offers(&self, begun: &str) -> Result<Vec<String>, Failure> {
        let cluster = async { Cluster::connect(&self.access()).await };
        Ok(match self.expected() {
            _ if begun.starts_with('-') => {
                self.command.get_arguments().filter_map(Arg::get_long).map(|long| format!("--{long}")).collect()
            }
            None => self.command.get_subcommands().map(|command| command.get_name().into()).collect(),
            Some("FORMAT") => ["json", "yaml", "wide", "name"].map(String::from).into(),
            Some("CAUSE") => ["rejected", "delivery-limit", "other"].map(String::from).into(),
            Some("QUEUE") => names(cluster.await?.queues(Scope::Namespace).await?),
            Some("REPLAY" | "PREVIEW") => {
                names(cluster.await?.replays(Scope::Namespace).await?.into_iter().filter(|one| self.suits(one)))
            }
            Some("NAMESPACE") => {
                let api = Api::<Namespace>::all(cluster.await?.client);
                names(call("list namespaces", api.list(&Default::default())).await?)
            }
            Some(_) => Vec::new(),
        })
    }

    fn suits(&self, replay: &DLQReplay) -> bool {
        let is_preview = replay.spec.action == Action::Preview;
        match self.command.get_name() {
            "status" => true,
            "start" => is_preview && !status::is_over(replay),
            "rest" => !is_preview && status::is_over(replay),
            _ => status::is_running(replay),
        }
    }

    fn access(&self) -> Access {
        let ids = ["namespace", "context", "kubeconfig", "cluster", "user", "as_user", "as_groups"];
        let [namespace, context, kubeconfig, cluster, user, as_user, group] =
            ids.map(|id| self.values.get(id).map(|value| (*value).to_owned()));
        Access { namespace, context, kubeconfig, cluster, user, as_user, as_groups: Vec::from_iter(group) }
    }
}

fn names(objects: impl IntoIterator<Item = impl ResourceExt>) -> Vec<String> {
    objects.into_iter().map(|object| object.name_any()).collect()
}
