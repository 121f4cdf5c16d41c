"""MIT's Kerberos KDC on loopback, with all its files in one directory."""

import os
import secrets
import subprocess

from tests.clients.suite.report import eventually
from tests.clients.suite.tools import checked
from tests.cluster.ports import free_port
from tests.cluster.processes import spawn

REALM = "CORELOG.TEST"
BROKER = f"kafka/localhost@{REALM}"
# The broker has no key of the service `other`, and no rule for a user with an instance.
PRINCIPALS = {
    "broker": "kafka/localhost",
    "other": "other/localhost",
    "ticketed": "ticketed",
    "unmapped": "ticketed/admin",
}

CONFIG = """\
[libdefaults]
    default_realm = {realm}
    dns_lookup_kdc = false
    dns_lookup_realm = false
    dns_canonicalize_hostname = false
    qualify_shortname = ""
    rdns = false
    udp_preference_limit = 1
[realms]
    {realm} = {{
        kdc = 127.0.0.1:{port}
    }}
[domain_realm]
    localhost = {realm}
"""

KDC_CONFIG = """\
[kdcdefaults]
    kdc_listen = 127.0.0.1:{port}
    kdc_tcp_listen = 127.0.0.1:{port}
[realms]
    {realm} = {{
        database_name = {directory}/principals
        key_stash_file = {directory}/stash
    }}
[logging]
    kdc = FILE:{directory}/kdc.log
"""


class Kdc:
    """Sets the Kerberos variables of this process, which the broker and the clients inherit."""

    def __init__(self, directory):
        self.directory, self.config = directory, directory / "krb5.conf"
        values = {"realm": REALM, "port": free_port(), "directory": directory}
        self.config.write_text(CONFIG.format(**values))
        (directory / "kdc.conf").write_text(KDC_CONFIG.format(**values))
        os.environ |= {
            "KRB5_CONFIG": str(self.config),
            "KRB5_KDC_PROFILE": str(directory / "kdc.conf"),
            "KRB5CCNAME": f"FILE:{directory}/tickets",
            "KRB5RCACHEDIR": str(directory),
            "PATH": os.environ["PATH"] + ":/usr/sbin",
        }
        checked(["kdb5_util", "create", "-s", "-P", secrets.token_hex(8)])
        for name, principal in PRINCIPALS.items():
            checked(["kadmin.local", "addprinc", "-randkey", principal])
            checked(["kadmin.local", "ktadd", "-k", self.keytab(name), principal])
        self.process = spawn(["krb5kdc", "-n"], stderr=subprocess.DEVNULL)

    def keytab(self, name):
        return str(self.directory / f"{name}.keytab")

    def kinit(self):
        """Fills the ticket cache of the clients that read no keytab."""
        command = ["kinit", "-k", "-t", self.keytab("ticketed"), "ticketed"]
        eventually(lambda: subprocess.run(command, capture_output=True).stderr, b"", "kinit")

    def stop(self):
        self.process.terminate()
        self.process.wait()
