/* hour - a chart of the lag in the last hour, drawn as water: flat while no backup has lagged. */

import { byId, count, duration, time } from "./words.js";

const width = 360, surface = 80, depth = 20; /* of the water below a lag of 0 */
const minTop = 10; /* seconds; so a lag of one second stays flat */
const spans = [6, 30, 90, 180, 360]; /* in steps of 10 s: the chart grows with the gateway's history */
let span = spans[0];
let pointer = null; /* the last event, while the pointer is over the chart */
let shown = null; /* { step_s, worst: [seconds], backups } */

function svg(name, attributes) {
    const element = document.createElementNS("http://www.w3.org/2000/svg", name);

    for (const [key, value] of Object.entries(attributes))
        element.setAttribute(key, value);
    return element;
}

/* Return the x of a step. Step 0 is the newest, at the right. */
const xOf = (steps) => width * (1 - steps / span);

/* Draw the line as far as the gateway has samples, and the water below the line. */
function draw(worst, top) {
    const y = (seconds) => (surface * (1 - seconds / top)).toFixed(1);
    const known = worst.length > 0 ? worst : [0];
    const line = `M${width},${y(known[0])}L${known.map((seconds, steps) => `${xOf(steps)},${y(seconds)}`).join("L")}`;

    byId("chart").setAttribute("viewBox", `0 0 ${width} ${surface + depth}`);
    byId("chart").replaceChildren(
        svg("path", { class: "water", d: `${line}V${surface}H0V${surface + depth}H${width}Z` }),
        svg("path", { class: "line", d: line }));
    byId("ship").style.height = `${surface + depth - y(known[0])}%`;
    byId("scale").textContent = duration(top);
}

function summary({ worst, step_s }) {
    const most = Math.max(0, ...worst), since = new Date(Date.now() - worst.length * step_s * 1000);
    const from = worst.length < width - 6 ? ` since ${time(since)}` : "";

    return most < 1 ? `No backup was behind${from}` : `At most ${duration(most)} behind${from}`;
}

/* Show the chart. The history is up to 20 s old, so the present lag is the newest point. */
export function show(history, state) {
    const present = (name) => state.backups.find((backup) => backup.name === name && backup.state !== "filling")?.lag_s ?? 0;
    const backups = Object.entries(history.backups).map(([name, { lag_s, copied }]) =>
        [name, { lag_s: [present(name), ...lag_s], copied: [0, ...copied] }]);
    const length = Math.max(0, ...backups.map(([, backup]) => backup.lag_s.length));
    const worst = Array.from({ length: Math.min(length, width) },
        (_, i) => Math.max(...backups.map(([, backup]) => backup.lag_s[i] ?? 0)));
    const most = Math.max(0, ...worst);

    span = spans.find((steps) => steps >= worst.length - 1);
    byId("hour-begin").textContent = span === width ? "1 hour ago" : `${duration(span * history.step_s)} ago`;
    shown = { step_s: history.step_s, worst, backups };
    byId("hour").hidden = backups.length === 0;
    byId("hour").classList.toggle("still", most < 1);
    draw(worst, Math.max(minTop, most));
    byId("hour-text").textContent = summary(shown);
    if (pointer)
        point(pointer);
}

/* ---- the lag at the pointer ------------------------------------------------------------------- */

function point(event) {
    const box = byId("chart").getBoundingClientRect();
    const steps = Math.round(span * (1 - (event.clientX - box.left) / box.width));

    if (!shown || steps < 0 || steps >= shown.worst.length)
        return leave();
    pointer = event;
    const then = new Date(Date.now() - steps * shown.step_s * 1000);
    const lags = shown.backups.map(([name, backup]) =>
        backup.lag_s[steps] >= 1 ? `${name} ${duration(backup.lag_s[steps])} behind` : null).filter(Boolean);
    const copied = Math.max(0, ...shown.backups.map(([, backup]) => backup.copied[steps] ?? 0));

    byId("chart").querySelector(".crosshair")?.remove();
    byId("chart").append(svg("path", { class: "crosshair", d: `M${xOf(steps)},0V${surface + depth}` }));
    byId("hour-text").textContent = [time(then), lags.join(", ") || "no lag",
        copied > 0 ? `${count(copied, "change")} copied` : null].filter(Boolean).join(" · ");
}

function leave() {
    pointer = null;
    byId("chart").querySelector(".crosshair")?.remove();
    if (shown)
        byId("hour-text").textContent = summary(shown);
}

byId("chart").addEventListener("pointermove", point);
byId("chart").addEventListener("pointerleave", leave);
