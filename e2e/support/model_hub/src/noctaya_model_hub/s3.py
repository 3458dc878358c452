"""ListObjects and GetObject of S3, and the services that issue temporary keys for it."""

from datetime import UTC, datetime, timedelta
from urllib.parse import parse_qsl, quote_plus
from xml.sax.saxutils import escape

from .content import Content, digest
from .exchange import Reply, Request, file_reply
from .repository import Hub
from .sigv4 import signature_error

XML = {"Content-Type": "application/xml"}
MESSAGE = "refused by the stand-in"
INSTANCE_ROLES = "/latest/meta-data/iam/security-credentials/"
INSTANCE_TOKEN = "token-of-the-instance"


def answer(hub: Hub, request: Request) -> Reply:
    if request.method == "POST" and request.url_path == "/":
        request.route = "sts"
        return _assume_role(hub, request)
    if request.url_path == "/latest/api/token" or request.url_path.startswith(INSTANCE_ROLES):
        request.route = "instance-metadata"
        return _instance_metadata(hub, request)
    if request.url_path == "/credentials":
        request.route = "pod-identity"
        if request.authorization not in hub.s3_roles:
            return Reply(404, {"message": "no association for this Pod"})
        keys = _issue_keys(hub)
        return Reply(200, {**keys, "Token": keys["SessionToken"], "AccountId": "1"})
    subdomain, in_domain, _ = request.host.partition(f".{hub.s3_domain}:")
    bucket, *parts = [subdomain, *request.segments] if in_domain else request.segments
    key = "/".join(parts)
    request.route, request.path = ("s3-get", key) if key else ("s3-list", request.query.get("prefix", ""))
    if hub.s3_path_style_error and not in_domain:
        return _error(403, hub.s3_path_style_error)
    return _read(hub, request, bucket, key)


def _read(hub: Hub, request: Request, bucket: str, key: str) -> Reply:
    if hub.s3_keys and ("X-Amz-Signature" in request.query or not hub.s3_public):
        if code := signature_error(request, hub.s3_keys, now=datetime.now(UTC)):
            return _error(403, code)
        access_key, _, region, *_ = request.query["X-Amz-Credential"].split("/")
        if hub.s3_sessions.get(access_key) != request.query.get("X-Amz-Security-Token"):
            return _error(403, "InvalidToken")
        if hub.s3_region not in {"", region}:
            return _error(400, "AuthorizationHeaderMalformed", Region=hub.s3_region)
    if (objects := hub.buckets.get(bucket)) is None:
        return _error(404, "NoSuchBucket")
    if not key:
        return _list(hub, objects, request.query) if hub.s3_may_list else _error(403, "AccessDenied")
    if key not in objects:
        return _error(404, "NoSuchKey")
    etag = digest(objects[key], "md5")
    if request.headers.get("if-match", etag).strip('"') != etag:
        return _error(412, "PreconditionFailed")
    reply = file_reply(request, objects[key], etag, hub.s3_headers)
    if reply.status == 206:
        reply.status = hub.s3_range_status
    return reply


def _list(hub: Hub, objects: dict[str, Content], query: dict[str, str]) -> Reply:
    after = query.get("marker" if hub.s3_lists_by_marker else "continuation-token", "")
    keys = [key for key in sorted(objects) if key.startswith(query.get("prefix", "")) and key > after]
    page, more = keys[: hub.page_size], len(keys) > hub.page_size
    body = _xml(EncodingType="url", IsTruncated=str(more).lower())
    if more and not hub.s3_lists_by_marker:
        body += _xml(NextContinuationToken=escape(page[-1]))
    for key in page:
        etag = f"&quot;{digest(objects[key], 'md5')}&quot;"
        body += _xml(Contents=_xml(Key=quote_plus(key, safe="/"), ETag=etag, Size=objects[key].size))
    body = f'<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{body}</ListBucketResult>'
    return Reply(200, body, XML)


def _instance_metadata(hub: Hub, request: Request) -> Reply:
    if request.method == "PUT":
        return Reply(200, INSTANCE_TOKEN)
    if request.headers.get("x-aws-ec2-metadata-token") != INSTANCE_TOKEN:
        return Reply(401)
    if request.url_path == INSTANCE_ROLES:
        return Reply(200, "node")
    keys = _issue_keys(hub)
    return Reply(200, {**keys, "Token": keys["SessionToken"], "Code": "Success"})


def _assume_role(hub: Hub, request: Request) -> Reply:
    """The caller is known by its identity token, or by its access key, whose signature is not checked."""
    form = dict(parse_qsl(request.body.decode()))
    action, access_key = form.get("Action"), request.authorization.partition("Credential=")[2].split("/")[0]
    role = hub.s3_roles.get(access_key if action == "AssumeRole" else form.get("WebIdentityToken", ""))
    if action not in {"AssumeRole", "AssumeRoleWithWebIdentity"} or form.get("Version") != "2011-06-15":
        status, code = 400, "InvalidAction"
    elif role is None:
        status, code = 400, "InvalidIdentityToken"
    elif role != form.get("RoleArn") or not form.get("RoleSessionName"):
        status, code = 403, "AccessDenied"
    else:
        result = _xml(**{f"{action}Result": _xml(Credentials=_xml(**_issue_keys(hub)))})
        return _sts_reply(200, f"{action}Response", result)
    return _sts_reply(status, "ErrorResponse", _xml(Error=_xml(Type="Sender", Code=code, Message=MESSAGE)))


def _issue_keys(hub: Hub) -> dict[str, str]:
    number = len(hub.s3_sessions) + 1
    key, secret, session = f"LENT{number}", f"lent-secret-{number}", f"lent/session+{number}=="
    hub.s3_keys[key], hub.s3_sessions[key] = secret, session
    expiry = f"{datetime.now(UTC) + timedelta(seconds=hub.s3_key_seconds):%Y-%m-%dT%H:%M:%SZ}"
    return {"AccessKeyId": key, "SecretAccessKey": secret, "SessionToken": session, "Expiration": expiry}


def _sts_reply(status: int, root: str, content: str) -> Reply:
    return Reply(status, f'<{root} xmlns="https://sts.amazonaws.com/doc/2011-06-15/">{content}</{root}>', XML)


def _error(status: int, code: str, **more: str) -> Reply:
    return Reply(status, _xml(Error=_xml(Code=code, Message=MESSAGE, **more)), XML)


def _xml(**elements: object) -> str:
    return "".join(f"<{name}>{content}</{name}>" for name, content in elements.items())
