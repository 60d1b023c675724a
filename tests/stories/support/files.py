"""files - read and write the files of a story, and find those of the project."""

import os

MIB = 1 << 20
ROOT = "viking://resources/"  # where most stories put their files
OPENVIKINGS = (b"backend_meta.json", b"_system", b".sync_log.json", b".redirect.json")


def project_path(name=""):
    """Return the absolute path of a file of the project, such as "docs/users/disks.md"."""
    return os.path.normpath(os.path.join(os.path.dirname(os.path.realpath(__file__)), "../../..", name))


def document(name):
    """Return the text of a file of the project."""
    return content_of(project_path(name)).decode()


def replace(path, text):
    """Replace the file atomically, because a program may read the file at any time."""
    with open(path + ".new", "w") as file:
        file.write(text)
    os.rename(path + ".new", path)


def without_checksums(path):
    """Clear the file's checksums, and return the path. Files from other programs have no checksums either."""
    os.setxattr(path, "user.knarr.sums", b"")
    return path


def content_of(path):
    with open(path, "rb") as file:
        return file.read()


def content_if_there(path):
    try:
        return content_of(path)
    except FileNotFoundError:
        return None


def is_internal(name):
    return name.startswith(b".knarr") or name in OPENVIKINGS


def tree(directory):
    """Return {relative path: content, or None for a directory}, without internal files."""
    found = {}
    for here, directories, files in os.walk(os.fsencode(directory)):
        directories[:] = [name for name in directories if not is_internal(name)]
        for name in directories + [name for name in files if not is_internal(name)]:
            path = os.path.join(here, name)
            inside = os.path.relpath(path, os.fsencode(directory))
            try:
                found[inside] = None if os.path.isdir(path) else content_of(path)
            except FileNotFoundError:
                pass  # removed during the walk
    return found


def files_in(directory):
    """Return the relative paths of the files, without internal files."""
    return [os.fsdecode(path) for path, content in tree(directory).items() if content is not None]
