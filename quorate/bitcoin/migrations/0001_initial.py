import uuid

import django.db.models.deletion
import django.utils.timezone
from django.db import migrations, models

import foundation.runtime.trigram_index


class Migration(migrations.Migration):
    initial = True

    dependencies = [
        ("tss", "0039_request_notes"),
        ("vaults", "0013_restore_question"),
    ]

    operations = [
        migrations.CreateModel(
            name="NetworkCursor",
            fields=[
                ("leased_until", models.DateTimeField(blank=True, null=True)),
                ("fence", models.PositiveIntegerField(default=0)),
                ("network", models.CharField(max_length=20, primary_key=True, serialize=False)),
                ("look_at", models.DateTimeField(default=django.utils.timezone.now)),
                ("tip_number", models.BigIntegerField(default=-1)),
                ("final_number", models.BigIntegerField(default=-1)),
                ("caught_up_at", models.DateTimeField(blank=True, null=True)),
                ("error", models.CharField(blank=True, max_length=500)),
                ("is_halted", models.BooleanField(default=False)),
            ],
            options={
                "abstract": False,
            },
        ),
        migrations.CreateModel(
            name="BitcoinAccount",
            fields=[
                ("next_index", models.BigIntegerField()),
                ("database_identity", models.CharField(blank=True, max_length=100)),
                ("unwatched", models.JSONField(blank=True, null=True)),
                ("id", models.UUIDField(editable=False, primary_key=True, serialize=False)),
                ("network", models.CharField(max_length=20)),
                ("counted_at", models.DateTimeField(default=django.utils.timezone.now)),
                ("first_block", models.BigIntegerField(blank=True, null=True)),
                ("complete_from", models.DateTimeField(blank=True, null=True)),
                ("rescan_next", models.BigIntegerField(blank=True, null=True)),
                ("rescan_error", models.CharField(blank=True, max_length=500)),
                (
                    "vault",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="bitcoin_accounts",
                        to="vaults.vault",
                    ),
                ),
            ],
            options={
                "abstract": False,
            },
        ),
        migrations.CreateModel(
            name="BitcoinAddress",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("purpose", models.PositiveSmallIntegerField()),
                ("branch", models.PositiveSmallIntegerField()),
                ("index", models.PositiveIntegerField()),
                ("script", models.CharField(max_length=68)),
                ("external_id", models.CharField(blank=True, max_length=255)),
                ("label", models.CharField(blank=True, max_length=100)),
                ("pool", models.CharField(blank=True, max_length=36)),
                ("used_in_block", models.BigIntegerField(default=-1)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now)),
                (
                    "account",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="addresses",
                        to="bitcoin.bitcoinaccount",
                    ),
                ),
            ],
            options={
                "verbose_name_plural": "bitcoin addresses",
            },
        ),
        migrations.CreateModel(
            name="BitcoinDayTotals",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("through", models.DateTimeField()),
                ("sums", models.JSONField()),
                (
                    "account",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="bitcoin.bitcoinaccount",
                    ),
                ),
            ],
            options={
                "verbose_name_plural": "bitcoin day totals",
            },
        ),
        migrations.CreateModel(
            name="BitcoinDeposit",
            fields=[
                ("id", models.UUIDField(editable=False, primary_key=True, serialize=False)),
                ("transaction_hash", models.CharField(max_length=66)),
                ("position", models.PositiveIntegerField()),
                (
                    "state",
                    models.CharField(
                        choices=[
                            ("Mined", "Mined"),
                            ("Confirmed", "Confirmed"),
                            ("Reorged", "Reorged"),
                            ("Voided", "Voided"),
                        ],
                        max_length=10,
                    ),
                ),
                ("version", models.PositiveIntegerField(default=0)),
                ("block_number", models.BigIntegerField()),
                ("block_hash", models.CharField(max_length=66)),
                ("mined_at", models.DateTimeField()),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now)),
                ("updated_at", models.DateTimeField(default=django.utils.timezone.now)),
                ("network", models.CharField(max_length=20)),
                ("amount", models.BigIntegerField()),
                ("internal", models.BooleanField()),
                ("not_creditable_reason", models.CharField(blank=True, max_length=20)),
                ("matures_in_block", models.BigIntegerField()),
                (
                    "address",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="bitcoin.bitcoinaddress",
                    ),
                ),
                (
                    "organisation",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.organisation",
                    ),
                ),
                (
                    "vault",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.vault",
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="BitcoinTransfer",
            fields=[
                (
                    "id",
                    models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
                ),
                ("external_id", models.CharField(blank=True, max_length=255)),
                ("description", models.CharField(blank=True, max_length=1000)),
                (
                    "state",
                    models.CharField(
                        choices=[
                            ("AwaitingApproval", "Awaiting Approval"),
                            ("Signed", "Signed"),
                            ("Broadcast", "Broadcast"),
                            ("Mined", "Mined"),
                            ("Confirmed", "Confirmed"),
                            ("Reverted", "Reverted"),
                            ("Replaced", "Replaced"),
                            ("Cancelled", "Cancelled"),
                        ],
                        default="AwaitingApproval",
                        max_length=20,
                    ),
                ),
                ("state_reason", models.CharField(blank=True, max_length=500)),
                ("version", models.PositiveIntegerField(default=0)),
                ("is_duplicate", models.BooleanField(db_default=False, default=False)),
                ("held", models.BooleanField(db_default=False, default=False)),
                ("transaction_hash", models.CharField(blank=True, max_length=66)),
                (
                    "outcome",
                    models.CharField(
                        blank=True,
                        choices=[
                            ("AwaitingApproval", "Awaiting Approval"),
                            ("Signed", "Signed"),
                            ("Broadcast", "Broadcast"),
                            ("Mined", "Mined"),
                            ("Confirmed", "Confirmed"),
                            ("Reverted", "Reverted"),
                            ("Replaced", "Replaced"),
                            ("Cancelled", "Cancelled"),
                        ],
                        max_length=20,
                    ),
                ),
                ("included_hash", models.CharField(blank=True, max_length=66)),
                ("block_number", models.BigIntegerField(blank=True, null=True)),
                ("block_hash", models.CharField(blank=True, max_length=66)),
                ("mined_at", models.DateTimeField(blank=True, null=True)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now)),
                ("updated_at", models.DateTimeField(default=django.utils.timezone.now)),
                ("anchor", models.CharField(max_length=75)),
                ("outputs", models.JSONField()),
                ("amount", models.BigIntegerField()),
                ("max_fee", models.BigIntegerField(blank=True, null=True)),
                ("source", models.CharField(blank=True, max_length=68)),
                ("pool", models.CharField(blank=True, max_length=36)),
                ("fee_paid", models.BigIntegerField(blank=True, null=True)),
                (
                    "account",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="transfers",
                        to="bitcoin.bitcoinaccount",
                    ),
                ),
                (
                    "organisation",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.organisation",
                    ),
                ),
                (
                    "vault",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.vault",
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="BitcoinAttempt",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("cancels", models.BooleanField(default=False)),
                (
                    "state",
                    models.CharField(
                        choices=[
                            ("pending", "Pending"),
                            ("signed", "Signed"),
                            ("void", "Void"),
                            ("lost", "Lost"),
                        ],
                        default="pending",
                        max_length=10,
                    ),
                ),
                (
                    "finding",
                    models.CharField(
                        blank=True,
                        choices=[
                            ("signed", "A node has signed it."),
                            ("unsigned", "The nodes have answered, and none has signed it."),
                            (
                                "unreported",
                                "The nodes have answered without it, but the chain does not bear them out.",
                            ),
                            ("unknown", "Too few nodes have answered."),
                        ],
                        db_default="",
                        default="",
                        max_length=10,
                    ),
                ),
                ("withheld", models.BooleanField(default=False)),
                ("unsigned", models.TextField()),
                ("signed", models.TextField(blank=True)),
                ("transaction_hash", models.CharField(blank=True, db_index=True, max_length=66)),
                ("sends", models.PositiveIntegerField(default=0)),
                ("send_at", models.DateTimeField(blank=True, null=True)),
                ("refusal", models.CharField(blank=True, max_length=500)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now)),
                ("signed_at", models.DateTimeField(blank=True, null=True)),
                ("broadcast_at", models.DateTimeField(blank=True, null=True)),
                ("inputs", models.JSONField()),
                ("change", models.JSONField()),
                ("fee", models.BigIntegerField()),
                ("virtual_size", models.PositiveIntegerField()),
                (
                    "request",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="bitcoin_attempts",
                        to="tss.tssrequest",
                    ),
                ),
                (
                    "transfer",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="attempts",
                        to="bitcoin.bitcointransfer",
                    ),
                ),
            ],
            options={
                "ordering": ("id",),
            },
        ),
        migrations.CreateModel(
            name="MinedTransaction",
            fields=[
                ("id", models.UUIDField(editable=False, primary_key=True, serialize=False)),
                ("transaction_hash", models.CharField(max_length=64)),
                ("raw", models.BinaryField()),
                ("size", models.PositiveIntegerField()),
                ("spent", models.BigIntegerField()),
                ("fee", models.BigIntegerField(blank=True, null=True)),
                ("block_number", models.BigIntegerField()),
                ("block_hash", models.CharField(max_length=64)),
                ("mined_at", models.DateTimeField()),
                (
                    "account",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="transactions",
                        to="bitcoin.bitcoinaccount",
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="Coin",
            fields=[
                ("id", models.UUIDField(editable=False, primary_key=True, serialize=False)),
                ("position", models.PositiveIntegerField()),
                ("outpoint", models.CharField(max_length=75)),
                ("amount", models.BigIntegerField()),
                ("is_change", models.BooleanField()),
                ("pool", models.CharField(blank=True, max_length=36)),
                ("block_number", models.BigIntegerField()),
                ("matures_in_block", models.BigIntegerField()),
                ("awaits_rescan", models.BooleanField(default=False)),
                (
                    "account",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="coins",
                        to="bitcoin.bitcoinaccount",
                    ),
                ),
                (
                    "address",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="coins",
                        to="bitcoin.bitcoinaddress",
                    ),
                ),
                (
                    "parent",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="coins",
                        to="bitcoin.minedtransaction",
                    ),
                ),
                (
                    "spent_by",
                    models.ForeignKey(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.SET_NULL,
                        related_name="spent_coins",
                        to="bitcoin.minedtransaction",
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="PsbtInput",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("outpoint", models.CharField(max_length=75)),
                (
                    "request",
                    models.ForeignKey(
                        db_constraint=False,
                        db_index=False,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        related_name="+",
                        to="tss.tssrequest",
                    ),
                ),
                (
                    "vault",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="vaults.vault"
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="ScannedBlock",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("network", models.CharField(max_length=20)),
                ("number", models.BigIntegerField()),
                ("header", models.CharField(max_length=160)),
                (
                    "scanned_at",
                    models.DateTimeField(blank=True, default=django.utils.timezone.now, null=True),
                ),
            ],
            options={
                "constraints": [
                    models.UniqueConstraint(fields=("network", "number"), name="btc_one_block_per_number")
                ],
            },
        ),
        migrations.AddIndex(
            model_name="bitcoinaddress",
            index=models.Index(fields=["script"], name="btc_address_by_script"),
        ),
        migrations.AddIndex(
            model_name="bitcoinaddress",
            index=models.Index(fields=["pool", "id"], name="btc_address_by_pool"),
        ),
        migrations.AddIndex(
            model_name="bitcoinaddress",
            index=foundation.runtime.trigram_index.TrigramIndex(
                fields=["label"], name="btc_address_by_label"
            ),
        ),
        migrations.AddIndex(
            model_name="bitcoinaddress",
            index=models.Index(
                condition=models.Q(("external_id", ""), _negated=True),
                fields=["account", "-created_at", "-id"],
                name="btc_allocated_address",
            ),
        ),
        migrations.AddConstraint(
            model_name="bitcoinaddress",
            constraint=models.UniqueConstraint(
                fields=("account", "purpose", "branch", "index"), name="btc_one_address_per_path"
            ),
        ),
        migrations.AddConstraint(
            model_name="bitcoinaddress",
            constraint=models.UniqueConstraint(
                condition=models.Q(("external_id", ""), _negated=True),
                fields=("external_id", "account"),
                name="btc_one_address_per_id",
            ),
        ),
        migrations.AddConstraint(
            model_name="bitcoindaytotals",
            constraint=models.UniqueConstraint(fields=("account", "through"), name="btc_one_total_per_time"),
        ),
        migrations.AddIndex(
            model_name="bitcoindeposit",
            index=models.Index(
                fields=["organisation", "-created_at", "-id"], name="btc_deposit_by_organisation"
            ),
        ),
        migrations.AddIndex(
            model_name="bitcoindeposit",
            index=models.Index(fields=["organisation", "updated_at"], name="btc_deposit_by_update"),
        ),
        migrations.AddIndex(
            model_name="bitcoindeposit",
            index=models.Index(fields=["vault", "-created_at", "-id"], name="btc_deposit_by_vault"),
        ),
        migrations.AddIndex(
            model_name="bitcoindeposit",
            index=models.Index(fields=["vault", "-mined_at", "-id"], name="btc_deposit_by_block_time"),
        ),
        migrations.AddIndex(
            model_name="bitcoindeposit",
            index=models.Index(fields=["transaction_hash"], name="btc_deposit_by_hash"),
        ),
        migrations.AddIndex(
            model_name="bitcoindeposit",
            index=models.Index(fields=["amount"], name="btc_deposit_by_amount"),
        ),
        migrations.AddIndex(
            model_name="bitcoindeposit",
            index=models.Index(fields=["network", "state", "block_number"], name="btc_deposit_by_state"),
        ),
        migrations.AddIndex(
            model_name="bitcointransfer",
            index=models.Index(
                fields=["organisation", "-created_at", "-id"], name="btc_transfer_by_organisation"
            ),
        ),
        migrations.AddIndex(
            model_name="bitcointransfer",
            index=models.Index(fields=["vault", "-created_at", "-id"], name="btc_transfer_by_vault"),
        ),
        migrations.AddIndex(
            model_name="bitcointransfer",
            index=models.Index(
                condition=models.Q(("state__in", ("AwaitingApproval", "Signed", "Broadcast", "Mined"))),
                fields=["account"],
                name="btc_open_transfer",
            ),
        ),
        migrations.AddIndex(
            model_name="bitcointransfer",
            index=models.Index(fields=["external_id"], name="btc_transfer_by_external_id"),
        ),
        migrations.AddIndex(
            model_name="bitcointransfer",
            index=models.Index(fields=["included_hash"], name="btc_transfer_by_included_hash"),
        ),
        migrations.AddConstraint(
            model_name="bitcointransfer",
            constraint=models.UniqueConstraint(
                condition=models.Q(("external_id", ""), _negated=True),
                fields=("vault", "external_id"),
                name="btc_one_transfer_per_id",
            ),
        ),
        migrations.AddIndex(
            model_name="minedtransaction",
            index=models.Index(fields=["block_number"], name="btc_transaction_by_block"),
        ),
        migrations.AddIndex(
            model_name="minedtransaction",
            index=models.Index(fields=["account", "mined_at"], name="btc_transaction_by_time"),
        ),
        migrations.AddIndex(
            model_name="coin",
            index=models.Index(fields=["outpoint"], name="btc_coin_by_outpoint"),
        ),
        migrations.AddIndex(
            model_name="coin",
            index=models.Index(
                condition=models.Q(("spent_by", None)), fields=["account", "amount"], name="btc_unspent_coin"
            ),
        ),
        migrations.AddIndex(
            model_name="coin",
            index=models.Index(
                condition=models.Q(("awaits_rescan", True)), fields=["account"], name="btc_rescanned_coin"
            ),
        ),
    ]
