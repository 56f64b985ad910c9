//! A real schema registry (Apicurio), and records written by Confluent's and Apicurio's own
//! serializers.

use super::process::{SupervisedProcess, log_tail};
use super::{cache, free_port, until};
use base64::{Engine, prelude::BASE64_STANDARD};
use serde::Serialize;
use serde_json::{Value, json};
use std::process::Stdio;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::sync::{Mutex, OnceCell};

const JVM_OPTIONS: [&str; 3] = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];

static SHARED: OnceCell<Registry> = OnceCell::const_new();

pub struct Registry {
    port: u16,
    /// Apicurio reports a conflict if two clients register the same content at once.
    registering: Mutex<()>,
    _process: SupervisedProcess,
    _dir: tempfile::TempDir,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Format {
    Avro,
    Protobuf,
    Json,
}

#[derive(Clone, Debug, Serialize)]
pub struct Schema {
    pub format: Format,
    /// The name and text of each file. The last one is the main file, and the others are registered
    /// as its references.
    pub files: Vec<(&'static str, String)>,
    /// The full name of the Protobuf message.
    pub message: Option<&'static str>,
}

/// Which serializer writes a record, and where it puts the schema ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Framing {
    /// No ID at all, for schemas in a ConfigMap.
    None,
    /// A 4-byte ID before the value.
    Confluent,
    /// A GUID in a header. Only the gateway in `tests/payload` can resolve it.
    ConfluentGuid,
    /// A global ID in a header, which is Apicurio 2's default.
    ApicurioHeaders,
    /// An 8-byte global ID before the value.
    ApicurioLongPrefix,
    /// A 4-byte global ID before the value.
    ApicurioShortPrefix,
}

/// Returns a value that fits all of the order schemas.
pub fn order(id: i64, currency: &str) -> Value {
    json!({"id": id, "total": {"currency": currency, "cents": 1230}, "iban": null})
}

impl Schema {
    /// An order whose `total` is a reference to another schema.
    pub fn avro_order() -> Self {
        let files = vec![
            (
                "money.avsc",
                include_str!("registry/schemas/money.avsc").into(),
            ),
            (
                "order.avsc",
                include_str!("registry/schemas/order.avsc").into(),
            ),
        ];
        Self {
            format: Format::Avro,
            files,
            message: None,
        }
    }

    pub fn protobuf_order() -> Self {
        let files = vec![
            (
                "money.proto",
                include_str!("registry/schemas/money.proto").into(),
            ),
            (
                "order.proto",
                include_str!("registry/schemas/order.proto").into(),
            ),
        ];
        Self {
            format: Format::Protobuf,
            files,
            message: Some("shop.Order"),
        }
    }

    pub fn json_order() -> Self {
        let files = vec![(
            "order.schema.json",
            include_str!("registry/schemas/order.schema.json").into(),
        )];
        Self {
            format: Format::Json,
            files,
            message: None,
        }
    }

    /// Returns the main Avro schema with its references inlined.
    fn inlined_avro(&self) -> String {
        let ((_, main), references) = self.files.split_last().expect("a main file");
        let mut inlined = main.clone();
        for (_, text) in references {
            let schema: Value = serde_json::from_str(text).expect("an Avro schema");
            let name = [&schema["namespace"], &schema["name"]]
                .map(|part| part.as_str().expect("a name"))
                .join(".");
            inlined = inlined.replacen(&json!(name).to_string(), text, 1);
        }
        inlined
    }
}

impl Registry {
    /// Returns the shared registry, which starts on first use.
    pub async fn shared() -> &'static Registry {
        SHARED.get_or_init(Self::start).await
    }

    async fn start() -> Self {
        let dir = super::temp_dir::create("registry-");
        let log = dir.path().join("log");
        let port = free_port();
        let mut command = std::process::Command::new("java");
        command
            .args(JVM_OPTIONS)
            .arg("-Dquarkus.http.host=127.0.0.1")
            .arg(format!("-Dquarkus.http.port={port}"));
        command
            .arg("-jar")
            .arg(cache("registry/server/registry.jar"));
        let process = SupervisedProcess::start(&command, &log);
        // Quarkus opens the port after the application has started.
        let is_listening = || async {
            assert!(
                process.is_running(),
                "the registry exited: {}",
                log_tail(&log)
            );
            TcpStream::connect(("127.0.0.1", port)).await.is_ok()
        };
        until("the schema registry", is_listening, |is_listening| {
            *is_listening
        })
        .await;
        Self {
            port,
            registering: Mutex::default(),
            _process: process,
            _dir: dir,
        }
    }

    /// The URL of the Confluent-compatible API.
    pub fn confluent_url(&self) -> String {
        format!("http://127.0.0.1:{}/apis/ccompat/v6", self.port)
    }

    /// The URL of Apicurio's own API.
    pub fn apicurio_url(&self) -> String {
        format!("http://127.0.0.1:{}/apis/registry/v2", self.port)
    }

    /// Registers the schema for `topic` and serializes the values. Returns records for the clients'
    /// `produce` request, to which a test may add a `key` or a `partition`. Each call starts a
    /// process, so pass all values at once.
    pub async fn serialize(
        &self,
        topic: &str,
        schema: &Schema,
        framing: Framing,
        values: &[Value],
    ) -> Vec<Value> {
        let _registering = self.registering.lock().await;
        let records = match framing {
            Framing::None => self.confluent(topic, schema, "none", values).await["records"].take(),
            Framing::Confluent => {
                self.confluent(topic, schema, "prefix", values).await["records"].take()
            }
            Framing::ConfluentGuid => {
                self.confluent(topic, schema, "guid", values).await["records"].take()
            }
            _ => self.apicurio(topic, schema, framing, values).await,
        };
        serde_json::from_value(records).expect("a list of records")
    }

    /// Reads values with Confluent's Avro deserializer.
    pub async fn deserialize_avro(
        &self,
        topic: &str,
        values: impl Iterator<Item = &[u8]>,
    ) -> Vec<Value> {
        let encoded: Vec<_> = values.map(|value| BASE64_STANDARD.encode(value)).collect();
        let request = json!({"url": self.confluent_url(), "topic": topic, "avro": encoded});
        serde_json::from_value(run(python(), request).await).expect("a list of values")
    }

    /// Returns the descriptor set that protoc writes for a Protobuf schema, in base64.
    pub async fn descriptor_set(&self, schema: &Schema) -> String {
        self.confluent("", schema, "none", &[]).await["descriptorSet"]
            .as_str()
            .expect("a descriptor set")
            .into()
    }

    async fn confluent(
        &self,
        topic: &str,
        schema: &Schema,
        framing: &str,
        values: &[Value],
    ) -> Value {
        let url = self.confluent_url();
        run(python(), json!({"url": url, "topic": topic, "schema": schema, "framing": framing, "values": values})).await
    }

    async fn apicurio(
        &self,
        topic: &str,
        schema: &Schema,
        framing: Framing,
        values: &[Value],
    ) -> Value {
        // The Java program takes encoded values, because Avro's and Protobuf's Java libraries don't
        // read plain JSON.
        let plain = self.confluent(topic, schema, "none", values).await;
        let values: Vec<_> = plain["records"]
            .as_array()
            .expect("records")
            .iter()
            .map(|record| &record["value"])
            .collect();
        let config = json!({
            "apicurio.registry.url": self.apicurio_url(),
            "apicurio.registry.auto-register": true,
            "apicurio.registry.headers.enabled": framing == Framing::ApicurioHeaders,
            "apicurio.registry.as-confluent": framing == Framing::ApicurioShortPrefix,
        });
        let mut request =
            json!({"config": config, "topic": topic, "values": values, "message": schema.message});
        match schema.format {
            Format::Avro => request["avro"] = schema.inlined_avro().into(),
            Format::Protobuf => request["descriptorSet"] = plain["descriptorSet"].clone(),
            Format::Json => panic!("only Confluent's serializer writes JSON Schema records"),
        }
        let mut java = Command::new("java");
        let classpath = format!("{0}/serializer.jar:{0}/libs/*", cache("registry").display());
        java.args(JVM_OPTIONS)
            .args(["-cp", &classpath, "Serializer"]);
        run(java, request).await
    }
}

fn python() -> Command {
    let mut python = Command::new(cache("tools/confluent-kafka/bin/python"));
    python.arg("-B").arg(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/registry/serialize.py"
    ));
    python
}

/// Runs a program that reads JSON from stdin and prints JSON.
async fn run(mut command: Command, request: Value) -> Value {
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    let mut child = command.spawn().expect("the serializer starts");
    let mut stdin = child.stdin.take().expect("stdin is piped");
    let written = stdin.write_all(request.to_string().as_bytes()).await;
    drop(stdin);
    let output = child
        .wait_with_output()
        .await
        .expect("the serializer exits");
    assert!(
        output.status.success(),
        "the serializer failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    written.expect("the serializer reads its request");
    serde_json::from_slice(&output.stdout).expect("the serializer prints JSON")
}
