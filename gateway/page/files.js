/* Files: the folder is in the address, so that the browser's own buttons work. */

import { ask, fetchRaw, headers, key, reason, Refused } from "./server.js";
import { at, bytes, icon, make, say, when } from "./words.js";

const top = "viking://", buckets = "s3://", first = "viking://resources", most = 1000;
let listed = new Set(); /* the URIs of the shown files */
let shownBuckets; /* unchanged rows stay, and keep the focus */
let uploads = Promise.resolve(); /* one after the other, because they share a dialog */

function here() {
    const uri = decodeURIComponent(location.hash.slice(1));

    return uri.startsWith(top) || uri.startsWith(buckets) ? uri : first;
}

const nameOf = (uri) => uri.slice(uri.lastIndexOf("/") + 1);
const addressOf = (uri) => `#${encodeURI(uri).replaceAll("#", "%23")}`;
const escapes = /%(23|3F|5C|3A|7B|25)/gi; /* of a URI; WebDAV has the plain names */
const rootOf = (uri) => (uri.startsWith(buckets) ? buckets : top);
const inside = (folder, name) => (folder === rootOf(folder) ? folder + name : `${folder}/${name}`);

/* ---- the folder ------------------------------------------------------------------------------ */

function showTrail(uri) {
    const names = uri.slice(rootOf(uri).length).split("/").filter(Boolean);
    const parts = [make("a", { href: addressOf(top) }, "All")];
    let above = rootOf(uri);

    if (above === buckets)
        parts.push(make("span", { "aria-hidden": true }, "/"), make("a", { href: addressOf(buckets) }, "Buckets"));
    for (const [i, name] of names.entries()) {
        above = inside(above, name);
        parts.push(make("span", { "aria-hidden": true }, "/"), i === names.length - 1
            ? make("strong", { "aria-current": "location" }, name) : make("a", { href: addressOf(above) }, name));
    }
    at("trail").replaceChildren(...parts);
}

function row(entry) {
    const name = nameOf(entry.uri);
    const link = entry.isDir ? make("a", { href: addressOf(entry.uri) }, name)
        : make("a", { href: `api/v1/content/download?${new URLSearchParams({ uri: entry.uri })}`, download: name,
                      click: (event) => download(event, entry.uri) }, name);

    return make("tr", { role: "row" },
        make("td", { role: "cell" }, icon(entry.isDir ? "folder" : "file"), link),
        make("td", { role: "cell" }, entry.isDir ? "" : bytes(entry.size)),
        make("td", { role: "cell" }, when(entry.modTime)),
        make("td", { role: "cell" }, make("button", { class: "quiet", "aria-label": `Delete ${name}`,
                                                      click: () => remove(entry) }, "Delete")));
}

function note(entries, error) {
    if (error)
        return error.status === 403 ? "This key shows the backups only. To see files, use the key of a user." : error.message;
    if (entries.length === 0)
        return at("upload").hidden ? "This folder is empty." : "This folder is empty. Drop files here, or choose Upload.";
    return entries.length === most ? `Only the first ${most} are shown.` : "";
}

export async function show() {
    const uri = here();
    let entries = [], error = null;

    try {
        entries = await ask("GET", "api/v1/fs/ls", { uri, output: "original", show_all_hidden: true, node_limit: most });
    } catch (failure) {
        error = failure.status === 404 && uri === first ? null : failure;
    }
    if (uri !== here())
        return; /* another one was chosen meanwhile */
    listed = new Set(entries.filter((entry) => !entry.isDir).map((entry) => entry.uri));
    showTrail(uri);
    at("files").hidden = false;
    at("upload").hidden = uri === top || rootOf(uri) === buckets || error?.status === 403;
    at("file-rows").replaceChildren(...entries.map(row));
    at("file-table").hidden = entries.length === 0;
    at("files-note").textContent = note(entries, error);
    at("files-note").hidden = at("files-note").textContent === "";
}

/* ---- buckets --------------------------------------------------------------------------------- */

function bucketRow({ name, uri }) {
    return make("tr", { role: "row" },
        make("td", { role: "cell" }, make("strong", {}, name)),
        make("td", { role: "cell" }, rootOf(uri) === buckets ? "" : "stands for ", make("a", { href: addressOf(uri) }, uri)));
}

export async function showBuckets() {
    const found = await ask("GET", "api/v1/observer/buckets").catch(() => ({ buckets: [] }));

    at("buckets").hidden = document.body.dataset.state === "closed" || (!found.endpoint && found.buckets.length === 0);
    if (JSON.stringify(found) === shownBuckets)
        return;
    shownBuckets = JSON.stringify(found);
    at("buckets-note").textContent = found.endpoint ? `S3 endpoint: ${found.endpoint}` : "";
    at("bucket-table").hidden = found.buckets.length === 0;
    at("bucket-rows").replaceChildren(...found.buckets.map(bucketRow));
}

/* ---- download, delete, upload -------------------------------------------------------------------- */

/* A link cannot send the key. */
async function download(event, uri) {
    if (!key.get())
        return;
    event.preventDefault();
    try {
        const answer = await fetchRaw("GET", "api/v1/content/download", { uri });
        const url = URL.createObjectURL(await answer.blob());

        make("a", { href: url, download: nameOf(uri) }).click();
        setTimeout(() => URL.revokeObjectURL(url), 60000);
    } catch (error) {
        say(`${nameOf(uri)} was not downloaded: ${error.message}`);
    }
}

function remove(entry) {
    const dialog = at("delete"), name = nameOf(entry.uri);

    at("delete-title").textContent = `Delete ${name}?`;
    at("delete-text").textContent = entry.isDir
        ? "The folder and all files in it are removed here and from all backups."
        : "The file is removed here and from all backups.";
    dialog.returnValue = "";
    dialog.onclose = async () => {
        if (dialog.returnValue !== "delete")
            return;
        try {
            await ask("DELETE", "api/v1/fs", { uri: entry.uri, recursive: entry.isDir });
            say(`${name} is deleted`);
        } catch (error) {
            say(`${name} was not deleted: ${error.message}`);
        }
        await show();
        at("upload-files").focus();
    };
    dialog.showModal();
}

/* fetch() does not tell how far an upload is. */
function send(uri, file, progress, replaces) {
    return new Promise((done, failed) => {
        const request = new XMLHttpRequest();

        request.open("PUT", `webdav/${uri.slice(top.length).replace(escapes, decodeURIComponent).split("/").map(encodeURIComponent).join("/")}`);
        for (const [name, value] of Object.entries(headers()))
            request.setRequestHeader(name, value);
        if (!replaces)
            request.setRequestHeader("If-None-Match", "*");
        request.upload.onprogress = (event) => { progress.value = event.loaded / (event.total || 1); };
        request.onload = () => (request.status < 300 ? done() : failed(new Refused(request.status, reason(request.status, request.responseText))));
        request.onerror = () => failed(new Error("the connection was lost"));
        request.send(file);
    });
}

function mayReplace(name) {
    return new Promise((done) => {
        const dialog = at("replace");

        at("replace-title").textContent = `Replace ${name}?`;
        dialog.returnValue = "";
        dialog.onclose = () => done(dialog.returnValue === "replace");
        dialog.showModal();
    });
}

/* False: the user keeps the existing file.  The list may be old or incomplete, so the server checks, too. */
async function store(uri, file, progress) {
    try {
        if (!listed.has(uri)) {
            await send(uri, file, progress, false);
            return true;
        }
    } catch (error) {
        if (error.status !== 412)
            throw error;
    }
    if (!await mayReplace(file.name))
        return false;
    await send(uri, file, progress, true);
    return true;
}

async function uploadInto(folder, files) {
    for (const file of files) {
        const progress = make("progress", { value: 0, max: 1, "aria-label": `Upload of ${file.name}` });
        const line = make("li", {}, make("span", {}, file.name), progress);

        at("transfers").append(line);
        try {
            const isStored = await store(inside(folder, file.name.replace(escapes, "%25$1")), file, progress);

            say(isStored ? `${file.name} is uploaded` : `${file.name} is unchanged`);
        } catch (error) {
            say(`${file.name} was not uploaded: ${error.message}`);
        }
        line.remove();
        await show();
    }
}

function upload(files) {
    const folder = here();

    uploads = uploads.then(() => uploadInto(folder, files));
}

at("upload-files").addEventListener("change", (event) => {
    upload([...event.target.files]);
    event.target.value = "";
});

for (const [name, isOver] of [["dragover", true], ["dragleave", false], ["drop", false]])
    at("files").addEventListener(name, (event) => {
        event.preventDefault();
        at("files").classList.toggle("drop", isOver && !at("upload").hidden);
        if (name === "drop" && !at("upload").hidden)
            upload([...event.dataTransfer.files]);
    });

addEventListener("hashchange", show);
