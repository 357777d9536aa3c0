from django.db import migrations, models
from django.db.models import Deferrable, F, Q
from django.db.models.functions import Length, Lower


class Migration(migrations.Migration):
    dependencies = (("history", "0002_fill"),)
    operations = (
        migrations.AddField("Post", "views", models.PositiveIntegerField(default=7)),
        migrations.AddField("Post", "state", models.CharField(max_length=9, db_default="draft", db_comment="Workflow")),
        migrations.AddField("Post", "extra", models.JSONField(default=dict)),
        migrations.AddField("Post", "fee", models.DecimalField(max_digits=6, decimal_places=3, default="1.255")),
        migrations.AddField("Post", "editor", models.ForeignKey("Author", models.CASCADE, default=1, related_name="+")),
        migrations.AddField("Post", "readers", models.ManyToManyField("Author", related_name="+")),
        migrations.AddField("Author", "slug", models.SlugField(null=True, unique=True)),
        migrations.AddField(
            "Author", "size", models.GeneratedField(expression=Length("name"), output_field=models.IntegerField(), db_persist=True)
        ),
        migrations.AddIndex("Post", models.Index(Lower("title").desc(), F("day"), name="by_title")),
        migrations.AddConstraint("Post", models.CheckConstraint(condition=Q(state__in=["draft", "done"]), name="known_state")),
        migrations.AddConstraint("Post", models.UniqueConstraint(fields=["author"], condition=Q(views__gt=9), name="one_hit")),
        migrations.AddConstraint("Post", models.UniqueConstraint(fields=["day"], deferrable=Deferrable.DEFERRED, name="daily")),
        migrations.AddConstraint("Author", models.UniqueConstraint(fields=["name", "slug"], nulls_distinct=False, name="named")),
        migrations.AlterUniqueTogether("Post", {("author", "title")}),
        migrations.AlterOrderWithRespectTo("Post", "author"),
        migrations.AlterModelTableComment("Post", "What authors write"),
    )
