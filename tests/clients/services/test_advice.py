"""The commands and rights that messages suggest work, and grant no more than is needed."""

import json
import re
import shlex
import urllib.parse

from confluent_kafka import Consumer, TopicPartition

from tests.clients.services.test_cli import has, run
from tests.clients.suite.report import eventually, expect


def paste(node, command):
    """Runs a command in an administrator's shell."""
    binary, *flags = node.command()
    flags = [] if command.startswith("corelog schema") else flags
    function = f'corelog() {{ {shlex.quote(binary)} "$1" "$2" {shlex.join(flags)} "${{@:3}}"; }}'
    return run(["bash", "-c", f"{function}\n{command}"])


def suggested(text):
    return re.search("`(corelog [^`]*)`", text)[1]


def test_a_denial_of_the_registry_suggests_one_acl(site):
    node = site.secured

    def attempt(name):
        path = f"/subjects/{urllib.parse.quote(name, safe='')}-value/versions"
        return node.web("registry", "alice").post(path, {"schema": '"int"'})

    def granted(*flags):
        listed = json.loads(node.cli("acl", "list", "--principal", "alice", "-o", "json", *flags))
        return {(it["resource_name"], it["operation"]) for it in listed["acls"]}

    usual, odd = ("t", "dir/a.proto", ":.staging:orders", "-x"), ("g$(id)", "o'n", "u ", "a*")
    for name in usual + odd:
        done = paste(node, attempt(name).error(40301).split("To grant it: ")[1])
        expect(done.stderr, "", f"the warnings for {name}")
        attempt(name).ok()
    expect(granted(), {(name, "WRITE") for name in usual + odd}, "the ACLs")
    expect(granted("--suspect"), {(name, "WRITE") for name in odd}, "the suspect ACLs")
    for name in ("*", "_schemas", "__consumer_offsets"):
        why = attempt(name).error(40301)
        assert "acl add" not in why and "use another subject" in why, why


def test_names_survive_a_shell(site):
    node, topic = site.secured, "-t"

    def refusal(command, name):
        return run([*node.command(*command.split()), "--", name], code=1).stderr

    paste(node, suggested(refusal("topic describe", topic)))
    for group in ("g$(id)", "-g`", "o'n\n;x"):
        consumer = Consumer(node.kafka_config() | {"group.id": group, "group.protocol": "consumer"})
        consumer.subscribe([topic])
        eventually(lambda it=consumer: (it.poll(0.05), len(it.assignment()))[1] > 0, True, group)
        has(paste(node, suggested(refusal("group delete --yes", group))).stdout, "rdkafka")
        consumer.commit(offsets=[TopicPartition(topic, 0, 5)], asynchronous=False)
        consumer.close()

    def remedies():
        findings = json.loads(node.attempt("cluster", "status", "-o", "json").stdout)["findings"]
        return [it["remedy"] for it in findings if it["kind"] == "group_past_end"]

    expect(len(remedies()), 3, "the groups past the end")
    for remedy in remedies():
        paste(node, suggested(remedy).replace("TIME", "earliest"))
    expect(remedies(), [], "after the remedies")
    paste(node, f"corelog topic delete --yes -- {topic}")


def test_a_command_asks_only_for_what_it_needs(site):
    node = site.secured
    node.cli("topic", "create", "least")
    reading = ("cluster activity", "cluster status", "topic describe least", "acl list",
               "topic retention least", "config get topic least", "quota list")
    changing = ("config set topic least retention.ms=9000", "topic grow least --partitions 9",
                "topic delete-records least --before end --yes", "topic delete least")
    for command in reading + changing:
        rights = set()
        while (done := node.attempt(*command.split(), user="bob")).returncode == 1:
            names, resource = re.search("` needs (.*) on the (topic|cluster)", done.stderr).groups()
            flag = "--cluster" if resource == "cluster" else "--topic=least"
            for name in names.split(" and "):
                assert name.startswith("DESCRIBE") or command in changing, done.stderr
                assert (name, flag) not in rights, done.stderr
                rights.add((name, flag))
                node.allow("bob", "--operation", name, flag)
        assert rights, command
        node.cli("acl", "remove", "--principal", "bob", "--yes")


def test_more_rights_never_show_less(site):
    node, counts = site.secured, []
    node.cli("topic", "create", "more")
    for grant in ("describe,describe-configs --cluster", "read --topic more", "read --group *",
                  "describe --topic *", "describe-configs --topic more", "all --topic *"):
        node.allow("carol", "--operation", *grant.split())
        status = node.cli("cluster", "status", "-o", "json", user="carol")
        counts.append(json.loads(status)["topics"])
    assert counts == sorted(counts) and counts[:2] == [0, 1], counts
