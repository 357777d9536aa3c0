from django.contrib.postgres.operations import (
    AddConstraintNotValid,
    AddIndexConcurrently,
    ValidateConstraint,
)
from django.db import migrations, models


class Migration(migrations.Migration):
    atomic = False
    dependencies = (("history", "0005_rename"),)
    operations = (
        AddIndexConcurrently("Post", models.Index(fields=["-points"], name="by_points")),
        AddConstraintNotValid("Post", models.CheckConstraint(condition=models.Q(points__lt=100), name="few_points")),
        ValidateConstraint("Post", "few_points"),
    )
