/* versions - the versions of one file, with the chosen one beside the newest. */

import { download } from "./actions.js";
import { backupName, caller, knarr, versionedBackups } from "./backups.js";
import { button, commands, open, option, options, text } from "./dialog.js";
import { frame } from "./preview.js";
import { commandFor, howToRestore } from "./restore.js";
import { fetchResult } from "./server.js";
import { first, folderOf, nameOf } from "./uris.js";
import { bytes, capital, failure, make, moment, showToast, unseenLines } from "./words.js";

/* The primary may have versions, too, which only a listing shows. */
export const hasVersions = async () => versionedBackups().length > 0
    || (await fetchResult("GET", "api/v1/fs/versions", { uri: first })).has_versions;

export const explainVersions = () => open("No versions are available", [
    text("No connected backup keeps versions. To keep replaced and deleted files, run on the server:"),
    commands(knarr(backupName() ? `config set backup.${backupName()}.keep_days 30` : "backup add NAME DIRECTORY"))]);

const renamesMax = 5, candidatesMax = 10;

async function listVersions(uri) {
    const answer = await fetchResult("GET", "api/v1/fs/versions", { uri });

    return { ...answer, entries: answer.entries.map((version) => ({ ...version, uri })) };
}

/* Return the versions from before a rename within the folder, which has ended one name at the very moment when it began the other. */
async function formerVersions({ uri, size, since_ns }) {
    const { entries } = await fetchResult("GET", "api/v1/fs/deleted", { uri: folderOf(uri) });

    for (const candidate of entries.filter((entry) => !entry.isDir && entry.size === size && entry.uri !== uri).slice(0, candidatesMax)) {
        const [last, ...before] = (await listVersions(candidate.uri)).entries;

        if (last?.removed && last.since_ns === since_ns)
            return before;
    }
    return [];
}

async function followRenames(entries) {
    for (let i = 0, more = entries; i < renamesMax && more.length > 0; i++)
        entries.push(...more = await formerVersions(entries.at(-1)));
}

function line(version, index, isChosen, uri) {
    if (version.removed)
        return make("p", { class: "option note" }, `Deleted ${moment(version.since_ns)}`);
    return option(index, capital(moment(version.since_ns, "")), `${bytes(version.size)} on ${version.backups}${index === 0 ? " · newest" : ""}`
        + (version.uri === uri ? "" : ` · named ${nameOf(version.uri)}`), isChosen);
}

export async function versions(entry) {
    if (!await hasVersions())
        return explainVersions();
    const { uri, name, isWatched } = entry, title = `Versions of ${name}`, isPresent = !entry.since_ns;
    const { entries, unseen, has_more } = await listVersions(uri);

    if (!has_more)
        await followRenames(entries);
    const problems = unseenLines(unseen).map((words) => make("p", { class: "problem" }, words));
    const all = entries.filter((version) => version.backups);
    const stored = all.filter((version) => !version.removed);

    if (stored.length === 0)
        return open(title, [text("No version was found."), ...problems]);
    let chosen = stored.find((version) => version.since_ns === entry.since_ns) ?? stored[isPresent ? 1 : 0] ?? stored[0];
    const left = frame(), right = frame(), caption = make("h3"), advice = make("div");
    const list = options("Versions", all.map((version, index) => line(version, index, version === chosen, uri)));
    const mayRestore = caller().may_write && !isWatched;

    async function choose(version) {
        chosen = version;
        caption.textContent = capital(moment(version.since_ns, ""));
        left.show(version);
        if (!isWatched)
            return;
        advice.replaceChildren(); /* the last command is for another version */
        const parts = await commandFor(version.uri, version.since_ns).then(howToRestore, (error) => [text(failure(error))]);

        if (chosen === version)
            advice.replaceChildren(...parts);
    }

    async function restore() {
        await fetchResult("POST", "api/v1/fs/restore", null, { uri: chosen.uri, since_ns: chosen.since_ns });
        showToast(`Restored ${nameOf(chosen.uri)}`);
    }

    list.addEventListener("change", (event) => choose(all[event.target.value]));
    choose(chosen);
    right.show(isPresent ? entry : stored[0]);
    const isRestored = await open(title, [
        make("div", { class: "pair" }, caption, left.element, make("h3", {}, isPresent ? "Now" : "The newest version"), right.element),
        list, ...problems, advice,
        mayRestore && !entry.isDeleted ? text("After a restore, the present content stays as a version.") : null,
        stored.some((version) => version.uri !== uri) ? make("p", { class: "note" }, "A version from before the rename comes back under its old name.") : null,
        stored.length === 1 ? make("p", { class: "note" }, "If this file was moved here, Show deleted finds its earlier versions in the old folder.") : null,
        has_more ? make("p", { class: "note" }, "These are the newest versions. For an older one, choose a time above the list of files.") : null,
    ], { isWide: true, buttons: [button("Download", () => download(chosen))], ...mayRestore && { verb: "Restore", act: restore } });

    left.stop();
    right.stop();
    return isRestored;
}
