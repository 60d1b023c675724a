/* undo - what a restore of the open folder to the chosen time would do, and how to start it. */

import { caller } from "./backups.js";
import { button, text } from "./dialog.js";
import { howToRestore, restore } from "./restore.js";
import { fetchResult } from "./server.js";
import { nameOf, plain } from "./uris.js";
import { byId, count, failure, make, moment, numberFormat } from "./words.js";

const namesShown = 100;
let lastRequest = 0, shown;

function group(title, total, entries, folder) {
    const item = ({ uri, action, changed_ns }) => make("li", {}, make("span", {}, plain(uri.slice(folder.length).replace(/^\//, ""))),
        action === "replace" && changed_ns ? make("span", { class: "note" }, `changed ${moment(changed_ns)}`) : null);
    const listed = entries.slice(0, namesShown);

    return total === 0 ? null : make("details", { open: entries[0]?.action === "replace" ? "" : undefined }, make("summary", {}, title),
        make("ul", { tabindex: 0, "aria-label": title }, ...listed.map(item),
            total > listed.length ? make("li", { class: "note" }, `and ${numberFormat.format(total - listed.length)} more`) : null));
}

function nextStep(folder, { created, replaced, command }) {
    if (command || folder.isWatched)
        return howToRestore(command);
    if (folder.holdsWatched)
        return [text("There is a watched folder in here. Open each folder to restore it.")];
    if (!caller().may_write)
        return [text("Your key cannot restore files. Ask an administrator, and send them the address of this page.")];
    return [replaced > 0 ? text("To replace files, select them in the list below, and choose Restore.") : null,
        created > 0 ? text(button(`Bring back ${count(created, "missing file")}`, () => restore({ ...folder, name: nameOf(folder.uri), isDir: true }))) : null];
}

function describe(folder, undo) {
    const { created, replaced, later, blocked, excluded, entries } = undo, having = (action) => entries.filter((entry) => entry.action === action);
    const stays = later > 0 ? make("p", { class: "note" }, `${count(later, "file")} came later, and would stay.`) : null;
    const missing = [
        group(`${count(blocked, "file")} cannot come back until you rename the folder that has taken the name`, blocked, having("blocked"), folder.uri),
        group(`${count(excluded, "file")} cannot come back, because the backups' rules leave ${excluded === 1 ? "it" : "them"} out`, excluded, having("excluded"), folder.uri)];

    if (created + replaced === 0)
        return [blocked + excluded === 0 ? text("Nothing to undo: every file of that time is there, and unchanged.") : null, ...missing, stays];
    return [
        group(`${count(created, "file")} would come back`, created, having("create"), folder.uri),
        group(`${count(replaced, "file")} would be replaced`, replaced, having("replace"), folder.uri),
        replaced > 0 ? make("p", { class: "caution" }, make("strong", {}, "Your own last work may be among these. "),
            "The earliest changes come first, so check the top of the list. What is replaced is not lost.") : null,
        ...missing, stays, ...nextStep(folder, undo)];
}

export function hide() {
    lastRequest++;
    byId("undo-plan").hidden = true;
}

/* `folder` has uri, at_ns, isWatched and holdsWatched. False: the server could not tell. */
export async function show(folder, isRefresh) {
    const request = ++lastRequest;

    if (!isRefresh) {
        shown = undefined;
        byId("undo-plan").hidden = false;
        byId("undo-body").replaceChildren(make("p", { class: "note" }, "Comparing that time with the present …"));
    }
    const undo = await fetchResult("GET", "api/v1/fs/undo", { uri: folder.uri, at: folder.at_ns }).catch((error) => ({ problem: failure(error) }));

    if (request === lastRequest && JSON.stringify([folder, undo]) !== shown) {
        shown = JSON.stringify([folder, undo]);
        byId("undo-body").replaceChildren(...(undo.problem ? [make("p", { class: "problem" }, undo.problem)] : describe(folder, undo)).filter(Boolean));
    }
    return !undo.problem;
}
