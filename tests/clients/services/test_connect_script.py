"""What scripts/connect refuses, and its settings. The ecosystem tests run its worker."""

import runpy
import socket
from pathlib import Path

from tests.clients.services.test_cli import has, run
from tests.clients.suite.report import expect
from tests.cluster.ports import free_port

ROOT = Path(__file__).resolve().parents[3]


def test_mistakes_are_named_before_a_download(site):
    kcat, broken = site.directory / "kcat.conf", site.directory / "broken.properties"
    kcat.write_text("sasl.password=pepper\n")
    broken.write_text("a=b\\\n c\npepper\n")
    mutual, tls = "-Dlisteners.https.ssl.client.auth=required", site.directory / "tls.properties"
    tls.write_text("listeners=HTTPS\\://127.0.0.1:8443\n")
    unused = [f"--{flag}=127.0.0.1:{free_port()}" for flag in ("listen", "bootstrap")]
    with socket.create_server(("127.0.0.1", 0)) as taken:
        for arguments, code, words in (
            (["oracle"], 2, "none of debezium, jdbc"),
            (["--command-config", kcat], 2, "a setting of librdkafka"),
            (["--config", broken], 2, "line 3 of"),
            (["--config", site.directory / "none"], 1, "No such file"),
            (["--listen=8083"], 2, "write HOST:PORT"),
            ([f"--listen=127.0.0.1:{taken.getsockname()[1]}"], 1, "use --listen"),
            ([mutual], 2, "needs listeners=https://"),
            ([mutual, "--config", tls], 1, "no broker answers"),
            (["jdbc"], 1, "no broker answers"),
        ):
            said = run([ROOT / "scripts/connect", *unused, *arguments], code).stderr
            has(said, words)
            assert not any(word in said for word in ("pepper", "Traceback", "once")), said


def test_each_client_gets_the_login(site):
    module = runpy.run_path(ROOT / "integrations/connect_settings.py")
    file = site.directory / "login.properties"
    text = "# a \\\ngroup.id=mine\nssl.key.password : zoë\\\n   \\\\\n"
    wanted = [rf"{client}ssl.key.password=zo\u00eb\\"
              for client in ("", "producer.", "consumer.", "admin.")]
    for encoding, end in ("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("l1", "\r"):
        file.write_bytes(text.replace("\n", end).encode(encoding))
        expect(module["encoded"](module["of_client"](file)).decode().splitlines(), wanted, encoding)
