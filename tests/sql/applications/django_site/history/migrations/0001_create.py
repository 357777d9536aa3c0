from django.db import migrations, models


class Migration(migrations.Migration):
    operations = (
        migrations.CreateModel("Author", [("id", models.AutoField(primary_key=True)), ("name", models.CharField(max_length=20))]),
        migrations.CreateModel(
            "Post",
            [
                ("id", models.IntegerField(primary_key=True)),
                ("title", models.CharField(max_length=20, db_index=True)),
                ("score", models.CharField(max_length=5, null=True)),
                ("day", models.DateField()),
                ("author", models.ForeignKey("Author", models.CASCADE)),
            ],
        ),
    )
