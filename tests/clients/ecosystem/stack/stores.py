"""The servers that connectors read and write, on loopback."""

import json
import os
import secrets
import shutil

from tests.clients.ecosystem.programs import http, postgres
from tests.clients.suite.tools import checked
from tests.cluster.ports import free_port

from . import packages
from .deployment import HOST


class Postgres:
    def __init__(self, deployment):
        self.port, self.sql = deployment.enter_context(postgres(deployment.directory))
        self.url = f"jdbc:postgresql://{HOST}:{self.port}/postgres?user=postgres"
        self.sql("create table orders (id int primary key, customer text, amount int)")

    def insert(self, orders):
        rows = ", ".join("({id}, '{customer}', {amount})".format(**one) for one in orders)
        self.sql(f"insert into orders values {rows}")

    def rows(self, table="orders"):
        lines = self.sql(f"copy (select row_to_json({table}) from {table}) to stdout")
        return [json.loads(line) for line in lines.splitlines()]


class MongoDb:
    def __init__(self, deployment):
        port, data = str(free_port()), deployment.scratch / "mongodb"
        self.url = f"mongodb://{HOST}:{port}"
        data.mkdir()
        deployment.run("mongodb", [
            packages.conda("mongodb") / "bin/mongod", "--bind_ip", HOST, "--port", port,
            "--dbpath", data, "--nounixsocket", "--wiredTigerCacheSizeGB", "0.25"])
        pymongo = packages.library("pymongo", "pymongo")
        self.client = deployment.enter_context(pymongo.MongoClient(self.url))

    def rows(self):
        return list(self.client.shop.orders.find({}, {"_id": False}))


class OpenSearch:
    MOST_ROWS = 100_000

    def __init__(self, deployment):
        port = free_port()
        self.url = f"http://{HOST}:{port}"
        self.start(deployment, port)
        index = {"settings": {"max_result_window": self.MOST_ROWS, "translog.durability": "async"}}
        deployment.until(lambda: http(f"{self.url}/orders", "PUT", index), "OpenSearch")

    def start(self, deployment, port):
        """From a copy, since it writes into its home. It does not run as root."""
        prefix, home = packages.conda("opensearch"), deployment.scratch / "opensearch"
        shutil.copytree(prefix / "libexec/opensearch", home)
        (home / "config/opensearch.yml").write_text(json.dumps({
            "network.host": HOST, "http.port": port, "transport.port": port + 1,
            "discovery.type": "single-node",
            "cluster.routing.allocation.disk.threshold_enabled": False}))
        user = "nobody" if os.getuid() == 0 else None
        if user:
            checked(["chown", "--recursive", user, home])
        deployment.run(
            "opensearch", [home / "bin/opensearch"], user, OPENSEARCH_JAVA_HOME=prefix / "lib/jvm",
            OPENSEARCH_TMPDIR=home / "logs",
            OPENSEARCH_JAVA_OPTS="-Xms512m -Xmx512m -XX:-UseG1GC -XX:+UseSerialGC")

    def rows(self):
        found = json.loads(http(f"{self.url}/orders/_search?size={self.MOST_ROWS}"))
        return [hit["_source"] for hit in found["hits"]["hits"]]


class SeaweedFs:
    """With the bucket `warehouse`."""

    REGION = "us-east-1"

    def __init__(self, deployment):
        # Installing can take minutes, which must not count against a wait for records.
        self.tables = packages.library("pyiceberg", "pyiceberg.table")
        ports = {part: free_port() for part in ("master", "volume", "filer", "s3")}
        self.url, self.key, self.secret = f"http://{HOST}:{ports['s3']}", "s3", secrets.token_hex()
        command = [
            packages.conda("seaweedfs") / "bin/weed", "server", "-s3", f"-dir={deployment.scratch}",
            f"-ip={HOST}", f"-ip.bind={HOST}", "-master.telemetry=false", "-s3.port.iceberg=0",
            "-master.volumeSizeLimitMB=64", "-volume.max=32"]
        for part, port in ports.items():
            command += [f"-{part}.port={port}", f"-{part}.port.grpc={port + 1}"]
        deployment.run(
            "seaweedfs", command, AWS_ACCESS_KEY_ID=self.key, AWS_SECRET_ACCESS_KEY=self.secret)
        deployment.until(lambda: http(f"{self.url}/status") is not None, "SeaweedFS")
        checked(["curl", "--silent", "--fail-with-body", "--noproxy", "*", "--request", "PUT",
                 "--aws-sigv4", f"aws:amz:{self.REGION}:s3", "--user", f"{self.key}:{self.secret}",
                 f"{self.url}/warehouse"])

    def iceberg_rows(self, metadata):
        """The rows of the Iceberg table with this metadata file."""
        table = self.tables.StaticTable.from_metadata(metadata, {
            "s3.endpoint": self.url, "s3.region": self.REGION, "s3.resolve-region": "false",
            "s3.access-key-id": self.key, "s3.secret-access-key": self.secret})
        return table.scan().to_arrow().to_pylist()
