-- The objects that test_catalog.py inspects. The recorded statements use the first four.
CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy');
CREATE TABLE customer (
    id serial PRIMARY KEY, name varchar(40) NOT NULL UNIQUE DEFAULT 'it''s', m mood DEFAULT 'ok', gone int,
    tags text[] DEFAULT '{}', created timestamptz(3) NOT NULL DEFAULT now(), referrer int REFERENCES customer
);
CREATE TABLE orders (
    id bigint GENERATED ALWAYS AS IDENTITY (START 10 INCREMENT 5) PRIMARY KEY,
    customer int NOT NULL REFERENCES customer ON DELETE CASCADE ON UPDATE SET NULL DEFERRABLE INITIALLY DEFERRED,
    total numeric(10, 2) DEFAULT 0 CHECK (total >= 0), tax numeric GENERATED ALWAYS AS (total * 0.2) STORED,
    state varchar(10) CHECK (state IN ('new', 'paid')), "Note" text, extra jsonb DEFAULT '{"a":1}'
) WITH (fillfactor = 90);
CREATE VIEW big AS SELECT o.id, name, total FROM orders o JOIN customer c ON c.id = o.customer WHERE total > 100;
ALTER TABLE customer DROP gone;
ALTER TYPE mood ADD VALUE 'so so' BEFORE 'ok';
CREATE INDEX ON orders (customer DESC, total NULLS FIRST) INCLUDE ("Note") WITH (fillfactor = 70) WHERE state <> 'paid';
CREATE UNIQUE INDEX by_name ON customer (lower(name), (id + 1), name varchar_pattern_ops) NULLS NOT DISTINCT;
CREATE INDEX by_state ON orders USING hash (state);
CREATE SCHEMA "Other";
CREATE TYPE "Other".mood AS ENUM ('x');
CREATE SEQUENCE "Other".tickets AS smallint INCREMENT -1 CYCLE;
CREATE TABLE "Other".customer (a int2 DEFAULT nextval('"Other".tickets'), b char(2), c "Other".mood[], UNIQUE (b, a) INCLUDE (c));
CREATE TABLE "user" (
    a int2 DEFAULT -1, b char(2) DEFAULT 'x', c bool DEFAULT 't', d date DEFAULT CURRENT_DATE, e float8 DEFAULT 1.5,
    f uuid DEFAULT gen_random_uuid(), g interval day to second(2) DEFAULT '1 d', h bytea DEFAULT 'a', i int8 DEFAULT '5',
    j inet, k time, l real, m json, FOREIGN KEY (a, b) REFERENCES "Other".customer (a, b) MATCH FULL, UNIQUE (f) DEFERRABLE
);
ALTER TABLE "user" ADD CONSTRAINT later CHECK (a < i) NOT VALID;
COMMENT ON TABLE customer IS 'a table';
COMMENT ON COLUMN customer.name IS 'a column';
COMMENT ON CONSTRAINT customer_pkey ON customer IS 'a constraint';
COMMENT ON INDEX by_name IS 'an index';
COMMENT ON VIEW big IS 'a view';
COMMENT ON TYPE mood IS 'a type';
COMMENT ON SCHEMA "Other" IS 'a schema';
