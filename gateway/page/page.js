/* The page asks every two seconds how the backups are, as long as somebody sees it. */

import * as backups from "./backups.js";
import * as files from "./files.js";
import * as hour from "./hour.js";
import { ask, key } from "./server.js";
import { at, count, say } from "./words.js";

const period_ms = 2000, slowTurns = 5;
let turn = 0, timer, isOpen = false;
let state, past, failures = { count: 0, list: [], isAsked: false };

/* What was shown before is not for everybody, and old. */
function close(title, detail) {
    isOpen = false;
    document.body.dataset.state = "closed";
    document.title = "knarr";
    at("verdict").textContent = title;
    at("detail").textContent = detail;
    for (const id of ["hour", "hand", "backups", "buckets", "files", "forget"])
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
    document.body.dataset.state = "bad";
    at("verdict").textContent = "The server does not answer";
    at("detail").textContent = error.status ? error.message : "This page tries again by itself.";
}

/* The server may have to look at many files for that, so the page does not wait, and asks seldom. */
async function findFailures(refused) {
    failures = { ...failures, count: refused, isAsked: true };
    const list = refused > 0 ? await ask("GET", "api/v1/observer/failures").catch(() => failures.list) : [];

    failures = { count: refused, list, isAsked: false };
    if (isOpen)
        backups.show(state, list);
}

async function look() {
    const isDue = turn++ % slowTurns === 0;

    state = await ask("GET", "api/v1/observer/backups");
    const refused = state.backups.reduce((sum, backup) => sum + backup.quarantined + backup.dead, 0);

    backups.show(state, failures.list);
    if (state.is_up && !failures.isAsked && (isDue || refused !== failures.count))
        findFailures(refused);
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
    timer = setTimeout(run, period_ms);
}

async function retry() {
    at("retry").disabled = true;
    try {
        const { retried } = await ask("POST", "api/v1/system/backend/sync-retry", null, { uri: "viking://" });

        say(retried > 0 ? `Trying ${count(retried, "change")} again` : "Trying again");
    } catch (error) {
        say(error.status === 403 ? "This needs the key of an administrator" : error.message);
    }
    at("retry").disabled = false;
    run();
}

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
