use crate::checksum::crc64;
use crate::{
    Consumer, Dialect, Error, Field, FileError, Group, Item, PendingEntry, Reader, Stream, StreamId, Value, Writer,
    dump, restore,
};

fn texts(words: &str) -> Vec<Vec<u8>> {
    words.split(' ').map(Vec::from).collect()
}

fn field(name: &str, expires_ms: Option<u64>) -> Field {
    Field { name: name.into(), value: b"v".to_vec(), expires_ms }
}

fn samples() -> Vec<Value> {
    let entry = |n: u64| (StreamId(n * 70_000, 300 - n), texts(if n % 3 == 1 { "a 1 b 2" } else { "c 3" }));
    let pending = vec![PendingEntry { id: StreamId(0, 300), delivered_ms: 77, deliveries: 2 }];
    let consumers = vec![Consumer { name: b"me".to_vec(), seen_ms: 78, pending }];
    let groups = vec![Group { name: b"g".to_vec(), last_id: StreamId(0, 300), entries_read: None, consumers }];
    let counters = Stream { last_id: StreamId(u64::MAX, 1), entries_added: 500, groups, ..Stream::default() };
    vec![
        Value::String(vec![7; 70]),
        Value::List(texts("a b a")),
        Value::Set(texts("x y")),
        Value::Sorted(vec![(b"m".to_vec(), f64::NEG_INFINITY), (b"n".to_vec(), 0.1)]),
        Value::Hash(vec![field("f", None), field("g", None)]),
        Value::Hash(vec![field("f", Some(9000)), field("g", None), field("h", Some(5000))]),
        Value::Stream(Stream { entries: (0..102).map(entry).collect(), ..counters }),
        Value::Stream(Stream::default()),
    ]
}

fn sealed(body: &[u8]) -> Result<Value, Error> {
    let summed = [body, &[10, 0]].concat();
    restore(&[&summed[..], &crc64(0, &summed).to_le_bytes()].concat(), 1 << 20)
}

fn items(file: &[u8]) -> Result<Vec<Item>, FileError> {
    let mut reader = Reader::new(file, 1 << 20)?;
    std::iter::from_fn(|| reader.next_item().transpose()).collect()
}

#[test]
fn the_checksum_has_its_published_check_value() {
    assert_eq!(crc64(0, b"123456789"), 0xe9c6_d914_c4b8_d9ca);
}

#[test]
fn every_value_survives_a_payload_and_a_division_into_parts() {
    for value in samples() {
        for dialect in [Dialect::Redis, Dialect::Valkey] {
            let parts = value.clone().split(20, 15).into_iter();
            let mut parts = parts.map(|part| restore(&dump(&part, dialect), 1 << 20).unwrap());
            let mut whole = parts.next().unwrap();
            parts.for_each(|part| assert!(whole.append(part)));
            assert_eq!((&whole, restore(&dump(&value, dialect), 1 << 20).as_ref()), (&value, Ok(&value)));
        }
    }
}

#[test]
fn the_encodings_of_old_servers_are_read() {
    let ziplist = b"\x0a\x16\x16\0\0\0\x12\0\0\0\x04\0\0\x01a\x03\xf3\x02\xfe\xfb\x03\x01b\xff";
    assert_eq!(sealed(ziplist), Ok(Value::List(texts("a 2 -5 b"))));
    assert_eq!(sealed(b"\x09\x08\x01\x01f\x01\x01v?\xff"), Ok(Value::Hash(vec![field("f", None)])));
    assert_eq!(sealed(b"\x03\x01\x01m\x031.5"), Ok(Value::Sorted(vec![(b"m".to_vec(), 1.5)])));
    assert_eq!(sealed(b"\0\xc3\x06\x0c\x01ab\xe0\x01\x01"), Ok(Value::String(b"abababababab".to_vec())));
}

#[test]
fn a_length_field_alone_allocates_nothing() {
    assert_eq!(sealed(b"\0\x81\x7f\xff\xff\xff\xff\xff\xff\xffabc"), Err(Error::Truncated));
    assert_eq!(sealed(b"\x01\x80\xff\xff\xff\xff\x01a"), Err(Error::Truncated));
    assert_eq!(sealed(b"\0\xc3\x02\x80\x7f\xff\xff\xff\0a"), Err(Error::TooLarge(1 << 20)));
}

#[test]
fn every_truncation_and_every_changed_byte_of_a_file_is_found() {
    let mut writer = Writer::new(Vec::new(), Some(Dialect::Redis)).unwrap();
    writer.library(b"code").unwrap();
    samples().iter().take(6).for_each(|value| writer.record(3, b"key", Some(5), value).unwrap());
    let file = writer.finish().unwrap();
    assert_eq!(items(&file).unwrap().len(), 7);
    for at in 0..file.len() {
        assert_eq!(items(&file[..at]).unwrap_err().cause, Error::Truncated);
        let mut changed = file.clone();
        changed[at] ^= 0x10;
        assert!(items(&changed).is_err(), "byte {at}");
    }
    assert_eq!(items(&file[..40]).unwrap_err().to_string(), "at byte 33, in key \"key\": the data is truncated");
    assert_eq!(items(b"REDIS0099").unwrap_err().cause, Error::Version(99));
}

#[test]
fn a_module_value_is_named_and_skipped() {
    let file = b"REDIS0009\x07\x01j\x81\x45\xe2\x52\x38\xdf\x91\x2c\0\x05\x02{}\0\0\x01k\x01v\xff\0\0\0\0\0\0\0\0";
    let [Item::Record(module), Item::Record(next)] = &items(file).unwrap()[..] else { panic!("two records") };
    assert_eq!(
        (&module.value, &next.key[..]),
        (&Err(Error::Module("ReJSON-RL of encoding version 0".into())), &b"k"[..])
    );
}

#[test]
fn a_json_document_is_one_string_of_its_module() {
    let json = |text: &str| Value::Json(text.into());
    let payload = crate::dump(&json("{}"), crate::Dialect::Redis);
    assert!(payload.starts_with(b"\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03\x05\x02{}\0\x08\0"));
    assert_eq!(crate::restore(&payload, 1000), Ok(json("{}")));
    assert_eq!(json(r#"{"a":1e2,"b":[0.3]}"#).difference(&json(r#"{"b":[0.30000000000000004],"a":100.0}"#)), None);
    assert!(json("[9007199254740993]").difference(&json("[9007199254740992]")).is_some());
}

#[test]
fn a_bad_or_oversized_value_fails_alone() {
    let large = [&b"\0\x01j\x80\0\x20\0\0"[..], &vec![0; 2 << 20]].concat();
    for bad in [&large[..], b"\x10\x01j\x03abc", b"\x03\x01j\x01\x01m\xfd", b"\x0f\x01j\0\x04\x07\x03\0"] {
        let with_metadata = b"\xf3\x01name\x02\x05\0\0\x01k\x01v";
        let file = [&b"REDIS0015"[..], bad, with_metadata, b"\xff\0\0\0\0\0\0\0\0"].concat();
        let [Item::Record(bad), Item::Record(next)] = &items(&file).unwrap()[..] else { panic!("two records") };
        assert_eq!((bad.value.is_err(), &next.value), (true, &Ok(Value::String(b"v".to_vec()))));
    }
}

#[test]
fn values_are_compared_by_content() {
    let samples = samples();
    for (at, value) in samples.iter().enumerate() {
        let same: Vec<usize> =
            (0..samples.len()).filter(|&other| value.difference(&samples[other]).is_none()).collect();
        assert_eq!(same, [at]);
    }
    assert_eq!(Value::Set(texts("a b")).difference(&Value::Set(texts("b a"))), None);
    let counter = |encoding: u8, body: &[u8]| Value::String([b"HYLL", &[encoding][..], &[0; 11], body].concat());
    let dense = counter(0, &[&[2][..], &[0; 12_287]].concat());
    assert_eq!(dense.difference(&counter(1, b"\x84\x7f\xfe")), None);
    assert_eq!(dense.difference(&counter(1, b"\x88\x7f\xfe")), Some("the strings differ"));
    let scored = |score| Value::Sorted(vec![(Vec::new(), score)]);
    assert_eq!(scored(0.1 + 0.2).difference(&scored(0.3)), None);
    assert!(scored(3e15).difference(&scored(3e15 + 1.0)).is_some());
}
