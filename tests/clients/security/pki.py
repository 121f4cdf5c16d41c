"""Certificates made by openssl, as operators make them."""

import secrets

from tests.clients.suite.tools import checked


class Pki:
    """A CA, the broker's PKCS12 keystore, and the PEM keystores of clients."""

    def __init__(self, directory):
        self.directory = directory
        self.password = secrets.token_hex(12)
        self.ca = self.authority("ca")
        self.authority("foreign-ca")
        self.server = self.issue("server", "/CN=broker", "ca", key="rsa:2048")
        self.keystore = str(directory / "server.p12")
        self.openssl(
            "pkcs12 -export -in server.pem -out server.p12 -passout stdin", input=self.password
        )
        subject = "/O=Example/OU=Apps/CN=Certified"
        self.client = self.issue("client", subject, "ca")
        self.foreign = self.issue("foreign", subject, "foreign-ca")
        self.expired = self.issue("expired", subject, "ca", days=-1)

    def openssl(self, arguments, **streams):
        return checked(["openssl", *arguments.split()], cwd=self.directory, **streams)

    def authority(self, name):
        self.openssl(
            f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 "
            f"-subj /CN={name} -keyout {name}.key -out {name}.crt"
        )
        return str(self.directory / f"{name}.crt")

    def issue(self, name, subject, ca, days=2, key="ec -pkeyopt ec_paramgen_curve:P-256"):
        """The path of a file with the key and the certificate."""
        self.openssl(
            f"req -new -newkey {key} -nodes -subj {subject} -keyout {name}.key -out {name}.csr "
            "-addext subjectAltName=DNS:localhost,IP:127.0.0.1"
        )
        certificate = self.openssl(
            f"x509 -req -in {name}.csr -CA {ca}.crt -CAkey {ca}.key -days {days} "
            "-copy_extensions copy"
        )
        keystore = self.directory / f"{name}.pem"
        keystore.write_text((self.directory / f"{name}.key").read_text() + certificate)
        return str(keystore)
