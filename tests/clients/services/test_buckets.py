"""Buckets that differ from plain S3. Every address and key is that of a mock on loopback."""

import json

from tests.clients.services.bucket import Bucket
from tests.clients.services.loss_support import SETTINGS
from tests.clients.services.test_queues import fill
from tests.clients.services.test_restore import RESTORE, await_backup, records
from tests.clients.suite.report import eventually, expect

KEYS = {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "not-a-secret"}


def start(site, name, bucket, keys=KEYS):
    """A node without any variable of the user, which could name a proxy or another service."""
    own = {
        "remote.log.storage.system.enable": "true",
        "remote.log.storage.url": "s3://b/site",
        "remote.log.storage.endpoint": bucket.url,
        "remote.log.backup.interval.ms": 200,
        "schema.registry.listener": None,
    }
    node = site.node(f"bucket-{name}", SETTINGS | own, starts=False)
    node.broker.environment = keys | {"AWS_METADATA_ENDPOINT": f"{bucket.url}/keys/404"}
    node.start()
    return node


def await_finding(node, *words):
    """Returns the exit code of the status that has a finding about the store with these words."""
    codes = []

    def missing():
        done = node.attempt("cluster", "status", "-o", "json")
        codes.append(done.returncode)
        found = [one for one in json.loads(done.stdout)["findings"] if "store" in one["kind"]]
        return None if all(word in str(found) for word in words) else found

    eventually(missing, None, f"a finding with {words}", wait_s=20)
    return codes[-1]


def test_a_restore_with_bare_tags_object_lock_and_versions(site):
    with Bucket("bare-tags", "locked", "versioned") as bucket:
        old = start(site, "old", bucket)
        expect(await_finding(old, "versions", "lifecycle rule"), 0, "the exit code")
        old.cli("topic", "create", "plain", "--partitions", "1")
        fill(old, "plain", "abc")
        new = start(site, "new", bucket)
        await_backup(old, new)
        before = records(old, "plain")
        old.kill()
        new.cli(*RESTORE)
        expect(records(new, "plain"), before, "the restored records")


def test_a_throttled_manifest_is_only_sent_again(site):
    with Bucket() as bucket:
        node = start(site, "throttled", bucket)
        node.cli("topic", "create", "plain", "--partitions", "1")

        def save(count):
            def saved():
                topic = json.loads(node.cli("topic", "describe", "plain", "-o", "json"))
                return (topic["partitions"][0].get("remote") or {}).get("end")

            fill(node, "plain", "a")
            eventually(saved, count, "the saved records")

        save(1)
        folder = next(key for key in [*bucket.objects] if key.endswith("/manifest"))[:-8]
        for count, status in enumerate((429, 503), 2):
            bucket.requests, bucket.refusals = [], [status]
            save(count)
            own = [how for how, key in bucket.requests if key in (folder, f"{folder}manifest")]
            expect(own, ["PUT", "PUT"], f"the requests after {status}")


def test_an_unordered_bucket_is_refused(site):
    with Bucket("unordered") as bucket:
        node = start(site, "unordered", bucket)
        expect(await_finding(node, "keys in order", "S3 Express"), 10, "the exit code")
        assert "site/cluster" not in bucket.objects, "the node has claimed the bucket"


def test_a_credential_service_is_quoted(site):
    token = site.directory / "web-identity"
    token.write_text("not-a-token")
    for status, words in ((400, "invalid_grant: The token is stale"), (404, "may have no role")):
        with Bucket() as bucket:
            identity = {
                "AWS_WEB_IDENTITY_TOKEN_FILE": token,
                "AWS_ROLE_ARN": "role",
                "AWS_ENDPOINT_URL_STS": f"{bucket.url}/keys/{status}",
            }
            node = start(site, f"identity-{status}", bucket, identity)
            await_finding(node, "credential service", words, "role or identity")
            node.kill()
