from django.db import migrations


class Migration(migrations.Migration):
    dependencies = (("shop", "0001_initial"),)

    operations = (
        migrations.RunSQL("ALTER TABLE shop_product SET LOCALITY GLOBAL"),
        migrations.RunSQL("ALTER TABLE shop_customer SET LOCALITY REGIONAL BY ROW AS region"),
        migrations.RunSQL("ALTER TABLE shop_order SET LOCALITY REGIONAL BY ROW AS region"),
        migrations.RunSQL("INSERT INTO shop_product (name, price) VALUES ('Globe', 39), ('Clock', 24.5), ('Prism', 8)"),
    )
