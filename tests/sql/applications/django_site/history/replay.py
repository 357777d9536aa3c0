"""Migrates forward and backward, and prints the schema and the rows after each step. Run it in Django's shell."""

from django.core.management import call_command
from django.db import connection

STEPS = [f"{number:04}" for number in range(1, 8)]

for target in [*STEPS, *reversed(STEPS[:-1]), "zero"]:
    call_command("migrate", "history", target)
    with connection.cursor() as cursor:
        for table in sorted(connection.introspection.get_table_list(cursor)):
            if table.name.startswith("history"):
                print(table, connection.introspection.get_sequences(cursor, table.name))
                print(*connection.introspection.get_table_description(cursor, table.name), sep="\n")
                print(*sorted(connection.introspection.get_constraints(cursor, table.name).items()), sep="\n")
                print(cursor.execute(f'SELECT * FROM "{table.name}" ORDER BY id').fetchall())
