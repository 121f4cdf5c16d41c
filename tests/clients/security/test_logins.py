"""Each client logs in by each of its mechanisms, with right and with wrong credentials."""

import pytest

from tests.clients.python.protocol import Unsupported
from tests.clients.security.logins import CLIENTS, DELEGATED, FAULTS, LACKS, adapter
from tests.cluster.logs import last_lines

pytestmark = pytest.mark.xdist_group("security")

# aiokafka does not re-authenticate.
RENEWING = ("java", "librdkafka", "franz-go", "sarama", "kafka-python", "kafkajs")
DELEGATING = ("java", "franz-go")
KEYTAB_READERS = ("franz-go", "sarama")
# The Java client refuses these tokens itself, and retries an unmapped user for a minute.
NOT_WITH_JAVA = ("expired-token", "unsigned-token", "unmapped-user")
# A refusal reaches a client as TLS's alert, as SASL's error, or as OAuth's challenge.
FOR_EACH_CLIENT = ("foreign-certificate", "wrong-password", "foreign-token")

PAIRS = [(client, mechanism) for client in CLIENTS for mechanism in FAULTS
         if mechanism not in LACKS.get(client, ())
         and (mechanism != DELEGATED or client in DELEGATING)]
REFUSALS = [(client, mechanism, fault) for client, mechanism in PAIRS for fault in FAULTS[mechanism]
            if not (client == "java" and fault in NOT_WITH_JAVA)
            and (fault != "unmapped-user" or client in KEYTAB_READERS)]


def sampled(cases, is_quick):
    """The other cases run the same code of the broker, and are left to `scripts/soak matrix`."""
    return [pytest.param(*case, marks=[] if is_quick(*case) else pytest.mark.matrix)
            for case in cases]


@pytest.fixture(scope="module")
def adapters(logins):
    adapters = {name: adapter(name, logins.realm, logins.token_file) for name in CLIENTS}
    yield adapters
    for one in adapters.values():
        one.stop()


@pytest.fixture
def client(request, adapters):
    mechanism = request.node.callspec.params.get("mechanism", "")
    if request.config.getoption("reference") and request.param == "kcat" and "SCRAM" in mechanism:
        raise Unsupported("Apache Kafka refuses the nonce of librdkafka 2.0")
    yield (client := adapters[request.param])
    if client.log.exists():
        print(last_lines(client.log))


@pytest.mark.parametrize(("client", "mechanism"), PAIRS, indirect=["client"])
def test_accepted(logins, client, mechanism):
    logins.login(client, logins.right[mechanism])


@pytest.mark.parametrize(("client", "mechanism"), sampled(
    (pair for pair in PAIRS if pair[1] not in ("TLS", DELEGATED)),
    lambda client, _: client in ("java", "franz-go")), indirect=["client"])
def test_accepted_without_tls(logins, client, mechanism):
    logins.login(client, logins.right[mechanism].but(listener="CLEAR"))


@pytest.mark.parametrize(("client", "mechanism", "fault"), sampled(
    REFUSALS, lambda client, _, fault: client == "franz-go" or fault in FOR_EACH_CLIENT),
    indirect=["client"])
def test_refused(logins, client, mechanism, fault):
    logins.refused(client, logins.right[mechanism], logins.wrong[mechanism, fault])


@pytest.mark.parametrize("client", CLIENTS, indirect=True)
def test_denied(logins, client):
    logins.denied(client)


@pytest.mark.parametrize("client", sampled(
    zip(RENEWING), lambda client: client in ("java", "librdkafka", "franz-go")), indirect=True)
def test_re_authenticates(logins, client):
    logins.renews(client)
