from django.db import migrations


def fill(apps, _):
    for n, name in enumerate(["Ada", "Bo"], 1):
        author = apps.get_model("history", "Author").objects.create(name=name)
        author.post_set.create(id=n, title=f"By {name}", score=[None, "12"][n % 2], day=f"2024-02-0{n}")


class Migration(migrations.Migration):
    dependencies = (("history", "0001_create"),)
    operations = (
        migrations.RunPython(fill, migrations.RunPython.noop),
    )
