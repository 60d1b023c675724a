"""A client for the few large requests.  load.c sends the many small requests."""

import hashlib
import hmac
import html
import http.client
import re
import time
from urllib.parse import quote

from machine import ACCESS, MIB, SECRET, Failed


class S3:
    def __init__(self, port, key=(ACCESS, SECRET)):
        self.access, self.secret = key
        self.port, self.line = port, http.client.HTTPConnection('127.0.0.1', port, timeout=60)

    def open(self, method, path, query=None, body=None, headers=None):
        stamp = time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())
        scope = f'{stamp[:8]}/us-east-1/s3/aws4_request'
        query = '&'.join(f'{k}={quote(str(v), safe="")}' for k, v in sorted((query or {}).items()))
        small = body is None or len(body) < MIB
        payload = hashlib.sha256(body or b'').hexdigest() if small else 'UNSIGNED-PAYLOAD'
        headers = dict(sorted({'host': f'127.0.0.1:{self.port}', 'x-amz-content-sha256': payload,
                               'x-amz-date': stamp, **(headers or {})}.items()))
        names = ';'.join(headers)
        canonical = '\n'.join([method, path, query, *(f'{k}:{v}' for k, v in headers.items()), '',
                               names, payload])
        key = ('AWS4' + self.secret).encode()
        for part in *scope.split('/'), '\n'.join(['AWS4-HMAC-SHA256', stamp, scope,
                                                  hashlib.sha256(canonical.encode()).hexdigest()]):
            key = hmac.digest(key, part.encode(), 'sha256')
        headers['authorization'] = (f'AWS4-HMAC-SHA256 Credential={self.access}/{scope}, '
                                    f'SignedHeaders={names}, Signature={key.hex()}')
        self.line.request(method, path + ('?' + query if query else ''), body, headers)
        answer = self.line.getresponse()
        if answer.status >= 300:
            raise Failed(f'{method} {path}: {answer.status} {answer.read()[:200]}')
        return answer

    def ask(self, *request, **more):
        text = self.open(*request, **more).read().decode()
        if '<Error>' in text:
            raise Failed(text[:300])
        return text


def element(name, text):
    found = re.search(f'<{name}>(.*?)</{name}>', text)
    return found and html.unescape(found[1])
