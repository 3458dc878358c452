"""ListObjects and GetObject of S3, and the two services that issue temporary keys for it."""

from datetime import UTC, datetime, timedelta
from urllib.parse import parse_qsl, quote_plus
from xml.sax.saxutils import escape

from noctaya_model_hub.content import Content, md5
from noctaya_model_hub.exchange import Reply, Request, file_reply, json_reply, text_reply
from noctaya_model_hub.repository import Hub
from noctaya_model_hub.sigv4 import Refused, check_signature

_XML = {"Content-Type": "application/xml"}
_MESSAGE = "refused by the stand-in"


def answer(hub: Hub, request: Request) -> Reply:
    if request.method == "POST" and request.path == "/":
        return _assume_role(hub, dict(parse_qsl(request.body.decode())))
    if request.path == "/credentials":  # the Pod Identity agent of a node
        if request.headers.get("authorization", "") not in hub.s3_roles:
            return json_reply("pod-identity", {"message": "no association for this Pod"}, status=404)
        keys = _issue_keys(hub)
        return json_reply("pod-identity", {**keys, "Token": keys["SessionToken"], "AccountId": "1"})
    host, segments = request.headers.get("host", "").partition(":")[0], request.segments
    if hub.s3.domain and host.endswith(f".{hub.s3.domain}"):
        return _read(hub, request, host.removesuffix(f".{hub.s3.domain}"), "/".join(segments))
    if hub.s3.refuses_paths:
        return _error("", 403, hub.s3.refuses_paths)
    return _read(hub, request, segments[0], "/".join(segments[1:]))


def _read(hub: Hub, request: Request, bucket: str, key: str) -> Reply:
    if hub.s3_keys:
        try:
            access_key = check_signature(request, hub.s3_keys, now=datetime.now(UTC))
        except Refused as refused:
            return _error(key, 403, str(refused))
        if hub.s3_sessions.get(access_key) != request.query.get("X-Amz-Security-Token"):
            return _error(key, 403, "InvalidToken")
        if hub.s3.region and request.query["X-Amz-Credential"].split("/")[2] != hub.s3.region:
            return _error(key, 400, "AuthorizationHeaderMalformed", Region=hub.s3.region)
    if (objects := hub.buckets.get(bucket)) is None:
        return _error(key, 404, "NoSuchBucket")
    if not key:
        return _list(hub, objects, request.query)
    if key not in objects:
        return _error(key, 404, "NoSuchKey")
    etag = md5(objects[key])
    if request.headers.get("if-match", etag).strip('"') != etag:
        return _error(key, 412, "PreconditionFailed")
    return file_reply("s3-get", key, objects[key], request, etag=etag, headers=hub.s3.headers)


def _list(hub: Hub, objects: dict[str, Content], query: dict[str, str]) -> Reply:
    after = query.get("marker" if hub.s3.lists_by_marker else "continuation-token", "")
    prefix = query.get("prefix", "")
    keys = [key for key in sorted(objects) if key.startswith(prefix) and key > after]
    page, more = keys[: hub.page_size], len(keys) > hub.page_size
    body = _xml(EncodingType="url", IsTruncated=str(more).lower())
    if more and not hub.s3.lists_by_marker:
        body += _xml(NextContinuationToken=escape(page[-1]))
    for key in page:
        etag = f"&quot;{md5(objects[key])}&quot;"
        body += _xml(Contents=_xml(Key=quote_plus(key, safe="/"), ETag=etag, Size=objects[key].size))
    body = f'<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{body}</ListBucketResult>'
    return text_reply("s3-list", 200, body, path=prefix, headers=_XML)


def _assume_role(hub: Hub, form: dict[str, str]) -> Reply:
    role = hub.s3_roles.get(form.get("WebIdentityToken", ""))
    if form.get("Action") != "AssumeRoleWithWebIdentity" or form.get("Version") != "2011-06-15":
        status, code = 400, "InvalidAction"
    elif role is None:
        status, code = 400, "InvalidIdentityToken"
    elif role != form.get("RoleArn") or not form.get("RoleSessionName"):
        status, code = 403, "AccessDenied"
    else:
        result = _xml(AssumeRoleWithWebIdentityResult=_xml(Credentials=_xml(**_issue_keys(hub))))
        return _sts_reply(200, "AssumeRoleWithWebIdentityResponse", result)
    return _sts_reply(status, "ErrorResponse", _xml(Error=_xml(Type="Sender", Code=code, Message=_MESSAGE)))


def _issue_keys(hub: Hub) -> dict[str, str]:
    number = len(hub.s3_sessions) + 1
    key, secret, session = f"LENT{number}", f"lent-secret-{number}", f"lent/session+{number}=="
    hub.s3_keys[key], hub.s3_sessions[key] = secret, session
    expiry = f"{datetime.now(UTC) + timedelta(hours=1):%Y-%m-%dT%H:%M:%SZ}"
    return {"AccessKeyId": key, "SecretAccessKey": secret, "SessionToken": session, "Expiration": expiry}


def _sts_reply(status: int, root: str, content: str) -> Reply:
    body = f'<{root} xmlns="https://sts.amazonaws.com/doc/2011-06-15/">{content}</{root}>'
    return text_reply("sts", status, body, headers={"Content-Type": "text/xml"})


def _error(key: str, status: int, code: str, **more: str) -> Reply:
    body = _xml(Error=_xml(Code=code, Message=_MESSAGE, **more))
    return text_reply("s3-get" if key else "s3-list", status, body, path=key, headers=_XML)


def _xml(**elements: object) -> str:
    return "".join(f"<{name}>{content}</{name}>" for name, content in elements.items())
