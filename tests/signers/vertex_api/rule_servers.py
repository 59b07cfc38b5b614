"""An external rule server like a user's, which a test can make misbehave."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import Any

import jwt
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

Answer = Callable[[dict[str, Any]], dict[str, Any]]


def approve(question: dict[str, Any]) -> dict[str, Any]:
    return {"request_id": question["request_id"], "approved": True}


class RuleServer:
    """A rule server. `answer` builds the claims of each response, and `questions` records the verified
    requests.
    """

    def __init__(self, url: str, algorithm: str) -> None:
        self.url, self.algorithm = url, algorithm
        self.key: Any = (
            ec.generate_private_key(ec.SECP256R1())
            if algorithm == "ES256"
            else rsa.generate_private_key(65537, 2048)
        )
        self.answer: Answer = approve
        self.status = 200
        self.identity = ""
        self.questions: list[dict[str, Any]] = []

    @property
    def public_key(self) -> str:
        encoding, form = serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
        return str(self.key.public_key().public_bytes(encoding, form).decode())

    def respond(self, body: str) -> str:
        question = jwt.decode(body, self.identity, algorithms=["ES256"])
        self.questions.append(question)
        return jwt.encode(self.answer(question), self.key, algorithm=self.algorithm)


@contextmanager
def rule_server(port: int, algorithm: str = "ES256") -> Iterator[RuleServer]:
    server = RuleServer(f"http://127.0.0.1:{port}/rules", algorithm)

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"])).decode()
            answer = server.respond(body).encode()
            self.send_response(server.status)
            self.send_header("Content-Length", str(len(answer)))
            self.end_headers()
            self.wfile.write(answer)

        def log_message(self, format: str, *args: object) -> None:
            """Suppress the access log."""

    http = ThreadingHTTPServer(("127.0.0.1", port), Handler)
    Thread(target=http.serve_forever, args=[0.01], daemon=True).start()
    try:
        yield server
    finally:
        http.shutdown()
        http.server_close()
