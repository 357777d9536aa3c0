//! A document as JSON. Updates do not say which type a top-level name has, so it is inferred from the content.

use serde_json::{Value, json};
use yrs::types::ToJson;
use yrs::{Array, ArrayRef, Doc, GetString, Map, MapRef, Out, ReadTxn, TextRef, Transact, XmlFragmentRef};

/// An object with a member for each top-level name, as text. Texts and XML become strings.
pub(crate) fn to_json(doc: &Doc) -> String {
    let txn = doc.transact();
    let members = txn.root_refs().filter_map(|(name, root)| {
        let Out::UndefinedRef(branch) = root else { return None };
        let (text, map, array) = (TextRef::from(branch).get_string(&txn), MapRef::from(branch), ArrayRef::from(branch));
        let value = match () {
            () if !text.is_empty() => json!(text),
            () if map.len(&txn) > 0 => json!(map.to_json(&txn)),
            () => match array.get(&txn, 0) {
                None => Value::Null,
                Some(Out::YXmlElement(_) | Out::YXmlText(_)) => json!(XmlFragmentRef::from(branch).get_string(&txn)),
                Some(_) => json!(array.to_json(&txn)),
            },
        };
        Some((name.to_owned(), value))
    });
    Value::Object(members.collect()).to_string()
}
