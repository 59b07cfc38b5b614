"""Real Tron transactions, and a builder for contract calls."""

from chains.decoders.protobuf import encode_bytes_field

# 125 TRX, with its signature.
COINS = bytes.fromhex(
    "0a02c25122085c685c92bf035e7240988c89d0f72d5a68080112640a2d747970652e676f6f676c65617069732e636f6d2f70726f"
    "746f636f6c2e5472616e73666572436f6e747261637412330a1541859009fd225692b11237a6ffd8fdba2eb7140cca121541bf97"
    "a54f4b829c4e9253b26024b1829e1a3b112018c0b2cd3b70e0cb85d0f72d"
)
OWNER, PAYEE = "TN9RRaXkCFtTXRso2GdTZxSxxwufzxLQPP", "TTSFjEG3Lu9WkHdp4JrWYhbGP6K1REqnGQ"
TOKENS = bytes.fromhex(
    "0a023bc72208a5b57140c2f487fa40889c9dc6e7305aae01081f12a9010a31747970652e676f6f676c65617069732e636f6d2f70"
    "726f746f636f6c2e54726967676572536d617274436f6e747261637412740a154175f09e51f8ecb695a0be1701581ec9493b1644"
    "95121541eca9bc828a3005b9a3b909f2cc5c2a54794de05f2244a9059cbb000000000000000000000000526f3626eaccc3f5fadd"
    "8f5f51fd9c49ce53b090000000000000000000000000000000000000000000000000000000000000006470ddda99c6e730900180"
    "a3c347"
)


def tron_call(data: bytes, contract: bytes = b"A" + b"\7" * 20, value: int = 0) -> bytes:
    call = encode_bytes_field(1, b"A" * 21) + encode_bytes_field(2, contract)
    call += (bytes([3 << 3, value]) if value else b"") + (encode_bytes_field(4, data) if data else b"")
    url = encode_bytes_field(1, b"type.googleapis.com/protocol.TriggerSmartContract")
    return encode_bytes_field(11, b"\x08\x1f" + encode_bytes_field(2, url + encode_bytes_field(2, call)))
