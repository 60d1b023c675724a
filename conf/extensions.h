#ifndef CONF_EXTENSIONS_H
#define CONF_EXTENSIONS_H

/*
 * extensions - expands the pattern of a FileExtensionPolicy, a rule that excludes or redirects
 * files (policy.h), into the list of file extensions that it matches.
 *
 * The extension of a file is the text after the last '.' of its name: "gz" for "x.tar.gz".
 * ".profile", "x." and names without a dot have no extension. A pattern must match the whole
 * extension. The case of ASCII letters has no effect.
 *
 * A pattern must have a finite list of matches:
 *
 *     (pdf|ppt|zip)     jpe?g     mp[34]     \.docx?$     (?i)html?
 *
 * Literals, groups, alternatives, '?' and sets are allowed. "\." at the start and "$" at the end
 * have no effect. With these lists, overlaps between rules can be computed exactly. With other
 * regular expressions, an exact answer would be impossible, so they are refused.
 */

#include "base/view.h"

enum { EXTENSIONS_MAX = 1024 }; /* for each pattern */

struct extensions {
    char **at; /* with ASCII letters in lower case */
    size_t count;
};

struct pattern_flaw {
    size_t position; /* the position in the pattern, from 1 */
    char why[128];
};

/* Expand a pattern into its extensions.  False: `flaw` has the reason, and the list is empty. */
bool extensions_parse(const char *pattern, struct extensions *, struct pattern_flaw *);
void extensions_free(struct extensions *);

/* Return the extension of a file; empty if the name has no extension. */
struct view extension_of(struct view path);

#endif
