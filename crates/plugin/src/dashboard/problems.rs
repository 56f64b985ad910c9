//! Renders the remedies of a preview's problems as checkboxes and buttons. No I/O.

use super::view;
use crate::failure::sentence;
use crate::views::problems::{self, ProblemView};
use redrive_api::{
    DLQReplaySpec, KeyHash, Operation, Preview, Problem, ProblemKind, Remedy, Setting, SpecField,
};
use std::collections::BTreeSet;

pub const KEY_HASHES: [KeyHash; 3] = [KeyHash::Murmur2, KeyHash::Crc32, KeyHash::Fnv1a];

pub struct ProblemPanel {
    pub title: String,
    pub message: String,
    pub commands: Vec<RemedyCommand>,
    pub blocks: bool,
    pub acknowledgments: Vec<Acknowledgment>,
    pub fixes: Vec<Fix>,
}

pub struct RemedyCommand {
    /// Completes the sentence "To ...".
    pub purpose: String,
    pub text: String,
}

/// A button that previews again with a remedy's settings.
pub struct Fix {
    pub label: String,
    /// The name and value of each hidden field.
    pub fields: Vec<(&'static str, String)>,
    pub inputs: Vec<FixInput>,
}

/// A field for the user to fill in.
pub struct FixInput {
    pub name: &'static str,
    pub label: &'static str,
}

/// A checkbox that the user must check before starting.
pub struct Acknowledgment {
    /// What checking it sets. `None` if it only confirms that the user has seen the problem.
    pub setting: Option<Setting>,
    pub label: String,
}

impl Acknowledgment {
    pub fn name(&self) -> &'static str {
        self.setting
            .as_ref()
            .map_or("", |setting| setting.field.flag())
    }

    pub fn value(&self) -> Option<&String> {
        self.setting
            .as_ref()
            .filter(|setting| !setting.field.is_switch())?
            .values
            .first()
    }
}

pub fn list(spec: &DLQReplaySpec, preview: &Preview, operation: Operation) -> Vec<ProblemPanel> {
    let mut panels: Vec<_> = problems::of_preview(preview)
        .filter(|view| view.problem.concerns(operation))
        .map(|view| ProblemPanel::new(&view, spec))
        .collect();
    panels.sort_by_key(|panel| (panel.is_warning(), !panel.is_unresolvable()));
    panels
}

impl ProblemPanel {
    fn new(view: &ProblemView<'_>, spec: &DLQReplaySpec) -> Self {
        let problem = view.problem;
        let mut panel = Self {
            title: title(problem),
            message: sentence(&view.text),
            commands: Vec::new(),
            blocks: problem.blocking,
            acknowledgments: Vec::new(),
            fixes: Vec::new(),
        };
        let mut settings = view.remedies.iter().flat_map(|remedy| &remedy.settings);
        let can_skip = settings.any(|setting| setting.field == SpecField::OnUnsendable);
        for remedy in &view.remedies {
            if let Some(command) = &remedy.command {
                panel.commands.push(RemedyCommand {
                    purpose: remedy.description.clone(),
                    text: command.clone(),
                });
                continue;
            }
            match remedy.settings.as_slice() {
                // Allowing readers and skipping unsendable messages do not change what the preview
                // shows, so they can be set at the start.
                [setting] if setting.field == SpecField::AllowOtherReaders => {
                    for entry in setting
                        .values
                        .iter()
                        .filter(|entry| !spec.allow_other_readers.contains(entry))
                    {
                        panel.acknowledge(
                            Some(setting.field.to(entry)),
                            format!("I accept that {entry} also receives these messages"),
                        );
                    }
                }
                [setting] if setting.field == SpecField::OnUnsendable => {
                    let label = format!(
                        "Leave {} in the queue, and send the others",
                        view::messages(problem.messages)
                    );
                    panel.acknowledge(Some(setting.clone()), label);
                }
                // The checkbox that skips unsendable messages leaves out the same messages.
                [setting] if can_skip && setting.field == SpecField::ExcludeOffsets => {}
                _ => panel.fixes.push(Fix::new(remedy)),
            }
        }
        let includes_replayed = spec
            .selection
            .as_ref()
            .is_some_and(|selection| selection.includes_closed());
        if includes_replayed && problem.is(ProblemKind::AlreadyReplayed) {
            panel.acknowledge(
                None,
                format!(
                    "Send {} already replayed or dismissed",
                    view::messages(problem.messages)
                ),
            );
        }
        panel
    }

    fn acknowledge(&mut self, setting: Option<Setting>, label: String) {
        self.acknowledgments.push(Acknowledgment { setting, label });
    }

    pub fn is_unresolvable(&self) -> bool {
        self.blocks && self.acknowledgments.is_empty()
    }

    pub fn is_warning(&self) -> bool {
        !self.blocks && self.acknowledgments.is_empty()
    }
}

impl Fix {
    fn new(remedy: &Remedy) -> Self {
        let label = format!("{}: preview again", view::capitalize(&remedy.description));
        let mut fix = Self {
            label,
            fields: vec![("remedy", "on".into())],
            inputs: Vec::new(),
        };
        for setting in &remedy.settings {
            let name = setting.field.flag();
            if setting.field.is_switch() {
                fix.fields.push((name, "on".into()));
            } else if setting.needs_value() {
                fix.inputs.push(FixInput {
                    name,
                    label: super::flags::field_label(name).unwrap_or(name),
                });
            } else {
                fix.fields
                    .extend(setting.flag_values().into_iter().map(|value| (name, value)));
            }
        }
        fix
    }
}

/// Turns `NoLiveConsumers` into "No live consumers", so the user can find the problem type in the
/// docs.
fn title(problem: &Problem) -> String {
    let mut spaced = String::new();
    for c in problem.name().chars() {
        if c.is_uppercase() {
            spaced.push(' ');
        }
        spaced.extend(c.to_lowercase());
    }
    view::capitalize(spaced.trim())
}

/// Formats the acknowledgments as plugin flags, each with a leading space.
pub fn as_flags(panels: &[ProblemPanel]) -> String {
    let settings = panels
        .iter()
        .flat_map(|panel| &panel.acknowledgments)
        .filter_map(|checkbox| checkbox.setting.as_ref());
    settings
        .map(|setting| format!(" {}", setting.as_flags()))
        .collect::<BTreeSet<_>>()
        .into_iter()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Cli;
    use crate::dashboard::actions::apply_remedy;
    use crate::dashboard::params::Params;
    use clap::Parser;
    use redrive_api::PartitionRanges;
    use serde_json::json;

    /// Returns a setting of the field, and the value that it gives the spec.
    fn example(field: SpecField) -> (Setting, serde_json::Value) {
        let value = match field {
            SpecField::Allow => return (field.to("Tombstones"), json!(["Tombstones"])),
            SpecField::AllowOtherReaders | SpecField::TrustSources | SpecField::SourceTopics => {
                return (field.to("a"), json!(["a"]));
            }
            SpecField::ExcludeOffsets => {
                let offsets = vec![PartitionRanges {
                    partition: 1,
                    ranges: "2-4".into(),
                }];
                return (
                    Setting {
                        offsets: offsets.clone(),
                        ..field.to_choose()
                    },
                    json!(offsets),
                );
            }
            SpecField::AllowInexactCopies
            | SpecField::SkipSuperseded
            | SpecField::SkipRepublished
            | SpecField::ToSource
            | SpecField::AllowUncommitted => json!(true),
            SpecField::OnUnsendable => json!("Skip"),
            SpecField::TargetTopic | SpecField::TargetGroup | SpecField::Unknown => json!("b"),
            SpecField::Partitioning => json!("Key"),
            SpecField::KeyHash => json!("Fnv1a"),
            SpecField::Timestamp => json!("Now"),
            SpecField::ErrorHeaders => json!("Drop"),
            SpecField::Strategy => json!("AllAtOnce"),
            SpecField::StepTimeout | SpecField::MaxReturned => json!(150),
        };
        (
            field.to(value.as_str().map_or(value.to_string(), String::from)),
            value,
        )
    }

    #[test]
    fn every_field_of_a_remedy_has_a_flag_and_a_button_that_sets_it() {
        for field in SpecField::all() {
            let (setting, expected) = example(field);
            let command = format!("kubectl-redrive preview orders {}", setting.as_flags());
            let needs_target = if field == SpecField::TargetGroup {
                " --to a"
            } else {
                ""
            };
            assert!(
                Cli::try_parse_from((command.clone() + needs_target).split(' ')).is_ok(),
                "{command}"
            );

            let mut spec = DLQReplaySpec::preview_of("orders");
            spec.target.get_or_insert_default().topic = Some("a".into());
            let fields = Fix::new(&Remedy::set("go on", [setting])).fields;
            let form = fields
                .into_iter()
                .fold(Params::default(), |form, (name, value)| {
                    form.with(name, value)
                });
            apply_remedy(&mut spec, &form).unwrap();
            let path = format!("/{}", field.to_string().replace('.', "/"));
            assert_eq!(json!(spec).pointer(&path), Some(&expected), "{field}");
            let has_topic = spec.target.is_some_and(|target| target.topic.is_some());
            assert_eq!(
                has_topic,
                field != SpecField::ToSource,
                "{field} keeps the settings that it does not contradict"
            );
        }
    }

    #[test]
    fn readers_that_share_a_pattern_get_its_checkbox() {
        let allow = Remedy::set(
            "allow that",
            [SpecField::AllowOtherReaders.to_all(["audit".into(), "cache-*".into()])],
        );
        let problem =
            Problem::of(ProblemKind::OtherReaders, 2, "cache-* (2 groups)").with_remedy(allow);
        let spec = DLQReplaySpec {
            allow_other_readers: vec!["audit".into()],
            ..DLQReplaySpec::preview_of("orders")
        };
        let panel = ProblemPanel::new(&ProblemView::new(&problem), &spec);
        assert!(!panel.is_unresolvable());
        assert_eq!(as_flags(&[panel]), " --allow-reader 'cache-*'");
    }
}
