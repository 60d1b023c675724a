/*
 * uploads - sends the files and directories that the user chooses or drops, one after the other.
 *
 * An upload waits, is sent, and then leaves the list, unless there is something to say about it: that it
 * has failed, or has got another name. Such a line stays until the user clears it.
 */

import { open, text } from "./dialog.js";
import { fetchRaw, fetchResult, headers, HttpError, reason } from "./server.js";
import { inside, nameOf, webdavOf } from "./uris.js";
import { byId, count, fill, make, numberFormat, setText, showToast } from "./words.js";

const waitingShown = 20, refresh_ms = 2000, nameBytesMax = 255;
let page; /* what setUp() was given */

/* An upload has a `uri`, a `label`, and either a `file`, or the `entry` of a dropped file or directory. */
let waiting = [], failed = [], current = null;
let batch; /* what has happened since the queue was last empty */

export function setUp(callbacks) {
    page = callbacks;
}

/* ---- one upload ------------------------------------------------------------------------------- */

const isDirectory = (upload) => Boolean(upload.entry?.isDirectory);
const readable = (promise) => promise.catch(() => Promise.reject(new Error("this browser cannot read it")));

/* Upload with XMLHttpRequest, because fetch() reports no progress. */
function send(uri, file, replaces) {
    return new Promise((done, fail) => {
        const request = batch.request = new XMLHttpRequest();

        request.open("PUT", webdavOf(uri));
        for (const [name, value] of Object.entries(headers()))
            request.setRequestHeader(name, value);
        if (!replaces)
            request.setRequestHeader("If-None-Match", "*");
        request.upload.onprogress = (event) => { byId("upload-progress").value = event.loaded / (event.total || 1); };
        request.onload = () => (request.status < 300 ? done() : fail(new HttpError(request.status, reason(request.status, request.responseText))));
        request.onabort = () => fail(new Error("you have stopped it"));
        request.onerror = () => readable(file.slice(0, 1).arrayBuffer()).then(() => fail(new Error("the connection was lost")), fail);
        request.send(file);
    });
}

async function mayReplace({ label }) {
    if (batch.replacesAll !== undefined)
        return batch.replacesAll;
    const forAll = make("input", { type: "checkbox", name: "all" });
    const replaces = await open(`Replace ${label}?`, [
        text("The folder already has a file with this name. The upload replaces the file here and on all backups."),
        waiting.length > 0 ? make("label", { class: "option" }, forAll, "Do the same for the other files of this upload") : null,
    ], { verb: "Replace", isDanger: true });

    if (forAll.checked)
        batch.replacesAll = replaces;
    return replaces;
}

/* False: the user keeps the existing file. The page's list may be old, so the server checks, too. */
async function storeFile(upload) {
    const file = upload.file ?? await readable(new Promise((done, fail) => upload.entry.file(done, fail)));

    try {
        if (!page.isListed(upload.uri)) {
            await send(upload.uri, file, false);
            return true;
        }
    } catch (error) {
        if (error.status !== 412)
            throw error;
    }
    if (!await mayReplace(upload))
        return false;
    await send(upload.uri, file, true);
    return true;
}

/* Create the directory, and queue what it holds. A browser lists it in parts. */
async function storeDirectory({ uri, label, entry }) {
    const reader = entry.createReader(), children = [];

    for (let part; (part = await readable(new Promise((done, fail) => reader.readEntries(done, fail)))).length > 0;)
        children.push(...part.map((child) => ({ uri: inside(uri, child.name), label: `${label}/${child.name}`, entry: child })));
    await fetchRaw("MKCOL", webdavOf(uri)).catch(async (error) => {
        if (error.status !== 405)
            throw error;
        if (!(await fetchResult("GET", "api/v1/fs/stat", { uri })).isDir)
            throw new Error("a file has this name");
    });
    if (batch.isStopped)
        throw new Error("you have stopped it");
    waiting = children.concat(waiting);
}

const addLine = (kind, ...parts) => byId("upload-lines").append(make("li", { class: kind }, ...parts));

async function reportShortening({ uri, label }) {
    if (new TextEncoder().encode(nameOf(uri)).length <= nameBytesMax)
        return;
    const name = await fetchResult("GET", "api/v1/fs/stat", { uri }).then((found) => found.name, () => "a shorter name");

    addLine("renamed", `The name ${label} is too long. It was stored as ${name}`);
}

function giveUp(upload, why) {
    failed.push(upload);
    addLine("problem", `${upload.label}${isDirectory(upload) ? "/" : ""} was not uploaded: ${why}`);
}

async function store(upload) {
    try {
        if (isDirectory(upload))
            await storeDirectory(upload);
        else if (await storeFile(upload))
            batch.stored.push(upload.label);
        else
            return batch.kept.push(upload.label);
        await reportShortening(upload);
    } catch (error) {
        giveUp(upload, error instanceof TypeError ? "the connection was lost" : error.message);
    }
}

/* ---- the queue -------------------------------------------------------------------------------- */

const amount = (labels) => (labels.length === 1 ? `${labels[0]} is` : `${count(labels.length, "file")} are`);

function summary() {
    const numbers = [[batch.stored.length, "uploaded"], [batch.kept.length, "left unchanged"],
        [waiting.length + (current ? 1 : 0), "waiting"], [failed.length, "failed"]];

    return `Uploads: ${numbers.filter(([number]) => number > 0).map(([number, word]) => `${numberFormat.format(number)} ${word}`).join(", ") || "done"}`;
}

function show() {
    const hasLines = byId("upload-lines").hasChildNodes(), more = waiting.length - waitingShown;

    byId("uploads").hidden = !current && !hasLines;
    byId("upload-stop").hidden = byId("upload-progress").hidden = !current;
    byId("upload-retry").hidden = failed.length === 0;
    byId("upload-clear").hidden = !hasLines;
    byId("upload-progress").value = 0;
    byId("upload-summary").ariaBusy = Boolean(current); /* a screen reader reads only the end */
    setText("upload-summary", summary());
    fill(byId("upload-queue"), [
        ...current ? [make("li", {}, `Sending ${current.label}`)] : [],
        ...waiting.slice(0, waitingShown).map(({ label }) => make("li", { class: "note" }, `Waiting: ${label}`)),
        ...more > 0 ? [make("li", { class: "note" }, `and ${numberFormat.format(more)} more`)] : []]);
}

async function work() {
    let refreshed_ms = Date.now();

    batch = { stored: [], kept: [] };
    while ((current = waiting.shift() ?? null)) {
        batch.isStopped = false;
        show();
        await store(current);
        if (Date.now() - refreshed_ms > refresh_ms && waiting.length > 0) {
            refreshed_ms = Date.now();
            page.onChange();
        }
    }
    show();
    page.onChange();
    if (byId("uploads").hidden) /* else the list says more */
        showToast([batch.stored.length > 0 && `${amount(batch.stored)} uploaded`, batch.kept.length > 0 && `${amount(batch.kept)} unchanged`]
            .filter(Boolean).join(", and ") || "The folder is uploaded");
}

function queue(uploads) {
    waiting = waiting.concat(uploads);
    if (current) {
        batch.replacesAll = undefined; /* that answer was not about these files */
        show();
    } else if (waiting.length > 0) {
        work();
    }
}

/* ---- the controls ----------------------------------------------------------------------------- */

function stop() {
    for (const upload of waiting.splice(0))
        giveUp(upload, "you have stopped it");
    batch.isStopped = true;
    batch.request?.abort();
    show();
}

function retry() {
    for (const line of byId("upload-lines").querySelectorAll(".problem"))
        line.remove();
    queue(failed.splice(0));
}

function clear() {
    failed = [];
    byId("upload-lines").replaceChildren();
    show();
}

const uploadOf = (name, source) => ({ uri: inside(page.folder(), name), label: name, ...source });

/* The browser forgets the items when the event ends. A file that is not from a disk has no entry. */
function drop({ items }) {
    if (!page.mayUpload())
        return showToast("You cannot upload into this folder");
    queue([...items].filter((item) => item.kind === "file").map((item) => {
        const entry = item.webkitGetAsEntry(), file = item.getAsFile();

        return entry?.isDirectory ? uploadOf(entry.name, { entry }) : uploadOf(file.name, { file });
    }));
}

const control = (id, word, click) => make("button", { id, class: "quiet", click }, word);

byId("transfers").append(make("div", { id: "uploads", hidden: "" },
    make("div", { class: "title" },
        make("strong", { id: "upload-summary", role: "status" }),
        make("progress", { id: "upload-progress", max: 1, "aria-label": "Progress of the present file" }),
        control("upload-stop", "Stop", stop), control("upload-retry", "Try again", retry), control("upload-clear", "Clear the list", clear)),
    make("ul", { id: "upload-lines", tabindex: 0, "aria-label": "Failed and renamed uploads" }),
    make("ul", { id: "upload-queue", tabindex: 0, "aria-label": "Waiting uploads" })));

byId("upload-files").addEventListener("change", (event) => {
    queue([...event.target.files].map((file) => uploadOf(file.name, { file })));
    event.target.value = "";
});

for (const [name, isOver] of [["dragover", true], ["dragleave", false], ["drop", false]])
    byId("files").addEventListener(name, (event) => {
        if (!event.dataTransfer.types.includes("Files"))
            return;
        event.preventDefault();
        byId("files").classList.toggle("drop", isOver && page.mayUpload());
        if (name === "drop")
            drop(event.dataTransfer);
    });

addEventListener("beforeunload", (event) => {
    if (current || failed.length > 0)
        event.preventDefault();
});
