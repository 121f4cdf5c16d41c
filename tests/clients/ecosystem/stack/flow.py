"""Numbered orders that flow through a program while a node is killed, and the check of each."""

import collections
import threading
from concurrent.futures import ThreadPoolExecutor

from tests.clients.suite.report import expect

BATCH, PAUSE_S = 6, 0.15
# A multiple of the partitions, so that a customer's orders stay in one.
CUSTOMERS = 12
STEP = 120


def order(number):
    return {"id": number, "customer": f"c{number % CUSTOMERS}", "amount": number * 7 % 101 + 1}


def totals(orders):
    """The customer's running total at each order. A loss or a repeat changes all later ones."""
    sums = collections.Counter()
    for one in orders:
        sums[one["customer"]] += one["amount"]
        yield {"id": one["id"], "total": sums[one["customer"]]}


class Flow:
    """A thread calls `write(orders)`. `read()` returns the program's whole output, as dictionaries
    with the id of their order. `orders` were written beforehand."""

    def __init__(self, deployment, write, read, orders=()):
        self.deployment, self.write, self.read = deployment, write, read
        self.orders, self.stopping = list(orders), threading.Event()
        self.feeding = deployment.enter_context(ThreadPoolExecutor(1)).submit(self.feed)
        deployment.callback(self.stopping.set)

    def feed(self):
        while not self.stopping.wait(PAUSE_S):
            batch = [order(len(self.orders) + index) for index in range(BATCH)]
            self.write(batch)
            self.orders += batch

    def await_output(self, count, when):
        def is_complete():
            if self.feeding.done():
                self.feeding.result()
            return {row["id"] for row in self.read()} >= set(range(count))

        self.deployment.until(is_complete, f"the first {count} records {when}")

    def advance(self, when):
        """Waits for the output of all orders so far, and of some that are not written yet."""
        self.await_output(len(self.orders) + STEP, when)

    def lose_node(self, choose):
        """The program must go on without the node that `choose()` returns, and after its return."""
        self.advance("at the start")
        self.deployment.admin.settle()
        self.advance("before the kill")
        node = choose()
        node.kill()
        self.advance(f"without {node}")
        node.start()
        self.deployment.admin.settle()
        self.advance(f"after the return of {node}")

    def finish(self):
        """Stops writing, and waits for the rest of the output."""
        self.stopping.set()
        self.feeding.result()
        self.await_output(len(self.orders), "at the end")
        return self.orders

    def check(self, wanted, may_repeat=False):
        found = self.read()
        check_records(found, list(wanted), may_repeat)
        print(f"{len(self.orders)} records in, {len(found)} out")


def check_records(found, wanted, may_repeat=False):
    """`wanted` has the record of each id, from 0."""
    counts = collections.Counter(row["id"] for row in found)
    expect(sorted(counts.keys() ^ range(len(wanted))), [], "lost or unknown records")
    if not may_repeat:
        expect([number for number, count in counts.items() if count > 1], [], "repeated records")
    for row in found:
        expect(row, wanted[row["id"]], "record")
