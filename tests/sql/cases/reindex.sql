CREATE SCHEMA shop;
CREATE TABLE shop.parents (id int PRIMARY KEY, name text, code int UNIQUE DEFERRABLE);
CREATE UNIQUE INDEX by_name ON shop.parents (lower(name)) WHERE name ~ '^[a-z]';
CREATE TABLE children (parent int REFERENCES shop.parents);
CREATE VIEW names AS SELECT name FROM shop.parents;
INSERT INTO shop.parents SELECT n, 'p' || n, n FROM generate_series(1, 500) n;
INSERT INTO children VALUES (1);
REINDEX INDEX shop.by_name;
REINDEX TABLE shop.parents;
REINDEX TABLE children;
REINDEX (VERBOSE) SCHEMA shop;
REINDEX INDEX CONCURRENTLY shop.parents_pkey;
REINDEX (CONCURRENTLY) TABLE shop.parents;
REINDEX TABLE pg_class;
SELECT id FROM shop.parents WHERE lower(name) = 'p7' AND name ~ '^[a-z]';
INSERT INTO shop.parents VALUES (501, 'p7', 501);
INSERT INTO shop.parents VALUES (501, 'q', 7);
INSERT INTO children VALUES (501);
DELETE FROM shop.parents WHERE id = 1;

-- A transaction sees its own rows in the new index, and a rollback keeps the old one.
BEGIN;
INSERT INTO shop.parents VALUES (600, 'new', 600);
REINDEX TABLE shop.parents;
SELECT name FROM shop.parents WHERE id = 600;
ROLLBACK;
SELECT name FROM shop.parents WHERE id IN (2, 600);

REINDEX INDEX missing;
REINDEX INDEX children;
REINDEX TABLE shop.by_name;
REINDEX TABLE names;
REINDEX SCHEMA missing;
REINDEX DATABASE another;
REINDEX SYSTEM another;
REINDEX (FAST) TABLE children;
REINDEX children;
