//! The correct setups: an application, its surroundings, and the manifest that describes them.

use super::manifest::Manifest;
use super::messages::Payloads;
use super::service::Subscription;
use super::strangers::Mishap;
use super::writers::*;
use crate::applications::framework::Framework::{self, *};
use crate::kafka::configs::DELIVERY_COUNT_LIMIT;
use crate::kafka::{DEAD_LETTERS, GROUP, OTHER_GROUP, SOURCE};
use crate::support::apply::merge_patch;
use redrive::api::{FieldEncoding, NumberEncoding, QueueKind};
use serde_json::{Value, json};

pub const DEAD_LETTER_TOPIC: &str = "orders-dlt";
/// An empty topic, with the name that older versions of Spring used.
pub const FORMER_TOPIC: &str = "orders.DLT";
pub const NEIGHBOR_SOURCE: &str = "shipments";
pub const NEIGHBOR_DEAD_LETTERS: &str = "shipments-dlt";
/// A source topic that has never had a record.
pub const QUIET_SOURCE: &str = "refunds";
const SHARED_TOPIC: &str = "shop-dlt";

#[derive(Clone)]
pub struct Setup {
    pub name: String,
    pub manifest: Manifest,
    pub group: &'static str,
    pub dead_letter_topic: &'static str,
    pub retry: Option<Subscription>,
    pub writer: FailureWriter,
    pub copy: CopyStyle,
    pub payloads: Payloads,
    pub sharing: Sharing,
    pub quirk: Option<Quirk>,
    pub mishap: Option<Mishap>,
    /// The reasons of `Degraded` that describe this setup correctly.
    pub warnings: Vec<&'static str>,
    /// Whether automatic replay leaves its messages to a person, by design.
    pub needs_person: bool,
    /// Whether its dead letters have enough evidence that `Verified` must become True.
    pub is_verifiable: bool,
}

/// What the service has in common with its neighbor, which has no queue.
#[derive(Clone, Copy, PartialEq)]
pub enum Sharing {
    Nothing,
    DeadLetterTopic,
    SourceAndDeadLetterTopic,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Quirk {
    /// The share group had its dead-letter topic before it had a queue.
    Preconfigured,
    /// The group also reads its dead-letter topic.
    DltHandler,
    /// The group also subscribes to [`QUIET_SOURCE`].
    QuietSource,
    /// Retention deletes the originals right after they have failed.
    ExpiredOriginals,
    /// The consumers stop for a while after the incident.
    IdleGroup,
    /// The queue is declared only after the incident.
    LateQueue,
}

/// Returns one setup for each format. The slips are derived from these.
pub fn formats() -> Vec<Setup> {
    vec![
        spring(),
        spring_retry_topics(),
        spring_retry_topics()
            .named("spring with a retry suffix")
            .listing_retry("orders-backoff", "billing-backoff"),
        cloud_stream(),
        connect(),
        preset("named connector", Connect).claiming(json!({"connector": application(GROUP)})),
        preset("streams", Streams),
        smallrye(),
        headers().claiming(json!({"sourceTopics": [SOURCE], "custom": {"copy": "Reserialized"}})),
        binary_numbers("binary numbers", NumberEncoding::LittleEndian),
        constant_topic(),
        owner_header(),
        two_readers(),
        topic_uri(),
        envelope("envelope", FieldEncoding::Base64),
        Setup {
            copy: CopyStyle::KeyOnly,
            payloads: Payloads::UniqueKeys,
            ..headers().named("key only")
        },
        headers()
            .named("own retry topic")
            .listing_retry("orders.retry", "billing-retry")
            .claiming(json!({"custom": {"commit": "Chained"}})),
        share_group(),
        Setup {
            quirk: Some(Quirk::Preconfigured),
            ..share_group().named("configured share group")
        },
    ]
}

/// Returns further correct setups, which could be mistaken for slips.
pub fn variants() -> Vec<Setup> {
    let mut setups = [copies(), payloads(), circumstances(), shared_topics()].concat();
    setups.extend([
        binary_numbers("big-endian numbers", NumberEncoding::BigEndian),
        envelope("text envelope", FieldEncoding::String),
        envelope("inline envelope", FieldEncoding::Inline),
        Setup {
            retry: Some(Subscription {
                topic: "orders-retry",
                group: GROUP,
            }),
            ..spring_retry_topics().named("spring retry topics in one group")
        },
        Setup {
            needs_person: true,
            ..custom(
                "bare copy",
                FailureWriter::Bare,
                json!({"copy": "PayloadOnly"}),
            )
            .claiming(json!({"findOriginals": true}))
        },
        Setup {
            writer: FailureWriter::ShareConsumer,
            dead_letter_topic: DEAD_LETTERS,
            ..headers()
                .named("share consumer")
                .claiming(json!({"topic": {"name": DEAD_LETTERS}}))
        },
        share_group()
            .named("share group without copies")
            .claiming(json!({"copyRecords": false})),
    ]);
    for setup in &mut setups {
        setup.is_verifiable = false;
    }
    setups
}

/// Returns correct setups, beside which something goes wrong for another team.
pub fn bystanders() -> Vec<Setup> {
    let mut setups = Vec::new();
    for base in [spring(), headers(), share_group()] {
        for mishap in Mishap::all() {
            let name = format!("{} beside {mishap:?}", base.name);
            setups.push(Setup {
                mishap: Some(mishap),
                ..base.clone().named(&name)
            });
        }
    }
    setups
}

fn copies() -> Vec<Setup> {
    let mut setups = Vec::new();
    for (name, copy) in [
        ("an added error", CopyStyle::WithError),
        ("a dropped field", CopyStyle::WithoutField),
        ("equal bytes", CopyStyle::Equal),
    ] {
        for base in [spring(), smallrye(), headers()] {
            let name = format!("{} with {name}", base.name);
            setups.push(Setup { name, copy, ..base });
        }
    }
    for (name, copy) in [
        ("its own key", CopyStyle::OwnKey),
        ("only a repeated key", CopyStyle::KeyOnly),
        ("no copy", CopyStyle::Nothing),
    ] {
        let name = format!("headers with {name}");
        setups.push(Setup {
            name,
            copy,
            ..headers()
        });
    }
    setups
}

fn payloads() -> Vec<Setup> {
    let mut setups = Vec::new();
    for (name, payloads) in [
        ("identical payloads", Payloads::Identical),
        ("tombstones", Payloads::Tombstones),
        ("mixed serializers", Payloads::Mixed),
    ] {
        let envelope = envelope("an envelope", FieldEncoding::Base64);
        for base in [spring(), connect(), smallrye(), headers(), envelope] {
            setups.push(Setup {
                name: format!("{name} in {}", base.name),
                payloads,
                ..base
            });
        }
    }
    setups
}

fn circumstances() -> Vec<Setup> {
    let mut setups = Vec::new();
    for base in [spring(), connect(), headers(), share_group()] {
        let mut expired = base
            .clone()
            .with("expired originals", Quirk::ExpiredOriginals);
        // Only Connect's copy is exact, and has the headers.
        expired.needs_person = base.writer != FailureWriter::Preset(Connect);
        let mut masked = base.clone().named(&format!("{} with masks", base.name));
        masked.manifest.settings["payload"] =
            json!({"mask": [{"path": ".id"}, {"path": "$key"}, {"field": "email"}]});
        setups.extend([
            expired,
            masked,
            base.with("idle consumers", Quirk::IdleGroup),
        ]);
    }
    for base in [spring(), spring_retry_topics(), headers()] {
        setups.extend([
            base.clone().with("a DltHandler", Quirk::DltHandler),
            base.clone().with("a late queue", Quirk::LateQueue),
            base.with("a quiet source", Quirk::QuietSource)
                .claiming(json!({"sourceTopics": [SOURCE, QUIET_SOURCE]})),
        ]);
    }
    setups
}

fn shared_topics() -> Vec<Setup> {
    let mut setups = Vec::new();
    for base in [spring(), connect(), smallrye(), cloud_stream(), headers()] {
        let name = format!("{} on a shared topic", base.name);
        let setup = base.named(&name).sharing(Sharing::DeadLetterTopic);
        setups.push(if setup.writer.names_owner() {
            setup
        } else {
            setup.claiming(json!({"sourceTopics": [SOURCE]}))
        });
    }
    let beside_reader = spring().named("spring beside another reader");
    setups.push(beside_reader.sharing(Sharing::SourceAndDeadLetterTopic));
    setups
}

fn spring() -> Setup {
    Setup {
        copy: CopyStyle::Reserialized,
        ..preset("spring", Spring)
    }
}

fn spring_retry_topics() -> Setup {
    Setup {
        copy: CopyStyle::Reserialized,
        retry: Some(Subscription {
            topic: "orders-retry",
            group: "billing-retry",
        }),
        ..preset("spring retry topics", SpringRetryTopics)
    }
}

fn cloud_stream() -> Setup {
    let claims = json!({"format": "SpringCloudStream"});
    Setup::new("cloud stream", FailureWriter::CloudStream).claiming(claims)
}

fn connect() -> Setup {
    let group = "connect-billing";
    Setup {
        group,
        ..preset("connect", Connect).claiming(json!({"groupId": group}))
    }
}

fn smallrye() -> Setup {
    Setup {
        copy: CopyStyle::Reserialized,
        ..preset("smallrye", SmallRye)
    }
}

fn headers() -> Setup {
    Setup {
        copy: CopyStyle::Reserialized,
        ..header_style("headers", HeaderStyle::default())
    }
}

fn binary_numbers(name: &str, numbers: NumberEncoding) -> Setup {
    let style = HeaderStyle {
        numbers,
        ..HeaderStyle::default()
    };
    let encoding = json!({"encoding": numbers});
    header_style(name, style)
        .claiming(json!({"custom": {"partition": encoding, "offset": encoding}}))
}

fn constant_topic() -> Setup {
    let style = HeaderStyle {
        topic: TopicStyle::Absent,
        ..HeaderStyle::default()
    };
    header_style("constant topic", style)
        .claiming(json!({"custom": {"topic": {"header": null, "value": SOURCE}}}))
}

fn owner_header() -> Setup {
    let style = HeaderStyle {
        owner: OwnerStyle::Application,
        ..HeaderStyle::default()
    };
    let owner = json!({"header": OWNER_HEADER, "value": application(GROUP)});
    header_style("owner header", style)
        .claiming(json!({"custom": {"owner": owner}}))
        .sharing(Sharing::DeadLetterTopic)
}

fn two_readers() -> Setup {
    let style = HeaderStyle {
        owner: OwnerStyle::Group,
        ..HeaderStyle::default()
    };
    header_style("two readers", style)
        .claiming(json!({"custom": {"owner": {"header": OWNER_HEADER}}}))
        .sharing(Sharing::SourceAndDeadLetterTopic)
}

fn topic_uri() -> Setup {
    let style = HeaderStyle {
        topic: TopicStyle::Uri,
        ..HeaderStyle::default()
    };
    let claims =
        json!({"sourceTopics": [SOURCE], "custom": {"topic": {"trimPrefix": TOPIC_PREFIX}}});
    header_style("topic URI", style)
        .claiming(claims)
        .sharing(Sharing::DeadLetterTopic)
}

fn envelope(name: &str, encoding: FieldEncoding) -> Setup {
    let envelope = json!({
        "topic": ".source.topic",
        "partition": ".source.partition",
        "offset": ".source.offset",
        "key": {"path": ".key"},
        "value": {"path": ".payload", "encoding": encoding},
        "errorMessage": ".error",
    });
    custom(
        name,
        FailureWriter::Envelope(encoding),
        json!({"envelope": envelope}),
    )
}

fn share_group() -> Setup {
    let claims = json!({
        "groupId": GROUP,
        "topic": {
            "name": DEAD_LETTERS,
            "create": "Always",
            "config": {"retention.ms": 604_800_000},
        },
        "copyRecords": true,
        "groupConfig": {DELIVERY_COUNT_LIMIT: 2},
    });
    Setup {
        manifest: Manifest::new(QueueKind::ShareGroupDLQ, claims),
        dead_letter_topic: DEAD_LETTERS,
        // A topic that existed before this manifest has no room for the largest copies.
        warnings: vec!["MessageSizeBelowSource"],
        ..Setup::new("share group", FailureWriter::Broker)
    }
}

fn preset(name: &str, framework: Framework) -> Setup {
    Setup::new(name, FailureWriter::Preset(framework))
        .claiming(json!({"format": format!("{framework:?}")}))
}

fn header_style(name: &str, style: HeaderStyle) -> Setup {
    let mapping = json!({
        "topic": {"header": TOPIC_HEADER},
        "partition": {"header": PARTITION_HEADER},
        "offset": {"header": OFFSET_HEADER},
        "error": {"message": [ERROR_HEADER]},
    });
    custom(name, FailureWriter::Headers(style), mapping)
}

fn custom(name: &str, writer: FailureWriter, mapping: Value) -> Setup {
    Setup::new(name, writer).claiming(json!({"format": "Custom", "custom": mapping}))
}

impl Setup {
    fn new(name: &str, writer: FailureWriter) -> Self {
        let claims = json!({"groupId": GROUP, "topic": {"name": DEAD_LETTER_TOPIC}});
        Self {
            name: name.into(),
            manifest: Manifest::new(QueueKind::ConsumerGroupDLQ, claims),
            group: GROUP,
            dead_letter_topic: DEAD_LETTER_TOPIC,
            retry: None,
            writer,
            copy: CopyStyle::Equal,
            payloads: Payloads::Orders,
            sharing: Sharing::Nothing,
            quirk: None,
            mishap: None,
            warnings: Vec::new(),
            needs_person: false,
            is_verifiable: true,
        }
    }

    pub fn neighbor(&self) -> Subscription {
        Subscription {
            topic: match self.sharing {
                Sharing::SourceAndDeadLetterTopic => SOURCE,
                Sharing::Nothing | Sharing::DeadLetterTopic => NEIGHBOR_SOURCE,
            },
            group: if self.group == GROUP {
                OTHER_GROUP
            } else {
                "connect-shipping"
            },
        }
    }

    fn named(self, name: &str) -> Self {
        Self {
            name: name.into(),
            ..self
        }
    }

    fn with(self, description: &str, quirk: Quirk) -> Self {
        Self {
            name: format!("{} with {description}", self.name),
            quirk: Some(quirk),
            ..self
        }
    }

    fn claiming(mut self, claims: Value) -> Self {
        self.manifest.claims = merge_patch(&self.manifest.claims, claims);
        self
    }

    fn listing_retry(mut self, topic: &'static str, group: &'static str) -> Self {
        self.retry = Some(Subscription { topic, group });
        self.claiming(json!({"retryTopics": [{"name": topic, "groupId": group}]}))
    }

    fn sharing(mut self, sharing: Sharing) -> Self {
        self.sharing = sharing;
        self.dead_letter_topic = SHARED_TOPIC;
        self.warnings.push("OtherOwner");
        if sharing == Sharing::SourceAndDeadLetterTopic {
            self.manifest.settings["autoReplay"]["allowOtherReaders"] = json!([OTHER_GROUP]);
        }
        self.claiming(json!({"topic": {"name": SHARED_TOPIC}}))
    }
}
