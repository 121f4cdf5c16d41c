"""Streams orders into JSON files. Arguments: a JSON file of source options, and a directory."""

import json
import sys
from pathlib import Path

from pyspark.sql import SparkSession

options, directory = json.loads(Path(sys.argv[1]).read_text()), sys.argv[2]
records = SparkSession.builder.getOrCreate().readStream.format("kafka").options(**options).load()
orders = records.selectExpr(
    "from_json(string(value), 'id long, customer string, amount long') as parsed")
sink = orders.select("parsed.*").writeStream.trigger(processingTime="2 seconds")
query = sink.start(f"{directory}/orders", "json", checkpointLocation=f"{directory}/checkpoints")
query.awaitTermination()
