from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("history", "0003_add"),)
    operations = (
        migrations.AlterField("Post", "title", models.CharField(max_length=80, unique=True)),
        migrations.AlterField("Post", "title", models.TextField(unique=True)),
        migrations.AlterField("Post", "score", models.IntegerField(null=True)),
        migrations.AlterField("Post", "score", models.IntegerField(default=0)),
        migrations.AlterField("Post", "day", models.DateTimeField()),
        migrations.AlterField("Post", "fee", models.DecimalField(max_digits=9, decimal_places=2, null=True, db_default=2)),
        migrations.AlterField("Post", "views", models.BigIntegerField()),
        migrations.AlterField("Post", "id", models.AutoField(primary_key=True)),
        migrations.AlterField("Post", "author", models.OneToOneField("Author", models.CASCADE)),
        migrations.AlterField("Author", "id", models.BigAutoField(primary_key=True)),
    )
