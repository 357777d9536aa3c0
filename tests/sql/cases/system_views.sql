-- The system views and functions that are written in SQL.
CREATE DOMAIN price AS numeric(8, 2) CONSTRAINT positive CHECK (VALUE > 0);
CREATE TYPE address AS (street varchar(20), numbers int[], since timestamp(3), stay interval day);
CREATE FUNCTION twice(n int, tags text[] DEFAULT '{}') RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 2 * n';
CREATE TABLE items (id serial PRIMARY KEY, cost price, n int CONSTRAINT small CHECK (twice(n) < 9), m int GENERATED ALWAYS AS (n + 1) STORED, tags text[]);
CREATE TABLE orders (item int REFERENCES items, note text);
CREATE VIEW doubled AS SELECT id, twice(n) FROM items;
CREATE TRIGGER skip BEFORE UPDATE OF note ON orders FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
SELECT udt_name, attribute_name, ordinal_position, data_type, character_maximum_length, character_octet_length, datetime_precision,
    interval_type, attribute_udt_name FROM information_schema.attributes WHERE udt_catalog = current_database();
SELECT user_defined_type_name, user_defined_type_category FROM information_schema.user_defined_types;
SELECT table_name, column_name, dependent_column FROM information_schema.column_column_usage;
SELECT domain_name, table_name, column_name FROM information_schema.column_domain_usage WHERE table_schema = 'public';
SELECT udt_name, table_name, column_name FROM information_schema.column_udt_usage WHERE table_schema = 'public';
SELECT constraint_name, domain_name, is_deferrable FROM information_schema.domain_constraints WHERE domain_schema = 'public';
SELECT udt_name, domain_name FROM information_schema.domain_udt_usage WHERE domain_schema = 'public';
SELECT table_name, constraint_name FROM information_schema.constraint_table_usage WHERE table_schema = 'public';
SELECT constraint_name FROM information_schema.check_constraint_routine_usage;
SELECT c.column_name, e.data_type, e.udt_name FROM information_schema.columns c JOIN information_schema.element_types e
    ON (c.table_catalog, c.table_schema, c.table_name, 'TABLE', c.dtd_identifier)
        = (e.object_catalog, e.object_schema, e.object_name, e.object_type, e.collection_type_identifier) WHERE table_schema = 'public';
SELECT object_type, collection_type_identifier, data_type FROM information_schema.element_types WHERE object_schema = 'public';
SELECT trigger_name, event_object_table, event_object_column FROM information_schema.triggered_update_columns;
SELECT view_name, table_name FROM information_schema.view_table_usage WHERE view_schema = 'public';
SELECT view_name, table_name, column_name FROM information_schema.view_column_usage WHERE view_schema = 'public';
SELECT table_name FROM information_schema.view_routine_usage WHERE table_schema = 'public';
SELECT grantee, column_name, privilege_type FROM information_schema.column_privileges WHERE table_name = 'orders';
SELECT grantee, routine_name, privilege_type, is_grantable FROM information_schema.routine_privileges WHERE routine_schema = 'public';
SELECT grantee, object_name, object_type, is_grantable FROM information_schema.usage_privileges WHERE object_name = 'price';
SELECT grantee, udt_name FROM information_schema.udt_privileges WHERE udt_schema = 'public';
SELECT catalog_name = current_database(), 'a'::information_schema.sql_identifier::text FROM information_schema.information_schema_catalog_name;
SELECT rolname, rolsuper FROM pg_authid WHERE rolname = current_user;
SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid();
SELECT * FROM pg_timezone_abbrevs WHERE abbrev IN ('UTC', 'JST');
SELECT 'money'::regtype::oid, 3910::regtype::text, format_type(1563, NULL);
SELECT typname, rngsubtype FROM pg_type JOIN pg_range ON rngtypid = oid;
-- refused
SELECT NULL::xml;

SELECT grantee = 0, privilege_type, is_grantable FROM aclexplode(acldefault('d', current_user::text::regrole));
SELECT pg_describe_object(classid, objid, objsubid), pg_describe_object(refclassid, refobjid, refobjsubid)
    FROM pg_depend WHERE refobjid = 'twice'::regproc;
SELECT * FROM pg_identify_object('pg_class'::regclass, 'items'::regclass, 2);
SELECT oidvectortypes(proargtypes), pg_get_function_arg_default(oid, 2) FROM pg_proc WHERE proname = 'twice';
SELECT pg_column_is_updatable('doubled', 1::int2, false), pg_column_is_updatable('doubled', 2::int2, false);
SELECT information_schema._pg_numeric_precision(1700, 524294), information_schema._pg_numeric_scale(1700, 524294),
    information_schema._pg_index_position('items_pkey'::regclass, 1::int2), pg_get_replica_identity_index('items');
SELECT * FROM pg_sequence_parameters('items_id_seq'::regclass);
SELECT has_type_privilege('price', 'USAGE'), has_language_privilege('plpgsql', 'USAGE'), pg_sleep_for('1 ms');
SELECT pg_size_bytes('1.5 GB'), pg_size_bytes('12'), unistr('d\0061t\+000061 \\ \u00e4'), set_bit('\x00'::bytea, 3, 1), 'a' ~<~ 'B';
SELECT pg_size_bytes('1 byte');
SELECT unistr('\12');
SELECT txid_current_if_assigned();

INSERT INTO orders VALUES (NULL, 'a');
UPDATE orders SET note = 'a';
UPDATE orders SET note = 'b';
SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgname = 'skip';

BEGIN;
DECLARE open SCROLL CURSOR WITH HOLD FOR SELECT 1;
SELECT name, is_holdable, is_binary, is_scrollable FROM pg_cursors;
ROLLBACK;
SELECT name FROM pg_cursors;

SET log_statement = 'none';
SET vacuum_freeze_min_age = 7;
SHOW vacuum_freeze_min_age;
SET shared_buffers = 100;
-- refused
SET array_nulls = off;
