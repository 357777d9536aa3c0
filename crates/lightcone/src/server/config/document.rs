//! Changes single settings in the text of a node.toml, and keeps its other lines and comments.

use std::ops::Range;
use std::path::{Path, PathBuf};

use toml::{Table, Value};

use super::Error;
use super::reading::parse_table;

/// The text of a configuration. The section `""` is the top of the file.
pub struct Document {
    path: PathBuf,
    lines: Vec<String>,
    /// What the lines must mean after the changes.
    table: Table,
    is_changed: bool,
}

impl Document {
    /// `path` is for messages.
    pub fn parse(path: &Path, text: &str) -> Result<Document, Error> {
        let lines = text.lines().map(str::to_owned).collect();
        Ok(Document { path: path.to_owned(), lines, table: parse_table(path, text)?, is_changed: false })
    }

    /// A setting as it is written.
    pub fn get(&self, section: &str, key: &str) -> Option<&Value> {
        if section.is_empty() { self.table.get(key) } else { self.table.get(section)?.get(key) }
    }

    /// Whether a setting is this text.
    pub fn has(&self, section: &str, key: &str, text: &str) -> bool {
        self.get(section, key).and_then(Value::as_str) == Some(text)
    }

    /// Whether a setting differs from the parsed text.
    pub fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// Replaces a setting, or adds it to the end of its section.
    pub fn set(&mut self, section: &str, key: &str, value: impl Into<Value>) {
        let value = value.into();
        if self.get(section, key) == Some(&value) {
            return;
        }
        let range = self.range(section).unwrap_or_else(|| {
            self.lines.extend([String::new(), format!("[{section}]")]);
            self.lines.len()..self.lines.len()
        });
        let line = format!("{key} = {value}");
        match self.find(range.clone(), key) {
            Some(at) => self.lines[at] = line,
            None => {
                let last = range.clone().rfind(|at| !code(&self.lines[*at]).is_empty());
                self.lines.insert(last.map_or(range.start, |at| at + 1), line);
            }
        }
        if let Some(settings) = self.settings(section) {
            settings.insert(key.to_owned(), value);
        }
    }

    /// Adds a setting, unless the file has it.
    pub fn set_if_absent(&mut self, section: &str, key: &str, text: &str) {
        if self.get(section, key).is_none() {
            self.set(section, key, text);
        }
    }

    /// Removes a setting, if the file has it.
    pub fn remove(&mut self, section: &str, key: &str) {
        if self.get(section, key).is_none() {
            return;
        }
        if let Some(at) = self.range(section).and_then(|range| self.find(range, key)) {
            self.lines.remove(at);
        }
        if let Some(settings) = self.settings(section) {
            settings.remove(key);
        }
    }

    /// The changed text. Fails if a changed setting was written in another form than `key = value` below `[section]`.
    pub fn text(&self) -> Result<String, Error> {
        let text = self.lines.join("\n") + "\n";
        if text.parse::<Table>().is_ok_and(|table| is_same(&table, &self.table)) {
            return Ok(text);
        }
        Err(Error::Uneditable { file: self.path.clone() })
    }

    /// A section's settings, for changing them.
    fn settings(&mut self, section: &str) -> Option<&mut Table> {
        self.is_changed = true;
        match section {
            "" => Some(&mut self.table),
            _ => self.table.entry(section).or_insert_with(|| Table::new().into()).as_table_mut(),
        }
    }

    /// The lines below a section's header.
    fn range(&self, section: &str) -> Option<Range<usize>> {
        let start = match section {
            "" => 0,
            _ => self.lines.iter().position(|line| code(line) == format!("[{section}]"))? + 1,
        };
        let length = self.lines[start..].iter().take_while(|line| !code(line).starts_with('[')).count();
        Some(start..start + length)
    }

    fn find(&self, mut range: Range<usize>, key: &str) -> Option<usize> {
        range.find(|at| code(&self.lines[*at]).split_once('=').is_some_and(|(name, _)| name.trim() == key))
    }
}

/// Like `==`, except that `nan` equals itself.
fn is_same(one: &Table, other: &Table) -> bool {
    let is_in_other = |(key, value): (&String, &Value)| match (value, other.get(key)) {
        (Value::Table(one), Some(Value::Table(other))) => is_same(one, other),
        (Value::Float(one), Some(Value::Float(other))) if one.is_nan() => other.is_nan(),
        (value, found) => found == Some(value),
    };
    one.len() == other.len() && one.iter().all(is_in_other)
}

fn code(line: &str) -> &str {
    line.split('#').next().unwrap_or_default().trim()
}

#[cfg(test)]
mod tests {
    use super::Document;

    fn document(text: &str) -> Document {
        Document::parse("node.toml".as_ref(), text).expect("TOML")
    }

    #[test]
    fn changes_keep_comments_and_the_settings_of_other_sections() {
        let mut file =
            document("# mine\na = 1\nb = 2\n\n# links\n[link] # UDP\nlisten = 'x'\n\n[resp]\n# listen = 1\nlisten='y'");
        file.set("resp", "listen", "z");
        file.set("", "c", true);
        file.set("link", "listen", "x");
        file.set_if_absent("link", "listen", "other");
        file.set_if_absent("sql", "listen", "s");
        file.remove("", "a");
        file.remove("http", "listen");
        assert_eq!(
            file.text().expect("editable"),
            "# mine\nb = 2\nc = true\n\n# links\n[link] # UDP\nlisten = 'x'\n\n[resp]\n# listen = 1\nlisten = \"z\"\n\n\
             [sql]\nlisten = \"s\"\n"
        );
    }

    #[test]
    fn a_setting_in_another_form_is_refused_instead_of_damaged() {
        for text in ["resp = { listen = 'y' }", "resp.listen = 'y'", "[resp]\n\"listen\" = 'y'"] {
            let (mut set, mut removed) = (document(text), document(text));
            set.set("resp", "listen", "z");
            removed.remove("resp", "listen");
            assert!(set.text().is_err() && removed.text().is_err(), "{text}");
        }
    }
}
