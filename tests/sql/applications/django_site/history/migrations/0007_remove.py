from django.db import migrations


class Migration(migrations.Migration):
    dependencies = (("history", "0006_online"),)
    operations = (
        migrations.AlterUniqueTogether("Post", set()),
        migrations.RemoveIndex("Post", "titles"),
        migrations.RemoveConstraint("Post", "known_state"),
        migrations.RemoveConstraint("Post", "one_hit"),
        migrations.RemoveField("Post", "reviewer"),
        migrations.RemoveField("Post", "readers"),
        migrations.RemoveField("Post", "state"),
    )
