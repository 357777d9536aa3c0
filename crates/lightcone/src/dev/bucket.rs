//! `lightcone dev --bucket`: the records of every node in a prefix of its own.

use clap::Args;

use super::plan::Member;
use crate::archive::store::split_prefix_url;

/// The bucket of a dev cluster.
#[derive(Args, Clone, Debug, Default)]
pub struct BucketOptions {
    /// Keep the records in this bucket, with a prefix below it for each node. Requires --bucket-key-id and
    /// --bucket-secret-file.
    #[arg(long, value_name = "s3://BUCKET/PREFIX", value_parser = url, requires_all = ["bucket_key_id", "bucket_secret_file"])]
    bucket: Option<String>,
    /// The URL of the bucket's service. Default: Amazon S3.
    #[arg(long, value_name = "URL", requires = "bucket")]
    bucket_endpoint: Option<String>,
    /// The bucket's region at that service.
    #[arg(long, value_name = "NAME", requires = "bucket")]
    bucket_region: Option<String>,
    /// The id of the bucket's access key.
    #[arg(long, value_name = "ID", requires = "bucket")]
    bucket_key_id: Option<String>,
    /// File with the secret of that key.
    #[arg(long, value_name = "FILE", requires = "bucket", value_parser = absolute)]
    bucket_secret_file: Option<String>,
}

impl BucketOptions {
    /// The section `[bucket]` of a node, or nothing.
    pub(super) fn section(&self, member: &Member) -> String {
        let Some(url) = &self.bucket else { return String::new() };
        let settings = [
            ("url", &member.directory.file_name().map(|name| format!("{url}/{}", name.display()))),
            ("endpoint", &self.bucket_endpoint),
            ("bucket_region", &self.bucket_region),
            ("access_key_id", &self.bucket_key_id),
            ("secret_access_key_file", &self.bucket_secret_file),
        ];
        let lines =
            settings.iter().filter_map(|(name, it)| Some(format!("{name} = {}\n", toml::Value::from(it.as_deref()?))));
        format!("\n[bucket]\n{}", lines.collect::<String>())
    }
}

fn url(text: &str) -> Result<String, &'static str> {
    split_prefix_url(text).map(|_| text.trim_end_matches('/').to_owned()).ok_or("must be s3://BUCKET/PREFIX")
}

fn absolute(text: &str) -> std::io::Result<String> {
    Ok(std::path::absolute(text)?.display().to_string())
}
