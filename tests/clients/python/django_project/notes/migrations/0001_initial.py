"""A migration that pauses between two changes."""

from django.db import migrations, models

from notes import pause


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel("Note", [("id", models.AutoField(primary_key=True))]),
        migrations.RunPython(pause),
        migrations.AddField("Note", "title", models.CharField(max_length=80, null=True)),
    ]
