//! The objects themselves, as kubectl prints them: what scripts read stays the same whatever the text says.

use crate::arguments::Output;
use crate::error::Failure;
use kube::{Resource, ResourceExt};
use serde::Serialize;
use serde_json::{Value, json};

/// Whether they were asked for, and are printed.
pub fn print<K>(output: Option<Output>, objects: &[K]) -> Result<bool, Failure>
where
    K: Resource<DynamicType = ()> + Serialize,
{
    print_values(output, objects.iter().map(value).collect(), false)
}

/// The same of one object.
pub fn print_one<K>(output: Option<Output>, object: &K) -> Result<bool, Failure>
where
    K: Resource<DynamicType = ()> + Serialize,
{
    print_values(output, vec![value(object)], true)
}

pub fn print_values(output: Option<Output>, mut objects: Vec<Value>, single: bool) -> Result<bool, Failure> {
    let whole = |objects: &mut Vec<Value>| match (single, objects.pop()) {
        (true, Some(object)) => object,
        (_, last) => {
            json!({"apiVersion": "v1", "kind": "List", "items": objects.drain(..).chain(last).collect::<Vec<_>>()})
        }
    };
    match output {
        None | Some(Output::Wide) => return Ok(false),
        Some(Output::Name) => objects.iter().for_each(|object| println!("{}", name(object))),
        Some(Output::Json) => println!("{:#}", whole(&mut objects)),
        Some(Output::Yaml) => print!("{}", serde_saphyr::to_string(&whole(&mut objects)).map_err(unwritable)?),
    }
    Ok(true)
}

fn unwritable(error: impl std::fmt::Display) -> Failure {
    Failure(format!("The objects can't be written as YAML, -o json does: {error}"))
}

/// With kind and version, which lists leave out.
pub fn value<K: Resource<DynamicType = ()> + Serialize>(object: &K) -> Value {
    let mut value = json!(object);
    value["apiVersion"] = json!(K::api_version(&()));
    value["kind"] = json!(K::kind(&()));
    if object.managed_fields().first().is_some() {
        value["metadata"].as_object_mut().map(|metadata| metadata.remove("managedFields"));
    }
    value
}

/// As `kubectl get -o name`.
fn name(object: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    format!("{}.redrive.dev/{}", text(&object["kind"]).to_lowercase(), text(&object["metadata"]["name"]))
}
