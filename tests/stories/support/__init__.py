"""support - everything that stories share. No story imports another story.

The names below are the ones that nearly every story needs. Each other module has the helpers for one subject, such as
`buckets` or `encryption`. Only `marks` needs pytest, so the stress tests and the benchmarks use this package, too.

A site ends every process that it starts. A wait polls a condition, with a deadline that only a hang reaches:
a busy machine may be a hundred times slower, so no story should depend on a duration.
"""

import sys

from support.expect import (AT_WORKERS, SAMPLE_STEP, SEED, TIMEOUT_SECONDS, LeftOut, has, needs_no_worker, needs_private_mounts,
                            needs_root, same, seconds_of, until)
from support.files import (MIB, ROOT, content_if_there, content_of, document, files_in, is_internal, project_path, replace, tree,
                           without_checksums)
from support.site import (DISK, END_SECONDS, REVISION, Site, backup, failed_operations, flaky, new_site, run_story, scene,
                          suspended, terminate_or_kill)

# The real services, the Python client, and the example that runs a cluster on one machine.
sys.path += [project_path(folder) for folder in ("tests/services", "client/python", "packaging/examples/cluster")]
