"""Models for rooms, their parties and their messages. Only `quorate.relay.services` changes them."""

import uuid
from typing import ClassVar

from django.db import models
from django.db.models import F, Q

from wire.wallets.room import MAX_PARTY_ID


class Room(models.Model):
    """A room in which exactly `size` parties run one ceremony. Its unguessable id grants access."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    size = models.PositiveSmallIntegerField()
    joined = models.PositiveSmallIntegerField(default=0)
    stored_bytes = models.PositiveIntegerField(default=0)
    # The room can be deleted after this time, which is extended once all parties have joined.
    expires_at = models.DateTimeField(db_index=True)
    # The purpose that the room's creator states. It is only a claim, which each party checks independently.
    purpose = models.TextField(blank=True)

    class Meta:
        constraints: ClassVar = [
            models.CheckConstraint(
                condition=Q(size__gte=1, joined__lte=F("size")), name="room_is_not_overfull"
            )
        ]

    def __str__(self) -> str:
        return str(self.id)


class Party(models.Model):
    """A party that has joined a room. `name` is its one-time id (`wire.wallets.room.party_id`)."""

    room = models.ForeignKey(Room, on_delete=models.CASCADE, related_name="parties")
    name = models.CharField(max_length=MAX_PARTY_ID)

    class Meta:
        constraints: ClassVar = [models.UniqueConstraint(fields=["room", "name"], name="one_place_per_party")]

    def __str__(self) -> str:
        return self.name


class Message(models.Model):
    """An envelope in a slot of a room. A slot is written once and never changes.

    `sender` and `recipient` are 1-based positions in the sorted list of parties. Recipient 0 means a
    broadcast.
    """

    room = models.ForeignKey(Room, on_delete=models.CASCADE, related_name="messages")
    type = models.PositiveSmallIntegerField()
    round = models.PositiveSmallIntegerField()
    sender = models.PositiveSmallIntegerField()
    recipient = models.PositiveSmallIntegerField()
    envelope = models.BinaryField()

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(
                fields=["room", "round", "type", "sender", "recipient"], name="one_value_per_room_slot"
            )
        ]

    def __str__(self) -> str:
        return f"{self.room_id}: round {self.round}, {self.sender} to {self.recipient}"
