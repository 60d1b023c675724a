/* uris - names, URIs and addresses of files.  A URI has six escapes; people and WebDAV use the plain names. */

export const top = "viking://", buckets = "s3://", first = "viking://resources";

const plain = (text) => text.replace(/%(23|3F|5C|3A|7B|25)/gi, decodeURIComponent);

export const rootOf = (uri) => (uri.startsWith(buckets) ? buckets : top);
export const nameOf = (uri) => plain(uri.slice(uri.lastIndexOf("/") + 1));
export const folderOf = (uri) => uri.slice(0, Math.max(uri.lastIndexOf("/"), rootOf(uri).length));
export const inside = (folder, name) => folder + (folder === rootOf(folder) ? "" : "/") + name.replace(/%(23|3F|5C|3A|7B|25)/gi, "%25$1");
export const addressOf = (uri) => `#${encodeURI(uri).replaceAll("#", "%23")}`;
export const webdavOf = (uri) => `webdav/${plain(uri.slice(top.length)).split("/").map(encodeURIComponent).join("/")}`;

/* Return the open folder. The folder is in the address, so that the browser's own buttons work. */
export function currentFolder() {
    const uri = decodeURIComponent(location.hash.slice(1));

    return uri.startsWith(top) || uri.startsWith(buckets) ? uri : first;
}
