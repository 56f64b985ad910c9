//! Who comes in. On one's own machine: whoever has the one-time key, with the kubeconfig's login. Shared: whoever brings
//! a token that the API server takes, with that token.

use super::params::Params;
use super::security::header;
use crate::api::Cluster;
use crate::args::Options;
use crate::failure::{Failure, FailureKind};
use axum::extract::{RawQuery, State};
use axum::response::{IntoResponse, Redirect, Response};
use http::HeaderMap;
use kube::{Client, Config, config::AuthInfo};
use std::collections::HashMap;
use std::io::{Write, stdout};
use std::{sync::Arc, time::Instant};
use tokio::sync::Mutex;
use uuid::Uuid;

/// Logins whose connections are kept. One that is dropped is made anew at its next request.
const KEPT_LOGINS: usize = 200;
/// Browsers drop a cookie of more than 4,096 bytes.
const LONGEST_TOKEN: usize = 4000;

pub struct Door {
    pub options: Options,
    config: Config,
    port: u16,
    key: Mutex<Uuid>,
    session: Uuid,
    /// By token; None is the kubeconfig's.
    logins: Mutex<HashMap<Option<String>, Arc<Login>>>,
}

pub struct Login {
    pub cluster: Cluster,
    pub user: String,
    /// What was last heard of each right, and when.
    pub rights: Mutex<HashMap<String, (Instant, Option<String>)>>,
}

impl Door {
    pub fn new(mut config: Config, mut options: Options, port: u16) -> Self {
        if options.shared {
            config.auth_info = AuthInfo::default();
            options.flags.clear();
        }
        Self {
            options,
            config,
            port,
            key: Mutex::new(Uuid::new_v4()),
            session: Uuid::new_v4(),
            logins: Mutex::default(),
        }
    }

    /// A login that fails is told in the terminal, before anybody opens a browser.
    pub async fn open(&self) -> Result<(), Failure> {
        if self.options.shared {
            say(&format!("The shared dashboard listens on port {}.", self.port));
        } else {
            let user = &self.login(None).await?.user;
            say(&format!("The dashboard acts as {user}. Ctrl-C ends it; replays go on."));
            self.invite("Open this address. It works once:", *self.key.lock().await);
        }
        Ok(())
    }

    fn invite(&self, words: &str, key: Uuid) {
        say(&format!("{words}\n  http://127.0.0.1:{}/enter?key={}", self.port, key.simple()));
    }

    pub async fn admit(&self, headers: &HeaderMap) -> Result<Arc<Login>, Failure> {
        if self.options.shared {
            let token =
                self.token(headers).ok_or_else(|| FailureKind::Unauthenticated.saying("You are not signed in."))?;
            self.login(Some(token.into())).await
        } else if self.has_session(headers) {
            self.login(None).await
        } else {
            Err(without_key())
        }
    }

    /// After the cluster has refused a login. The next request makes it anew, which also runs a login helper again.
    pub async fn forget(&self, login: &Arc<Login>) {
        self.logins.lock().await.retain(|_, kept| !Arc::ptr_eq(kept, login));
    }

    async fn login(&self, token: Option<String>) -> Result<Arc<Login>, Failure> {
        if let Some(known) = self.logins.lock().await.get(&token) {
            return Ok(known.clone());
        }
        let login = Arc::new(self.connect(token.as_deref()).await?);
        let mut logins = self.logins.lock().await;
        if logins.len() >= KEPT_LOGINS {
            logins.clear();
        }
        logins.insert(token, login.clone());
        Ok(login)
    }

    async fn connect(&self, token: Option<&str>) -> Result<Login, Failure> {
        let mut config = self.config.clone();
        if let Some(token) = token {
            config.auth_info.token = Some(token.into());
        }
        let client = Client::try_from(config).map_err(|error| Failure::of("log in", &error))?;
        let cluster = Cluster::new(client, &self.config.default_namespace, &self.options.flags);
        Ok(Login { user: cluster.whoami().await?, cluster, rights: Mutex::default() })
    }

    fn has_session(&self, headers: &HeaderMap) -> bool {
        self.cookie(headers).is_some_and(|given| is_secret(given, self.session))
    }

    fn token<'h>(&self, headers: &'h HeaderMap) -> Option<&'h str> {
        self.proxy_token(headers).or_else(|| bare_token(self.cookie(headers)?))
    }

    fn proxy_token<'h>(&self, headers: &'h HeaderMap) -> Option<&'h str> {
        bare_token(header(headers, self.options.token_header.as_str())?)
    }

    /// Whether signing in and out is done here, not by a proxy or a kubeconfig.
    pub fn signs_in(&self, headers: &HeaderMap) -> bool {
        self.options.shared && self.proxy_token(headers).is_none()
    }

    /// Cookies know no ports. With the port in the name, dashboards of two clusters on localhost keep theirs apart.
    fn cookie_name(&self, headers: &HeaderMap) -> String {
        let port = header(headers, "host").and_then(|host| host.rsplit_once(':')?.1.parse::<u16>().ok());
        format!("redrive-{}", port.unwrap_or(self.port))
    }

    fn cookie<'h>(&self, headers: &'h HeaderMap) -> Option<&'h str> {
        let prefix = format!("{}=", self.cookie_name(headers));
        let cookies = headers.get_all("cookie").iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        cookies.filter_map(|cookie| str::from_utf8(cookie).ok()).find_map(|cookie| cookie.trim().strip_prefix(&prefix))
    }

    fn set_cookie(&self, headers: &HeaderMap, value: &str) -> [(&'static str, String); 1] {
        let is_secure = header(headers, "origin").is_some_and(|origin| origin.starts_with("https:"));
        let secure = if is_secure { "; Secure" } else { "" };
        let age = if value.is_empty() { "; Max-Age=0" } else { "" };
        [("set-cookie", format!("{}={value}; Path=/; HttpOnly; SameSite=Lax{secure}{age}", self.cookie_name(headers)))]
    }
}

pub async fn enter(
    State(door): State<Arc<Door>>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, Failure> {
    if !door.has_session(&headers) {
        let mut key = door.key.lock().await;
        if !is_secret(Params::parse(&query.unwrap_or_default()).text("key"), *key) {
            return Err(without_key());
        }
        *key = Uuid::new_v4();
        door.invite("For another browser:", *key);
    }
    Ok((door.set_cookie(&headers, &door.session.to_string()), Redirect::to("/")).into_response())
}

/// The token stays in the browser, so that any replica can serve it, also after a restart.
pub async fn sign_in(State(door): State<Arc<Door>>, headers: HeaderMap, form: String) -> Result<Response, Failure> {
    let form = Params::parse(&form);
    let token =
        bare_token(form.text("token")).ok_or_else(|| Failure::new("That is not a token. Paste it as one word."))?;
    if token.len() > LONGEST_TOKEN {
        return Err(Failure::new(
            "The token is too long for a cookie. Use a login proxy, or kubectl redrive dashboard.",
        ));
    }
    door.login(Some(token.into())).await?;
    Ok((door.set_cookie(&headers, token), [("hx-refresh", "true")]).into_response())
}

pub async fn sign_out(State(door): State<Arc<Door>>, headers: HeaderMap) -> Response {
    door.logins.lock().await.remove(&door.token(&headers).map(String::from));
    (door.set_cookie(&headers, ""), [("hx-refresh", "true")]).into_response()
}

/// With or without `Bearer`. The `Basic` login of a proxy is none.
fn bare_token(text: &str) -> Option<&str> {
    let token = match text.trim().split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim(),
        _ => text.trim(),
    };
    let fits = |c: char| c.is_ascii_graphic() && !"\",;\\".contains(c);
    (!token.is_empty() && token.chars().all(fits)).then_some(token)
}

/// Compared as one number, so that the time it takes tells nothing.
fn is_secret(given: &str, secret: Uuid) -> bool {
    Uuid::try_parse(given).is_ok_and(|given| given.as_u128() == secret.as_u128())
}

fn without_key() -> Failure {
    FailureKind::Unauthenticated
        .saying("Open the last address that kubectl redrive dashboard printed. Each works once.")
}

fn say(line: &str) {
    // A reader that has taken the address and gone, as `head` does, is no reason to stop serving.
    drop(writeln!(stdout(), "{line}"));
}
