/*
 * timeline - the line of time of the open folder, and the choice of a time.
 *
 * The line is logarithmic in the age, so that this morning's accident and last year's months both
 * have room. It is a picture for the pointer; the links below it and the dialog reach the same times.
 */

import { open, text } from "./dialog.js";
import { fetchResult } from "./server.js";
import { addressOf, currentPlace } from "./uris.js";
import { byId, capital, count, day, failure, fill, localTime, make, moment, msOf, numberFormat, setText, unseenLines } from "./words.js";

const eventsOffered = 3, reloadPause_ms = 10000;
const hour_ms = 3600000;
const ages = [[hour_ms / 6, "10 min"], [hour_ms, "1 hour"], [24 * hour_ms, "1 day"], [168 * hour_ms, "1 week"], [720 * hour_ms, "1 month"], [4380 * hour_ms, "6 months"]];
const unknown = { months: [], events: [], unseen: {}, is_complete: true };
let folder, past = unknown, problem = "";
let loadsDue = 0, nextLoad_ms = 0;

const weight = (event) => event.removed + event.replaced;
const isRecent = (ns) => Date.now() - msOf(ns) < 24 * hour_ms;
const hasHistory = () => Number(past.first_ns) > 0;

function loss({ removed, replaced }) {
    const were = (number) => `${count(number, "file")} ${number === 1 ? "was" : "were"}`;

    return !replaced ? `${were(removed)} removed` : `${were(replaced)} overwritten${removed ? ` and ${numberFormat.format(removed)} removed` : ""}`;
}

const choice = (at_ns, title, note) => make("a", { class: "moment", href: addressOf(folder, at_ns), "aria-current": at_ns === currentPlace().at_ns ? "time" : undefined },
    title, make("small", {}, note));
const eventChoice = (event) => choice(event.before_ns, `Just before ${loss(event)}`, capital(moment(event.before_ns, "")));

/* ---- the line -------------------------------------------------------------------------------- */

function drawLine() {
    const now_ms = Date.now(), span_ms = Math.max(now_ms - msOf(past.first_ns), 1000), unit_ms = Math.min(span_ms / 4, hour_ms);
    const percent = (ms) => 100 * Math.max(0, 1 - Math.log1p(Math.max(0, now_ms - ms) / unit_ms) / Math.log1p(span_ms / unit_ms));
    const largest = Math.max(...past.events.map(weight), 10), { at_ns } = currentPlace();
    const link = (kind, ns, title) => make("a", { class: kind, href: addressOf(folder, ns), title, tabindex: -1 });

    /* The policy of the page forbids the attribute `style`, but not its properties. */
    function put(element, ms, size) {
        element.style.left = `${percent(ms)}%`;
        element.style.setProperty("--size", size ?? 0);
        return element;
    }

    byId("time-line").replaceChildren(
        put(make("span", { class: "exact" }), msOf(past.exact_ns ?? past.first_ns)),
        ...ages.filter(([age_ms]) => Math.abs(percent(now_ms - age_ms) - 58) < 28).map(([age_ms, words]) => put(make("span", { class: "age" }, words), now_ms - age_ms)),
        ...past.months.map((ns) => put(link("month", ns, day(ns)), msOf(ns))),
        ...past.events.toSorted((one, other) => weight(one) - weight(other)).map((event) =>
            put(link("event", event.before_ns, `${capital(moment(event.before_ns, ""))}: ${loss(event)}`), msOf(event.before_ns), Math.sqrt(weight(event) / largest))),
        put(make("span", { class: "here" }), at_ns ? msOf(at_ns) : now_ms));
}

function draw() {
    const offered = past.events.toReversed().sort((one, other) => weight(other) - weight(one)).slice(0, eventsOffered);

    byId("time-line").hidden = byId("time-ends").hidden = !hasHistory();
    byId("choose-time").hidden = past !== unknown && !hasHistory();
    if (hasHistory()) {
        drawLine();
        setText("time-first", day(past.first_ns));
    }
    setText("time-reach", hasHistory() ? `The history reaches back to ${isRecent(past.first_ns) ? moment(past.first_ns, "") : day(past.first_ns)}.` : past === unknown ? "" : "No history was found.");
    fill(byId("time-events"), past.events.filter((event) => offered.includes(event)).map(eventChoice));
    setText("time-problem", [problem, ...unseenLines(past.unseen), past.is_complete ? "" : "The line may lack some changes."].filter(Boolean).join("\n"));
}

/* ---- loading --------------------------------------------------------------------------------- */

async function load() {
    const uri = folder, begin_ms = Date.now();

    nextLoad_ms = Infinity;
    const [found, error] = await fetchResult("GET", "api/v1/fs/timeline", { uri }).then((answer) => [answer], (error) => [undefined, error]);

    if (uri !== folder)
        return;
    past = found ?? past;
    problem = error ? `The history cannot be read. ${failure(error)}` : "";
    loadsDue = error || Object.keys(past.unseen).length > 0 ? 1 : loadsDue - 1;
    nextLoad_ms = Date.now() + Math.max(reloadPause_ms, 10 * (Date.now() - begin_ms));
    draw();
}

/* Show the line of a folder; or none, if `uri` is undefined. */
export function show(uri) {
    byId("timeline").hidden = !uri;
    if (uri !== folder) {
        [folder, past, problem, loadsDue] = [uri, unknown, "", uri ? 1 : 0];
        if (uri)
            load();
    }
    draw();
}

/* After a change, load twice, because the first time the backups may not have it yet. */
export function refresh(hasChanged) {
    if (hasChanged)
        loadsDue = 2;
    if (folder && loadsDue > 0 && Date.now() >= nextLoad_ms)
        load();
}

/* ---- the dialog ------------------------------------------------------------------------------ */

function choose() {
    const { at_ns } = currentPlace();
    const leave = (event) => event.target.closest("a") && event.target.closest("dialog").close();
    const group = (title, links) => (links.length === 0 ? [] : [make("h3", {}, title), make("div", { class: "options", click: leave }, ...links)]);

    open("Choose a time", [
        make("label", { class: "field" }, "Date and time", make("input", { type: "datetime-local", name: "when", step: 1, required: "",
            value: localTime(at_ns ? msOf(at_ns) : Date.now()), min: hasHistory() ? localTime(msOf(past.first_ns)) : undefined })),
        past.months.length > 0 ? text(make("small", {}, `Every moment since ${day(past.exact_ns)} is kept. Earlier, there are only the kept months.`)) : null,
        ...group("Removed or overwritten", past.events.toReversed().map(eventChoice)),
        ...group("Kept months", past.months.toReversed().map((ns) => choice(ns, day(ns)))),
    ], { verb: "Show", act({ when }) {
        const second_ms = new Date(when).getTime();

        /* As with --at, a second means its end, so that it includes a version that is listed with it. */
        location.hash = addressOf(folder, second_ms + 1000 > Date.now() ? undefined : `${second_ms / 1000}999999999`);
    } });
}

byId("choose-time").addEventListener("click", choose);
