/* files - the list of files: a folder, with or without its deleted files, or the results of a search. */

import * as actions from "./actions.js";
import { knarr } from "./backups.js";
import { fetchResult } from "./server.js";
import * as uploads from "./uploads.js";
import { addressOf, buckets, currentFolder, first, folderOf, nameOf, rootOf, top } from "./uris.js";
import { byId, bytes, count, fileTime, icon, make, numberFormat, setText } from "./words.js";

const maxEntries = 1000;
const collator = new Intl.Collator([], { numeric: true });
const orders = {
    name: (one, other) => collator.compare(nameOf(one.uri), nameOf(other.uri)),
    size: (one, other) => (one.size ?? 0) - (other.size ?? 0),
    time: (one, other) => new Date(one.modTime ?? 0) - new Date(other.modTime ?? 0),
};
let entries = [], order = "name", direction = 1, query = "", showsDeleted = false;
let watched = []; /* the URIs of the watched folders; only their watchers may change them */
let lastRequest = 0; /* only the answer to the last request counts */
let hasFailed = false;
let shownBuckets; /* unchanged rows stay, and keep the focus */

/* ---- rows ------------------------------------------------------------------------------------ */

function showBreadcrumbs(uri) {
    const parts = [];

    for (let above = uri; above !== rootOf(uri); above = folderOf(above))
        parts.unshift(above === uri ? make("strong", { "aria-current": "location" }, nameOf(uri))
            : make("a", { href: addressOf(above) }, nameOf(above)));
    if (rootOf(uri) === buckets)
        parts.unshift(make("a", { href: addressOf(buckets) }, "Buckets"));
    byId("breadcrumbs").replaceChildren(make("a", { href: addressOf(top) }, "All"),
        ...parts.flatMap((part) => [make("span", { "aria-hidden": true }, "/"), part]));
}

async function act(action, ...what) {
    if (await action(...what))
        await show();
}

const isWithin = (uri, folder) => `${uri}/`.startsWith(`${folder}/`);
const isWatched = (uri) => watched.some((folder) => isWithin(uri, folder));
const isRemovable = ({ uri, isDeleted }) => !isDeleted && !isWatched(uri) && !watched.some((folder) => isWithin(folder, uri));

function buttons(entry) {
    const isThere = !entry.isDeleted && folderOf(entry.uri) !== top;

    return [
        ["Share", actions.share, isThere && !entry.isDir],
        ["Versions", actions.versions, !entry.isDir],
        ["Restore", actions.restoreFolder, entry.isDeleted && entry.isDir],
        ["Rename", actions.rename, isThere && isRemovable(entry) && rootOf(entry.uri) === top],
        ["Delete", actions.remove, isThere && isRemovable(entry)],
    ].filter(([, , isPossible]) => isPossible).map(([word, action]) =>
        make("button", { class: "plain", "aria-label": `${word}: ${nameOf(entry.uri)}`, click: () => act(action, entry) }, word));
}

const selected = () => entries.filter((entry) => entry.isSelected);

function showSelection() {
    byId("remove").hidden = selected().length === 0;
    byId("remove").textContent = `Delete ${count(selected().length, "item")}`;
    byId("all").checked = selected().length > 0 && entries.every((entry) => entry.isSelected || !isRemovable(entry));
    byId("all").hidden = !entries.some(isRemovable);
}

function row(entry) {
    const { uri, isDir, isDeleted } = entry, name = nameOf(uri);
    const cell = (...parts) => make("td", { role: "cell" }, ...parts);
    const link = isDir ? make("a", { href: addressOf(uri) }, name) : isDeleted ? make("s", {}, name)
        : make("a", { href: `api/v1/content/download?${new URLSearchParams({ uri })}`, download: name,
                      click: (event) => actions.download(event, uri) }, name);

    return make("tr", { role: "row", class: isDeleted ? "deleted" : undefined },
        cell(!isRemovable(entry) ? null : make("input", { type: "checkbox", "aria-label": `Select ${name}`, checked: entry.isSelected ? "" : undefined,
            change: (event) => { entry.isSelected = event.target.checked; showSelection(); } })),
        cell(icon(isDir ? "folder" : "file"), link,
            query ? make("small", {}, make("a", { href: addressOf(folderOf(uri)) }, folderOf(uri))) : null),
        cell(isDeleted ? "deleted" : isDir ? "" : bytes(entry.size)), cell(fileTime(entry.modTime)), cell(...buttons(entry)));
}

function showRows() {
    const hadFocus = document.activeElement.matches("#file-rows *, #breadcrumbs *, #remove");

    entries.sort((one, other) => other.isDir - one.isDir || direction * orders[order](one, other));
    for (const name in orders)
        byId(`by-${name}`).parentElement.ariaSort = name !== order ? null : direction > 0 ? "ascending" : "descending";
    showBreadcrumbs(currentFolder());
    byId("file-rows").replaceChildren(...entries.map(row));
    byId("file-table").hidden = entries.length === 0;
    showSelection();
    if (hadFocus)
        byId("breadcrumbs").focus({ preventScroll: true });
}

/* ---- requests: each gives entries and a note ------------------------------------------------ */

const isWritable = (uri) => uri !== top && rootOf(uri) === top && !isWatched(uri);
const limit = (found) => (found.length === maxEntries ? `Only the first ${numberFormat.format(maxEntries)} are shown. Search to find others.` : "");

async function search(uri) {
    const anyCase = (character) => (character.toLowerCase() === character.toUpperCase() ? character.replace(/[\\*?[\]{},]/, "\\$&")
        : `[${character.toLowerCase()}${character.toUpperCase()}]`);

    setText("files-note", "Searching …");
    const { matches } = await fetchResult("POST", "api/v1/search/glob", null,
        { uri, pattern: `**/*${[...query].map(anyCase).join("")}*`, extra_fields: [], node_limit: maxEntries });

    return [matches, limit(matches) || `${count(matches.length, "name")} with “${query}” in this folder and below.`];
}

async function list(uri) {
    const listsDeleted = showsDeleted && await actions.hasVersions();
    const found = await fetchResult("GET", "api/v1/fs/ls", { uri, output: "original", show_all_hidden: true, node_limit: maxEntries })
        .catch((error) => (error.status === 404 && (uri === first || listsDeleted) ? [] : Promise.reject(error)));

    if (!listsDeleted)
        return [found, found.length > 0 ? limit(found) : `This folder is empty.${isWritable(uri) ? " Drop files here, or choose Upload." : ""}`];
    const gone = await fetchResult("GET", "api/v1/fs/deleted", { uri });

    return [[...found, ...gone.entries.map((entry) => ({ ...entry, isDeleted: true }))],
        `The backups keep ${count(gone.entries.length, "deleted item")} of this folder.`
        + (gone.has_more ? ` The folder is too large to find all. Run: ${knarr(`ls --deleted '${uri.replaceAll("'", "'\\''")}'`)}` : ` ${limit(found)}`)];
}

export async function findWatched() {
    watched = await fetchResult("GET", "api/v1/fs/watched", { uri: top }).catch(() => watched);
}

export async function show() {
    const uri = currentFolder(), request = ++lastRequest;
    const [found, note, isClosed] = await (query ? search : list)(uri).catch((error) => [[], error.message, error.status === 403]);

    if (request !== lastRequest)
        return;
    hasFailed = isClosed === false;
    entries = found.map((entry) => ({ ...entry, isWatched: isWatched(entry.uri) }));
    byId("files").hidden = false;
    byId("tools").hidden = byId("search").hidden = Boolean(isClosed);
    byId("upload").hidden = byId("new-folder").hidden = !isWritable(uri) || Boolean(isClosed);
    showRows();
    setText("files-note", isWatched(uri) ? `This is the copy of a watched folder, so make your changes in that folder. ${note}` : note);
}

/* Called at each poll. Repeat a listing that has failed. */
export function refresh() {
    if (hasFailed)
        show();
}

/* ---- buckets --------------------------------------------------------------------------------- */

function bucketRow({ name, uri }) {
    return make("tr", { role: "row" },
        make("td", { role: "cell" }, make("strong", {}, name)),
        make("td", { role: "cell" }, rootOf(uri) === buckets ? "" : "stands for ", make("a", { href: addressOf(uri) }, uri)));
}

export async function showBuckets() {
    const found = await fetchResult("GET", "api/v1/observer/buckets").catch(() => ({ buckets: [] }));

    byId("buckets").hidden = document.body.dataset.state === "closed" || (!found.endpoint && found.buckets.length === 0);
    if (JSON.stringify(found) === shownBuckets)
        return;
    shownBuckets = JSON.stringify(found);
    byId("buckets-note").textContent = found.endpoint ? `S3 endpoint: ${found.endpoint}` : "";
    byId("bucket-table").hidden = found.buckets.length === 0;
    byId("bucket-rows").replaceChildren(...found.buckets.map(bucketRow));
}

/* ---- uploads, and the controls --------------------------------------------------------------- */

uploads.setUp({
    folder: currentFolder,
    mayUpload: () => !byId("upload").hidden,
    isListed: (uri) => entries.some((entry) => entry.uri === uri && !entry.isDeleted),
    onChange: show,
});

for (const name in orders)
    byId(`by-${name}`).addEventListener("click", () => {
        direction = name === order ? -direction : name === "name" ? 1 : -1;
        order = name;
        showRows();
    });

byId("all").addEventListener("change", (event) => {
    for (const entry of entries)
        entry.isSelected = event.target.checked && isRemovable(entry);
    showRows();
});

byId("deleted").addEventListener("click", async () => {
    if (!showsDeleted && !await actions.hasVersions())
        return actions.explainVersions();
    byId("deleted").ariaPressed = showsDeleted = !showsDeleted;
    setQuery("");
});

function setQuery(text) {
    query = byId("query").value = text;
    show();
}

byId("search").addEventListener("submit", (event) => { event.preventDefault(); setQuery(byId("query").value.trim()); });
byId("query").addEventListener("input", (event) => event.target.value || setQuery(""));
byId("remove").addEventListener("click", () => act(actions.remove, ...selected()));
byId("new-folder").addEventListener("click", () => act(actions.makeFolder, currentFolder()));
addEventListener("hashchange", () => setQuery(""));
