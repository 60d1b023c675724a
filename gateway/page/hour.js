/* The last hour as water: still while no backup lagged, and high where one did. */

import { at, count, duration, time } from "./words.js";

const width = 360, surface = 80, depth = 20; /* of the water below a lag of 0 */
const leastTop = 10; /* a lag of a second is a ripple */
const spans = [6, 30, 90, 180, 360]; /* in steps of 10 s: the chart grows with the gateway's memory */
let span = spans[0];
let pointer = null; /* the last event, while the pointer is over the chart */
let shown = null; /* { step_s, worst: [seconds], backups } */

function svg(name, attributes) {
    const element = document.createElementNS("http://www.w3.org/2000/svg", name);

    for (const [key, value] of Object.entries(attributes))
        element.setAttribute(key, value);
    return element;
}

/* The newest is first, and at the right. */
const xOf = (steps) => width * (1 - steps / span);

/* The line ends where the gateway's memory ends; the water is only a ground for it. */
function draw(worst, top) {
    const y = (seconds) => (surface * (1 - seconds / top)).toFixed(1);
    const known = worst.length > 0 ? worst : [0];
    const line = `M${width},${y(known[0])}L${known.map((seconds, steps) => `${xOf(steps)},${y(seconds)}`).join("L")}`;

    at("chart").setAttribute("viewBox", `0 0 ${width} ${surface + depth}`);
    at("chart").replaceChildren(
        svg("path", { class: "water", d: `${line}V${surface}H0V${surface + depth}H${width}Z` }),
        svg("path", { class: "line", d: line }));
    at("berth").style.height = `${surface + depth - y(known[0])}%`;
    at("scale").textContent = duration(top);
}

function summary({ worst, step_s }) {
    const most = Math.max(0, ...worst), since = new Date(Date.now() - worst.length * step_s * 1000);
    const from = worst.length < width - 6 ? ` since ${time(since)}` : "";

    return most < 1 ? `No backup was behind${from}` : `At most ${duration(most)} behind${from}`;
}

/* The history is up to 20 s old, so the present lag is the newest point. */
export function show(history, state) {
    const present = (name) => state.backups.find((backup) => backup.name === name && backup.state !== "filling")?.lag_s ?? 0;
    const backups = Object.entries(history.backups).map(([name, { lag_s, copied }]) =>
        [name, { lag_s: [present(name), ...lag_s], copied: [0, ...copied] }]);
    const length = Math.max(0, ...backups.map(([, backup]) => backup.lag_s.length));
    const worst = Array.from({ length: Math.min(length, width) },
        (_, i) => Math.max(...backups.map(([, backup]) => backup.lag_s[i] ?? 0)));
    const most = Math.max(0, ...worst);

    span = spans.find((steps) => steps >= worst.length - 1);
    at("hour-begin").textContent = span === width ? "1 hour ago" : `${duration(span * history.step_s)} ago`;
    shown = { step_s: history.step_s, worst, backups };
    at("hour").hidden = backups.length === 0;
    at("hour").classList.toggle("still", most < 1);
    draw(worst, Math.max(leastTop, most));
    at("hour-text").textContent = summary(shown);
    if (pointer)
        point(pointer);
}

/* ---- what it was at one time ------------------------------------------------------------------- */

function point(event) {
    const box = at("chart").getBoundingClientRect();
    const steps = Math.round(span * (1 - (event.clientX - box.left) / box.width));

    if (!shown || steps < 0 || steps >= shown.worst.length)
        return leave();
    pointer = event;
    const then = new Date(Date.now() - steps * shown.step_s * 1000);
    const lags = shown.backups.map(([name, backup]) =>
        backup.lag_s[steps] >= 1 ? `${name} ${duration(backup.lag_s[steps])} behind` : null).filter(Boolean);
    const copied = Math.max(0, ...shown.backups.map(([, backup]) => backup.copied[steps] ?? 0));

    at("chart").querySelector(".hair")?.remove();
    at("chart").append(svg("path", { class: "hair", d: `M${xOf(steps)},0V${surface + depth}` }));
    at("hour-text").textContent = [time(then), lags.join(", ") || "no lag",
        copied > 0 ? `${count(copied, "change")} copied` : null].filter(Boolean).join(" · ");
}

function leave() {
    pointer = null;
    at("chart").querySelector(".hair")?.remove();
    if (shown)
        at("hour-text").textContent = summary(shown);
}

at("chart").addEventListener("pointermove", point);
at("chart").addEventListener("pointerleave", leave);
