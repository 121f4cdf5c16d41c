"""A bucket of S3 in memory, with the habits of other stores. It checks no signature."""

import base64
import hashlib
import http.server
import re
import threading
import urllib.parse

NO_CHECKSUM = "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests"


def tag(data):
    return hashlib.md5(data).hexdigest()


class Bucket(http.server.ThreadingHTTPServer):
    """The bucket `b`. `habits` are among `bare-tags`, `locked`, `unordered` and `versioned`."""

    request_queue_size = 128

    def __init__(self, *habits):
        super().__init__(("127.0.0.1", 0), Handler)
        self.habits, self.objects, self.lock = habits, {}, threading.Lock()
        # Each as its method and key. A listing is `LIST` with its prefix.
        self.requests = []
        # The statuses of the next writes of manifests.
        self.refusals = []
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def handle_error(self, *_):
        """A killed node resets its connections."""

    def put(self, key, headers, body):
        old, expected = self.objects.get(key), headers["If-Match"]
        checksum = base64.b64encode(hashlib.sha256(body).digest()).decode()
        quote = "" if "bare-tags" in self.habits else '"'
        if key.endswith("/manifest") and self.refusals:
            return error(self.refusals.pop(), "SlowDown")
        if "locked" in self.habits and headers["x-amz-checksum-sha256"] != checksum:
            return error(400, "InvalidRequest", NO_CHECKSUM)
        is_stale = expected and (old is None or expected != f"{quote}{tag(old)}{quote}")
        if is_stale or (headers["If-None-Match"] and old is not None):
            return error(412, "PreconditionFailed")
        self.objects[key] = body
        version = {"x-amz-version-id": len(self.requests)} if "versioned" in self.habits else {}
        return 200, {"ETag": f'"{tag(body)}"'} | version, b""

    def get(self, key, headers, _):
        if (data := self.objects.get(key)) is None:
            return error(404, "NoSuchKey")
        known = {"ETag": f'"{tag(data)}"', "Last-Modified": "Thu, 01 Jan 1970 00:00:00 GMT"}
        if not headers["Range"]:
            return 200, known, data
        first, last = map(int, re.findall(r"\d+", headers["Range"]))
        known["Content-Range"] = f"bytes {first}-{last}/{len(data)}"
        return 206, known, data[first : last + 1]

    def post(self, _, __, body):
        for key in re.findall("<Key>(.*?)</Key>", body.decode()):
            self.objects.pop(key, None)
        return 200, {}, b"<DeleteResult><Deleted><Key>any</Key></Deleted></DeleteResult>"

    def list(self, query):
        prefix, after = query.get("prefix", ""), query.get("start-after", "")
        keys = sorted(key for key in self.objects if key.startswith(prefix) and key > after)
        if "unordered" in self.habits:
            keys.sort(key=lambda key: tag(key.rpartition("/")[2].encode()))
        if "delimiter" in query:
            folders = {re.match(f"{re.escape(prefix)}([^/]*/)?", key)[0] for key in keys}
            rows = [f"<CommonPrefixes><Prefix>{one}</Prefix></CommonPrefixes>"
                    for one in sorted(folders - {prefix})]
        else:
            rows = [f"<Contents><Key>{key}</Key><Size>{len(self.objects[key])}</Size>"
                    "<LastModified>1970-01-01T00:00:00Z</LastModified></Contents>" for key in keys]
        return 200, {}, f"<ListBucketResult>{''.join(rows)}</ListBucketResult>".encode()


def error(status, code, message=""):
    return status, {}, f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode()


class Handler(http.server.BaseHTTPRequestHandler):
    """Also a credential service: `/keys/STATUS` refuses with that status."""

    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def answer(self):
        bucket, url = self.server, urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query))
        key = urllib.parse.unquote(url.path).removeprefix("/b/")
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        with bucket.lock:
            if key.startswith("/keys/"):
                reason = b'{"error": "invalid_grant", "error_description": "The token is stale"}'
                status, headers, body = int(key.split("/")[2]), {}, reason
            elif "list-type" in query:
                bucket.requests.append(("LIST", query.get("prefix", "")))
                status, headers, body = bucket.list(query)
            else:
                bucket.requests.append((self.command, key))
                perform = getattr(bucket, self.command.lower())
                status, headers, body = perform(key, self.headers, body)
        self.send_response(status)
        for name, value in (headers | {"Content-Length": len(body)}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_POST = answer

    def log_message(self, *_):
        pass
