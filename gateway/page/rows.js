/*
 * rows - the table of files: its order, its selection, and how much of it is drawn.
 *
 * All entries are sorted, but rows are drawn only as far as the user has scrolled. A row that has not
 * changed stays the same element, so a refresh leaves the focus and the scroll position alone.
 */

import { nameOf } from "./uris.js";
import { byId, bytes, fileTime, icon, make, numberFormat } from "./words.js";

const rowsAtOnce = 200;
const collator = new Intl.Collator([], { numeric: true });
const orders = {
    name: (one, other) => collator.compare(one.name, other.name),
    size: (one, other) => (one.size ?? 0) - (other.size ?? 0),
    time: (one, other) => one.time_ms - other.time_ms,
};
const selection = new Set(); /* of keys */
let entries = [], drawn = new Map(), order = "name", direction = 1, rowsWanted = rowsAtOnce;
let owner; /* see setUp() */

/* `label(entry)` and `buttons(entry)` return the elements of a row. */
export function setUp({ label, buttons, onSelect }) {
    owner = { label, buttons, onSelect };
}

export const all = () => entries;
export const selected = () => entries.filter((entry) => selection.has(entry.key));

function showSelection() {
    const possible = entries.filter((entry) => entry.isSelectable).length;

    for (const [key, { element }] of drawn)
        for (const box of element.querySelectorAll("input"))
            box.checked = selection.has(key);
    byId("all").hidden = possible === 0;
    byId("all").checked = selection.size > 0 && selection.size === possible;
    byId("all").indeterminate = selection.size > 0 && selection.size < possible;
    owner.onSelect();
}

export function select(some, isSelected) {
    for (const { key } of some.filter((entry) => entry.isSelectable))
        selection[isSelected ? "add" : "delete"](key);
    showSelection();
}

function row(entry) {
    const cell = (...parts) => make("td", { role: "cell" }, ...parts);

    return make("tr", { role: "row", class: entry.isDeleted ? "deleted" : undefined },
        cell(entry.isSelectable ? make("label", {}, make("input",
            { type: "checkbox", "aria-label": `Select ${entry.name}`, change: (event) => select([entry], event.target.checked) })) : null),
        cell(icon(entry.isDir ? "folder" : "file"), ...owner.label(entry)),
        cell(entry.isDir || entry.size === undefined ? "" : bytes(entry.size)),
        cell(entry.isDeleted ? "deleted" : fileTime(entry.modTime)), cell(...owner.buttons(entry)));
}

/* Give the focus to the same control in the row's successor, or else to the folder's name. */
function refocus(old, successor) {
    const same = [...successor?.querySelectorAll(old.tagName) ?? []].find((control) => control.ariaLabel === old.ariaLabel);

    (same ?? byId("breadcrumbs")).focus({ preventScroll: true });
}

function draw() {
    const body = byId("file-rows"), focused = document.activeElement, old = drawn;
    const focusedKey = [...old].find(([, { element }]) => element.contains(focused))?.[0];

    drawn = new Map(entries.slice(0, rowsWanted).map((entry) => {
        const looks = JSON.stringify(entry);

        return [entry.key, old.get(entry.key)?.looks === looks ? old.get(entry.key) : { looks, element: row(entry) }];
    }));
    for (const [key, one] of old)
        if (drawn.get(key) !== one)
            one.element.remove();
    let next = body.firstChild;
    for (const { element } of drawn.values())
        if (element === next)
            next = next.nextSibling;
        else
            body.insertBefore(element, next);
    if (focusedKey && document.activeElement !== focused)
        refocus(focused, drawn.get(focusedKey)?.element);
    byId("file-table").hidden = entries.length === 0;
    byId("more").hidden = entries.length <= rowsWanted;
    byId("more").textContent = `Show more (${numberFormat.format(drawn.size)} of ${numberFormat.format(entries.length)})`;
    showSelection();
}

function sortAndDraw() {
    entries.sort((one, other) => other.isDir - one.isDir || direction * orders[order](one, other) || orders.name(one, other));
    for (const name in orders)
        byId(`by-${name}`).parentElement.ariaSort = name !== order ? null : direction > 0 ? "ascending" : "descending";
    draw();
}

/* Show entries. Each must carry all that its row depends on. `isRefresh`: it is the same list as before. */
export function show(found, isRefresh) {
    const wasSelected = new Set(isRefresh ? selection : []);

    entries = found.map((entry) =>
        ({ ...entry, key: `${Boolean(entry.isDeleted)} ${entry.uri}`, name: nameOf(entry.uri), time_ms: Date.parse(entry.modTime) || 0 }));
    selection.clear();
    for (const { key, isSelectable } of entries)
        if (isSelectable && wasSelected.has(key))
            selection.add(key);
    if (!isRefresh)
        rowsWanted = rowsAtOnce;
    sortAndDraw();
}

function drawMore() {
    rowsWanted += rowsAtOnce;
    draw();
}

for (const name in orders)
    byId(`by-${name}`).addEventListener("click", () => {
        direction = name === order ? -direction : name === "name" ? 1 : -1;
        order = name;
        sortAndDraw();
    });

byId("all").addEventListener("change", (event) => select(entries, event.target.checked));
byId("more").addEventListener("click", drawMore);
new IntersectionObserver((changes) => changes.at(-1).isIntersecting && drawMore(), { rootMargin: "600px" }).observe(byId("more"));
