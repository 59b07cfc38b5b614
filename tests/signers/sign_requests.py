"""Sign requests for the nodes of a `World`, and helpers that run them to their end."""

from tests.chains.evm_builders import ETH, PAYEE, transaction
from tests.signers.fake_coordinator import OPEN, Request
from tests.signers.world import World
from tests.wire.batch_builders import evm_batch
from wire.intents.sign_batch import BatchItem, SignBatch

ITEMS = (BatchItem(b"pay 1", (0, 7)), BatchItem(b"pay 2"))
TEXT = SignBatch("ed25519", "none", ITEMS)
ECDSA = SignBatch("ecdsa", "sha256", ITEMS)
OTHER_BATCH = SignBatch("ed25519", "none", (BatchItem(b"Something else"),))
DOUBLE_PAYMENT_WARNING = "POSSIBLE DOUBLE PAYMENT"


def sign(world: World, request: Request, *names: str, limit: int = 10) -> None:
    """These approve, and all exchange until the ceremony is over."""
    world.approve(request, *names)
    sync_until_ended(world, request, limit)


def sync_until_ended(world: World, request: Request, limit: int = 10) -> None:
    for _ in range(limit):
        world.sync()
        if request.ceremonies and request.ceremony.state != OPEN:
            return


def text_to_sign(world: World, text: str = "Invoice 17") -> Request:
    return world.ask.sign(SignBatch("ed25519", "none", (BatchItem(text.encode()),)))


def approved_then_closed(world: World, *states: str) -> Request:
    """Return a request that a and b approved, and that the coordinator closed in each of these states."""
    request = text_to_sign(world)
    world.mailbox._proceed = lambda *arguments: None
    world.approve(request, "a", "b")
    for state in states:
        world.mailbox.tamper = lambda _, answer, state=state: answer["closed"].append(
            {"digest": request.digest, "state": state}
        )
        world.sync()
    world.mailbox.tamper = None
    return request


def request_payment(world: World, nonce: int, value: int = 10**18, data: bytes = b"") -> Request:
    message = transaction(PAYEE, data, value=value, nonce=nonce)
    return world.ask.sign(SignBatch("ecdsa", "keccak256", (BatchItem(message, (0, 1)),)))


def pay(world: World, amount: int, nonce: int, names: str = "ab") -> Request:
    """These nodes are asked, and their rules decide."""
    message = transaction(PAYEE, value=amount * ETH, nonce=nonce)
    request = world.ask.sign(evm_batch(message))
    world.sync(*names)
    return request
