/*
 * restore - brings back deleted entries, or entries of the past. The gateway cannot write into a
 * watched folder, so there the user gets the command.
 */

import { caller } from "./backups.js";
import { commands, open, text } from "./dialog.js";
import { fetchResult } from "./server.js";
import { addressOf } from "./uris.js";
import { count, failure, make, moment, showToast } from "./words.js";

const failuresShown = 5;

export const commandFor = async (uri, at) => (caller().is_admin ? (await fetchResult("GET", "api/v1/fs/undo", { uri, at })).command : null);

/* Say how files get back into a watched folder. Only an administrator is told the command, which has a local path. */
export const howToRestore = (command) => (command
    ? [text("This page cannot write into a watched folder. To restore, run this on the folder's machine:"), commands(command)]
    : [text("This page cannot write into a watched folder. Ask an administrator to restore it, and tell them the name and the time. You can also download the files here.")]);

/* Return the moment to restore from. A directory was deleted file by file, so the server must find its last whole state. */
const sourceOf = ({ uri, isDir, isDeleted, at_ns, since_ns }) =>
    (isDeleted && isDir ? fetchResult("GET", "api/v1/fs/deletion", { uri }) : { since_ns: isDir ? at_ns : since_ns });

async function describe(entries) {
    const [entry] = entries;

    if (entry.at_ns)
        return [text(`You get back the state of ${moment(entry.at_ns, "")}.`),
            entries.some(({ isDir }) => !isDir) ? text("A file that has changed since then is replaced, and its present content stays as a version.") : null,
            entries.some(({ isDir }) => isDir) ? text("A folder only gets its missing files back. To replace a file in it, open the folder and select the file.") : null];
    if (entries.length > 1 || !entry.isDir)
        return [text(`${entries.length > 1 ? "Each item" : "The file"} comes back as it was just before it was deleted.`)];
    const { since_ns, left_out } = await sourceOf(entry);

    return [text(`The folder comes back with its files as of ${moment(since_ns, "")}, just before it was deleted.`),
        left_out ? text(`This leaves out ${count(left_out, "item")} deleted or renamed before then. To find those, open the folder with Show deleted.`) : null];
}

export async function restore(...entries) {
    const [entry] = entries, what = entries.length === 1 ? entry.name : count(entries.length, "item");
    const progress = make("progress", { max: entries.length, value: 0, hidden: "", "aria-label": "Restored items" });
    let waiting = entries, files = 0, isUncertain = false, isClosed = false;

    if (entry.isWatched && entry.at_ns && entry.isDir) {
        location.hash = addressOf(entry.uri, entry.at_ns, true); /* the command comes with the list of what it replaces */
        return false;
    }
    if (entry.isWatched)
        return open(`Restore ${what}`, howToRestore(entry.at_ns ? await commandFor(entry.uri, entry.at_ns)
            : (await fetchResult("GET", "api/v1/fs/deletion", { uri: entry.uri })).command));

    /* One failure does not stop the others, and a second try repeats only what has failed. */
    async function act() {
        const failed = new Map();

        progress.hidden = entries.length === 1;
        for (const one of waiting) {
            if (isClosed)
                return showToast(`Stopped after ${progress.value} of ${what}`);
            try {
                const done = await fetchResult("POST", "api/v1/fs/restore", null, { uri: one.uri, since_ns: (await sourceOf(one)).since_ns });

                files += done.files ?? 1;
                isUncertain ||= done.is_uncertain;
                progress.value++;
            } catch (error) {
                failed.set(one, `${one.name}: ${failure(error)}`);
            }
        }
        waiting = [...failed.keys()];
        if (failed.size > 0)
            throw new Error([`Not restored: ${failed.size} of ${count(entries.length, "item")}.`, ...[...failed.values()].slice(0, failuresShown)].join("\n"));
        showToast(`Restored ${what}${entries.some(({ isDir }) => isDir) ? ` with ${count(files, "file")}` : ""}`
            + (isUncertain ? ". No backup was up to date at that time, so files may be missing or older" : ""));
    }

    await open(`Restore ${what}`, [...await describe(entries), progress], { verb: "Restore", act });
    isClosed = true;
    return progress.value > 0;
}
