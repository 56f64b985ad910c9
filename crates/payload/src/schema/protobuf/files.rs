//! Parses Protobuf files and resolves their imports, in memory.

use regex::{Captures, Regex};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::DescriptorPool;
use prost_reflect::prost::Message as _;
use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};
use protox::file::{File, FileResolver};

use super::builtin;
use crate::SchemaError;

/// Parses `.proto` text, or a `FileDescriptorProto` in base64, which is what Confluent's Python
/// client registers.
pub fn parse(name: &str, text: &str) -> Result<FileDescriptorProto, SchemaError> {
    let text = text.trim_start_matches('\u{feff}');
    let file = match decode_base64(text) {
        Some(bytes) => FileDescriptorProto::decode(&bytes[..]).map_err(|_| {
            SchemaError::new(format!("{name} is neither .proto text nor a descriptor"))
        })?,
        None => File::from_source(name, &without_range_options(text))
            .map_err(|error| syntax_error(name, text, &error))?
            .into(),
    };
    Ok(FileDescriptorProto {
        name: Some(name.into()),
        ..file
    })
}

/// Blanks the options of extension ranges, which the parser fails on and decoding does not need.
/// Lines keep their numbers.
fn without_range_options(text: &str) -> Cow<'_, str> {
    static RANGE_OPTIONS: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(?-u:\b)(extensions\s+[0-9][0-9a-fA-Fxtom,\s]*)(\[(?:"[^"]*"|[^\]"])*\])"#)
            .expect("a valid pattern")
    });
    RANGE_OPTIONS.replace_all(text, |found: &Captures<'_>| {
        found[1].to_owned() + &found[2].replace(|c| c != '\n', " ")
    })
}

pub fn decode_base64(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD
        .decode(text.split_ascii_whitespace().collect::<String>())
        .ok()
}

/// Reports only the position. The parser's message quotes the text, which may be any response of a
/// server.
fn syntax_error(name: &str, text: &str, error: &protox::Error) -> SchemaError {
    let is_edition = |line: &str| {
        line.trim_start()
            .strip_prefix("edition")
            .is_some_and(|rest| rest.trim_start().starts_with('='))
    };
    if text.lines().any(is_edition) {
        return editions_unsupported(name);
    }
    let located = format!("{error:?}");
    let position = located
        .strip_prefix(name)
        .and_then(|rest| rest.split(':').nth(1)?.parse::<usize>().ok());
    match position {
        Some(line) => SchemaError::new(format!("{name} has a syntax error in line {line}")),
        None => SchemaError::new(format!("{name} has a syntax error")),
    }
}

fn editions_unsupported(name: &str) -> SchemaError {
    SchemaError::new(format!(
        "{name} uses Protobuf editions; only proto2 and proto3 are supported"
    ))
}

/// Resolves the types of all files. A missing import is an error only if a field needs one of its
/// types, because most third-party imports only define options, such as validation rules.
pub fn link(files: Vec<FileDescriptorProto>) -> Result<DescriptorPool, SchemaError> {
    let mut files: BTreeMap<_, _> = files
        .into_iter()
        .map(|file| (file.name().to_owned(), file))
        .collect();
    let is_missing = |import: &&String| !files.contains_key(*import) && !builtin::has(import);
    let missing: BTreeSet<_> = files
        .values()
        .flat_map(|file| &file.dependency)
        .filter(is_missing)
        .cloned()
        .collect();
    for (name, file) in &mut files {
        if !matches!(file.syntax(), "" | "proto2" | "proto3") {
            return Err(editions_unsupported(name));
        }
        file.dependency.retain(|import| !missing.contains(import));
        simplify_file(file);
    }
    let order = flatten_imports(&mut files)?;
    let mut compiler = protox::Compiler::with_file_resolver(Resolver(files));
    for name in order {
        if let Err(error) = compiler.open_file(&name) {
            let missing = Vec::from_iter(missing).join(", ");
            let hint = if missing.is_empty() {
                missing
            } else {
                format!("; missing imports: {missing}")
            };
            return Err(SchemaError::new(format!("{name}: {error}{hint}")));
        }
    }
    Ok(compiler.descriptor_pool())
}

/// Makes each file import directly what it imports indirectly, and returns the names with imported
/// files first. The libraries follow imports recursively, so a long chain would overflow the stack.
fn flatten_imports(
    files: &mut BTreeMap<String, FileDescriptorProto>,
) -> Result<Vec<String>, SchemaError> {
    let mut pending: BTreeSet<_> = files.keys().cloned().collect();
    let mut order = Vec::new();
    while let Some(first) = pending.first() {
        let is_ready = |name: &&String| {
            files[*name]
                .dependency
                .iter()
                .all(|import| !pending.contains(import))
        };
        let Some(name) = pending.iter().find(is_ready).cloned() else {
            return Err(SchemaError::new(format!(
                "the imports of {first} form a cycle"
            )));
        };
        let direct: BTreeSet<_> = files[&name].dependency.iter().collect();
        let indirect = direct
            .iter()
            .filter_map(|import| files.get(*import))
            .flat_map(|file| &file.dependency);
        let all: BTreeSet<_> = indirect.chain(direct.iter().copied()).collect();
        let imports = all.into_iter().cloned().collect();
        let file = files.get_mut(&name).expect("a pending file exists");
        file.dependency = imports;
        file.public_dependency.clear();
        file.weak_dependency.clear();
        pending.remove(&name);
        order.push(name);
    }
    Ok(order)
}

struct Resolver(BTreeMap<String, FileDescriptorProto>);

impl FileResolver for Resolver {
    fn resolve_path(&self, path: &std::path::Path) -> Option<String> {
        path.to_str().map(str::to_owned)
    }

    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        self.0
            .get(name)
            .map_or_else(|| builtin::open(name), |file| Ok(file.clone().into()))
    }
}

/// Removes what does not affect the encoding but can fail to link: services and nearly all options.
fn simplify_file(file: &mut FileDescriptorProto) {
    file.options = None;
    file.source_code_info = None;
    file.service.clear();
    file.extension
        .retain(|extension| !is_option_definition(extension.extendee()));
    file.extension
        .iter_mut()
        .for_each(|extension| extension.options = None);
    file.message_type.iter_mut().for_each(simplify_message);
    file.enum_type.iter_mut().for_each(simplify_enum);
}

fn simplify_message(message: &mut DescriptorProto) {
    if let Some(options) = &mut message.options {
        options
            .uninterpreted_option
            .retain(|option| option.name.iter().all(|part| part.name_part == "map_entry"));
    }
    message
        .extension
        .retain(|extension| !is_option_definition(extension.extendee()));
    message
        .field
        .iter_mut()
        .chain(&mut message.extension)
        .for_each(|field| field.options = None);
    message
        .oneof_decl
        .iter_mut()
        .for_each(|oneof| oneof.options = None);
    message
        .extension_range
        .iter_mut()
        .for_each(|range| range.options = None);
    message.nested_type.iter_mut().for_each(simplify_message);
    message.enum_type.iter_mut().for_each(simplify_enum);
}

fn simplify_enum(enum_type: &mut EnumDescriptorProto) {
    if let Some(options) = &mut enum_type.options {
        options.uninterpreted_option.retain(|option| {
            option
                .name
                .iter()
                .all(|part| part.name_part == "allow_alias")
        });
    }
    enum_type
        .value
        .iter_mut()
        .for_each(|value| value.options = None);
}

fn is_option_definition(extendee: &str) -> bool {
    extendee
        .trim_start_matches('.')
        .starts_with("google.protobuf.")
}
