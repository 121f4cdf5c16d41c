"""Kafka Connect and Kafka Streams work exactly once, although they are killed."""

from tests.clients.suite import connect, streams
from tests.clients.suite.report import eventually


def test_connect_file_source(request, tools, helper, name, tmp_path):
    worker = connect.Worker(tools, helper, name, tmp_path)
    worker.start()
    request.addfinalizer(worker.kill)
    eventually(worker.configure, None, "why there is no connector", connect.PATIENCE_S)
    worker.write()
    worker.check("lines before the kill")
    worker.write()
    worker.read(worker.written, "read_uncommitted")  # sent, and hardly committed yet
    worker.kill()
    worker.write()
    worker.start()
    worker.check("lines after the kill")


def test_streams_word_count(tools, helper, name):
    streams.count(tools, helper, name, None)
