-- Objects of one name in several schemas, and the dependents that only a lookup finds.
CREATE SCHEMA a;
CREATE SCHEMA b;
CREATE TABLE a.t (x int PRIMARY KEY CONSTRAINT positive CHECK (x > 0));
CREATE TABLE b.t (y text, z int);
CREATE TABLE b.columns (own int);
SELECT column_name FROM information_schema.columns WHERE table_schema = 'b' AND table_name = 't';
SELECT table_schema, column_name FROM information_schema.columns WHERE table_name = 't';
SELECT column_name FROM information_schema.columns WHERE table_schema = 'missing' AND table_name = 't';
SELECT table_schema, column_name FROM information_schema.columns WHERE table_schema IN ('a', 'b') AND table_name = 't';
SELECT count(*) FROM information_schema.tables WHERE table_schema = 'information_schema' AND table_name = 'columns';
SELECT n, (SELECT count(*) FROM information_schema.columns WHERE table_schema = n AND table_name = 't') FROM unnest(ARRAY['a', 'b', NULL]::name[]) n;
SELECT indexname FROM pg_indexes WHERE schemaname = 'a' AND tablename = 't';
SELECT schemaname FROM pg_tables WHERE schemaname = 'b' AND tablename IN ('t', 'columns');
CREATE TABLE a.u (x int CONSTRAINT v_x_check CHECK (x > 0));
CREATE TABLE a.v (x int CHECK (x > 0));
CREATE TABLE b.v (x int CHECK (x > 0));
SELECT conrelid::regclass::text, conname FROM pg_constraint WHERE conname LIKE 'v\_x%';
CREATE DOMAIN inner_domain AS int;
CREATE TYPE pair AS (n inner_domain);
CREATE DOMAIN outer_domain AS inner_domain;
CREATE TABLE nested (n outer_domain);
INSERT INTO nested VALUES (-1);
DO $$
BEGIN
    ALTER DOMAIN inner_domain ADD CHECK (VALUE > 0);
    RAISE 'the nested value was not checked';
EXCEPTION WHEN check_violation THEN
END $$;
CREATE TABLE uses_index (r regclass DEFAULT 'a.t_pkey');
DROP TABLE a.t;
DROP TABLE a.t CASCADE;
SELECT column_default FROM information_schema.columns WHERE table_name = 'uses_index';
