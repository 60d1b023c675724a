/* versions - the versions of one file, with the chosen one beside the newest. */

import { download } from "./actions.js";
import { backupName, caller, knarr, versionedBackups } from "./backups.js";
import { button, commands, open, option, options, text } from "./dialog.js";
import { frame } from "./preview.js";
import { commandFor, howToRestore } from "./restore.js";
import { fetchResult } from "./server.js";
import { first } from "./uris.js";
import { bytes, capital, failure, make, moment, showToast, unseenLines } from "./words.js";

/* The primary may have versions, too, which only a listing shows. */
export const hasVersions = async () => versionedBackups().length > 0
    || (await fetchResult("GET", "api/v1/fs/versions", { uri: first })).has_versions;

export const explainVersions = () => open("No versions are available", [
    text("No connected backup keeps versions. To keep replaced and deleted files, run on the server:"),
    commands(knarr(backupName() ? `config set backup.${backupName()}.keep_days 30` : "backup add NAME DIRECTORY"))]);

function line(version, index, isChosen) {
    if (version.removed)
        return make("p", { class: "option note" }, `Deleted ${moment(version.since_ns)}`);
    return option(index, capital(moment(version.since_ns, "")), `${bytes(version.size)} on ${version.backups}${index === 0 ? " · newest" : ""}`, isChosen);
}

export async function versions(entry) {
    if (!await hasVersions())
        return explainVersions();
    const { uri, name, isWatched } = entry, title = `Versions of ${name}`, isPresent = !entry.since_ns;
    const { entries, unseen } = await fetchResult("GET", "api/v1/fs/versions", { uri });
    const problems = unseenLines(unseen).map((words) => make("p", { class: "problem" }, words));
    const all = entries.filter((version) => version.backups).map((version) => ({ ...version, uri }));
    const stored = all.filter((version) => !version.removed);

    if (stored.length === 0)
        return open(title, [text("No version was found."), ...problems]);
    let chosen = stored.find((version) => version.since_ns === entry.since_ns) ?? stored[isPresent ? 1 : 0] ?? stored[0];
    const left = frame(), right = frame(), caption = make("h3"), advice = make("div");
    const list = options("Versions", all.map((version, index) => line(version, index, version === chosen)));
    const mayRestore = caller().may_write && !isWatched;

    async function choose(version) {
        chosen = version;
        caption.textContent = capital(moment(version.since_ns, ""));
        left.show(version);
        if (!isWatched)
            return;
        advice.replaceChildren(); /* the last command is for another version */
        const parts = await commandFor(uri, version.since_ns).then(howToRestore, (error) => [text(failure(error))]);

        if (chosen === version)
            advice.replaceChildren(...parts);
    }

    async function restore() {
        await fetchResult("POST", "api/v1/fs/restore", null, { uri, since_ns: chosen.since_ns });
        showToast(`Restored ${name}`);
    }

    list.addEventListener("change", (event) => choose(all[event.target.value]));
    choose(chosen);
    right.show(isPresent ? entry : stored[0]);
    const isRestored = await open(title, [
        make("div", { class: "pair" }, caption, left.element, make("h3", {}, isPresent ? "Now" : "The newest version"), right.element),
        list, ...problems, advice,
        mayRestore && !entry.isDeleted ? text("After a restore, the present content stays as a version.") : null,
        stored.length === 1 ? make("p", { class: "note" }, "If this file was renamed, Show deleted finds its earlier versions under the old name.") : null,
    ], { isWide: true, buttons: [button("Download", () => download(chosen))], ...mayRestore && { verb: "Restore", act: restore } });

    left.stop();
    right.stop();
    return isRestored;
}
