"""The ZooKeeper of Kafka 3.9."""


from ..nodes import Node
from .site import OLD_JVM


class ZooKeeper(Node):
    kind = "ZooKeeper"
    ready_line = "binding to port"

    def configure(self) -> None:
        self.settings = {"dataDir": self.data, "clientPortAddress": self.host,
                         "clientPort": self.port, "admin.enableServer": "false"}

    def command(self) -> list[str]:
        return [*OLD_JVM, "org.apache.zookeeper.server.ZooKeeperServerMain", str(self.properties)]
