/* words - numbers and names as people read them, and elements without HTML in strings. */

export const numberFormat = new Intl.NumberFormat("en");

export function count(number, thing) {
    return `${numberFormat.format(number)} ${thing}${number === 1 ? "" : "s"}`;
}

/* Format a size as the command line does. */
export function bytes(number) {
    const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
    let unit = 0;

    for (; number >= 1024 && unit < units.length - 1; unit++)
        number /= 1024;
    return `${number.toFixed(unit === 0 ? 0 : 1)} ${units[unit]}`;
}

export function duration(seconds) {
    if (seconds < 59.5)
        return `${Math.max(1, Math.round(seconds))} s`;
    if (seconds < 3570)
        return `${Math.round(seconds / 60)} min`;
    if (seconds < 129600)
        return `${Math.round(seconds / 3600)} h`;
    return `${Math.round(seconds / 86400)} days`;
}

export const time = (date) => date.toLocaleTimeString([], { hour: "numeric", minute: "2-digit" });

export const fullTime = (ms) => new Date(ms).toLocaleString([], { dateStyle: "medium", timeStyle: "medium" });

export function ago(then_s) {
    const seconds = Date.now() / 1000 - then_s;

    return then_s === 0 ? "not yet" : seconds < 60 ? "just now" : `${duration(seconds)} ago`;
}

export const msOf = (ns) => Number(ns.slice(0, -6));

/* Format a time as an input of the type datetime-local takes it. */
export const localTime = (ms) => new Date(ms - new Date(ms).getTimezoneOffset() * 60000).toISOString().slice(0, 19);

const minuteFormat = new Intl.DateTimeFormat([], { dateStyle: "medium", timeStyle: "short" });

export const fileTime = (text) => (isNaN(new Date(text)) ? "" : minuteFormat.format(new Date(text)));

export const day = (ns) => new Date(msOf(ns)).toLocaleDateString([], { dateStyle: "medium" });

/* Format a text of nanoseconds for a sentence: "today at 11:16:50", or "on 9 Jan 2027 at 11:16:50". */
export function moment(ns, on = "on ") {
    const date = new Date(msOf(ns)), today = new Date();
    const yesterday = new Date(today.getFullYear(), today.getMonth(), today.getDate() - 1);
    const near = { [today.toDateString()]: "today", [yesterday.toDateString()]: "yesterday" }[date.toDateString()];

    return `${near ?? on + day(ns)} at ${date.toLocaleTimeString([], { timeStyle: "medium" })}`;
}

export const capital = (text) => `${text[0].toUpperCase()}${text.slice(1)}`;

/* Say why a request has failed. fetch() throws a TypeError, whose words are for programmers. */
export const failure = (error) => (error instanceof TypeError ? "The server does not answer." : error.message);

export const unseenLines = (unseen) => Object.entries(unseen ?? {}).map(([name, reason]) => `Backup '${name}' was not seen: ${reason}`);

export const byId = (id) => document.getElementById(id);

/* Create an element. Children are elements or text; text is never read as HTML. */
export function make(name, attributes, ...children) {
    const element = document.createElement(name);

    for (const [key, value] of Object.entries(attributes ?? {}))
        if (typeof value === "function")
            element.addEventListener(key, value);
        else if (value !== undefined)
            element.setAttribute(key, value);
    element.append(...children.filter((child) => child !== null && child !== undefined));
    return element;
}

/* Update the children in place, so the focus and selected text stay.  Not for elements with listeners. */
export function fill(parent, children) {
    for (const [i, child] of children.entries()) {
        const old = parent.childNodes[i];

        if (!old) {
            parent.append(child);
        } else if (old.tagName && old.tagName === child.tagName) {
            for (const name of new Set([...old.getAttributeNames(), ...child.getAttributeNames()]))
                if (!child.hasAttribute(name))
                    old.removeAttribute(name);
                else if (old.getAttribute(name) !== child.getAttribute(name))
                    old.setAttribute(name, child.getAttribute(name));
            fill(old, [...child.childNodes]);
        } else if (!old.isEqualNode(child)) {
            old.replaceWith(child);
        }
    }
    while (parent.childNodes.length > children.length)
        parent.lastChild.remove();
}

/* Set a text only if it differs, because a screen reader reads each change. */
export const setText = (id, text) => fill(byId(id), text ? [new Text(text)] : []);

export function icon(name) {
    const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
    const use = document.createElementNS("http://www.w3.org/2000/svg", "use");

    use.setAttribute("href", `#${name}`);
    svg.setAttribute("class", "icon");
    svg.setAttribute("aria-hidden", "true");
    svg.append(use);
    return svg;
}

/* Show a short message, which screen readers announce, too. */
let toastTimer;
export function showToast(text) {
    clearTimeout(toastTimer);
    byId("toast").textContent = text;
    toastTimer = setTimeout(() => { byId("toast").textContent = ""; }, 6000);
}
