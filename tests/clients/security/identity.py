"""An OAuth identity provider on loopback: it signs tokens, and serves its keys over https."""

import base64
import http.server
import json
import ssl
import subprocess
import threading
import time

ISSUER, AUDIENCE = "https://issuer.test", "brokers"


def encoded(data):
    data = data if isinstance(data, bytes) else json.dumps(data).encode()
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class IdentityProvider:
    def __init__(self, pki):
        self.directory = pki.directory
        for key in ("signing", "foreign-signing"):
            pki.openssl(f"genrsa -out {key}.key 2048")
        modulus = bytes.fromhex(pki.openssl("rsa -in signing.key -modulus -noout").split("=")[1])
        key = {"kty": "RSA", "use": "sig", "alg": "RS256", "kid": "first"}
        keys = json.dumps({"keys": [key | {"n": encoded(modulus), "e": "AQAB"}]}).encode()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200)
                self.send_header("Content-Length", str(len(keys)))
                self.end_headers()
                self.wfile.write(keys)

            def log_message(self, *_):
                pass

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pki.server)
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        self.url = f"https://127.0.0.1:{self.server.server_port}/keys"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def token(self, key="signing", **changes):
        """A token of the user `bearer`; unsigned without a key."""
        now = int(time.time())
        claims = {"sub": "bearer", "iss": ISSUER, "aud": AUDIENCE, "scope": "kafka"}
        claims |= {"iat": now - 7200, "exp": now + 7200} | changes
        header = {"alg": "RS256" if key else "none", "typ": "JWT", "kid": "first"}
        signed = f"{encoded(header)}.{encoded(claims)}"
        if not key:
            return f"{signed}."
        command = ["openssl", "dgst", "-sha256", "-sign", self.directory / f"{key}.key"]
        signature = subprocess.run(command, input=signed.encode(), capture_output=True, check=True)
        return f"{signed}.{encoded(signature.stdout)}"
