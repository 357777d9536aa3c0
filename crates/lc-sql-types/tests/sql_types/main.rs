//! Properties of the encodings and the functions. The scripts in `tests/sql/cases` compare results with PostgreSQL.

mod encodings;
mod functions;
mod samples;
