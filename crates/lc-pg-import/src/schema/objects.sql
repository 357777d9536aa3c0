-- The objects of a database other than its tables, each with the statement that creates it, for PostgreSQL 13 and later.
-- The search path must be empty, so that all names are qualified.
WITH own_class AS (
    SELECT c.*, nspname || '.' || relname AS name, c.oid::regclass::text AS ident,
        (SELECT count(*) FROM pg_partition_ancestors(c.oid)) AS depth
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE c.oid >= 16384 AND nspname !~ '^pg_' AND nspname <> 'information_schema' AND NOT EXISTS (
        SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
), own_schema AS (
    SELECT oid, nspname FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname <> 'information_schema'
), own_type AS (
    SELECT t.*, nspname || '.' || typname AS name, format_type(t.oid, NULL) AS ident
    FROM pg_type t JOIN own_schema n ON n.oid = typnamespace
), sequence AS (
    SELECT c.*, d.deptype, d.refobjid, attname, attidentity, format_type(seqtypid, NULL) AS type,
        format('START WITH %s INCREMENT BY %s MINVALUE %s MAXVALUE %s CACHE %s%s',
            seqstart, seqincrement, seqmin, seqmax, seqcache, CASE WHEN seqcycle THEN ' CYCLE' END) AS options
    FROM own_class c JOIN pg_sequence ON seqrelid = c.oid
        LEFT JOIN pg_depend d ON classid = 'pg_class'::regclass AND objid = c.oid AND refclassid = classid AND deptype IN ('a', 'i')
        LEFT JOIN pg_attribute ON attrelid = refobjid AND attnum = refobjsubid
), object (catalog, oid, kind, name, sql, relation, depth) AS (
    SELECT 'pg_namespace', oid, 'schema', nspname::text COLLATE "C", format('CREATE SCHEMA IF NOT EXISTS %I', nspname) COLLATE "C", NULL::oid, 0::int8
    FROM own_schema
UNION ALL
    SELECT 'pg_extension', oid, 'extension', extname, format('CREATE EXTENSION IF NOT EXISTS %I WITH SCHEMA %s', extname, extnamespace::regnamespace), NULL, 0
    FROM pg_extension WHERE extname <> 'plpgsql'
UNION ALL
    SELECT 'pg_collation', c.oid, 'collation', nspname || '.' || collname,
        format('CREATE COLLATION %I.%I (provider = %s, locale = %L, deterministic = %s%s)', nspname, collname,
            CASE collprovider WHEN 'i' THEN 'icu' ELSE 'libc' END, coalesce(j->>'colllocale', j->>'colliculocale', j->>'collcollate'),
            collisdeterministic::text, ', rules = ' || quote_literal(j->>'collicurules')), NULL, 0
    FROM pg_collation c JOIN own_schema n ON n.oid = collnamespace, to_jsonb(c) j
UNION ALL
    SELECT 'pg_type', t.oid, 'type', name, CASE typtype
        WHEN 'e' THEN format('CREATE TYPE %s AS ENUM (%s)', ident,
            (SELECT string_agg(quote_literal(enumlabel), ', ' ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid))
        WHEN 'c' THEN format('CREATE TYPE %s AS (%s)', ident,
            (SELECT string_agg(format('%I %s%s', attname, format_type(atttypid, atttypmod),
                    ' COLLATE ' || nullif(attcollation, a.typcollation)::regcollation), ', ' ORDER BY attnum)
                FROM pg_attribute JOIN pg_type a ON a.oid = atttypid WHERE attrelid = t.typrelid AND NOT attisdropped))
        WHEN 'd' THEN format('CREATE DOMAIN %s AS %s%s%s%s', ident, format_type(typbasetype, typtypmod),
            ' COLLATE ' || nullif(typcollation, (SELECT b.typcollation FROM pg_type b WHERE b.oid = t.typbasetype))::regcollation,
            ' DEFAULT ' || pg_get_expr(typdefaultbin, 0), CASE WHEN typnotnull THEN ' NOT NULL' END)
        END, NULL, 0
    FROM own_type t
    WHERE NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_type'::regclass AND objid = t.oid AND deptype = 'i')
UNION ALL
    SELECT 'pg_constraint', k.oid, CASE WHEN convalidated THEN 'domain constraint' ELSE 'check' END, name || '.' || conname,
        format('ALTER DOMAIN %s ADD CONSTRAINT %I %s', ident, conname, pg_get_constraintdef(k.oid)), NULL, 0
    FROM pg_constraint k JOIN own_type t ON t.oid = contypid
    WHERE contype = 'c' AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_type'::regclass AND objid = t.oid AND deptype = 'e')
UNION ALL
    SELECT 'pg_proc', p.oid, CASE prokind WHEN 'a' THEN 'aggregate' ELSE 'function' END, nspname || '.' || proname, CASE
        WHEN prokind <> 'a' THEN pg_get_functiondef(p.oid)
        WHEN aggkind = 'n' THEN format('CREATE AGGREGATE %I.%I (%s) (SFUNC = %s, STYPE = %s%s%s%s)', nspname, proname,
            coalesce(nullif(pg_get_function_arguments(p.oid), ''), '*'), aggtransfn, format_type(aggtranstype, NULL),
            ', FINALFUNC = ' || nullif(aggfinalfn::oid, 0)::regproc, CASE WHEN aggfinalextra THEN ', FINALFUNC_EXTRA' END,
            ', INITCOND = ' || quote_literal(agginitval))
        END, NULL, 0
    FROM pg_proc p JOIN own_schema n ON n.oid = pronamespace LEFT JOIN pg_aggregate ON aggfnoid = p.oid
    WHERE NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_proc'::regclass AND objid = p.oid AND deptype IN ('i', 'e'))
UNION ALL
    SELECT 'pg_class', oid, 'sequence', name, CASE
        WHEN deptype = 'i' THEN format('ALTER TABLE %s ALTER %I ADD GENERATED %s AS IDENTITY (SEQUENCE NAME %s %s)', refobjid::regclass, attname,
            CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END, ident, options)
        ELSE format('CREATE SEQUENCE %s AS %s %s', ident, type, options) END, NULL, 0
    FROM sequence
UNION ALL
    SELECT 'sequence owner', oid, 'sequence owner', name, format('ALTER SEQUENCE %s OWNED BY %s.%I', ident, refobjid::regclass, attname), oid, 0
    FROM sequence WHERE deptype = 'a'
UNION ALL
    SELECT 'pg_attrdef', d.oid, 'default', name || '.' || attname || '.default',
        format('ALTER TABLE %s%s ALTER %I SET DEFAULT %s', CASE WHEN relkind = 'p' THEN 'ONLY ' END, ident, attname, pg_get_expr(adbin, adrelid)), c.oid, 0
    FROM pg_attrdef d JOIN own_class c ON c.oid = adrelid JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum
    WHERE attgenerated = ''
UNION ALL
    SELECT 'partition', oid, 'partition', name,
        format('ALTER TABLE %s ATTACH PARTITION %s %s', inhparent::regclass, ident, pg_get_expr(relpartbound, oid)), oid, depth
    FROM own_class JOIN pg_inherits ON inhrelid = oid WHERE relispartition AND relkind IN ('r', 'p')
UNION ALL
    SELECT 'inheritance', oid, 'inheritance', name || '.inheritance', NULL, oid, 0
    FROM own_class WHERE NOT relispartition AND oid IN (SELECT inhrelid FROM pg_inherits)
UNION ALL
    -- A parent's key or index adopts those of its partitions, which thus keep their names.
    SELECT 'pg_constraint', k.oid, CASE contype WHEN 'c' THEN 'check' WHEN 'f' THEN 'foreign key' ELSE 'key' END, name || '.' || conname,
        format('ALTER TABLE %s ADD CONSTRAINT %I %s', ident, conname,
            regexp_replace(pg_get_constraintdef(k.oid), ' NO INHERIT( NOT VALID)?$', '\1')), c.oid, depth
    FROM pg_constraint k JOIN own_class c ON c.oid = conrelid
    WHERE contype IN ('p', 'u', 'x') OR contype = 'c' AND (coninhcount = 0 OR NOT relispartition) OR contype = 'f' AND conparentid = 0
UNION ALL
    SELECT 'pg_class', i.oid, 'index', i.name, replace(pg_get_indexdef(i.oid), ' ON ONLY ' || c.ident, ' ON ' || c.ident), c.oid, c.depth
    FROM pg_index JOIN own_class i ON i.oid = indexrelid JOIN own_class c ON c.oid = indrelid
    WHERE indisvalid AND NOT EXISTS (
        SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = i.oid AND deptype = 'i')
UNION ALL
    SELECT 'pg_class', oid, 'view', name,
        format('CREATE VIEW %s%s AS %s', ident, ' WITH (' || array_to_string(reloptions, ', ') || ')', rtrim(pg_get_viewdef(oid), ';')), NULL, 0
    FROM own_class WHERE relkind = 'v'
UNION ALL
    SELECT 'pg_class', oid, 'materialized view', name,
        format('CREATE MATERIALIZED VIEW %s AS %s WITH NO DATA', ident, rtrim(pg_get_viewdef(oid), ';')), NULL, 0
    FROM own_class WHERE relkind = 'm'
UNION ALL
    SELECT 'refresh', oid, 'refresh', name, CASE WHEN relispopulated THEN 'REFRESH MATERIALIZED VIEW ' || ident ELSE '' END, oid, 0
    FROM own_class WHERE relkind = 'm'
UNION ALL
    SELECT 'pg_trigger', t.oid, 'trigger', name || '.' || tgname, pg_get_triggerdef(t.oid), c.oid, 0
    FROM pg_trigger t JOIN own_class c ON c.oid = tgrelid WHERE NOT tgisinternal AND tgparentid = 0
UNION ALL
    SELECT 'trigger mode', t.oid, 'trigger mode', name || '.' || tgname, format('ALTER TABLE %s %s TRIGGER %I', ident,
        CASE tgenabled WHEN 'D' THEN 'DISABLE' WHEN 'A' THEN 'ENABLE ALWAYS' ELSE 'ENABLE REPLICA' END, tgname), c.oid, 0
    FROM pg_trigger t JOIN own_class c ON c.oid = tgrelid WHERE tgconstraint = 0 AND tgenabled <> 'O' OR NOT tgisinternal AND tgenabled <> 'O'
UNION ALL
    SELECT 'pg_policy', p.oid, 'policy', name || '.' || polname, format('CREATE POLICY %I ON %s AS %s FOR %s%s%s', polname, ident,
        CASE WHEN polpermissive THEN 'PERMISSIVE' ELSE 'RESTRICTIVE' END,
        CASE polcmd WHEN 'r' THEN 'SELECT' WHEN 'a' THEN 'INSERT' WHEN 'w' THEN 'UPDATE' WHEN 'd' THEN 'DELETE' ELSE 'ALL' END,
        ' USING (' || pg_get_expr(polqual, polrelid) || ')', ' WITH CHECK (' || pg_get_expr(polwithcheck, polrelid) || ')'), c.oid, 0
    FROM pg_policy p JOIN own_class c ON c.oid = polrelid
UNION ALL
    SELECT 'row security', oid, 'row security', name || '.row_security', format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY%s', ident,
        CASE WHEN relforcerowsecurity THEN ', FORCE ROW LEVEL SECURITY' END), oid, 0
    FROM own_class WHERE relrowsecurity
UNION ALL
    SELECT 'pg_class', oid, 'foreign table', name, NULL, NULL, 0 FROM own_class WHERE relkind = 'f'
UNION ALL
    SELECT 'pg_rewrite', r.oid, 'rule', name || '.' || rulename, NULL, c.oid, 0
    FROM pg_rewrite r JOIN own_class c ON c.oid = ev_class WHERE rulename <> '_RETURN'
UNION ALL
    SELECT 'pg_largeobject', 0, 'large objects', 'pg_largeobject', NULL, NULL, 0 WHERE EXISTS (SELECT FROM pg_largeobject_metadata)
UNION ALL
    SELECT other.tableoid::regclass::text, other.oid, 'other', o.type || ' ' || o.identity, NULL, NULL, 0
    FROM (SELECT tableoid, oid FROM pg_operator UNION ALL SELECT tableoid, oid FROM pg_opclass UNION ALL SELECT tableoid, oid FROM pg_cast
        UNION ALL SELECT tableoid, oid FROM pg_conversion UNION ALL SELECT tableoid, oid FROM pg_event_trigger
        UNION ALL SELECT tableoid, oid FROM pg_ts_config UNION ALL SELECT tableoid, oid FROM pg_ts_dict
        UNION ALL SELECT tableoid, oid FROM pg_foreign_server UNION ALL SELECT tableoid, oid FROM pg_language) other,
        pg_identify_object(other.tableoid, other.oid, 0) o
    WHERE other.oid >= 16384 AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = other.tableoid AND objid = other.oid AND deptype = 'i')
)
SELECT catalog || '/' || oid AS id, kind, name, sql, 'pg_class/' || relation AS relation, depth
FROM object
WHERE NOT EXISTS (SELECT FROM pg_depend WHERE objid = object.oid AND deptype = 'e' AND classid::regclass::text = catalog)
    -- What an import has left.
    AND name <> 'lightcone_import' AND name !~ '(^|\.)lightcone_import_[0-9a-f]{16}'
