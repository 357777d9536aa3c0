-- The place of pg_temp in search_path.
CREATE TABLE spots (kind text);
INSERT INTO spots VALUES ('permanent');
SET search_path = missing, pg_temp, public;
CREATE TABLE spots (id serial, kind text);
INSERT INTO spots (kind) VALUES ('temporary');
SELECT kind FROM spots;
SELECT relpersistence FROM pg_class WHERE oid = 'spots'::regclass;
SET search_path = public, pg_temp;
SELECT kind FROM spots;
SELECT kind FROM pg_temp.spots;
SELECT cardinality(current_schemas(false)), current_schema;
CREATE TABLE doomed (kind text);
CREATE TEMP TABLE doomed (n int);
DROP TABLE doomed;
TABLE doomed;
BEGIN;
SET LOCAL search_path = public;
SELECT kind FROM spots;
COMMIT;
SELECT kind FROM spots;
RESET search_path;
SELECT kind, cardinality(current_schemas(false)) FROM spots;

-- A read-only transaction can change temporary tables and sequences.
BEGIN READ ONLY;
SELECT nextval('spots_id_seq');
COPY spots (kind) FROM STDIN;
copied
\.
COMMIT;
TABLE spots;
BEGIN READ ONLY;
COPY public.spots FROM STDIN;
\.
ROLLBACK;
BEGIN READ ONLY;
TRUNCATE spots;
ROLLBACK;
