//! Seeds of an editor's messages, in the encoding of Yjs.

use crate::Seed;

pub fn seeds() -> Vec<Seed> {
    let input = |messages: &[&[u8]]| -> Vec<u8> {
        let framed = |body: &&[u8]| [&[body.len() as u8 + 3, 0, 2, body.len() as u8], *body].concat();
        messages.iter().flat_map(framed).collect()
    };
    let (text, nested) = (input(&[INSERT, INSERT_BETWEEN, DELETE]), input(&[NESTED]));
    let edits = |seed: &[u8]| lc_docs::testing::replay(lc_fuzz::documents::messages(seed));
    assert_eq!((edits(&text), edits(&nested)), (3, 1));
    vec![("documents", "text", text), ("documents", "nested", nested), ("documents", "others", OTHERS.to_vec())]
}

/// Client 1 inserts "abc" into the text `t`.
const INSERT: &[u8] = b"\x01\x01\x01\x00\x04\x01\x01t\x03abc\x00";
/// Client 2 inserts "x" after the "a".
const INSERT_BETWEEN: &[u8] = b"\x01\x01\x02\x00\xc4\x01\x00\x01\x01\x01x\x00";
const DELETE: &[u8] = b"\x00\x01\x01\x01\x01\x02";
/// Client 3 sets `k` of the map `m` to an array with a number and a string.
const NESTED: &[u8] = b"\x01\x02\x03\x00\x27\x01\x01m\x01k\x00\x08\x00\x03\x00\x02\x7d\x05\x77\x01s\x00";
/// A request with a state vector, an awareness state, and a query for all states.
const OTHERS: &[u8] = b"\x06\x00\x00\x03\x01\x01\x02\x08\x01\x06\x01\x07\x01\x02{}\x01\x03";
