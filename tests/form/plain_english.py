#!/usr/bin/python3
"""Comments and documents name things: few words in them stand for other words.

    plain_english.py            compare every group with its limit
    plain_english.py GROUP      also print the lines of a group with such words

A reader must search for the meaning of "it", "one" or "what". The test counts these words per 1000
words. The limits are just above the present numbers. Lower a limit when the text gets better, and
add a folder when its comments are ready.
"""
import re
import sys
from pathlib import Path

VAGUE = set('it one ones they them those who whom whoever what whatever'
            ' nobody somebody anybody others another'.split())

GROUPS = {  # files, and the limit
    'documents': (['*.md', 'docs/**/*.md'], 12),
    'manuals': (['docs/man/*.[1-8]'], 8),
    'actors': (['actors/**/*'], 10),
    'backends': (['backends/**/*'], 10),
    'base': (['base/**/*'], 7),
    'cli': (['cli/**/*'], 17),
    'client': (['client/**/*'], 4),
    'conf': (['conf/**/*'], 5),
    'gateway': (['gateway/**/*'], 11),
    'transport': (['transport/**/*'], 7),
    'tests': (['tests/**/*'], 9),
}

CODE = ('.c', '.h', '.def')
TEXT = ('.md', '.1', '.5', '.8')
STRING_OR_COMMENT = re.compile(r'"(?:\\.|[^"\\\n])*"|/\*.*?\*/', re.S)


def blank(text):
    return re.sub(r'[^\n]', ' ', text)


def comments(text):
    parts, end = [], 0
    for found in STRING_OR_COMMENT.finditer(text):
        kept = found[0] if found[0].startswith('/*') else blank(found[0])
        parts += [blank(text[end:found.start()]), kept]
        end = found.end()
    return ''.join(parts)


def prose(path):
    """The text without code. Lines keep their numbers."""
    text = path.read_text(encoding='utf-8')
    if path.suffix in CODE:
        return comments(text)
    if path.suffix == '.md':
        return re.sub(r'```.*?```|`[^`\n]*`', lambda code: blank(code[0]), text, flags=re.S)
    return re.sub(r'(?m)^\..*', '', text)  # macros of a manual


def count(patterns):
    """The number of words, and the vague words of each line."""
    words, lines = 0, []
    paths = {path for pattern in patterns for path in Path().glob(pattern)}
    for path in sorted(path for path in paths if path.suffix in CODE + TEXT):
        for number, line in enumerate(prose(path).splitlines(), 1):
            found = re.findall(r"[a-z']+", line.lower())
            vague = [word for word in found if word in VAGUE]
            words += len(found)
            if vague:
                lines.append((f'{path}:{number}', vague))
    return words, lines


def main():
    status = 0
    for group, (patterns, limit) in GROUPS.items():
        words, lines = count(patterns)
        share = 1000 * sum(len(vague) for _, vague in lines) / max(1, words)
        if group in sys.argv[1:]:
            for position, vague in lines:
                print(f'{position}: {" ".join(vague)}')
        if words == 0 or share > limit:
            print(f'{group}: {share:.1f} vague words per 1000, the limit is {limit};'
                  f' for the lines: tests/form/plain_english.py {group}')
            status = 1
    return status


sys.exit(main())
