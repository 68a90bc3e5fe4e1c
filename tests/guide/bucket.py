"""A server that knows as much of S3 as backups use. It checks the key's id, but no signature."""

import threading
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

from machines import LAPTOP

PORT = 9000
ENDPOINT = f"http://s3.example.org:{PORT}"
VARIABLES = {"AWS_ACCESS_KEY_ID": "test-id", "AWS_SECRET_ACCESS_KEY": "test-secret-of-the-bucket"}


class Object:
    def __init__(self, content: bytes) -> None:
        self.content = content
        self.written_at = datetime.now(UTC)


# Both are by BUCKET/KEY, which is also the id of an upload.
OBJECTS: dict[str, Object] = {}
UPLOADS: dict[str, dict[int, bytes]] = {}


class Handler(BaseHTTPRequestHandler):
    def serve(self) -> None:
        url = urlsplit(self.path)
        path = unquote(url.path).strip("/")
        query = dict(parse_qsl(url.query, keep_blank_values=True))
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if f"={VARIABLES['AWS_ACCESS_KEY_ID']}/" not in self.headers.get("Authorization", ""):
            self.reply(403, element("Error", element("Code", "InvalidAccessKeyId")))
            return
        match self.command:
            case "POST" if "uploads" in query:
                UPLOADS[path] = {}
                self.reply(200, element("InitiateMultipartUploadResult", element("UploadId", path)))
            case "PUT" if "uploadId" in query:
                UPLOADS[path][int(query["partNumber"])] = body
                self.reply(200)
            case "POST":
                parts = sorted(UPLOADS.pop(path).items())
                OBJECTS[path] = Object(b"".join(part for _, part in parts))
                self.reply(200, element("CompleteMultipartUploadResult", element("ETag", "x")))
            case "PUT":
                OBJECTS[path] = Object(body)
                self.reply(200)
            case "DELETE":
                (UPLOADS if "uploadId" in query else OBJECTS).pop(path, None)
                self.reply(204)
            case "GET" if "uploads" in query:
                self.reply(200, element("ListMultipartUploadsResult", ""))
            case "GET" if "list-type" in query:
                self.reply(200, listing(path, query.get("prefix", "")))
            case "GET" if path in OBJECTS:
                self.reply(200, OBJECTS[path].content)
            case _:
                self.reply(404, element("Error", element("Code", "NoSuchKey")))

    do_DELETE = do_GET = do_POST = do_PUT = serve

    def reply(self, status: int, body: bytes | str = b"") -> None:
        content = body.encode() if isinstance(body, str) else body
        self.send_response(status)
        self.send_header("Content-Length", str(len(content)))
        self.send_header("ETag", '"x"')
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_: object) -> None:
        pass


def element(name: str, content: object) -> str:
    return f"<{name}>{content}</{name}>"


def listing(bucket: str, prefix: str) -> str:
    entries = (
        element("Key", path.removeprefix(f"{bucket}/"))
        + element("Size", len(stored.content))
        + element("LastModified", f"{stored.written_at:%Y-%m-%dT%H:%M:%S.000Z}")
        for path, stored in OBJECTS.copy().items()
        if path.startswith(f"{bucket}/{prefix}")
    )
    return element("ListBucketResult", "".join(element("Contents", entry) for entry in entries))


def start() -> None:
    server = ThreadingHTTPServer((LAPTOP.address, PORT), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
