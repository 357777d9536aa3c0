//! The character encodings of clients and files. The server itself has only UTF-8.
