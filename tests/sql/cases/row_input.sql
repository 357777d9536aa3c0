-- Text and JSON that become rows or domains follow the rules of an assignment.
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE DOMAIN code AS varchar(3);
CREATE DOMAIN required AS int NOT NULL;
CREATE TABLE payees (id positive, account varchar(5), flags bit(2), codes varchar(2)[]);
CREATE TYPE order_line AS (payee payees, n int);
INSERT INTO payees SELECT * FROM jsonb_populate_recordset(NULL::payees, '[{"id": 1, "account": "123456"}]');
SELECT * FROM json_populate_record(NULL::payees, '{"account": "12345  "}');
SELECT json_populate_record(NULL::payees, '{"flags": "101"}');
SELECT jsonb_populate_record(NULL::payees, '{"codes": ["abc"]}');
SELECT jsonb_populate_record(NULL::payees, '{"id": 0}');
SELECT jsonb_populate_record(NULL::order_line, '{"payee": {"account": "123456"}}');
SELECT jsonb_populate_record(NULL::order_line, '{"payee": "(1,123456,,)"}');
SELECT json_populate_record(ROW(ROW(1, 'a', NULL, NULL), 2)::order_line, '{"payee": {"account": "b"}}');
SELECT * FROM json_to_record('{"a": -1}') AS x(a positive);
SELECT * FROM json_to_record('{"a": 1, "b": "abc"}') AS x(a positive, b code);
SELECT * FROM jsonb_to_recordset('[{"a": "abcd"}]') AS x(a code);
SELECT * FROM jsonb_to_record('{"a": ["abcd"]}') AS x(a code[]);
SELECT * FROM jsonb_to_record('{}') AS x(a required);
SELECT * FROM jsonb_to_record('{"a": {"account": "123456"}}') AS x(a payees);
SELECT length(text::payees::text) FROM (VALUES ('(1,123456,,)')) given (text);
SELECT length(text::payees[]::text) FROM (VALUES ('{"(1,123456,,)"}')) given (text);
SELECT length(text::code[]::text) FROM (VALUES ('{abcd}')) given (text);
-- Explicit casts of single values still cut.
SELECT 'abcd'::code, '{abcd}'::varchar(3)[], ARRAY['abcd']::code[]::text, ROW(1, '123456', NULL, NULL)::payees;

-- DEFAULT NULL overrides the default of a domain.
CREATE DOMAIN level AS int DEFAULT 7;
CREATE TABLE levels (a level, b level DEFAULT NULL, c level);
ALTER TABLE levels ALTER c SET DEFAULT NULL;
INSERT INTO levels DEFAULT VALUES RETURNING *;
ALTER TABLE levels ALTER c DROP DEFAULT;
INSERT INTO levels DEFAULT VALUES RETURNING *;

-- A column can be selected like a function.
CREATE TABLE people (name text, age int);
INSERT INTO people VALUES ('Ada', 36);
SELECT name(people), name(p), length(name(p)) FROM people, people p;

-- A view keeps the columns that a function's row type had.
CREATE FUNCTION everybody() RETURNS SETOF people LANGUAGE sql AS 'SELECT * FROM people';
CREATE VIEW numbered AS SELECT * FROM ROWS FROM (everybody(), generate_series(5, 5)) WITH ORDINALITY AS x(a, b, c, d);
CREATE VIEW plain AS SELECT * FROM ROWS FROM (everybody(), generate_series(5, 5));
ALTER TABLE people ADD COLUMN height int DEFAULT 170;
SELECT * FROM numbered;
SELECT * FROM plain;

-- SET DEFAULT uses the defaults of the table that has the constraint.
CREATE TABLE owners (id int PRIMARY KEY);
CREATE TABLE pets (kind int, owner int DEFAULT 1 REFERENCES owners ON UPDATE SET DEFAULT ON DELETE SET DEFAULT) PARTITION BY LIST (kind);
CREATE TABLE cats PARTITION OF pets (owner DEFAULT 2) FOR VALUES IN (1);
INSERT INTO owners VALUES (1), (2), (3), (4);
INSERT INTO pets VALUES (1, 3), (1, 4);
UPDATE owners SET id = 5 WHERE id = 3;
DELETE FROM owners WHERE id = 4;
SELECT * FROM pets;

CREATE DOMAIN large_line AS order_line CHECK ((VALUE).n > 9);
SELECT json_populate_record(NULL::large_line, '{"n": 1}');
SELECT n FROM jsonb_populate_recordset(NULL::large_line, '[{"n": 10}, {"n": 11}]');
SELECT n FROM jsonb_populate_recordset(NULL::large_line, '[{"n": 10}, {"n": 1}]');
CREATE EXTENSION hstore;
SELECT populate_record(NULL::payees, 'account => 123456');
SELECT * FROM populate_record(NULL::payees, 'id => 0');
SELECT * FROM populate_record(NULL::payees, 'id => 1, account => "12345  "');
SELECT ROW(1, 'a', NULL, NULL)::payees #= 'account => 123456';
SELECT ROW(1, 'a', NULL, NULL)::payees #= 'account => b';
-- A date that begins with its year.
SET DateStyle = 'ISO, YMD';
SELECT '01-Feb-03'::date, '01 Feb 03'::date, 'Feb 01 03'::date, '03-Feb-2001'::date, 'Feb 3 2001'::date, '2001-Feb-03'::date;
SET DateStyle = 'ISO, DMY';
SELECT '01-Feb-03'::date, 'Feb 01 03'::date;
