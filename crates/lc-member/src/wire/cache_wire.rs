//! The message in which a node tells the other holders of a cache table which keys its clients use.

/// The accesses to one cache table since the sender's last report. It also says that the sender is able to evict.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CacheReport {
    /// The table's name.
    #[prost(string, tag = "1")]
    pub table: String,
    /// The hashes of the keys.
    #[prost(fixed64, repeated, tag = "2")]
    pub keys: Vec<u64>,
    /// For each key, the sender's access counter.
    #[prost(bytes = "vec", tag = "3")]
    pub frequencies: Vec<u8>,
}
