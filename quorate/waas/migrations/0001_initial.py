import uuid

import django.db.models.deletion
import django.db.models.expressions
import django.utils.timezone
from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    dependencies = [
        ("vaults", "0001_initial"),
    ]

    operations = [
        migrations.CreateModel(
            name="Wallet",
            fields=[
                (
                    "id",
                    models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
                ),
                ("chain", models.CharField(max_length=16)),
                ("address_type", models.CharField(blank=True, max_length=32)),
                ("root_key", models.CharField(blank=True, max_length=120)),
                ("address", models.CharField(blank=True, db_index=True, max_length=100)),
                ("imported", models.BooleanField(default=False)),
                ("denies_delegated_access", models.BooleanField(default=False)),
                ("exported_at", models.DateTimeField(blank=True, null=True)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now, editable=False)),
            ],
        ),
        migrations.CreateModel(
            name="Environment",
            fields=[
                (
                    "id",
                    models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
                ),
                ("name", models.CharField(max_length=100)),
                ("custodial", models.BooleanField(default=False)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now, editable=False)),
                (
                    "organisation",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="environments",
                        to="vaults.organisation",
                    ),
                ),
                (
                    "signer",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="environments",
                        to="vaults.node",
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="IssuerKey",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("issuer", models.CharField(max_length=200)),
                (
                    "algorithm",
                    models.CharField(
                        choices=[("ES256", "ES256"), ("EdDSA", "EdDSA"), ("RS256", "RS256")], max_length=8
                    ),
                ),
                ("public_key", models.TextField()),
                ("audience", models.CharField(blank=True, max_length=200)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now, editable=False)),
                (
                    "environment",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="issuer_keys",
                        to="waas.environment",
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="StoredShare",
            fields=[
                (
                    "id",
                    models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
                ),
                ("content", models.TextField()),
                ("password_encrypted", models.BooleanField()),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now, editable=False)),
                (
                    "wallet",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="stored_shares",
                        to="waas.wallet",
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="ShareSet",
            fields=[
                (
                    "id",
                    models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
                ),
                (
                    "type",
                    models.CharField(
                        choices=[
                            ("rootUser", "Root User"),
                            ("server", "Server"),
                            ("delegated", "Delegated"),
                            ("businessAccountUser", "Business Account User"),
                            ("offlineRecovery", "Offline Recovery"),
                        ],
                        default="rootUser",
                        max_length=24,
                    ),
                ),
                (
                    "state",
                    models.CharField(
                        choices=[
                            ("pending", "Pending"),
                            ("active", "Active"),
                            ("superseded", "Superseded"),
                            ("abandoned", "Abandoned"),
                        ],
                        default="pending",
                        max_length=12,
                    ),
                ),
                ("threshold", models.PositiveSmallIntegerField()),
                ("client_shares", models.PositiveSmallIntegerField()),
                ("server_shares", models.PositiveSmallIntegerField()),
                ("client_ids", models.JSONField(default=list)),
                ("server_ids", models.JSONField(default=list)),
                ("certificate_hash", models.CharField(blank=True, max_length=64)),
                ("certificate", models.BinaryField(default=bytes)),
                ("activation_token", models.TextField(blank=True)),
                ("until", models.DateTimeField(blank=True, null=True)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now, editable=False)),
                ("activated_at", models.DateTimeField(blank=True, null=True)),
                (
                    "wallet",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="share_sets",
                        to="waas.wallet",
                    ),
                ),
            ],
            options={
                "indexes": [
                    models.Index(
                        condition=models.Q(("state", "pending")),
                        fields=["until"],
                        name="pending_wallet_set_until",
                    )
                ],
                "constraints": [
                    models.UniqueConstraint(
                        condition=models.Q(("state", "active")),
                        fields=("wallet", "type"),
                        name="one_active_wallet_set",
                    ),
                    models.UniqueConstraint(
                        condition=models.Q(("state", "pending")),
                        fields=("wallet",),
                        name="one_pending_wallet_set",
                    ),
                    models.CheckConstraint(
                        condition=models.Q(
                            ("server_shares__lt", models.F("threshold")),
                            (
                                "threshold__lte",
                                django.db.models.expressions.CombinedExpression(
                                    models.F("client_shares"), "+", models.F("server_shares")
                                ),
                            ),
                        ),
                        name="wallet_server_below_threshold",
                    ),
                    models.CheckConstraint(
                        condition=models.Q(
                            models.Q(("state", "active"), _negated=True),
                            models.Q(("certificate_hash", ""), _negated=True),
                            _connector="OR",
                        ),
                        name="active_wallet_set_is_certified",
                    ),
                ],
            },
        ),
        migrations.CreateModel(
            name="Ceremony",
            fields=[
                (
                    "id",
                    models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
                ),
                (
                    "operation",
                    models.CharField(
                        choices=[
                            ("create", "create"),
                            ("import", "import"),
                            ("refresh", "refresh"),
                            ("reshare", "reshare"),
                            ("sign", "sign"),
                            ("export", "export"),
                        ],
                        max_length=8,
                    ),
                ),
                ("room_id", models.UUIDField(unique=True)),
                ("order", models.TextField()),
                ("message", models.TextField(blank=True)),
                ("token", models.TextField(blank=True)),
                ("once", models.CharField(blank=True, max_length=64, null=True, unique=True)),
                (
                    "state",
                    models.CharField(
                        choices=[
                            ("waiting", "Waiting"),
                            ("open", "Open"),
                            ("succeeded", "Succeeded"),
                            ("failed", "Failed"),
                        ],
                        default="waiting",
                        max_length=12,
                    ),
                ),
                ("server_ids", models.JSONField(default=list)),
                ("new_server_ids", models.JSONField(default=list)),
                ("code", models.CharField(blank=True, max_length=64)),
                ("detail", models.CharField(blank=True, max_length=500)),
                ("failed_party", models.CharField(blank=True, max_length=100)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now, editable=False)),
                ("expires_at", models.DateTimeField()),
                ("ended_at", models.DateTimeField(blank=True, null=True)),
                (
                    "signer",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="vaults.node"
                    ),
                ),
                (
                    "new_set",
                    models.OneToOneField(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="made_by",
                        to="waas.shareset",
                    ),
                ),
                (
                    "share_set",
                    models.ForeignKey(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="ceremonies",
                        to="waas.shareset",
                    ),
                ),
                (
                    "wallet",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="ceremonies",
                        to="waas.wallet",
                    ),
                ),
            ],
            options={
                "indexes": [
                    models.Index(
                        condition=models.Q(("state__in", ["waiting", "open"])),
                        fields=["signer", "created_at"],
                        name="running_wallet_ceremony",
                    ),
                    models.Index(
                        condition=models.Q(("state__in", ["waiting", "open"])),
                        fields=["expires_at"],
                        name="wallet_ceremony_until",
                    ),
                ],
            },
        ),
        migrations.CreateModel(
            name="WalletUser",
            fields=[
                (
                    "id",
                    models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
                ),
                ("subject", models.CharField(max_length=200)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now, editable=False)),
                (
                    "environment",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="users",
                        to="waas.environment",
                    ),
                ),
            ],
            options={
                "constraints": [
                    models.UniqueConstraint(fields=("environment", "subject"), name="one_user_per_subject")
                ],
            },
        ),
        migrations.AddField(
            model_name="wallet",
            name="user",
            field=models.ForeignKey(
                on_delete=django.db.models.deletion.PROTECT, related_name="wallets", to="waas.walletuser"
            ),
        ),
        migrations.CreateModel(
            name="Backup",
            fields=[
                (
                    "id",
                    models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
                ),
                ("location", models.CharField(max_length=32)),
                ("external_id", models.CharField(max_length=200)),
                ("party_id", models.CharField(blank=True, max_length=100)),
                ("password_encrypted", models.BooleanField()),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now, editable=False)),
                (
                    "share_set",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="backups",
                        to="waas.shareset",
                    ),
                ),
            ],
            options={
                "constraints": [
                    models.UniqueConstraint(
                        fields=("share_set", "location", "external_id"), name="one_row_per_backup"
                    )
                ],
            },
        ),
    ]
