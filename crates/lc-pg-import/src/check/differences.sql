-- Columns and tables whose rows would mean something else in Lightcone. The session must have the database's lc_monetary.
WITH RECURSIVE holder (oid, held) AS (
    SELECT oid, typname FROM pg_type WHERE oid IN ('money'::regtype, 'tsvector'::regtype, 'tsquery'::regtype)
UNION
    SELECT t.oid, held FROM holder h JOIN pg_type t ON h.oid IN (typbasetype, typelem)
        OR typrelid IN (SELECT attrelid FROM pg_attribute WHERE atttypid = h.oid AND attrelid >= 16384)
)
SELECT 'pg_class/' || attrelid AS id, CASE held WHEN 'money' THEN 'money' ELSE 'stems' END AS name, attname AS column
FROM pg_attribute JOIN holder ON holder.oid = atttypid
WHERE attrelid >= 16384 AND NOT attisdropped AND CASE held
    WHEN 'money' THEN scale(1::money::numeric) <> 2
    -- Version 18 has newer stemmers. Lightcone computes a generated column with its own.
    ELSE current_setting('server_version_num')::int >= 180000 AND attgenerated = '' END
UNION
SELECT 'pg_class/' || partrelid, 'hash', NULL
FROM pg_partitioned_table JOIN pg_opclass o ON o.oid = ANY (partclass)
WHERE partstrat = 'h' AND (opcintype = 'anyenum'::regtype OR current_setting('server_encoding') NOT IN ('UTF8', 'SQL_ASCII')
    AND opcintype IN ('text'::regtype, 'bpchar'::regtype, 'name'::regtype))
