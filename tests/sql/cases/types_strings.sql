-- Strings, bytes, UUIDs and addresses.

SELECT ''::char(3), ''::varchar(3), ''::"char", ''::name, ''::char, 'ab'::char(3), 'ab'::varchar(3), 'ab'::"char";
SELECT 'ab'::name, 'ab'::char, 'abcé'::char(3), 'abcé'::varchar(3), 'abcé'::"char", 'abcé'::name, 'abcé'::char;
SELECT 'a    '::char(3), 'a    '::varchar(3), 'a    '::"char", 'a    '::name, 'a    '::char, 'a'::char(3) = 'a ';
SELECT 'a'::char(3) || 'b', 'a'::char(3) = 'a '::text, 'a'::char(3) = 'a '::varchar, 'a'::char(3) LIKE 'a';
SELECT length('a'::char(3)), octet_length('a'::char(3)), concat('a'::char(3)), upper('a'::char(3));
SELECT repeat('é', 40)::name, 65::"char", 'a' < 'B';

SELECT '\x00ff'::bytea, '\x 01 02'::bytea, 'a\\b\001'::bytea, 'é'::bytea;
SELECT '\x0'::bytea;
SELECT '\xzz'::bytea;
SELECT '\9'::bytea;

SELECT 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'::uuid, '{a0eebc999c0b4ef8bb6d6bb9bd380a11}'::uuid;
SELECT substr(gen_random_uuid()::text, 15, 1);
SELECT 'a0e-ebc999c0b4ef8bb6d6bb9bd380a11'::uuid;
SELECT 'a0'::uuid;

SELECT '10.1.2.3'::inet, '10.1.2.3'::cidr, '10.1.2.3/8'::inet, '10/8'::inet, '10/8'::cidr, '192.168'::cidr;
SELECT '::1'::inet, '::1'::cidr, '::ffff:1.2.3.4'::inet, '::ffff:1.2.3.4'::cidr, '2001:DB8:0:0::/32'::inet;
SELECT '2001:DB8:0:0::/32'::cidr, '::1.2.3.4'::inet, '::1.2.3.4'::cidr;
SELECT '10.1.2.3/8'::cidr;
SELECT '192.168'::inet;
SELECT '1.2.3.256'::inet;
SELECT '1.2.3.256'::cidr;
SELECT '1.2.3.4/33'::inet;
SELECT '1.2.3.4/33'::cidr;

SELECT host(inet '192.168.1.5/20'), host(inet '1::5'), host(cidr '10.1/16'), abbrev(inet '192.168.1.5/20');
SELECT abbrev(inet '1::5'), abbrev(cidr '10.1/16'), family(inet '192.168.1.5/20'), family(inet '1::5');
SELECT family(cidr '10.1/16'), masklen(inet '192.168.1.5/20'), masklen(inet '1::5'), masklen(cidr '10.1/16');
SELECT network(inet '192.168.1.5/20'), network(inet '1::5'), network(cidr '10.1/16'), netmask(inet '192.168.1.5/20');
SELECT netmask(inet '1::5'), netmask(cidr '10.1/16'), hostmask(inet '192.168.1.5/20'), hostmask(inet '1::5');
SELECT hostmask(cidr '10.1/16'), broadcast(inet '192.168.1.5/20'), broadcast(inet '1::5'), broadcast(cidr '10.1/16');
SELECT text(inet '192.168.1.5/20'), text(inet '1::5'), text(cidr '10.1/16');

SELECT inet '10.1.2.3/16' << inet '10.0.0.0/8', inet '10.1.2.3/16' << inet '10.1.0.0/16';
SELECT inet '10.1.2.3/16' << inet '::1', inet '10.1.2.3/16' <<= inet '10.0.0.0/8';
SELECT inet '10.1.2.3/16' <<= inet '10.1.0.0/16', inet '10.1.2.3/16' <<= inet '::1';
SELECT inet '10.1.2.3/16' >> inet '10.0.0.0/8', inet '10.1.2.3/16' >> inet '10.1.0.0/16';
SELECT inet '10.1.2.3/16' >> inet '::1', inet '10.1.2.3/16' >>= inet '10.0.0.0/8';
SELECT inet '10.1.2.3/16' >>= inet '10.1.0.0/16', inet '10.1.2.3/16' >>= inet '::1';
SELECT inet '10.1.2.3/16' && inet '10.0.0.0/8', inet '10.1.2.3/16' && inet '10.1.0.0/16';
SELECT inet '10.1.2.3/16' && inet '::1', inet '10.1.2.3/16' < inet '10.0.0.0/8';
SELECT inet '10.1.2.3/16' < inet '10.1.0.0/16', inet '10.1.2.3/16' < inet '::1';
SELECT inet '10.1.2.3/16' & inet '10.0.0.0/8', inet '10.1.2.3/16' & inet '10.1.0.0/16';
SELECT inet '10.1.2.3/16' - inet '10.0.0.0/8', inet '10.1.2.3/16' - inet '10.1.0.0/16', inet '255.255.255.0' + 255;
SELECT set_masklen(cidr '10.1/16', 8), set_masklen(cidr '10.1/16', -1), inet_merge('10.1.0.0', '10.2.0.0');
SELECT inet '10.1.2.3/16' & inet '::1';
SELECT inet '10.1.2.3/16' - inet '::1';
SELECT inet '255.255.255.0' + 256;
SELECT set_masklen(cidr '10.1/16', 33);
CREATE TYPE mood AS ENUM ('sad', 'happy');
ALTER TYPE mood ADD VALUE 'calm' BEFORE 'happy';

SELECT 'calm'::mood < 'happy', 'calm'::mood < 'sad', 'calm'::mood || '!', enum_first('calm'::mood);
SELECT enum_last('calm'::mood), enum_range('calm'::mood), to_json('calm'::mood), pg_typeof('calm'::mood);
SELECT enum_range(NULL, 'calm'::mood), enum_range('calm'::mood, NULL), '{calm,sad}'::text[]::mood[];
SELECT 'calm'::mood = 'x';
SELECT 'calm'::mood = 1;
SELECT 'calm'::mood = 'calm'::text;

SELECT 'int4'::regtype, 'varchar(3)[]'::regtype, 'mood'::regtype, '23'::regtype, 'pg_class'::regclass::oid;
SELECT 0::regclass, pg_typeof('a'), pg_typeof(NULL), pg_typeof(ROW(1)), pg_typeof(ARRAY[1.5]);
