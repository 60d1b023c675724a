/* The page asks every two seconds how the backups are, as long as somebody sees it. */

import * as backups from "./backups.js";
import { open, option, options, text } from "./dialog.js";
import * as files from "./files.js";
import * as hour from "./hour.js";
import { ask, key } from "./server.js";
import { at, count, say } from "./words.js";

const period_ms = 2000, slowTurns = 5;
let turn = 0, timer, isOpen = false;
let state, past, faults = { failures: [], found: new Map() };
let faultsKey, isFinding = false;

/* What was shown before is not for everybody, and old. */
function close(title, detail) {
    isOpen = false;
    backups.headline("closed", "", title, detail);
    for (const id of ["hour", "hand", "primary", "backups", "buckets", "files", "forget"])
        at(id).hidden = true;
}

function needKey(isWrong) {
    close(isWrong ? "This key does not fit" : "This server needs a key", "");
    if (at("key").hidden) {
        at("key").hidden = false;
        at("key-text").focus();
    }
    key.forget();
}

function lost(error) {
    backups.headline("bad", "NO ANSWER", "The server does not answer", error.status ? error.message : "This page tries again by itself.");
    at("backups-title").textContent = "Backups, when the server last answered";
}

/* The server may have to look at many files for that, so the page does not wait, and asks seldom. */
async function findFaults(isDue) {
    const refused = state.backups.reduce((sum, backup) => sum + backup.quarantined + backup.dead, 0);
    const faulty = [{ name: "primary", faults: state.primary_faults }, ...state.backups].filter((one) => one.faults > 0);
    const now = [refused, ...faulty.map((one) => one.name + one.faults)].join(), found = new Map();

    if (isFinding || (!isDue && now === faultsKey))
        return;
    isFinding = true;
    faultsKey = now;
    for (const { name } of faulty)
        found.set(name, await ask("GET", `api/v1/observer/findings/${encodeURIComponent(name)}`).catch(() => []));
    faults = { found, failures: refused > 0 ? await ask("GET", "api/v1/observer/failures").catch(() => faults.failures) : [] };
    isFinding = false;
}

async function look() {
    const isDue = turn++ % slowTurns === 0;

    state = await ask("GET", "api/v1/observer/backups");
    if (state.is_up)
        findFaults(isDue);
    backups.show(state, faults);
    if (isDue || !past)
        past = await ask("GET", "api/v1/observer/history");
    hour.show(past, state);
    at("key").hidden = true;
    at("forget").hidden = !key.get();
    if (!isOpen)
        files.show();
    if (!isOpen || isDue)
        files.showBuckets();
    isOpen = true;
}

async function run() {
    clearTimeout(timer);
    if (document.hidden)
        return;
    try {
        await look();
    } catch (error) {
        if (error.status === 401)
            return needKey(key.get() !== null);
        if (error.status === 403)
            close("This server is not open to you", error.message);
        else
            lost(error);
    }
    clearTimeout(timer); /* of a run that has overlapped */
    timer = setTimeout(run, period_ms);
}

async function retry() {
    at("retry").disabled = true;
    try {
        const { retried } = await ask("POST", "api/v1/system/backend/sync-retry", null, { uri: "viking://" });

        say(retried > 0 ? `Trying ${count(retried, "change")} again` : "Trying again");
    } catch (error) {
        say(error.message);
    }
    at("retry").disabled = false;
    run();
}

function scan() {
    open("Scan the primary and all backups", [
        text("A scan finds missing, changed and damaged files, and goes on when you close the page."),
        options("Depth", [option("quick", "Quick scan", "Compares names, sizes and times.", true),
            option("full", "Full scan", "Reads every file. Downloads from a bucket may cost money.")]),
    ], { verb: "Scan", act: ({ choice }) => ask("POST", "api/v1/system/backend/scan", null, { content: choice === "full" }).then(run) });
}

function pauseOrResume({ target }) {
    if (target.matches("button"))
        ask("POST", `api/v1/system/backend/${target.value}`, null, { backup: target.name }).then(say, (error) => say(error.message));
}

at("scan").addEventListener("click", scan);
at("backup-rows").addEventListener("click", pauseOrResume);
at("retry").addEventListener("click", retry);
at("forget").addEventListener("click", () => { key.forget(); location.reload(); });
at("key").addEventListener("submit", (event) => {
    event.preventDefault();
    key.set(at("key-text").value.trim());
    at("key-text").value = "";
    turn = 0;
    run();
});
document.addEventListener("visibilitychange", run);
run();
