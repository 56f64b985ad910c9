//! Decodes the most expensive payloads under an allocator that fails above a cap.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

use redrive_payload::{
    DecodeError, Decoder, Limit, MAX_BYTES, MAX_ITEMS, Part, Schema, SchemaFile, SchemaKind,
    Schemas, Settings,
};

const KIB: isize = 1 << 10;
const MIB: isize = 1 << 20;
/// The bound that docs/reference/payloads.md states.
const MAX_MEMORY: isize = 96 * MIB;

thread_local! {
    /// The bytes that this thread may still allocate, if it is capped.
    static AVAILABLE: Cell<Option<isize>> = const { Cell::new(None) };
    static ALLOCATIONS: Cell<usize> = const { Cell::new(0) };
}

struct CappedAllocator;

#[global_allocator]
static ALLOCATOR: CappedAllocator = CappedAllocator;

fn reserve(bytes: isize) -> bool {
    AVAILABLE.set(AVAILABLE.get().map(|available| available - bytes));
    AVAILABLE.get().is_none_or(|available| available >= 0)
}

// SAFETY: Every call is passed on to the system allocator unchanged, or fails by returning null.
unsafe impl GlobalAlloc for CappedAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
        if reserve(layout.size() as isize) {
            unsafe { System.alloc(layout) }
        } else {
            std::ptr::null_mut()
        }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        reserve(-(layout.size() as isize));
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Aborts the test program if decoding needs more than `cap` bytes at any time.
fn decode_within(cap: isize, decoder: &Decoder, bytes: &[u8]) -> Result<(), DecodeError> {
    AVAILABLE.set(Some(cap));
    let result = decoder.decode("t", Part::Value, bytes, &[]).value.map(drop);
    AVAILABLE.set(None);
    result
}

fn with_schema(schema: Schema) -> Decoder {
    let mut schemas = Schemas::default();
    schemas.insert_local("t", Part::Value, schema);
    Decoder::new(Settings::default(), schemas)
}

fn avro(schema: &str) -> Decoder {
    with_schema(Schema::compile(SchemaKind::Avro, schema, &[]).unwrap())
}

fn protobuf(fields: &str) -> Decoder {
    let file = SchemaFile {
        name: "a.proto".into(),
        text: format!("syntax = 'proto3'; message A {{ {fields} }}"),
    };
    with_schema(Schema::from_proto_files(&[file], None).unwrap())
}

fn varint(value: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost_reflect::prost::encoding::encode_varint(value as u64, &mut bytes);
    bytes
}

fn exceeds(limit: Limit) -> Result<(), DecodeError> {
    Err(DecodeError::Limit(limit))
}

#[test]
fn json_is_bounded() {
    let decode = |cap, json: String| decode_within(cap, &Decoder::default(), json.as_bytes());
    let array = |item: &str, count: usize| format!("[{}0]", format!("{item},").repeat(count - 1));
    assert_eq!(decode(MAX_MEMORY, array("0", MAX_ITEMS)), Ok(()));
    assert_eq!(
        decode(MAX_MEMORY, array("0", MAX_ITEMS + 1)),
        exceeds(Limit::Items)
    );
    for item in ["[[[[0]]]]", r#"{"":{"":{"":0}}}"#, r#"{"":0,"":0}"#] {
        assert_eq!(
            decode(MAX_MEMORY, array(item, MAX_ITEMS / 2)),
            exceeds(Limit::Items)
        );
    }
    assert_eq!(decode(64 * KIB, "[".repeat(1 << 20)), exceeds(Limit::Depth));
    assert_eq!(
        decode(KIB, " ".repeat(MAX_BYTES + 1)),
        exceeds(Limit::Bytes)
    );
}

#[test]
fn avro_is_bounded() {
    let nulls = avro(r#"{"type":"array","items":"null"}"#);
    assert_eq!(
        decode_within(64 * KIB, &nulls, &varint(2 * 5_000_000)),
        exceeds(Limit::Items)
    );
    let nested = avro(r#"{"type":"array","items":{"type":"array","items":"null"}}"#);
    let lists = [
        varint(2 * 1000),
        [varint(2 * 100_000), vec![0]].concat().repeat(1000),
    ]
    .concat();
    assert_eq!(
        decode_within(MAX_MEMORY, &nested, &lists),
        exceeds(Limit::Items)
    );
    assert!(
        decode_within(KIB, &avro(r#""string""#), &varint(1 << 40))
            .is_err_and(|error| error.is_malformed())
    );
    let endless = avro(r#"{"type":"record","name":"A","fields":[{"name":"a","type":"A"}]}"#);
    assert_eq!(
        decode_within(64 * KIB, &endless, b""),
        exceeds(Limit::Depth)
    );
    let symbol = "S".repeat(100_000);
    let enums = avro(&format!(
        r#"{{"type":"array","items":{{"type":"enum","name":"E","symbols":["{symbol}"]}}}}"#
    ));
    assert_eq!(
        decode_within(MIB, &enums, &[varint(2 * 1000), vec![0; 1001]].concat()),
        exceeds(Limit::Text)
    );
}

#[test]
fn protobuf_is_bounded() {
    let defaults: String = (2..100)
        .map(|number| format!("int32 f{number} = {number};"))
        .collect();
    let wide = protobuf(&format!("repeated A children = 1; {defaults}"));
    assert_eq!(
        decode_within(MAX_MEMORY, &wide, &b"\x0a\0".repeat(100_000)),
        exceeds(Limit::Items)
    );
    assert_eq!(
        decode_within(MAX_MEMORY, &wide, &b"\x10\0".repeat(MAX_ITEMS + 1)),
        exceeds(Limit::Items)
    );
    assert_eq!(
        decode_within(64 * KIB, &wide, &[0x0b; 100_000]),
        exceeds(Limit::Depth)
    );
    let packed = [vec![0x0a], varint(1 << 20), vec![0; 1 << 20]].concat();
    assert_eq!(
        decode_within(MAX_MEMORY, &protobuf("repeated int32 n = 1;"), &packed),
        exceeds(Limit::Items)
    );
    let nested = (0..1000).fold(Vec::new(), |inner, _| {
        [vec![0x0a], varint(inner.len()), inner].concat()
    });
    assert_eq!(decode_within(MIB, &wide, &nested), exceeds(Limit::Depth));
}

#[test]
fn short_names_and_values_are_not_allocated() {
    let count = |decoder: &Decoder, bytes: &[u8]| {
        let before = ALLOCATIONS.get();
        decode_within(KIB, decoder, bytes).unwrap();
        ALLOCATIONS.get() - before
    };
    assert_eq!(
        count(&Decoder::default(), br#"{"id":12.50,"currency":"CHF"}"#),
        1
    );
    let fields = r#"[{"name":"id","type":"long"},{"name":"currency","type":"string"}]"#;
    assert_eq!(
        count(
            &avro(&format!(
                r#"{{"type":"record","name":"A","fields":{fields}}}"#
            )),
            b"\x02\x06CHF"
        ),
        1
    );
}
