/*
 * Even a static glibc loads plugins from the machine, and the plugins of another version may crash.
 * So the static programs use only the parts that glibc has built in.
 */

#include <errno.h>
#include <iconv.h>
#include <nss.h>

__attribute__((constructor)) static void
choose_name_services(void)
{
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("initgroups", "files");
    __nss_configure_lookup("protocols", "files");
    __nss_configure_lookup("services", "files");
    __nss_configure_lookup("hosts", "files dns");
}

iconv_t
__wrap_iconv_open(const char *to, const char *from)
{
    (void) to;
    (void) from;
    errno = EINVAL;
    return (iconv_t) -1;
}
