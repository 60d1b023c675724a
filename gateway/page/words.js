/* Numbers and names as people read them, and elements without HTML in strings. */

const many = new Intl.NumberFormat("en");

export function count(number, thing) {
    return `${many.format(number)} ${thing}${number === 1 ? "" : "s"}`;
}

export function bytes(number) {
    if (number === 1)
        return "1 byte";
    const units = ["bytes", "kB", "MB", "GB", "TB", "PB"];
    let unit = 0;

    while (number >= 999.5 && unit < units.length - 1) {
        number /= 1000;
        unit++;
    }
    return `${unit === 0 || number >= 9.95 ? Math.round(number) : number.toFixed(1)} ${units[unit]}`;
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

export function when(text) {
    const date = new Date(text);
    const isToday = date.toDateString() === new Date().toDateString();

    if (isNaN(date))
        return "";
    return isToday ? time(date) : date.toLocaleDateString([], { day: "numeric", month: "short", year: "numeric" });
}

export const at = (id) => document.getElementById(id);

/* Children are elements or text; text is never read as HTML. */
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

/* Only what is new is replaced: text that somebody has selected stays selected. */
export function fill(parent, children) {
    for (const [i, child] of children.entries())
        if (!parent.children[i])
            parent.append(child);
        else if (!parent.children[i].isEqualNode(child))
            parent.children[i].replaceWith(child);
    while (parent.children.length > children.length)
        parent.lastElementChild.remove();
}

export function icon(name) {
    const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
    const use = document.createElementNS("http://www.w3.org/2000/svg", "use");

    use.setAttribute("href", `#${name}`);
    svg.setAttribute("class", "icon");
    svg.setAttribute("aria-hidden", "true");
    svg.append(use);
    return svg;
}

/* What was just done, for eyes and for screen readers. */
let silence;
export function say(text) {
    clearTimeout(silence);
    at("said").textContent = text;
    silence = setTimeout(() => { at("said").textContent = ""; }, 6000);
}
