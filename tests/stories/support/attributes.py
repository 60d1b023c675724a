"""attributes - files with attributes, written through the protocol."""

from support import ROOT
from support.damage import ask
from support.encryption import SECRET

CONFIGURED = 2 ** 64 - 1


def attributes_for(name):
    return "etag: %s\nx-amz-meta-word: %s\n" % (name, SECRET)


def write(site, name, content, attributes="", version=0, how=0, wait=1):
    """Send a WRITE, and return the cause in the answer."""
    return ask(site, "WRITE", ROOT + name, how, 0, len(content), 0, CONFIGURED, wait, 0, 0, version,
               attributes.encode(), body=content)[0][3]
