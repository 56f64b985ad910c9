"""Stands in for AWS on this machine: moto's STS, and the check of a token that MSK would do, with AWS's own signer.

Usage: aws.py PORT. POST / is STS, whose credentials last a few seconds. POST /verify takes a token.
"""

import base64
import os
import re
import sys
import threading
import time
from datetime import datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest import mock
from urllib.parse import parse_qsl, urlsplit

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

from aws_msk_iam_sasl_signer import MSKAuthTokenProvider
from botocore.credentials import CredentialProvider, Credentials
from moto.moto_server.werkzeug_app import create_backend_app

LIFETIME_SECONDS = 8
STS = create_backend_app("sts").test_client()
LOCK = threading.Lock()
# The credentials and their expiry, by access key ID.
KEYS = {"test-id": (Credentials("test-id", "test-key"), time.time() + 3600)}


class Fixed(CredentialProvider):
    def __init__(self, credentials: Credentials) -> None:
        self.credentials = credentials

    def load(self) -> Credentials:
        return self.credentials


def claims(jwt: str) -> str:
    return base64.urlsafe_b64decode(jwt.split(".")[1] + "==").decode()


def assume_role(body: str) -> tuple[int, str]:
    form = dict(parse_qsl(body))
    token = claims(form["WebIdentityToken"])
    if '"aud":["sts.amazonaws.com"]' not in token or ':trusted"' not in token:
        return (
            403,
            "<ErrorResponse><Error><Code>AccessDenied</Code><Message>Not authorized</Message></Error></ErrorResponse>",
        )
    response = STS.post("/", data={**form, "DurationSeconds": LIFETIME_SECONDS})
    names = ["AccessKeyId", "SecretAccessKey", "SessionToken"]
    key = [re.search(f"<{name}>(.*?)<", response.text, re.DOTALL)[1].strip() for name in names]
    KEYS[key[0]] = (Credentials(*key), time.time() + LIFETIME_SECONDS)
    return response.status_code, response.text


def parameters(token: str) -> dict[str, str]:
    url = urlsplit(base64.urlsafe_b64decode(token + "==").decode())
    return {"host": url.netloc} | {name: value for name, value in parse_qsl(url.query) if name != "User-Agent"}


def verify(token: str) -> tuple[int, str]:
    actual = parameters(token)
    key_id = actual["X-Amz-Credential"].split("/")[0]
    credentials, expiry = KEYS.get(key_id, (None, 0))
    if expiry < time.time():
        print("expired", key_id, flush=True)
        return 403, "expired"
    signed_at = datetime.fromisoformat(actual["X-Amz-Date"])
    with mock.patch("botocore.auth.get_current_datetime", return_value=signed_at):
        expected, _ = MSKAuthTokenProvider.generate_auth_token_from_credentials_provider(
            "eu-west-1", Fixed(credentials)
        )
    if parameters(expected) != actual:
        return 403, "wrong_signature"
    print("accepted", key_id, flush=True)
    return 200, str(int(expiry * 1000))


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        with LOCK:
            status, text = verify(body) if self.path == "/verify" else assume_role(body)
        self.send_response(status)
        self.send_header("Content-Length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())


if __name__ == "__main__":
    server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler)
    print("ready", flush=True)
    server.serve_forever()
