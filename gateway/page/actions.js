/* actions - what the user can do with files.  An action returns true if the folder may have changed. */

import { backupName, keptMonths, knarr, versionedBackups } from "./backups.js";
import { open, option, options, text } from "./dialog.js";
import { fetchRaw, fetchResult, key } from "./server.js";
import { first, folderOf, inside, nameOf, webdavOf } from "./uris.js";
import { bytes, count, fullTime, make, showToast, versionTime } from "./words.js";

const commands = (...lines) => make("pre", {}, make("code", {}, lines.join("\n")));
const field = (label, attributes) => make("label", { class: "field" }, label,
    make("input", { type: "text", autocomplete: "off", spellcheck: false, ...attributes }));

/* ---- names ------------------------------------------------------------------------------------ */

function askName(title, verb, folder, value, use) {
    return open(title, [field("Name", { name: "name", value, required: "" })], { verb, async act({ name }) {
        if (/^\.\.?$|\//.test(name))
            throw new Error("A name cannot be . or .., and cannot have a slash.");
        await use(webdavOf(inside(folder, name))).catch((error) => {
            throw [405, 412].includes(error.status) ? new Error(`${name} already exists.`) : error;
        });
    } });
}

export const makeFolder = (folder) => askName("New folder", "Create", folder, "", (path) => fetchRaw("MKCOL", path));

export const rename = ({ uri }) => askName(`Rename ${nameOf(uri)}`, "Rename", folderOf(uri), nameOf(uri),
    (path) => fetchRaw("MOVE", webdavOf(uri), null, null, { Destination: `/${path}`, Overwrite: "F" }));

export async function remove(...entries) {
    const what = entries.length === 1 ? nameOf(entries[0].uri) : count(entries.length, "item");
    const [backup] = versionedBackups();
    const months = backup && keptMonths(backup) ? `, or ${keptMonths(backup)} if they existed at the end of a month` : "";
    let hasBegun = false;

    await open(`Delete ${what}?`, [
        text("This deletes from the primary and from all backups.", entries.some((entry) => entry.isDir) ? " A folder is deleted with all its files." : ""),
        text(backup ? `Backup '${backup.name}' keeps its copies as versions for ${count(backup.keep_days, "day")}${months}.` : "This page cannot undo that."),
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

/* ---- versions --------------------------------------------------------------------------------- */

/* The primary may have versions, too, which only a listing shows. */
export const hasVersions = async () => versionedBackups().length > 0
    || fetchResult("GET", "api/v1/fs/versions", { uri: first }).then((answer) => answer.has_versions, () => false);

export const explainVersions = () => open("No versions are available", [
    text("No connected backup keeps versions. To keep replaced and deleted files, run on the server:"),
    commands(knarr(backupName() ? `config set backup.${backupName()}.keep_days 30` : "backup add NAME DIRECTORY"))]);

export async function versions({ uri, isDeleted, isWatched }) {
    if (!await hasVersions())
        return explainVersions();
    const { entries, unseen } = await fetchResult("GET", "api/v1/fs/versions", { uri }), title = `Versions of ${nameOf(uri)}`;
    const problems = Object.entries(unseen).map(([name, reason]) => make("p", { class: "problem" }, `Backup '${name}' was not seen: ${reason}`));
    const all = entries.filter((version) => version.backups);
    const stored = all.filter((version) => !version.removed), likely = stored[isDeleted ? 0 : 1];
    const when = (version) => versionTime(version.since_ns, entries[entries.indexOf(version) - 1]?.since_ns);
    const line = (version, i) => (version.removed ? make("p", { class: "option note" }, `Deleted on ${when(version)}`)
        : option(i, when(version), `${bytes(version.size)} on ${version.backups}${i === 0 ? " · newest" : ""}`, version === likely));
    const restore = ({ since_ns }) => fetchResult("POST", "api/v1/fs/restore", null, { uri, since_ns });

    if (stored.length === 0)
        return open(title, [text("No version was found."), ...problems]);
    if (isWatched) {
        const { command } = isDeleted ? await fetchResult("GET", "api/v1/fs/deletion", { uri }) : {};

        return open(title, [text("This file belongs to a watched folder, so you can only download its versions here."),
            ...command ? [text("To put it back, run on the folder's machine:"), commands(command)]
                : [text("To put one back, use knarr restore on the folder's machine.")],
            options("Versions", all.map(line)), ...problems],
        { verb: "Download", act: ({ choice }) => save("api/v1/fs/version", { uri, since_ns: all[choice].since_ns }) });
    }
    return open(title, [isDeleted ? null : text("After a restore, the present content stays as a version."), options("Versions", all.map(line)), ...problems],
        { verb: "Restore", act: ({ choice }) => restore(all[choice]).then(() => showToast(`Restored ${nameOf(uri)}`)) });
}

export async function restoreFolder({ uri, isWatched }) {
    const { since_ns, left_out, command } = await fetchResult("GET", "api/v1/fs/deletion", { uri }), title = `Restore ${nameOf(uri)}`;

    if (isWatched)
        return open(title, [text("This folder was part of a watched folder, so its files must go back to that disk."),
            ...command ? [text("On that machine, run:"), commands(command)] : [],
            text("You can also open the folder here, and download the versions of its files.")]);
    return open(title, [text(`The folder comes back with its files as of ${versionTime(since_ns)}, just before it was deleted.`),
        left_out ? text(`This leaves out ${count(left_out, "item")} deleted or renamed before then. To find those, open the folder with Show deleted.`) : null],
        { verb: "Restore", async act() {
            const { files, is_uncertain } = await fetchResult("POST", "api/v1/fs/restore", null, { uri, since_ns });

            showToast(`Restored ${nameOf(uri)} with ${count(files, "file")}${is_uncertain ? ". No backup was up to date at that time, so files may be missing or older" : ""}`);
        } });
}

/* ---- download --------------------------------------------------------------------------------- */

/* Save a file. With a key, the page uses fetch(), because a link cannot send the key. */
async function save(route, query) {
    const href = key.get() ? URL.createObjectURL(await (await fetchRaw("GET", route, query)).blob()) : `${route}?${new URLSearchParams(query)}`;

    make("a", { href, download: nameOf(query.uri) }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60000);
}

export async function download(event, uri) {
    if (!key.get())
        return;
    event.preventDefault();
    await save("api/v1/content/download", { uri }).catch((error) => showToast(`${nameOf(uri)} was not downloaded: ${error.message}`));
}
