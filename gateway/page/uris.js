/* uris - names, URIs and addresses of files.  A URI has six escapes; people and WebDAV use the plain names. */

export const top = "viking://", buckets = "s3://", first = "viking://resources";

export const plain = (text) => text.replace(/%(23|3F|5C|3A|7B|25)/gi, decodeURIComponent);

export const rootOf = (uri) => (uri.startsWith(buckets) ? buckets : top);
export const nameOf = (uri) => plain(uri.slice(uri.lastIndexOf("/") + 1));
export const folderOf = (uri) => uri.slice(0, Math.max(uri.lastIndexOf("/"), rootOf(uri).length));
export const inside = (folder, name) => folder + (folder === rootOf(folder) ? "" : "/") + name.replace(/%(23|3F|5C|3A|7B|25)/gi, "%25$1");
export const webdavOf = (uri) => `webdav/${plain(uri.slice(top.length)).split("/").map(encodeURIComponent).join("/")}`;

/* Return the address of a folder: as it is, or as it was at `at_ns`, which is a text of nanoseconds. */
export const addressOf = (uri, at_ns, showsUndo) =>
    `#${encodeURI(uri).replace(/[#?]/g, encodeURIComponent)}${at_ns ? `?at=${at_ns}${showsUndo ? "&undo" : ""}` : ""}`;

/* Return what is open. It is all in the address, so that Back, a reload and a link work. */
export function currentPlace() {
    const [, folder, at_ns, undo] = location.hash.match(/^#(.*?)(?:\?at=(\d{1,19})(&undo)?)?$/) ?? [];

    try {
        const uri = decodeURIComponent(folder);

        return { uri: uri.startsWith(top) || uri.startsWith(buckets) ? uri : first, at_ns, showsUndo: Boolean(undo) };
    } catch {
        return { uri: first, showsUndo: false }; /* the link was cut within an escape */
    }
}

export const currentFolder = () => currentPlace().uri;
