/* actions - what the user can do with files.  An action returns true if the folder may have changed. */

import { keptMonths, knarr, versionedBackups } from "./backups.js";
import { commands, open, option, options, text } from "./dialog.js";
import { fetchRaw, fetchResult, key } from "./server.js";
import { folderOf, inside, nameOf, webdavOf } from "./uris.js";
import { count, failure, fullTime, make, numberFormat, showToast } from "./words.js";

const askedOneByOne = 10;
const field = (label, attributes) => make("label", { class: "field" }, label,
    make("input", { type: "text", autocomplete: "off", spellcheck: false, ...attributes }));

/* ---- names ------------------------------------------------------------------------------------ */

function askName(title, verb, folder, value, use) {
    return open(title, [field("Name", { name: "name", value, required: "" })], { verb, async act({ name }) {
        if (/^\.\.?$|\//.test(name))
            throw new Error("A name cannot be . or .., and cannot have a slash.");
        if (!name.trim())
            throw new Error("A name cannot have only spaces.");
        await use(webdavOf(inside(folder, name))).catch((error) => {
            throw [405, 412].includes(error.status) ? new Error(`${name} already exists.`) : error;
        });
    } });
}

export const makeFolder = (folder) => askName("New folder", "Create", folder, "", (path) => fetchRaw("MKCOL", path));

export const rename = ({ uri }) => askName(`Rename ${nameOf(uri)}`, "Rename", folderOf(uri), nameOf(uri),
    (path) => fetchRaw("MOVE", webdavOf(uri), null, null, { Destination: `/${path}`, Overwrite: "F" }));

/* ---- deleting --------------------------------------------------------------------------------- */

/* Count the files that a deletion would lose. One answer about their folder often saves a request for each entry. */
async function countUnprotected(folder, entries) {
    const ask = async (uri) => (await fetchResult("GET", "api/v1/fs/protection", { uri })).unprotected;
    let sum = 0;

    if (entries.length > askedOneByOne && await ask(folder).catch(() => 1) === 0)
        return 0;
    for (const { uri } of entries)
        sum += await ask(uri);
    return sum;
}

/* Say what can be brought back after a deletion, and promise only what the server confirms. */
async function prospect(folder, entries) {
    const caution = (words) => make("p", { class: "caution" }, words);
    const [backup] = versionedBackups().toSorted((one, other) => one.keep_days - other.keep_days);
    const lost = await countUnprotected(folder, entries).catch((error) => error);

    if (lost instanceof Error)
        return caution(`It is not known whether a backup has these files, so they may be lost for good. ${failure(lost)}`);
    if (lost > 0)
        return caution(`No backup that keeps versions has the present content of ${entries.length === 1 && !entries[0].isDir ? "this file"
            : `${numberFormat.format(lost)} of these files`}. It will be lost for good.`);
    const months = backup && keptMonths(backup) ? `, or ${keptMonths(backup)} if they existed at the end of a month` : "";

    return backup ? text(`The backups keep their copies as versions for ${count(backup.keep_days, "day")}${months}.`) : null;
}

/* All `entries` are at or below `folder`. */
export async function remove(folder, entries) {
    const what = entries.length === 1 ? nameOf(entries[0].uri) : count(entries.length, "item");
    let hasBegun = false;

    await open(`Delete ${what}?`, [
        text("This deletes from the primary and from all backups.", entries.some((entry) => entry.isDir) ? " A folder is deleted with all its files." : ""),
        await prospect(folder, entries),
    ], { verb: "Delete", isDanger: true, async act() {
        hasBegun = true;
        for (const { uri, isDir } of entries)
            await fetchResult("DELETE", "api/v1/fs", { uri, recursive: isDir });
        showToast(`Deleted ${what}`);
    } });
    return hasBegun;
}

/* ---- links ------------------------------------------------------------------------------------ */

function showLink(name, { url, end_s }) {
    const link = new URL(url, location);
    const isLocal = /^(localhost|127\..*|\[::1\])$/.test(link.hostname);

    return open(`Link to ${name}`, [
        field("Link", { value: link, readonly: "" }),
        text(`The link expires on ${fullTime(end_s * 1000)}, or when your key is revoked.`),
        isLocal ? text("This address works only on this machine. For other machines, set ", make("code", {}, "server.host"),
            " and ", make("code", {}, "server.public_base_url"), ".") : null,
    ], navigator.clipboard && { verb: "Copy", act: () => navigator.clipboard.writeText(link).then(() => showToast("Copied the link")) });
}

export async function share({ uri }) {
    const lifetimes = [[3600, "For 1 hour"], [86400, "For 1 day"], [604800, "For 7 days"]];
    let link;

    if (!key.get())
        return open("Links need keys", [
            text("A link belongs to the key of a user, and this page is open without a key. On the server, run:"),
            commands(knarr("access add NAME --admin")),
            text("The command turns keys on for all HTTP clients, and prints a key. Open this page with that key.")]);
    if (await open(`Share ${nameOf(uri)}`, [
        text("Anybody with the link can download this file, also after you change its content."),
        options("Duration", lifetimes.map(([seconds, title]) => option(seconds, title, null, seconds === 86400))),
    ], { verb: "Create link", act: async ({ choice }) => { link = await fetchResult("POST", "api/v1/fs/share", null, { uri, seconds: Number(choice) }); } }))
        await showLink(nameOf(uri), link);
    return false;
}

/* ---- download --------------------------------------------------------------------------------- */

/* Save a file, or a directory as a zip. A link cannot send the key, so the server makes one that needs none. */
export async function download({ uri, isDir, at_ns, since_ns }) {
    try {
        const { url } = await fetchResult("POST", "api/v1/fs/ticket", null, { uri, at: at_ns ?? since_ns });

        make("a", { href: url, download: nameOf(uri) + (isDir ? ".zip" : "") }).click();
    } catch (error) {
        await open(`${nameOf(uri)} was not downloaded`, [text(failure(error))]);
    }
}
