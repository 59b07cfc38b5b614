"""Sample Cosmos SDK sign documents, based on the vectors of cosmjs (packages/proto-signing)."""

from chains.decoders.protobuf import encode_bytes_field

BODY = bytes.fromhex(
    "0a90010a1c2f636f736d6f732e62616e6b2e763162657461312e4d736753656e6412700a2d636f736d6f7331706b707472653766"
    "646b6c366766727a6c65736a6a766878686c63337234676d6d6b38727336122d636f736d6f733171797071787071397163727373"
    "7a673270767871367273307a716733797963356c7a763778751a100a0575636f736d120731323334353637"
)
AUTHORIZATION = bytes.fromhex(
    "0a500a460a1f2f636f736d6f732e63727970746f2e736563703235366b312e5075624b657912230a21034f04181eeba35391b858"
    "633a765c4a0c189697b40d216354d50890d350c7029012040a020801180012170a0d0a0575636f736d12043230303010c09a0c1a"
    "002200"
)
PAYER, PAYEE = (
    "cosmos1pkptre7fdkl6gfrzlesjjvhxhlc3r4gmmk8rs6",
    "cosmos1qypqxpq9qcrsszg2pvxq6rs0zqg3yyc5lzv7xu",
)


def document(body: bytes, chain: bytes = b"simd-testing") -> bytes:
    return (
        encode_bytes_field(1, body)
        + encode_bytes_field(2, AUTHORIZATION)
        + encode_bytes_field(3, chain)
        + b"\x20\1"
    )


# cosmjs writes empty fields too.
PAYMENT = document(BODY + b"\x12\0\x18\0")
WITH_A_NOTE = document(BODY + encode_bytes_field(2, b"Account 17"))
UNKNOWN_PARTS = {
    document(BODY.replace(b"ucosm", b"u osm")): "a message of type /cosmos.bank.v1beta1.MsgSend",
    document(BODY.replace(b"1234567", b"0234567")): "a message of type /cosmos.bank.v1beta1.MsgSend",
    document(BODY.replace(b"MsgSend", b"MsgBurn")): "a message of type /cosmos.bank.v1beta1.MsgBurn",
    document(BODY + encode_bytes_field(2, "\u202e".encode())): "a memo",
    document(BODY + encode_bytes_field(5, b"more")): "a transaction",
    document(BODY + encode_bytes_field(1023, b"more")): "a transaction",
    PAYMENT.replace(b"\x12\x6b\x0a\x50", b"\x12\x98\x01\x0a\x50")
    .replace(b"\x12\x17\x0a", b"\x12\x44\x0a")
    .replace(b"\x1a\0\x22\0", b"\x1a\0" + encode_bytes_field(4, PAYEE.encode())): "a fee",
}
