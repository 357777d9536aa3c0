create table t (id serial primary key, a text, b varchar(3) default 'b', g int generated always as (id * 2) stored);
copy t from stdin;
101→plain→\N
102→tab\there\nand \\ \101\x41\q\xz→
103→\\N→é
\.
copy t (a) from stdin with (null 'none', delimiter '|', header);
a
none
x\|y

\.
copy t (b, a) from stdin csv header;
b,a
,""
"a,b","two
lines and ""quotes"""
x"y"z, spaced\
\.
copy t (a, b) from stdin (format csv, quote '''', escape '\', force_null (a), force_not_null (b), header match);
a,b
'',
'it\'s \\ \x',''
\.
copy t (id, a) from stdin where id > 200;
200	no
201	\\.
\.
select * from t;
copy t to stdout;
copy t to stdout (format csv, header);
copy t (a) to stdout csv;
copy t (b, a) to stdout (format csv, force_quote *, escape '\', null 'NULL');
copy t to stdout (delimiter '|', header);
copy t to stdout binary;
copy (select 1 where false) to stdout (format binary);
copy (delete from t where id = 201 returning id, g) to stdout;
copy (delete from t) to stdout;

-- Bad data.
copy t from stdin;
300	a	b
301	a
\.
copy t from stdin;
300	a	b	c
\.
copy t from stdin;
x	a	b
\.
copy t from stdin;
300	a	long
\.
copy t from stdin;
300	\xff	b
\.
copy t from stdin;
101	a	b
\.
copy t from stdin csv;
300,"open
\.
copy t (a) from stdin (header match);
b
\.
copy t from stdin binary;
this is not the binary format
\.
select count(*) from t;

-- Bad options.
copy nothing to stdout;
copy t (nothing) to stdout;
copy t (a, a) to stdout;
copy t (g) to stdout;
copy t_id_seq to stdout;
copy t to stdout (format xml);
copy t to stdout (nothing);
copy t to stdout (header, header);
copy t to stdout (delimiter 'ab');
copy t to stdout (delimiter 'a');
copy t to stdout (quote '"');
copy t to stdout (format binary, null '');
copy t to stdout (format binary, header);
copy t to stdout (format csv, delimiter '"');
copy t to stdout (format csv, null ',');
copy t to stdout (format csv, force_null (a));
copy t (a) to stdout (format csv, force_quote (b));

create table tree (id int primary key, parent int references tree) with (fillfactor = 100);
begin;
truncate tree;
copy tree from stdin with (freeze on);
2	1
1	\N
\.
commit;
copy tree from stdin;
3	4
\.
select * from tree;
create table no_columns ();
copy no_columns from stdin;

\.
copy no_columns to stdout;
