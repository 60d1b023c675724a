/* files - the section of the files: the open folder and time, what the user may do there, and when to list again. */

import * as actions from "./actions.js";
import { caller } from "./backups.js";
import { list } from "./listing.js";
import { restore } from "./restore.js";
import * as rows from "./rows.js";
import { fetchResult } from "./server.js";
import * as timeline from "./timeline.js";
import * as undo from "./undo.js";
import * as uploads from "./uploads.js";
import { addressOf, buckets, currentFolder, currentPlace, folderOf, nameOf, plain, rootOf, top } from "./uris.js";
import { explainVersions, hasVersions, versions } from "./versions.js";
import { view } from "./viewer.js";
import { byId, count, failure, fill, make, moment, setText, showToast } from "./words.js";

let query = "", showsDeleted = false;
let watched = []; /* the URIs of the watched folders; only their watchers may change them */
let lastRequest = 0; /* only the answer to the last request counts */
let shownAddress, shownList; /* the list depends on the query, too */
let isStale = false, nextRefresh_ms = 0, cursor;
let shownBuckets; /* unchanged rows stay, and keep the focus */

/* ---- what the user may do -------------------------------------------------------------------- */

const isWithin = (uri, folder) => `${uri}/`.startsWith(folder.endsWith("/") ? folder : `${folder}/`);
const isWatched = (uri) => watched.some((folder) => isWithin(uri, folder));
const holdsWatched = (uri) => watched.some((folder) => isWithin(folder, uri));
const isWritable = (uri) => caller().may_write && uri !== top && rootOf(uri) === top && !isWatched(uri);

/* Add to an entry all that its row depends on. */
function withRights(entry, at_ns) {
    const { uri } = entry, mayWrite = caller().may_write && folderOf(uri) !== top;

    return { ...entry, at_ns, mayWrite, isFound: Boolean(query), isWatched: isWatched(uri), isSelectable: mayWrite && !isWatched(uri) && !holdsWatched(uri) };
}

const isPresent = (entry) => !entry.isDeleted && !entry.at_ns;

async function act(action, ...what) {
    try {
        if (await action(...what))
            await show();
    } catch (error) {
        showToast(failure(error));
    }
}

function buttons(entry) {
    return [
        ["Share", actions.share, isPresent(entry) && entry.mayWrite && !entry.isDir],
        ["Versions", versions, !entry.isDir],
        ["Download", actions.download, entry.at_ns],
        ["Restore", restore, !isPresent(entry) && (entry.isSelectable || (entry.mayWrite && entry.isWatched))],
        ["Rename", actions.rename, isPresent(entry) && entry.isSelectable && rootOf(entry.uri) === top],
        ["Delete", (one) => actions.remove(one.uri, [one]), isPresent(entry) && entry.isSelectable],
    ].filter(([, , isPossible]) => isPossible).map(([word, action]) =>
        make("button", { class: "plain", "aria-label": `${word}: ${entry.name}`, click: () => act(action, entry) }, word));
}

function look({ key }) {
    const files = rows.all().filter((entry) => !entry.isDir);

    view(files, files.findIndex((file) => file.key === key));
}

function label(entry) {
    const { uri, at_ns } = entry, name = entry.name.trim() ? entry.name : `“${entry.name}”`;

    return [entry.isDir ? make("a", { href: addressOf(uri, at_ns) }, name) : make("button", { class: "file", click: () => look(entry) }, name),
        entry.isFound ? make("small", {}, make("a", { href: addressOf(folderOf(uri), at_ns) }, plain(folderOf(uri)))) : null];
}

const selected = (arePresent) => rows.selected().filter((entry) => isPresent(entry) === arePresent);

function showSelection() {
    for (const [id, verb, some] of [["remove", "Delete", selected(true)], ["restore", "Restore", selected(false)]]) {
        if (some.length === 0 && document.activeElement === byId(id))
            byId("breadcrumbs").focus({ preventScroll: true });
        byId(id).hidden = some.length === 0;
        setText(id, `${verb} ${count(some.length, "item")}`);
    }
}

/* ---- the place ------------------------------------------------------------------------------- */

function showBreadcrumbs({ uri, at_ns }) {
    const parts = [];

    for (let above = uri; above !== rootOf(uri); above = folderOf(above))
        parts.unshift(above === uri ? make("strong", { "aria-current": "location" }, nameOf(uri))
            : make("a", { href: addressOf(above, at_ns) }, nameOf(above)));
    if (rootOf(uri) === buckets)
        parts.unshift(make("a", { href: addressOf(buckets, at_ns) }, "Buckets"));
    fill(byId("breadcrumbs"), [make("a", { href: addressOf(top, at_ns) }, "All"),
        ...parts.flatMap((part) => [make("span", { "aria-hidden": true }, "/"), part])]);
}

function showPlace(place, { at_ns = place.at_ns, error }) {
    const { uri } = place, isClosed = error?.status === 403;

    byId("files").hidden = document.body.dataset.state === "closed";
    byId("files").classList.toggle("past", Boolean(at_ns));
    byId("past").hidden = !at_ns;
    setText("past-time", at_ns && (error ? `You chose ${moment(at_ns, "")}.` : `This is the folder as it was ${moment(at_ns)}.`));
    setText("to-undo", caller().may_write ? "Restore this folder\u00a0…" : "Compare with now");
    byId("to-present").href = addressOf(uri);
    byId("to-undo").href = addressOf(uri, at_ns, true);
    byId("to-undo").hidden = !at_ns || place.showsUndo || Boolean(error) || uri === rootOf(uri);
    byId("tools").hidden = byId("search").hidden = isClosed;
    byId("deleted").hidden = Boolean(at_ns);
    byId("zip").hidden = !at_ns || Boolean(error) || uri === rootOf(uri);
    byId("upload").hidden = byId("new-folder").hidden = !isWritable(uri) || isClosed || Boolean(at_ns);
    byId("read-only").hidden = caller().may_write;
    showBreadcrumbs(place);
}

function showNotes({ uri, at_ns }, { entries, notes, problems, error }) {
    const empty = at_ns ? "This folder was empty." : `This folder is empty.${isWritable(uri) ? " Drop files here, or choose Upload." : ""}`;
    const nearest = [error?.details?.before_ns, error?.details?.after_ns].filter(Boolean);

    setText("files-note", [isWatched(uri) && !at_ns ? "This is the copy of a watched folder, so make your changes in that folder." : "",
        ...notes, entries.length + notes.length + problems.length === 0 ? empty : ""].join(" ").trim());
    setText("files-problem", problems.join("\n"));
    fill(byId("nearest"), nearest.map((ns) => make("a", { class: "moment", href: addressOf(uri, ns) }, `Go to ${moment(ns, "")}`)));
}

async function showUndo({ uri, at_ns, showsUndo }, isRefresh) {
    if (!showsUndo)
        undo.hide();
    else if (!await undo.show({ uri, at_ns, isWatched: isWatched(uri), holdsWatched: holdsWatched(uri) }, isRefresh))
        isStale = true;
}

/* After a step to another place, bring the top of the list into view, and keep the keyboard near it. */
function arrive({ at_ns, showsUndo }, hadFocus) {
    const { top: y } = byId("files").getBoundingClientRect(), isCalledHere = showsUndo || (at_ns && shownAddress === undefined);

    if (y < 0 || isCalledHere || (shownAddress !== undefined && y > innerHeight / 2))
        byId("files").scrollIntoView();
    if (isCalledHere || (hadFocus && !(document.activeElement.matches("#files *") && document.activeElement.checkVisibility())))
        byId(showsUndo ? "undo-plan" : "breadcrumbs").focus({ preventScroll: true });
}

export async function show() {
    const place = currentPlace(), request = ++lastRequest, begin_ms = Date.now(), address = location.hash;
    const wanted = JSON.stringify([place.uri, place.at_ns, query, showsDeleted]), isRefresh = wanted === shownList;

    nextRefresh_ms = Infinity;
    isStale = false;
    byId("files").classList.toggle("loading", !isRefresh);
    const found = await list(place, query, showsDeleted).catch((error) => ({ entries: [], notes: [], problems: [error.status && place.at_ns ? `This time cannot be shown: ${error.message}` : failure(error)], error }));

    if (request !== lastRequest)
        return;
    const isPassing = found.error && ![400, 401, 403, 404].includes(found.error.status), hadFocus = document.activeElement.matches("#files *");

    isStale ||= found.error ? isPassing : found.problems.length > 0;
    nextRefresh_ms = Date.now() + 5 * (Date.now() - begin_ms); /* a large list must not keep the server busy */
    byId("files").classList.remove("loading");
    showPlace(place, found);
    showNotes(place, found);
    if (!isRefresh || !isPassing) /* the old rows outlast an outage, with their selection */
        rows.show(found.entries.map((entry) => withRights(entry, found.at_ns)), isRefresh);
    timeline.show([401, 403].includes(found.error?.status) ? undefined : place.uri);
    showUndo(place, address === shownAddress);
    if (address !== shownAddress)
        arrive(place, hadFocus);
    [shownAddress, shownList] = found.error?.status === 401 ? [] : [address, wanted];
}

/* ---- keeping the list fresh ------------------------------------------------------------------ */

export async function findWatched() {
    const found = await fetchResult("GET", "api/v1/fs/watched", { uri: top }).catch(() => watched);

    isStale ||= JSON.stringify(found) !== JSON.stringify(watched);
    watched = found;
}

/* Ask the change feed, which costs less than a listing. Without a cursor, anything may have changed. */
async function hasChanged(uri) {
    const ask = (from) => fetchResult("GET", "api/v1/fs/changes", { uri, cursor: from }).catch(() => undefined);
    const page = cursor?.uri === uri ? await ask(cursor.text) : undefined;
    const isQuiet = page?.changes.length === 0 && !page.has_more, next = isQuiet ? page : await ask("now");

    cursor = next && { uri, text: next.cursor };
    return !isQuiet;
}

/* Called at each poll. */
export async function refresh() {
    const { uri, at_ns, showsUndo } = currentPlace(), request = lastRequest;

    if (Date.now() < nextRefresh_ms)
        return;
    nextRefresh_ms = Infinity;
    const isChanged = uri === buckets || await hasChanged(uri); /* there is no feed of all buckets */

    timeline.refresh(isChanged);
    if (request !== lastRequest) {
        isStale ||= isChanged; /* that listing may be older than the cursor */
        return;
    }
    nextRefresh_ms = 0;
    if (isStale || (isChanged && (!at_ns || showsUndo)))
        await show();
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

/* ---- the controls ---------------------------------------------------------------------------- */

async function toggleDeleted() {
    if (!showsDeleted && !await hasVersions())
        return explainVersions();
    byId("deleted").ariaPressed = showsDeleted = !showsDeleted;
    return true;
}

async function restoreSelected() {
    const some = selected(false), isRestored = await restore(...some);

    rows.select(some, !isRestored);
    return isRestored;
}

function setQuery(text) {
    query = byId("query").value = text;
    if (text)
        setText("files-note", "Searching …");
    show();
}

rows.setUp({ label, buttons, onSelect: showSelection });
uploads.setUp({
    folder: currentFolder,
    mayUpload: () => !byId("upload").hidden,
    isListed: (uri) => rows.all().some((entry) => entry.uri === uri && isPresent(entry)),
    onChange: () => { isStale = true; refresh(); },
});
byId("search").addEventListener("submit", (event) => { event.preventDefault(); setQuery(byId("query").value.trim()); });
byId("query").addEventListener("input", (event) => event.target.value || setQuery(""));
byId("deleted").addEventListener("click", () => act(toggleDeleted));
byId("remove").addEventListener("click", () => act(actions.remove, currentFolder(), selected(true)));
byId("restore").addEventListener("click", () => act(restoreSelected));
byId("zip").addEventListener("click", () => act(actions.download, { ...currentPlace(), isDir: true }));
byId("new-folder").addEventListener("click", () => act(actions.makeFolder, currentFolder()));
addEventListener("hashchange", () => setQuery(""));
