/* page - polls the state of the backups every two seconds, while the tab is visible. */

import * as backups from "./backups.js";
import { open, option, options, text } from "./dialog.js";
import * as files from "./files.js";
import { fetchResult, isKeySendable, key } from "./server.js";
import { byId, count, showToast } from "./words.js";

const period_ms = 2000, timeout_ms = 8000, slowPollEvery = 5;
let polls = 0, timer, isOpen = false;
let state, faults = { failures: [], found: new Map() };
let faultsKey, isFinding = false, isListing = false;

/* Hide all data, which may be private or stale, and show the reason. */
function close(title, detail) {
    isOpen = false;
    backups.headline("closed", "", title, detail);
    for (const id of ["problems", "primary", "backups", "watched", "buckets", "files", "to-files", "forget"])
        byId(id).hidden = true;
}

function askForKey(isWrong) {
    close(isWrong ? "This key is not valid" : "This server needs a key", "");
    if (byId("key").hidden) {
        byId("key").hidden = false;
        byId("key-text").focus();
    }
    key.forget();
}

function showNoAnswer(error) {
    backups.headline("bad", "NO ANSWER", "The server does not answer", error.status ? error.message : "This page tries again by itself.");
    backups.showStale(true);
    byId("forget").hidden = !key.get();
}

/* Fetch findings and failures. The server may scan many rows, so the page asks seldom and does not wait. */
async function findFaults(isDue) {
    const stuck = state.backups.reduce((sum, backup) => sum + backup.quarantined + backup.refused, 0);
    const faulty = [{ name: "primary", faults: state.primary_faults }, ...state.backups].filter((one) => one.faults > 0);
    const now = [stuck, ...faulty.map((one) => one.name + one.faults)].join(), found = new Map();

    if (isFinding || (!isDue && now === faultsKey))
        return;
    isFinding = true;
    faultsKey = now;
    for (const { name } of faulty)
        found.set(name, await fetchResult("GET", `api/v1/observer/findings/${encodeURIComponent(name)}`).catch(() => []));
    faults = { found, failures: stuck > 0 ? await fetchResult("GET", "api/v1/observer/failures").catch(() => faults.failures) : [] };
    isFinding = false;
}

/* These requests wait as long as the server hangs, so the poll must not wait for them. */
async function refreshFiles(isDue) {
    if (isListing)
        return;
    const isFirst = !isOpen;

    isListing = isOpen = true;
    if (state.is_up && (isFirst || isDue))
        await files.findWatched();
    isListing = false;
    if (!isOpen)
        return;
    if (isFirst)
        files.show();
    else if (state.is_up)
        files.refresh();
    if (isFirst || (isDue && state.is_up))
        files.showBuckets();
}

async function refresh() {
    const isDue = polls++ % slowPollEvery === 0;

    state = await fetchResult("GET", "api/v1/observer/backups", null, null, AbortSignal.timeout(timeout_ms));
    if (state.is_up)
        findFaults(isDue);
    backups.show(state, faults);
    byId("key").hidden = true;
    byId("forget").hidden = !key.get();
    byId("to-files").hidden = false;
    refreshFiles(isDue);
}

async function run() {
    clearTimeout(timer);
    if (document.hidden)
        return;
    if (!isKeySendable())
        return askForKey(true);
    try {
        await refresh();
    } catch (error) {
        if (error.status === 401)
            return askForKey(key.get() !== null);
        if (error.status === 403)
            close("This server is not open to you", error.message);
        else
            showNoAnswer(error);
    }
    clearTimeout(timer); /* of a run that has overlapped */
    timer = setTimeout(run, period_ms);
}

async function retry() {
    byId("retry").disabled = true;
    try {
        const { retried } = await fetchResult("POST", "api/v1/system/backend/sync-retry", null, { uri: "viking://" });

        showToast(retried > 0 ? `Trying ${count(retried, "change")} again` : "Trying again");
    } catch (error) {
        showToast(error.message);
    }
    byId("retry").disabled = false;
    run();
}

function scan() {
    open("Scan the primary and all backups", [
        text("A scan finds missing, changed and damaged files, and goes on when you close the page."),
        options("Depth", [option("quick", "Quick scan", "Compares names, sizes and times.", true),
            option("full", "Full scan", "Reads every file. Downloads from a bucket may cost money.")]),
    ], { verb: "Scan", act: ({ choice }) => fetchResult("POST", "api/v1/system/backend/scan", null, { content: choice === "full" }).then(run) });
}

function pauseOrResume({ target }) {
    const { name, value } = target;

    if (target.matches("button"))
        fetchResult("POST", `api/v1/system/backend/${value}`, null, { backup: name }).then(
            () => showToast(value === "pause" ? `Backup '${name}' is paused, and gets no changes for now.` : `Backup '${name}' is no longer paused.`),
            (error) => showToast(error.message));
}

/* The address holds the open folder, so an anchor cannot do this. */
function goToFiles() {
    byId("files").scrollIntoView();
    byId("breadcrumbs").focus({ preventScroll: true });
}

byId("to-files").addEventListener("click", goToFiles);
for (const id of ["undo", "problems"])
    byId(id).addEventListener("click", ({ target }) => target.matches("a") && goToFiles());
byId("scan").addEventListener("click", scan);
byId("backup-rows").addEventListener("click", pauseOrResume);
byId("retry").addEventListener("click", retry);
byId("forget").addEventListener("click", () => { key.forget(); location.reload(); });
byId("key").addEventListener("submit", (event) => {
    event.preventDefault();
    key.set(byId("key-text").value.trim());
    byId("key-text").value = "";
    polls = 0;
    run();
});
document.addEventListener("visibilitychange", run);
run();
