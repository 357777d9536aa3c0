from django.db import migrations


class Migration(migrations.Migration):
    dependencies = (("history", "0004_alter"),)
    operations = (
        migrations.RenameField("Post", "score", "points"),
        migrations.RenameField("Post", "editor", "reviewer"),
        migrations.RenameIndex("Post", new_name="titles", old_name="by_title"),
        migrations.RenameModel("Author", "Writer"),
        migrations.AlterModelTable("Post", "history_Articles"),
        migrations.RunSQL("CREATE VIEW history_names AS SELECT id, name FROM history_writer", "DROP VIEW history_names"),
    )
