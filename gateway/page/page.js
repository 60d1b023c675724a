/* page - polls the state of the backups every two seconds, while the tab is visible. */

import * as backups from "./backups.js";
import { open, option, options, text } from "./dialog.js";
import * as files from "./files.js";
import * as hour from "./hour.js";
import { fetchResult, key } from "./server.js";
import { byId, count, showToast } from "./words.js";

const period_ms = 2000, slowPollEvery = 5;
let polls = 0, timer, isOpen = false;
let state, past, faults = { failures: [], found: new Map() };
let faultsKey, isFinding = false;

/* Hide all data, which may be private or stale, and show the reason. */
function close(title, detail) {
    isOpen = false;
    backups.headline("closed", "", title, detail);
    for (const id of ["hour", "problems", "primary", "backups", "buckets", "files", "forget"])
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
    byId("backups-title").textContent = "Backups, when the server last answered";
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

async function refresh() {
    const isDue = polls++ % slowPollEvery === 0;

    state = await fetchResult("GET", "api/v1/observer/backups");
    if (state.is_up)
        findFaults(isDue);
    backups.show(state, faults);
    if (isDue || !past)
        past = await fetchResult("GET", "api/v1/observer/history");
    hour.show(past, state);
    byId("key").hidden = true;
    byId("forget").hidden = !key.get();
    if (state.is_up && (!isOpen || isDue))
        await files.findWatched();
    if (!isOpen)
        files.show();
    else
        files.refresh();
    if (!isOpen || isDue)
        files.showBuckets();
    isOpen = true;
}

async function run() {
    clearTimeout(timer);
    if (document.hidden)
        return;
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
    if (target.matches("button"))
        fetchResult("POST", `api/v1/system/backend/${target.value}`, null, { backup: target.name }).then(showToast, (error) => showToast(error.message));
}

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
